include_directories(${CMAKE_CURRENT_SOURCE_DIR}) # effort.h
# What tests do themselves is little. To optimise it was a third of a build.
add_compile_options(-O0)

# tests/unit/<folder>/test_<module>.c: one cmocka program for each, of the folder in src/ that it
# tests, linked with that folder's library (and what it needs). What several of them share lies
# in the library's folder. tests/fuzz/fuzz_<decoder>.c: libFuzzer programs, linked with what
# their first line names, a comment "// libs: alx_x alx_y".
file(GLOB_RECURSE unit_tests CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/unit/*/test_*.c)
if(ALLUXD_SANITIZE STREQUAL "thread") # these compute for long, on one thread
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
        add_test(NAME unit/${library}/${name} COMMAND ${program})
        set_tests_properties(unit/${library}/${name} PROPERTIES TIMEOUT 900)
        set_target_properties(${program} PROPERTIES RUNTIME_OUTPUT_DIRECTORY
            ${CMAKE_BINARY_DIR}/tests)
    endif()
endforeach()

# tests/sim/test_<what>.c: clusters in one thread and in simulated time, over the other files there.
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
        set_tests_properties(sim/${name} PROPERTIES TIMEOUT 900)
        set_target_properties(sim_${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY
            ${CMAKE_BINARY_DIR}/tests)
    endforeach()
endif()

if(ALLUXD_FUZZ)
    add_custom_target(fuzzers)
    # Of master and worker they need little: only that is compiled for them.
    set(master ${PROJECT_SOURCE_DIR}/src/master)
    file(GLOB decoders CONFIGURE_DEPENDS ${master}/metastore/*.c ${master}/namespace/*.c ${master}/journal/disk/*.c)
    add_library(alx_decoders STATIC ${decoders} ${PROJECT_SOURCE_DIR}/src/worker/store/record.c)
    target_compile_options(alx_decoders PRIVATE -O1)
    target_link_libraries(alx_decoders PUBLIC alx_rpc alx_ufs PkgConfig::rocksdb PkgConfig::liblz4)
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

# The layout of the sources, where the version of clang-format is that it was made with.
find_program(CLANG_FORMAT clang-format-14)
file(GLOB_RECURSE formatted CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/*.[ch]
    ${CMAKE_SOURCE_DIR}/tests/*.[ch])
if(CLANG_FORMAT AND NOT ALLUXD_SANITIZE)
    add_test(NAME format COMMAND ${CLANG_FORMAT} --dry-run -Werror ${formatted})
endif()

# The wire contract against the table of Alluxio 2.9.3's descriptors. The distribution's own
# interpreter, since python3-protobuf is one of its packages.
find_program(SYSTEM_PYTHON3 python3 PATHS /usr/bin NO_DEFAULT_PATH REQUIRED)
if(NOT ALLUXD_SANITIZE)
    add_test(NAME proto/check_protos
        COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/proto/test_check_protos.py)
endif()

# A client of our gRPC for tests/e2e/test_grpc_client.py.
add_executable(rpc_probe_client e2e/rpc_probe_client.c)
target_link_libraries(rpc_probe_client PRIVATE alx_rpc)
set_target_properties(rpc_probe_client PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# A server of our gRPC for tests/e2e/test_grpc_server.py.
add_executable(rpc_echo_server e2e/rpc_echo_server.c)
target_link_libraries(rpc_echo_server PRIVATE alx_rpc)
set_target_properties(rpc_echo_server PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# Includes point down, never up or across.
add_test(NAME layers COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/layers.py
    ${PROJECT_SOURCE_DIR})

# The faults of tests/checker/plant can still be planted.
add_test(NAME planted COMMAND sh -c "git apply --check tests/checker/planted/*.patch"
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})

# Each property is read, or there is a reason why setting it changes nothing.
add_test(NAME properties COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/properties.py
    ${PROJECT_SOURCE_DIR})

# The generated pages of the manual match the sources.
add_test(NAME reference COMMAND ${SYSTEM_PYTHON3} ${PROJECT_SOURCE_DIR}/scripts/gen-reference.py
    --check)

# Each command is documented, and has the options that it says it has.
if(NOT ALLUXD_SANITIZE)
    add_test(NAME commands COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/commands.py $<TARGET_FILE:alluxio>
        ${PROJECT_SOURCE_DIR})
endif()

# A master and a worker in the test's own process, for the client library and the mount.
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

# Those that take longest begin first, so that the others run beside them.
foreach(slow client/test_data client/test_namespace client/test_spill fuse/test_mount master/test_copy_job
        master/test_far_disk master/test_fs_store master/test_journal master/test_journal_alone
        master/test_journal_cluster master/test_journal_copy master/test_metastore master/test_metastore_rocks
        master/test_namespace master/test_namespace_replay master/test_state_crash master/test_watchers
        ufs/test_trees ufs/test_ufs_suite worker/test_store worker/test_worker)
    if(TEST unit/${slow})
        set_tests_properties(unit/${slow} PROPERTIES COST 100 LABELS long)
    endif()
endforeach()
