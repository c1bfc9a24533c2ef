"""Programs that use liballuxd, built against an installed tree with the flags of pkg-config."""

import os
import subprocess

import pytest

from conftest import DEADLINE_S, ROOT, binaries


def run(*command, **environment):
    done = subprocess.run(command, env={**os.environ, **environment}, capture_output=True,
                          text=True, timeout=DEADLINE_S, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.skipif(bool(os.environ.get("ALLUXD_SANITIZED")), reason="needs the shared library")
def test_programs_run_with_the_installed_library(node, tmp_path):
    tree, ufs = tmp_path / "tree", tmp_path / "ufs"
    ufs.mkdir()
    run("cmake", "--install", binaries().parent / "src/client", DESTDIR=str(tree))
    flags = run("pkg-config", "--cflags", "--libs", next(tree.rglob("alluxd.pc")),
                PKG_CONFIG_SYSROOT_DIR=str(tree)).split()

    def build_and_run(source, argument):
        run("cc", "-o", tmp_path / "program", ROOT / source, *flags)
        return run(tmp_path / "program", argument, ALLUXIO_CONF_DIR=str(node.conf),
                   LD_LIBRARY_PATH=str(next(tree.rglob("liballuxd.so")).parent))
    build_and_run("tests/e2e/api_client.c", ufs)
    assert build_and_run("examples/read_file.c", "/c/f") == "hello"
