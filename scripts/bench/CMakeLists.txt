# Benchmark programs. They are built by default but not installed.
function(alx_bench name source)
    add_executable(${name} ${source})
    target_link_libraries(${name} PRIVATE ${ARGN})
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bench)
endfunction()

alx_bench(http_load http_load.c alx_base)
alx_bench(workers_bench workers_bench.c alx_client)
alx_bench(journal_bench master/journal_bench.c alx_master)
