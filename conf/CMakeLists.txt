# Installs the site file template, the systemd units and the monitoring configuration.
#
# A package (prefix /usr) puts them in /etc/alluxio and systemd's unit directory. With /usr/local
# they stay below that prefix. Any other prefix, such as /opt/alluxio, is a self-contained
# installation: the templates go to conf/, next to bin/, where the programs look for them.
if(CMAKE_INSTALL_PREFIX STREQUAL "/usr")
    set(conf_dir /etc/alluxio)
    pkg_get_variable(unit_dir systemd systemdsystemunitdir)
    pkg_get_variable(sysusers_dir systemd sysusersdir)
elseif(CMAKE_INSTALL_PREFIX STREQUAL "/usr/local")
    set(conf_dir etc/alluxio)
else()
    set(conf_dir conf)
endif()
if(NOT unit_dir)
    set(unit_dir lib/systemd/system)
endif()
if(NOT sysusers_dir)
    set(sysusers_dir lib/sysusers.d)
endif()

install(FILES alluxio-site.properties.template logrotate DESTINATION ${conf_dir})
install(DIRECTORY grafana prometheus DESTINATION ${conf_dir})
install(FILES sysusers.conf DESTINATION ${sysusers_dir} RENAME alluxio.conf)
foreach(unit alluxio-master alluxio-worker alluxio-fuse@)
    configure_file(systemd/${unit}.service.in ${CMAKE_CURRENT_BINARY_DIR}/systemd/${unit}.service
        @ONLY)
    install(FILES ${CMAKE_CURRENT_BINARY_DIR}/systemd/${unit}.service DESTINATION ${unit_dir})
endforeach()
