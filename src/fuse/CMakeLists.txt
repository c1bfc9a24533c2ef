alx_library(alx_fuse alx_client PkgConfig::fuse3 PkgConfig::liburing)
alx_program(alluxio-fuse alx_fuse)
add_dependencies(alluxio-fuse revision)

# mount(8) looks for a helper of this name for /etc/fstab entries of type alluxio-fuse.
install(CODE "
    file(MAKE_DIRECTORY \$ENV{DESTDIR}${CMAKE_INSTALL_FULL_SBINDIR})
    file(CREATE_LINK ${CMAKE_INSTALL_FULL_BINDIR}/alluxio-fuse
        \$ENV{DESTDIR}${CMAKE_INSTALL_FULL_SBINDIR}/mount.alluxio-fuse SYMBOLIC)")
