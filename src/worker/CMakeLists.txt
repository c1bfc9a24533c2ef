alx_library(alx_worker alx_rpc alx_ufs alx_web alx_proto PkgConfig::rocksdb m)
alx_program(alluxio-worker alx_worker)
add_dependencies(alluxio-worker revision)
