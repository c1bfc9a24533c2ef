"""Short runs of the programs in tests/checker: concurrent clients see consistent results, and the
namespace matches its UFS whichever side is changed."""

import os
import subprocess

import pytest

from conftest import ROOT
from mounts import needs_fuse
from real_ceph import needs_ceph

SEEDS = "1-15"  # about five seconds


def run(program, *arguments, **environment):
    done = subprocess.run([ROOT / "tests/checker" / program, *arguments], env={**os.environ, **environment},
                          capture_output=True, text=True, check=False)
    print(done.stdout, done.stderr)
    assert done.returncode == 0


@pytest.mark.slow(keep=1)
@needs_fuse
def test_concurrent_clients_see_consistent_results():
    run("run", "--seeds", SEEDS)


@pytest.mark.slow(keep=1)
@needs_fuse
def test_namespace_and_directory_agree():
    run("model", "--seeds", "2", "--steps", "500")


class TestBuckets:
    pytestmark = needs_ceph

    @needs_fuse
    def test_namespace_and_bucket_agree_despite_injected_faults(self, ceph):
        run("model", "--seeds", "2", "--steps", "100", "--faults", "0.03", **ceph.env)
