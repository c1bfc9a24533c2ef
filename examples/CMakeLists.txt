# The example of docs/c-api.md, linked as an outside program would be. Builds with sanitizers have
# no shared library.
if(TARGET alluxd)
    add_executable(read_file read_file.c)
    target_link_libraries(read_file PRIVATE alx_flags alluxd)
    set_target_properties(read_file PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/examples)
endif()
