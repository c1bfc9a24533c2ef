alx_library(alx_master alx_rpc alx_ufs alx_web alx_proto PkgConfig::libuv PkgConfig::zlib
    PkgConfig::rocksdb)
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/main.c)
    alx_program(alluxio-master alx_master)
    add_dependencies(alluxio-master revision)
endif()
