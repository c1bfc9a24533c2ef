"""A bucket that completes uploads slowly or not at all. The cases of a test run in parallel."""

import contextlib
import itertools
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import RETRY, wait_until
from fault_proxy import FaultProxy
from mounts import mounted, needs_fuse
from real_ceph import needs_gateway

pytestmark = [*needs_gateway, needs_fuse]

TIMEOUT_S = 8  # for RPCs and S3 requests; a liveness probe gets a quarter of it
TYPE = "alluxio.user.file.writetype.default"
CLOSE_TIMEOUT = "alluxio.user.streaming.writer.close.timeout"
REMOTE = "alluxio.user.short.circuit.enabled=false"  # as on a host without a worker
THROUGH = ["CACHE_THROUGH", "THROUGH"]
OLD, NEW = b"old" * 200, b"new" * 200  # same length, so cached blocks of NEW could pass for OLD


class Bucket:
    """A node with a bucket on /s3, behind a fault proxy."""

    def __init__(self, node, gateway, proxy, stack):
        self.node, self.gateway, self.proxy, self.stack = node, gateway, proxy, stack
        self.name = gateway.bucket()
        self.source = node.directory / "source"
        self.source.write_bytes(NEW)
        options = [f"alluxio.underfs.s3.endpoint={proxy.url}",
                   f"alluxio.underfs.s3.socket.timeout={TIMEOUT_S}s",
                   f"s3a.accessKeyId={gateway.env['S3_ACCESS_KEY']}",
                   f"s3a.secretKey={gateway.env['S3_SECRET_KEY']}"]
        node.alluxio("fs", "mount", *[word for option in options for word in ("--option", option)],
                     "/s3", f"s3://{self.name}/")

    def mount(self, point, *properties):
        mount = mounted(self.node, point=point, properties=properties)
        return self.stack.enter_context(mount).point / "s3"

    def writers(self, write_types, *properties):
        """Return functions by name. Each writes NEW to a key and returns true on success."""
        def by_mount(folder):
            def write(key):
                try:
                    (folder / key).write_bytes(NEW)
                except OSError:
                    return False
                return True
            return write

        def by_command(settings):
            return lambda key: self.node.alluxio(
                "fs", *[f"-D{each}" for each in settings], "copyFromLocal", str(self.source),
                f"/s3/{key}", check=False).returncode == 0

        writers = {}
        for write_type in write_types:
            settings = [f"{TYPE}={write_type}", *properties]
            for name, more in ((f"{write_type}-local", []), (f"{write_type}-remote", [REMOTE])):
                writers[name] = by_mount(self.mount(name, *settings, *more))
            writers[f"{write_type}-command"] = by_command([*settings, REMOTE])
        return writers

    def cases(self, writers, variants):
        """Return (key, writer, old content or None, variant) for each combination."""
        cases = []
        for name, old, variant in itertools.product(writers, (None, OLD), variants):
            if old and name.endswith("command"):
                continue  # copyFromLocal does not overwrite
            key = f"{name}-{'old' if old else 'new'}-{variant}"
            if old:
                self.gateway.s3("PUT", f"{self.name}/{key}", old)
            cases.append((key, writers[name], old, variant))
        self.node.alluxio("fs", "ls", "-f", "/s3")
        return cases

    def completion(self, key):
        return rf"^POST /{self.name}/{key}\?uploadId"

    def stored(self, key):
        listing = self.gateway.s3("GET", f"{self.name}?list-type=2").decode()
        return self.gateway.s3("GET", f"{self.name}/{key}") if f">{key}<" in listing else None

    def check(self, expected):
        """Check each key's content in the bucket and in a new mount. None means absent."""
        folder = self.mount("reader")
        assert {key: self.stored(key) for key in expected} == expected
        assert {key: (folder / key).read_bytes() if (folder / key).exists() else None
                for key in expected} == expected
        assert sorted(os.listdir(folder)) == sorted(key for key in expected if expected[key])


@pytest.fixture
def bucket(make_node, gateway):
    node = make_node({RETRY: f"{TIMEOUT_S}s",
                      "alluxio.user.master.polling.timeout": f"{TIMEOUT_S}s"}).start()
    with FaultProxy(gateway.env["S3_ENDPOINT"]) as proxy, contextlib.ExitStack() as stack:
        yield Bucket(node, gateway, proxy, stack)


def write_all(cases):
    """Return the keys whose writers succeeded."""
    with ThreadPoolExecutor(len(cases)) as pool:
        running = {key: pool.submit(write, key) for key, write, _, _ in cases}
        return {key for key, result in running.items() if result.result()}


@pytest.mark.slow(keep=1)
def test_close_waits_for_a_slow_completion(bucket):
    cases = bucket.cases(bucket.writers(THROUGH), ["before", "after"])
    for key, _, _, variant in cases:
        bucket.proxy.add(bucket.completion(key), delay_s=TIMEOUT_S + 2, after=variant == "after")
    keys = {key for key, *_ in cases}
    assert write_all(cases) == keys
    assert bucket.proxy.count(r"^POST .*\?uploadId") == len(keys)
    bucket.check(dict.fromkeys(keys, NEW))


def test_the_close_timeout_grows_with_the_file(bucket):
    bucket.source.write_bytes(NEW * 70_000)  # 42 MB adds 42 s
    bucket.proxy.add(bucket.completion("f"), delay_s=1)
    bucket.node.alluxio("fs", f"-D{TYPE}=THROUGH", f"-D{CLOSE_TIMEOUT}=100ms", "copyFromLocal",
                        str(bucket.source), "/s3/f")


@pytest.mark.slow(keep=1)
def test_open_waits_for_the_slow_persist_of_the_previous_version(bucket):
    folder = bucket.mount("async", f"{TYPE}=ASYNC_THROUGH")
    slow = bucket.proxy.add(bucket.completion("f"), delay_s=TIMEOUT_S + 2, times=1)
    (folder / "f").write_bytes(OLD)
    wait_until(lambda: slow.applied, "the upload is being completed")
    (folder / "f").write_bytes(NEW)
    wait_until(lambda: bucket.stored("f") == NEW, "the new version is persisted", pause_s=0.2)


@pytest.mark.slow(keep=1)
def test_a_failed_close_cleans_up_once_the_path_lock_is_free(bucket):
    """The writer times out first. Then the completion succeeds or fails."""
    writers = bucket.writers(THROUGH, f"{CLOSE_TIMEOUT}=3s")
    cases = bucket.cases(writers, ["finished", "refused"])
    for key, _, _, variant in cases:
        refusal = {"status": 403, "code": "AccessDenied"} if variant == "refused" else {}
        bucket.proxy.add(bucket.completion(key), delay_s=TIMEOUT_S + 5, **refusal)
    assert write_all(cases) == set()
    # On a slow machine a writer may time out before its upload reaches the completion.
    bucket.check({key: NEW if variant == "finished" and bucket.proxy.count(bucket.completion(key))
                  else old for key, _, old, variant in cases})


def test_a_refused_overwrite_does_not_leave_its_data_in_the_cache(bucket):
    cases = bucket.cases(bucket.writers(["CACHE_THROUGH"]), ["refused"])
    bucket.proxy.add(r"^POST .*\?uploadId", status=403, code="AccessDenied")
    assert write_all(cases) == set()
    bucket.check({key: old for key, _, old, _ in cases})


@pytest.mark.slow(keep=1)
def test_a_failed_close_keeps_the_old_version_even_if_the_cleanup_fails(bucket):
    cases = bucket.cases(bucket.writers(THROUGH), ["down"])
    bucket.proxy.add(r"^(POST|HEAD|DELETE) /[^/]+/.", status=403, code="AccessDenied")
    assert write_all(cases) == set()
    bucket.proxy.clear()
    bucket.check({key: old for key, _, old, _ in cases})
