# Common compiler flags, and helper functions that define libraries and programs.

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
foreach(lib libuv libcurl libnghttp2 libprotobuf-c liblz4 rocksdb fuse3 liburing jansson expat libmicrohttpd openssl
        jemalloc zlib)
    pkg_check_modules(${lib} REQUIRED IMPORTED_TARGET ${lib})
endforeach()
find_library(RAFT_ARCHIVE libraft.a REQUIRED) # see src/master/journal/journal_store.c
pkg_check_modules(cmocka REQUIRED IMPORTED_TARGET cmocka)

set(debug -g)
if(ALLUXD_SANITIZE)
    set(debug -g1) # sanitizer reports need only line numbers, and this compiles faster
endif()
add_library(alx_flags INTERFACE)
target_compile_definitions(alx_flags INTERFACE _GNU_SOURCE ALLUXD_VERSION="${ALLUXD_VERSION}"
    FUSE_USE_VERSION=314)
target_include_directories(alx_flags INTERFACE ${PROJECT_SOURCE_DIR}/src
    ${PROJECT_SOURCE_DIR}/include ${PROJECT_BINARY_DIR}/proto)
target_compile_options(alx_flags INTERFACE -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes
    -Wmissing-prototypes -Wvla -Wno-missing-field-initializers -fno-omit-frame-pointer
    ${debug})
if(CMAKE_C_COMPILER_ID STREQUAL "Clang")
    # Allow the idiom ALX_ASSERT(!"message").
    target_compile_options(alx_flags INTERFACE -Wno-string-conversion)
endif()
if(CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64" AND NOT ALLUXD_SANITIZE)
    # GCC inlines a memcpy() of bounded length as "rep movs". For short strings such as file names,
    # that is several times slower than calling the C library.
    target_compile_options(alx_flags INTERFACE -mstringop-strategy=libcall)
endif()
if(ALLUXD_WERROR)
    target_compile_options(alx_flags INTERFACE -Werror)
endif()
if(ALLUXD_FUZZ)
    add_compile_options(-fsanitize=fuzzer-no-link) # coverage instrumentation for the fuzzers
endif()
if(ALLUXD_SANITIZE)
    add_compile_options(-fsanitize=${ALLUXD_SANITIZE})
    add_link_options(-fsanitize=${ALLUXD_SANITIZE})
    find_program(GOLD ld.gold)
    if(GOLD)
        add_link_options(-fuse-ld=gold) # links three times as fast
    endif()
    if(ALLUXD_SANITIZE MATCHES "undefined")
        add_compile_options(-fno-sanitize-recover=undefined)
    endif()
    add_compile_definitions(ALLUXD_SANITIZED)
endif()
target_link_libraries(alx_flags INTERFACE Threads::Threads)

# alx_library(NAME DEPS...): build a static library from all *.c files in the current directory and
# below, except main.c.
function(alx_library name)
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
    list(FILTER sources EXCLUDE REGEX "/main\\.c$")
    if(NOT sources)
        add_library(${name} INTERFACE)
        target_link_libraries(${name} INTERFACE alx_flags ${ARGN})
        return()
    endif()
    add_library(${name} STATIC ${sources})
    set_target_properties(${name} PROPERTIES POSITION_INDEPENDENT_CODE ON)
    target_link_libraries(${name} PUBLIC alx_flags ${ARGN})
endfunction()

# alx_program(NAME DEPS...): build and install a program from main.c in the current directory.
function(alx_program name)
    add_executable(${name} main.c)
    target_link_libraries(${name} PRIVATE alx_flags ${ARGN})
    if(NOT ALLUXD_SANITIZE)
        target_link_libraries(${name} PRIVATE PkgConfig::jemalloc)
    endif()
    install(TARGETS ${name} RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
endfunction()
