# The commit that is built: looked up in each build, since commits change no source.
set(revision ${CMAKE_BINARY_DIR}/generated/common/base/revision.h)
add_custom_target(revision BYPRODUCTS ${revision} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DSOURCE=${PROJECT_SOURCE_DIR} -DOUT=${revision} -P ${PROJECT_SOURCE_DIR}/cmake/revision.cmake)

# One library per folder; includes point down (tests/layers.py keeps it so).
foreach(folder common/base common/conf common/metrics common/net common/rpc common/http common/web common/ufs
        client master worker fuse stress cli)
    add_subdirectory(${folder})
endforeach()
