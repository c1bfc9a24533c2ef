alx_library(alx_web alx_base alx_conf alx_metrics alx_net alx_http PkgConfig::jansson)
# Files that site.c embeds.
file(GLOB pages CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/page/*)
# Their digest is in the command line, because a compiler cache may not notice .incbin files.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${pages})
foreach(page ${pages})
    file(SHA1 ${page} digest)
    string(SHA1 pages_digest "${pages_digest}${digest}")
endforeach()
set_source_files_properties(site.c PROPERTIES
    COMPILE_DEFINITIONS "PAGE_DIR=\"${CMAKE_CURRENT_SOURCE_DIR}/page/\";PAGE_DIGEST=${pages_digest}")
