cmake_minimum_required(VERSION 3.18)
project(alluxd VERSION 0.1.0 LANGUAGES C)

set(CMAKE_C_STANDARD 17)
set(CMAKE_C_EXTENSIONS ON) # gnu17: accept4, memfd_create and other Linux calls
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

option(ALLUXD_WERROR "Treat compiler warnings as errors" OFF)
option(ALLUXD_REQUIRE_TESTS "Fail if cmocka is missing, instead of leaving out the tests" OFF)
option(ALLUXD_FUZZ "Build the libFuzzer targets (needs clang)" OFF)
set(ALLUXD_SANITIZE "" CACHE STRING "Sanitizers to enable: address,undefined or thread")
set(ALLUXD_SANITIZE_EXCEPT "" CACHE STRING "Checks of those sanitizers to leave out")
set(ALLUXD_DEBUG_INFO -g CACHE STRING "-g, or -g1 for line numbers only, which compiles faster")
set(ALLUXD_VERSION "2.9.3" CACHE STRING "The Alluxio version whose protocol is implemented")

include(GNUInstallDirs)
include(cmake/alluxd.cmake)

# The prefix is fixed at configure time: the systemd units, the mount(8) helper link and the path of
# the site file depend on it.
install(CODE "
    if(NOT CMAKE_INSTALL_PREFIX STREQUAL [[${CMAKE_INSTALL_PREFIX}]])
        message(FATAL_ERROR \"This build is configured for ${CMAKE_INSTALL_PREFIX}: for another prefix run \"
            \"scripts/build.sh release -DCMAKE_INSTALL_PREFIX=\${CMAKE_INSTALL_PREFIX} first\")
    endif()")

add_subdirectory(proto)
add_subdirectory(src)
pkg_check_modules(cmocka QUIET IMPORTED_TARGET cmocka>=1.1.5)
if(cmocka_FOUND)
    enable_testing()
    add_subdirectory(tests)
elseif(ALLUXD_REQUIRE_TESTS)
    message(FATAL_ERROR "The tests need cmocka 1.1.5 or later: run scripts/install-deps.sh test")
else()
    message(STATUS "The tests are left out: cmocka 1.1.5 or later was not found")
endif()
add_subdirectory(conf)
add_subdirectory(scripts/bench)
add_subdirectory(examples)
