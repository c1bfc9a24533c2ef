# Look up the current commit in every build, because committing does not modify any source file.
set(revision ${CMAKE_BINARY_DIR}/generated/common/base/revision.h)
add_custom_target(revision BYPRODUCTS ${revision} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DSOURCE=${PROJECT_SOURCE_DIR} -DOUT=${revision} -P ${PROJECT_SOURCE_DIR}/cmake/revision.cmake)

# One library per directory. Each may include only lower layers, which tests/layers.py enforces.
foreach(folder common/base common/conf common/metrics common/net common/rpc common/http common/web common/ufs
        client master worker fuse stress cli)
    add_subdirectory(${folder})
endforeach()
