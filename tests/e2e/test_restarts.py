"""Rolling restart of masters and workers, as for an upgrade: no client operation may fail.
RESTART_ROUNDS (default 1) sets the number of rounds."""

import os
import time

import pytest

from load import loaded, told
from masters import Cluster, Writers
from mounts import mounted, needs_fuse

pytestmark = pytest.mark.slow

ROUNDS = int(os.environ.get("RESTART_ROUNDS", "1"))


def restart_all(cluster):
    for master in cluster.masters:
        time.sleep(1)
        assert master.master.stop() == 0
        master.start_master()
    for worker in cluster.workers:
        time.sleep(1)
        assert worker.worker.stop() == 0
        worker.start_worker()


@pytest.mark.sanitized
@needs_fuse
@pytest.mark.parametrize("write_type", ["CACHE_THROUGH", "ASYNC_THROUGH", "MUST_CACHE"])
def test_rolling_restart_fails_no_operation(make_node, write_type):
    """One mount shares a host with a worker and writes into its cache. The other is remote."""
    cluster = Cluster(make_node, properties={"alluxio.user.file.writetype.default": write_type,
                                             "alluxio.worker.ramdisk.size": "1GB"}).start()
    with mounted(cluster.workers[0]) as local, mounted(cluster.node) as remote:
        with loaded(local, 2) as loads, loaded(remote, 2, 2) as others, Writers(cluster, 2) as writers:
            for _ in range(ROUNDS):
                restart_all(cluster)
            time.sleep(1)
        writers.check()
        loads += others
        print(told(loads))
        failures = [failure for load in loads for failure in load.failures]
        assert not failures, "\n".join(failures[:10])
        for load in loads:
            load.check_end(cluster.node.ufs, persisted=write_type != "MUST_CACHE")
