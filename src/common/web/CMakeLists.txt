alx_library(alx_web alx_base alx_conf alx_metrics alx_net alx_http PkgConfig::jansson)
# Files that site.c embeds.
file(GLOB pages CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/page/*)
set_source_files_properties(site.c PROPERTIES OBJECT_DEPENDS "${pages}"
    COMPILE_DEFINITIONS "PAGE_DIR=\"${CMAKE_CURRENT_SOURCE_DIR}/page/\"")
