alx_library(alx_master alx_rpc alx_ufs alx_web alx_proto ${RAFT_ARCHIVE} PkgConfig::liblz4 PkgConfig::libuv
    PkgConfig::zlib PkgConfig::rocksdb)
# See journal/journal_store.c for why these calls are wrapped.
target_link_options(alx_master INTERFACE -Wl,--wrap=io_setup,--wrap=io_destroy)
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/main.c)
    alx_program(alluxio-master alx_master)
    add_dependencies(alluxio-master revision)
endif()
