alx_library(alx_client alx_rpc alx_net alx_conf alx_metrics alx_proto)

# The shared library for external programs. It exports only the functions of include/alluxd, so that
# everything else can change freely.
if(NOT ALLUXD_SANITIZE)
    add_library(alluxd SHARED $<TARGET_OBJECTS:alx_client>)
    target_link_libraries(alluxd PRIVATE alx_flags alx_rpc alx_net alx_conf alx_metrics alx_proto)
    target_link_options(alluxd PRIVATE
        -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/liballuxd.map)
    set_target_properties(alluxd PROPERTIES VERSION ${PROJECT_VERSION} SOVERSION 0
        LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/liballuxd.map)
    install(TARGETS alluxd LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR})
    configure_file(alluxd.pc.in alluxd.pc @ONLY)
    install(FILES ${CMAKE_CURRENT_BINARY_DIR}/alluxd.pc
        DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
endif()
install(DIRECTORY ${PROJECT_SOURCE_DIR}/include/alluxd DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
