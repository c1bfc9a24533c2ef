include_directories(${CMAKE_CURRENT_SOURCE_DIR}) # iterations.h
# Test code does little work itself, and optimising it took a third of the build time.
add_compile_options(-O0)
# There are many test programs, and gold links them three times as fast.
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=gold HAVE_GOLD)
if(HAVE_GOLD)
    add_link_options(-fuse-ld=gold -Wl,--build-id=none)
endif()

# alx_skip_test(NAME REASON): add a test that is reported as skipped.
function(alx_skip_test name reason)
    add_test(NAME ${name} COMMAND echo "skipped: ${reason}")
    set_tests_properties(${name} PROPERTIES SKIP_REGULAR_EXPRESSION "skipped: ")
endfunction()

# Each tests/unit/<dir>/test_<module>.c is one cmocka program. It tests the same directory in src/
# and links with that directory's library and its dependencies. Shared test helpers are in the
# library's directory under tests/unit.
#
# Each tests/fuzz/fuzz_<decoder>.c is one libFuzzer program. It links with the libraries named in
# its first line, a comment of the form "// libs: alx_x alx_y".
file(GLOB_RECURSE unit_tests CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/unit/*/test_*.c)
if(ALLUXD_SANITIZE STREQUAL "thread") # skip slow, single-threaded tests
    list(FILTER unit_tests EXCLUDE REGEX "/test_(block_locations|delegations|epochs|namespace_replay)\\.c$")
endif()
foreach(source ${unit_tests})
    file(RELATIVE_PATH path ${CMAKE_CURRENT_SOURCE_DIR}/unit ${source})
    string(REGEX MATCH "^(common/)?([a-z]+)" top ${path})
    set(library ${CMAKE_MATCH_2})
    get_filename_component(name ${source} NAME_WE)
    if(TARGET alx_${library})
        set(program ${library}_${name})
        add_executable(${program} ${source})
        target_include_directories(${program} PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/unit/${top})
        target_link_libraries(${program} PRIVATE alx_${library} PkgConfig::cmocka)
        if(CMAKE_CROSSCOMPILING AND program MATCHES "^fuse_test_(mount|pages)|_state_crash$")
            alx_skip_test(unit/${library}/${name} "qemu-user cannot execute a second arm64 program")
        elseif(CMAKE_CROSSCOMPILING AND program STREQUAL "ufs_test_ufs_local_mounts")
            alx_skip_test(unit/${library}/${name} "statx(2) returns no mount id under qemu-user")
        elseif(CMAKE_CROSSCOMPILING AND program STREQUAL "http_test_unavailable")
            alx_skip_test(unit/${library}/${name} "qemu-user truncates TCP_INFO")
        else()
            add_test(NAME unit/${library}/${name} COMMAND ${program})
        endif()
        set_target_properties(${program} PROPERTIES RUNTIME_OUTPUT_DIRECTORY
            ${CMAKE_BINARY_DIR}/tests)
    endif()
endforeach()

# Each tests/sim/test_<name>.c runs clusters in a single thread and in simulated time. The other
# files in tests/sim implement the simulator.
if(TARGET alx_master AND NOT ALLUXD_SANITIZE STREQUAL "thread")
    file(GLOB simulation CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/sim/*.c)
    set(simulated ${simulation})
    list(FILTER simulated INCLUDE REGEX "/test_[^/]*$")
    list(FILTER simulation EXCLUDE REGEX "/test_[^/]*$")
    add_library(alx_sim STATIC ${simulation})
    target_link_libraries(alx_sim PUBLIC alx_master PkgConfig::cmocka)
    foreach(source ${simulated})
        get_filename_component(name ${source} NAME_WE)
        add_executable(sim_${name} ${source})
        target_link_libraries(sim_${name} PRIVATE alx_sim)
        add_test(NAME sim/${name} COMMAND sim_${name})
        set_target_properties(sim_${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY
            ${CMAKE_BINARY_DIR}/tests)
    endforeach()
endif()

if(ALLUXD_FUZZ)
    add_custom_target(fuzzers)
    # The fuzzers need only a small part of the master and the worker, so compile only that.
    set(master ${PROJECT_SOURCE_DIR}/src/master)
    file(GLOB decoders CONFIGURE_DEPENDS ${master}/metastore/*.c ${master}/namespace/*.c ${master}/journal/disk/*.c)
    add_library(alx_decoders STATIC ${decoders} ${PROJECT_SOURCE_DIR}/src/worker/store/record.c)
    target_compile_options(alx_decoders PRIVATE -O1)
    target_link_libraries(alx_decoders PUBLIC alx_rpc alx_ufs PkgConfig::rocksdb)
    file(GLOB fuzzers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/fuzz_*.c)
    foreach(source ${fuzzers})
        get_filename_component(name ${source} NAME_WE)
        file(STRINGS ${source} first LIMIT_COUNT 1)
        string(REGEX REPLACE "^// libs: *" "" libs "${first}")
        separate_arguments(libs)
        add_executable(${name} ${source})
        target_link_libraries(${name} PRIVATE ${libs})
        target_compile_options(${name} PRIVATE -fsanitize=fuzzer)
        target_link_options(${name} PRIVATE -fsanitize=fuzzer)
        set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/fuzz)
        add_dependencies(fuzzers ${name})
    endforeach()
endif()

# Check source formatting. Only clang-format 14 will do: other versions produce a different layout.
find_program(CLANG_FORMAT clang-format-14)
file(GLOB_RECURSE formatted CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/*.[ch]
    ${CMAKE_SOURCE_DIR}/tests/*.[ch])
if(CLANG_FORMAT AND NOT ALLUXD_SANITIZE)
    add_test(NAME format COMMAND ${CLANG_FORMAT} --dry-run -Werror ${formatted})
elseif(NOT ALLUXD_SANITIZE)
    alx_skip_test(format "clang-format-14 is not installed")
endif()

# Check the .proto files against the table of Alluxio 2.9.3's descriptors. Use the system Python,
# because python3-protobuf is a distribution package.
find_program(SYSTEM_PYTHON3 python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
if(NOT ALLUXD_SANITIZE)
    add_test(NAME proto/check_protos
        COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/proto/test_check_protos.py)
endif()

# A gRPC client for tests/e2e/test_grpc_client.py.
add_executable(rpc_probe_client e2e/rpc_probe_client.c)
target_link_libraries(rpc_probe_client PRIVATE alx_rpc)
set_target_properties(rpc_probe_client PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# A gRPC server for tests/e2e/test_grpc_server.py.
add_executable(rpc_echo_server e2e/rpc_echo_server.c)
target_link_libraries(rpc_echo_server PRIVATE alx_rpc)
set_target_properties(rpc_echo_server PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# An in-process fake master and worker, for tests of the client library and the mount.
if(TARGET alx_client AND TARGET alx_fuse)
    file(GLOB fakes CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/unit/fake/*.c)
    add_library(alx_fake STATIC ${fakes})
    target_include_directories(alx_fake PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/unit/fake)
    target_link_libraries(alx_fake PUBLIC alx_rpc alx_net alx_conf alx_proto)
    foreach(source ${unit_tests})
        if(source MATCHES "/unit/(client|fuse)/([a-z]+/)?(test_[^/]*)\\.c$")
            target_link_libraries(${CMAKE_MATCH_1}_${CMAKE_MATCH_3} PRIVATE alx_fake)
            if(CMAKE_MATCH_1 STREQUAL "fuse")
                add_dependencies(${CMAKE_MATCH_1}_${CMAKE_MATCH_3} alluxio-fuse)
            endif()
        endif()
    endforeach()
endif()

# Start the slowest tests first, so that the others run in parallel with them.
foreach(slow client/test_namespace client/test_read client/test_spill client/test_write
        fuse/test_mount master/test_copy_job master/test_slow_metastore master/test_fs_ufs
        master/test_journal master/test_journal_alone master/test_journal_cluster
        master/test_journal_copy master/test_metastore master/test_metastore_rocks
        master/test_namespace master/test_namespace_attributes master/test_namespace_replay
        master/test_state_crash master/test_watchers ufs/test_trees ufs/test_ufs_suite
        worker/test_cache_handle_server worker/test_service worker/test_store worker/test_store_disk
        worker/test_store_eviction worker/test_store_restart worker/test_store_tiers
        worker/test_store_write worker/test_worker)
    if(TEST unit/${slow})
        set_tests_properties(unit/${slow} PROPERTIES COST 100 LABELS long)
    endif()
endforeach()

# The default run of scripts/test.sh runs these programs only in the release build. Each takes
# many seconds of CPU time under a sanitizer.
foreach(slow unit/fuse/test_mount unit/master/test_block_locations unit/master/test_delegations
        unit/master/test_fs_ufs unit/master/test_journal unit/master/test_journal_cluster
        unit/master/test_journal_copy unit/master/test_metastore_rocks
        unit/master/test_namespace_replay unit/master/test_slow_metastore
        unit/master/test_state_crash unit/ufs/test_trees unit/worker/test_epochs
        unit/worker/test_store_disk unit/worker/test_store_eviction)
    if(TEST ${slow})
        set_property(TEST ${slow} APPEND PROPERTY LABELS slow)
    endif()
endforeach()

# The remaining checks do not depend on the kind of build, so only one build runs them.
if(ALLUXD_SANITIZE)
    return()
endif()

# Check that each layer includes only lower layers.
add_test(NAME layers COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/layers.py
    ${PROJECT_SOURCE_DIR})

# Check that the public headers, the exported symbols and the manual agree.
if(TARGET alluxd AND NOT CMAKE_CROSSCOMPILING)
    add_test(NAME api COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/api.py
        ${PROJECT_SOURCE_DIR} $<TARGET_FILE:alluxd> ${PROJECT_VERSION})
endif()

# Check that sources and documents use standard terms.
add_test(NAME vocabulary COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/vocabulary.py
    ${PROJECT_SOURCE_DIR})

# Check that the fault-injection patches of tests/checker/plant still apply.
add_test(NAME planted COMMAND sh -c "git apply --check tests/checker/planted/*.patch"
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})

# Check that each property is either read or listed as having no effect.
add_test(NAME properties COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/properties.py
    ${PROJECT_SOURCE_DIR})

# Check that the generated pages of the manual match the sources.
add_test(NAME reference COMMAND ${SYSTEM_PYTHON3} ${PROJECT_SOURCE_DIR}/scripts/gen-reference.py
    --check)

# Check that each command is documented and has the options that its usage lists.
add_test(NAME commands COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/commands.py
    $<TARGET_FILE:alluxio> ${PROJECT_SOURCE_DIR})
