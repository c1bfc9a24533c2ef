"""Which mounts an ordinary user may make, update and remove."""

import os

import pytest

AS_USER = "-Dalluxio.security.login.username=eve"
PREFIXES = "alluxd.master.mount.allowed.prefixes"


@pytest.fixture
def start(make_node, tmp_path):
    """Start a master on which all users may write /mnt. tmp_path has teams/a and teams/b."""
    def started(properties):
        for name in ("teams", "teams/a", "teams/b"):
            (tmp_path / name).mkdir(mode=0o755)
        node = make_node(properties)
        node.format_master()
        node.start_master()
        node.alluxio("fs", "mkdir", "/mnt")
        node.alluxio("fs", "chmod", "777", "/mnt")
        return node
    return started


def refusal(node, *command):
    done = node.alluxio("fs", AS_USER, *map(str, command), check=False)
    assert done.returncode != 0 and "Permission denied" in done.stdout, done
    return done.stdout


def test_by_default_only_superusers_change_the_mount_table(start, tmp_path):
    node = start({})
    assert PREFIXES in refusal(node, "mount", "/mnt/a", tmp_path / "teams/a")
    node.alluxio("fs", "mount", "/mnt/a", str(tmp_path / "teams/a"))
    assert PREFIXES in refusal(node, "updateMount", "--readonly", "/mnt/a")
    assert PREFIXES in refusal(node, "unmount", "/mnt/a")
    assert PREFIXES in refusal(node, "rm", "-R", "--deleteMountPoint", "/mnt/a")
    assert "not a super user" in refusal(node, "updateMount", "--readonly", "/")


def test_users_mount_below_the_listed_prefixes(start, tmp_path):
    teams = tmp_path / "teams"
    node = start({PREFIXES: f"{teams},s3://bucket/teams"})
    endpoint = "alluxio.underfs.s3.endpoint=http://127.0.0.1:1"
    assert "option alluxio.underfs.s3.endpoint" in refusal(
        node, "mount", "--option", endpoint, "/mnt/s3", "s3://bucket/teams/a")
    assert "shared" in refusal(node, "mount", "--shared", "/mnt/a", teams / "a")
    os.symlink(tmp_path, teams / "link")
    assert "symbolic link" in refusal(node, "mount", "/mnt/a", teams / "link")
    (teams / "a" / "sub").mkdir()
    os.chmod(teams / "a", 0o777)
    assert "can replace" in refusal(node, "mount", "/mnt/a", teams / "a" / "sub")

    node.alluxio("fs", AS_USER, "mount", "/mnt/a", str(teams / "a"))
    node.alluxio("fs", AS_USER, "updateMount", "--readonly", "/mnt/a")
    assert "option" in refusal(node, "updateMount", "--option", endpoint, "/mnt/a")
    node.alluxio("fs", AS_USER, "unmount", "/mnt/a")

    node.alluxio("fs", "mount", "--option", endpoint, "/mnt/b", str(teams / "b"))
    assert "option" in refusal(node, "updateMount", "/mnt/b")
    assert "option" in refusal(node, "unmount", "/mnt/b")
