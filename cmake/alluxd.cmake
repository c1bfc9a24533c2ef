# Common compiler flags, and helper functions that define libraries and programs.

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)

# Find the libraries, and report all that are missing or too old in one message.
set(missing)
foreach(wanted libuv>=1.44 libcurl>=7.80 libnghttp2>=1.52 libprotobuf-c>=1.4 rocksdb>=7.8
        fuse3>=3.14 liburing>=2.3 jansson>=2.14 expat>=2.4 libmicrohttpd>=0.9.71 openssl>=3.0
        jemalloc>=5.2 zlib>=1.2.11)
    string(REGEX MATCH "^[^>]+" lib ${wanted})
    pkg_check_modules(${lib} QUIET IMPORTED_TARGET ${wanted})
    if(NOT ${lib}_FOUND)
        execute_process(COMMAND ${PKG_CONFIG_EXECUTABLE} --modversion ${lib} ERROR_QUIET
            OUTPUT_VARIABLE found OUTPUT_STRIP_TRAILING_WHITESPACE)
        if(NOT found)
            set(found none)
        endif()
        string(APPEND missing "  ${wanted} (found: ${found})\n")
    endif()
endforeach()

# alx_require_function(NAME HEADER WHAT LIBS...): report WHAT as missing unless NAME exists. Only
# success is cached, so that CMake notices an upgrade.
include(CheckSymbolExists)
function(alx_require_function name header what)
    set(CMAKE_REQUIRED_DEFINITIONS -D_GNU_SOURCE)
    set(CMAKE_REQUIRED_LIBRARIES ${ARGN})
    check_symbol_exists(${name} ${header} HAVE_${name})
    if(NOT HAVE_${name})
        unset(HAVE_${name} CACHE)
        set(missing "${missing}  ${what} (${name}() was not found)\n" PARENT_SCOPE)
    endif()
endfunction()
alx_require_function(closefrom unistd.h "glibc>=2.34")
if(libnghttp2_FOUND) # distributions backport this function, so the version number is not enough
    alx_require_function(nghttp2_option_set_stream_reset_rate_limit nghttp2/nghttp2.h
        "libnghttp2>=1.57, or one with the fix for CVE-2023-44487" PkgConfig::libnghttp2)
endif()
if(missing)
    message(FATAL_ERROR "These libraries are missing or too old:\n${missing}"
        "On Debian 12 or 13, run scripts/install-deps.sh build.")
endif()

set(debug ${ALLUXD_DEBUG_INFO})
if(ALLUXD_SANITIZE)
    set(debug -g1) # sanitizer reports need only line numbers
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
if(ALLUXD_WERROR AND NOT ALLUXD_FUZZ) # the code is free of warnings only with GCC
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
    if(ALLUXD_SANITIZE_EXCEPT)
        add_compile_options(-fno-sanitize=${ALLUXD_SANITIZE_EXCEPT})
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
