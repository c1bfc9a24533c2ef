alx_library(alx_ufs alx_base alx_conf alx_http alx_metrics PkgConfig::expat PkgConfig::jansson PkgConfig::openssl
    PkgConfig::zlib)
