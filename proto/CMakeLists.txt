# Generated C goes to the build tree: #include "alluxio/file_system_master.pb-c.h".
find_program(PROTOC_C protoc-c REQUIRED)
file(GLOB_RECURSE protos CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}
    ${CMAKE_CURRENT_SOURCE_DIR}/*.proto)
set(generated)
foreach(proto ${protos})
    string(REGEX REPLACE "\\.proto$" ".pb-c" stem ${proto})
    add_custom_command(
        OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/${stem}.c ${CMAKE_CURRENT_BINARY_DIR}/${stem}.h
        COMMAND ${PROTOC_C} -I${CMAKE_CURRENT_SOURCE_DIR} --c_out=${CMAKE_CURRENT_BINARY_DIR} ${proto}
        WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}
        DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${proto}
        VERBATIM)
    list(APPEND generated ${CMAKE_CURRENT_BINARY_DIR}/${stem}.c ${CMAKE_CURRENT_BINARY_DIR}/${stem}.h)
endforeach()
if(NOT generated)
    add_library(alx_proto INTERFACE)
    return()
endif()
add_library(alx_proto STATIC ${generated})
set_target_properties(alx_proto PROPERTIES POSITION_INDEPENDENT_CODE ON)
target_include_directories(alx_proto PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(alx_proto PUBLIC PkgConfig::libprotobuf-c)
target_compile_options(alx_proto PRIVATE -w) # no warnings for generated code
