alx_library(alx_base PkgConfig::libprotobuf-c)
set_source_files_properties(version.c PROPERTIES
    COMPILE_DEFINITIONS ALLUXD_RELEASE="${PROJECT_VERSION}")
target_include_directories(alx_base PRIVATE ${rocksdb_INCLUDE_DIRS}) # for rocksdb_error.h
