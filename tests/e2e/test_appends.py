"""Appends do not copy the file's existing data. Applications must not see a difference."""

import errno
import itertools
import mmap
import os
import random
import subprocess
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

from conftest import iterations, wait_until, worker_metric
from mounts import mounted, needs_fuse

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]

MIB = 1 << 20
LONG = 5 * MIB + 1234
NO_KERNEL_CACHE = ["attr_timeout=0", "entry_timeout=0"]


@pytest.fixture(params=["ASYNC_THROUGH", "CACHE_THROUGH"])
def typed_node(make_node, request):
    return make_node({"alluxio.user.file.writetype.default": request.param}).start()


def append(path, data):
    with open(path, "ab", buffering=0) as out:
        out.write(data)


def test_appended_data_is_visible_on_all_mounts(typed_node):
    node = typed_node
    rng = random.Random(1)
    content = bytearray(rng.randbytes(LONG))
    with mounted(node, options=NO_KERNEL_CACHE) as one, mounted(node, point="two", options=NO_KERNEL_CACHE) as two:
        points = [one.point, two.point]
        (one.point / "log").write_bytes(content)
        with open(two.point / "log", "rb", buffering=0) as old:
            assert old.read(10) == content[:10]
            for step in range(iterations(20)):
                line = rng.randbytes(rng.choice([1, 100, 100000]))
                append(points[step % 2] / "log", line)
                content += line
                assert (points[step // 2 % 2] / "log").read_bytes() == content
            old.seek(0)
            assert old.read()[:LONG] == content[:LONG]
        node.worker.kill()
        node.start_worker()
        append(one.point / "log", b"end")
        assert (two.point / "log").read_bytes() == content + b"end"
        wait_until(lambda: worker_metric(node, "CapacityUsed") < len(content) + MIB, "the older versions are freed")


@pytest.mark.slow
def test_a_file_that_was_appended_to_can_be_changed_anywhere(typed_node):
    """Also while it is open, by the same descriptor or through a mapping."""
    node = typed_node
    rng = random.Random(2)
    with mounted(node, options=NO_KERNEL_CACHE) as mount:
        path = mount.point / "f"
        content = bytearray(rng.randbytes(LONG))
        path.write_bytes(content)
        for _ in range(iterations(25)):
            with open(path, "r+b", buffering=0) as file:
                for _ in range(rng.randrange(1, 4)):
                    at, data = rng.randrange(len(content)), rng.randbytes(rng.choice([1, 5000]))
                    how = rng.choice(["append", "append", "append", "write", "cut", "grow", "map"])
                    if how in ("append", "write"):
                        at = len(content) if how == "append" else at
                        assert os.pwrite(file.fileno(), data, at) == len(data)
                        content[at:at + len(data)] = data
                    elif how == "map":
                        with mmap.mmap(file.fileno(), len(content)) as memory:
                            memory[at:at + 1] = b"m"
                        content[at:at + 1] = b"m"
                    else:
                        at = max(at, 2 * MIB) if how == "cut" else len(content) + 5000
                        os.ftruncate(file.fileno(), at)
                        content = content[:at] + bytes(at - len(content[:at]))
                    if rng.random() < 0.3:
                        assert os.pread(file.fileno(), len(content) + 1, 0) == content
            assert path.read_bytes() == content


def test_an_unlinked_file_is_readable_after_an_append(node):
    content = os.urandom(LONG)
    with mounted(node) as mount:
        path = mount.point / "f"
        path.write_bytes(content)
        with open(path, "r+b", buffering=0) as file:
            os.pwrite(file.fileno(), b"end", LONG)
            path.unlink()
            assert os.pread(file.fileno(), LONG + 9, 0) == content + b"end"
            os.pwrite(file.fileno(), b"begin", 0)
            assert os.pread(file.fileno(), LONG + 9, 0) == b"begin" + content[5:] + b"end"


def test_synced_data_survives_a_killed_appender(node):
    content = os.urandom(LONG)
    (node.ufs / "a").write_bytes(b"another")
    (node.ufs / "b").write_bytes(b"of the same time")
    with mounted(node, options=NO_KERNEL_CACHE) as mount:
        assert sorted(os.listdir(mount.point)) == ["a", "b"]
        (mount.point / "f").write_bytes(content)
        with mounted(node, point="two") as other:
            emptied = os.open(other.point / "b", os.O_WRONLY | os.O_TRUNC)
            os.write(emptied, b"of no file any more")
            os.fsync(emptied)
            (mount.point / "a").rename(mount.point / "b")
            with open(other.point / "f", "ab", buffering=0) as out:
                out.write(b"synced")
                os.fsync(out.fileno())
                out.write(b"lost")
                new = os.open(other.point / "new", os.O_WRONLY | os.O_CREAT)
                os.write(new, b"1\n")
                os.fsync(new)
                append(mount.point / "new", b"2\n")
                os.write(new, b"3\n")
                os.fsync(new)
                taken = os.open(other.point / "taken", os.O_WRONLY | os.O_CREAT)
                os.write(taken, b"1\n")
                os.fsync(taken)
                append(mount.point / "taken", b"2\n")
                (mount.point / "taken").write_bytes(b"anew\n")
                other.daemon.kill()
                subprocess.run(["fusermount3", "-uz", str(other.point)], check=True)
                for close in (out.close, lambda: os.close(new), lambda: os.close(taken),
                              lambda: os.close(emptied)):
                    with suppress(OSError):
                        close()
        wait_until(lambda: (mount.point / "new").read_bytes() == b"1\n3\n2\n", "the log has the lines of both")
        assert (mount.point / "f").read_bytes() == content + b"synced"
        append(mount.point / "f", b"kept")
        assert (mount.point / "f").read_bytes() == content + b"syncedkept"
        assert (mount.point / "b").read_bytes() == b"another"
        assert (mount.point / "taken").read_bytes() == b"anew\n"


@contextmanager
def mounts_of_all_types(node):
    """Yield a mount point for each write type, and a last one without a local worker."""
    with ExitStack() as stack:
        yield [stack.enter_context(mounted(node, point=f"m{i}", properties=[
            f"alluxio.user.file.writetype.default={kind}", *properties])).point
            for i, (kind, *properties) in enumerate([
                ("ASYNC_THROUGH",), ("MUST_CACHE",), ("CACHE_THROUGH",), ("THROUGH",),
                ("CACHE_THROUGH", "alluxio.user.short.circuit.enabled=false")])]


@pytest.mark.slow
def test_appends_follow_a_log_that_another_mount_appends_to_and_renames(node):
    with mounts_of_all_types(node) as points:
        for number, (point, moved) in enumerate(itertools.product(points, ("old/log.1", "new/log"))):
            mine, others = point / str(number), points[number % 3] / str(number)
            if mine == others:
                others = points[3] / str(number)
            (others / "old").mkdir(parents=True)
            (others / "old/log").write_bytes(b"0 ")
            with open(mine / "old/log", "ab", buffering=0) as log:
                log.write(b"mine ")
                append(others / "old/log", b"others ")
                if moved == "new/log":
                    (others / "old").rename(others / "new")
                else:
                    (others / "old/log").rename(others / moved)
                    (others / "old/log").write_bytes(b"next")
                # Caches attributes under the new name; close must invalidate them.
                (mine / moved).stat()
            assert (mine / moved).read_bytes() == (others / moved).read_bytes() == b"0 others mine "


def test_a_new_log_loses_nothing_when_another_mount_renames_it(node):
    """Even if the other mount has appended to it, or the writer's mount reuses the old name."""
    with mounted(node) as one, mounted(node, point="two") as two:
        for name in ("appended", "made", "renamed"):
            mine, others = one.point / name, two.point / name
            with open(mine, "wb", buffering=0) as log:
                log.write(b"one ")
                os.fsync(log.fileno())
                if name == "appended":
                    append(others, b"others")
                others.rename(f"{others}.1")
                if name == "made":
                    mine.write_bytes(b"next")
                elif name == "renamed":
                    (one.point / "next").write_bytes(b"next")
                    (one.point / "next").rename(mine)
                log.write(b"two ")
            assert Path(f"{others}.1").read_bytes() == b"one two " + b"others" * (name == "appended")
            assert name == "appended" or others.read_bytes() == b"next"


def test_a_descriptor_never_affects_a_new_file_at_its_old_path(node):
    def create_in_ufs(name):
        (node.ufs / name).mkdir()
        (node.ufs / name / "log").write_bytes(b"old ")
        return one.point / name, two.point / name

    with mounted(node) as one, mounted(node, point="two", properties=[
            "alluxio.user.file.writetype.default=THROUGH"]) as two:
        mine, others = create_in_ufs("uncached")
        with open(mine / "log", "a+b", buffering=0) as log:
            (others / "log").rename(others / "log.1")
            (others / "log").write_bytes(b"next")
            assert os.pread(log.fileno(), 9, 0) == b"old "
            log.write(b"mine")
        assert (others / "log.1").read_bytes() == b"old mine"

        mine, others = create_in_ufs("empty")
        with open(mine / "new", "ab", buffering=0):
            (others / "new").rename(others / "new.1")
            append(others / "new.1", b"others")
            (others / "new").write_bytes(b"next")
        assert (others / "new.1").read_bytes() == b"others"

        # The second rename is reported under a path that the writer's mount does not know.
        mine, others = create_in_ufs("unheard")
        (others / "job").mkdir()
        with open(mine / "job/out", "wb", buffering=0) as out:
            out.write(b"one ")
            os.fsync(out.fileno())
            (others / "job").rename(others / "done")
            (others / "done/out").rename(others / "done/out.1")
            (mine / "log").rename(mine / "done/out")
            out.write(b"two ")
        assert (others / "done/out.1").read_bytes() == b"one two "

        mine, others = create_in_ufs("mode")
        with open(mine / "log", "r+b", buffering=0) as log:
            others.rename(f"{others}.1")
            others.mkdir()
            (others / "log").write_bytes(b"next")
            os.fchmod(log.fileno(), 0o400)
        assert [os.stat(f"{each}/log").st_mode & 0o200 for each in (f"{others}.1", others)] == [0, 0o200]

        mine, others = create_in_ufs("times")
        with open(others / "new", "wb", buffering=0) as out:
            out.write(b"one")
            os.fsync(out.fileno())
            (mine / "new").rename(mine / "new.1")
            (mine / "new").write_bytes(b"next")
            os.utime(out.fileno(), (1000, 1000))
        with open(others / "log", "ab", buffering=0) as log:
            log.write(b"one")
            os.utime(log.fileno(), (1000, 1000))
        assert [(mine / name).stat().st_mtime == 1000 for name in ("new.1", "log", "new")] == [True, True, False]

        mine, others = create_in_ufs("emptied")
        with open(mine / "log", "ab", buffering=0) as log:
            append(others / "log", b"others")
            log.truncate(0)
            log.write(b"mine")
        assert (others / "log").read_bytes() == b"mine"

        mine, others = create_in_ufs("removed")
        with pytest.raises(OSError), open(mine / "new", "w+b", buffering=0) as out:
            out.write(b"one")
            (others / "new").unlink()
            mine.rename(f"{mine}.1")
        assert not others.exists()


def test_an_append_keeps_ufs_data_of_a_file_known_as_empty(node):
    """Nothing is read from an empty file, so no worker detects the change in the UFS."""
    with mounts_of_all_types(node) as points:
        for number, point in enumerate(points):
            (node.ufs / str(number)).touch()
            assert (point / str(number)).stat().st_size == 0
            append(node.ufs / str(number), b"store ")
            append(point / str(number), b"mount")
            assert (point / str(number)).read_bytes() == b"store mount"


@pytest.mark.slow
def test_synced_data_is_kept_when_another_mount_appends(node):
    """Regardless of which mount writes or closes the file first."""
    with mounts_of_all_types(node) as points:
        for i, (one, two) in enumerate(itertools.permutations(points, 2)):
            name, begin = f"log{i}", [b"", b"0\n", bytes(2 * MIB) + b"\n"][i * 7 // 5 % 3]
            (one / name).write_bytes(begin)
            files = [os.open(point / name, os.O_WRONLY | os.O_APPEND) for point in (one, two)]
            for writer in (0, 1) if i % 2 else (1, 0):
                os.write(files[writer], b"%d\n" % (writer + 1))
                if i % 3:
                    os.fsync(files[writer])
            for number in files:
                os.fsync(number)
                os.close(number)
            # Without a local worker, close(2) waits for the process's other descriptors, even those
            # on another mount.
            right = {begin + lines for lines in (b"1\n2\n", b"2\n1\n")}
            wait_until(lambda name=name, right=right: {(point / name).read_bytes() for point in points} <= right,
                       f"{name} has all lines written through {one} and {two}")


@pytest.mark.slow
def test_a_new_log_accepts_appends_while_its_creator_writes(node):
    """Appenders do not wait for the creator to close the file."""
    with mounts_of_all_types(node) as points:
        for i, (one, two) in enumerate(itertools.permutations(points, 2)):
            name, how = f"new{i}", [os.O_WRONLY | os.O_APPEND, os.O_RDWR | os.O_APPEND, os.O_WRONLY][i % 3]
            if how == os.O_WRONLY and one == points[-1]:
                how |= os.O_APPEND  # data that is streamed as it is written cannot be merged
            made = os.open(one / name, os.O_CREAT | how)
            os.write(made, b"1\n")
            wait_until((two / name).exists, "the other mount sees the file")
            if i % 2:
                os.utime(two / name)
            append(two / name, b"2\n")
            os.write(made, b"3\n")
            append(two / name, b"4\n")
            os.close(made)
            right = b"2\n4\n1\n3\n" if how & os.O_APPEND else b"1\n3\n2\n4\n"
            wait_until(lambda name=name, right=right: {(point / name).read_bytes() for point in points} == {right},
                       f"{name} has all lines written through {one} and {two}")


def test_rewriting_a_log_loses_nothing_to_concurrent_appends(node):
    """Appenders wait until the rewriter closes the file."""
    with mounted(node) as one, mounted(node, point="two") as two, ThreadPoolExecutor(1) as pool:
        (one.point / "log").write_bytes(b"old\n")
        number = os.open(one.point / "log", os.O_WRONLY | os.O_TRUNC)
        os.write(number, b"1\n")
        appended = pool.submit(append, two.point / "log", b"2\n")
        wait([appended], timeout=0.5)  # the append blocks for longer than this
        os.write(number, b"3\n")
        os.close(number)
        appended.result()
        for mount in (one, two):
            wait_until(lambda mount=mount: (mount.point / "log").read_bytes() in (b"1\n3\n2\n", b"1\n2\n3\n"),
                       "all lines are there")
        # So does a writer that opened the file during its creation and writes in the middle.
        number = os.open(one.point / "new", os.O_CREAT | os.O_WRONLY)
        middle = os.open(two.point / "new", os.O_RDWR)
        os.close(number)
        number = os.open(one.point / "new", os.O_WRONLY | os.O_TRUNC)
        written = pool.submit(os.pwrite, middle, b"M", 1)
        wait([written], timeout=0.3)
        os.write(number, b"anew")
        os.close(number)
        assert written.result() == 1
        os.close(middle)
        assert (one.point / "new").read_bytes() == b"aMew"


@pytest.mark.slow
def test_appends_during_a_long_rewrite_are_kept(node):
    """A rewrite may take hours. A waiting appender gets EBUSY after 10 s and can continue."""
    with mounted(node) as one, mounted(node, point="two") as two, ThreadPoolExecutor(3) as pool:
        left = os.open(one.point / "left", os.O_CREAT | os.O_WRONLY)
        (one.point / "synced").write_bytes(b"old\n")
        (one.point / "closed").write_bytes(b"old\n")
        synced, closed = (os.open(two.point / name, os.O_WRONLY | os.O_APPEND) for name in ("synced", "closed"))
        for number in (synced, closed):
            os.write(number, b"1\n")
        rewriters = [os.open(one.point / name, os.O_WRONLY | os.O_TRUNC) for name in ("synced", "closed")]
        for number in rewriters:
            os.write(number, b"anew\n")
        taken = pool.submit(os.open, two.point / "left", os.O_WRONLY | os.O_TRUNC)
        for waiting in (pool.submit(os.fsync, synced), pool.submit(os.close, closed)):
            assert waiting.exception().errno == errno.EBUSY
        os.write(synced, b"2\n")
        with suppress(OSError):
            os.close(left)  # the name belongs to another file by now
        os.write(taken.result(), b"new\n")
        appended = pool.submit(append, one.point / "left", b"3\n")
        wait([appended], timeout=0.5)  # waits for the writer that took the file over
        for number in (*rewriters, taken.result()):
            os.close(number)
        os.fsync(synced)
        os.write(synced, b"3\n")
        os.close(synced)
        appended.result()
        right = {"synced": b"anew\n1\n2\n3\n", "closed": b"anew\n1\n", "left": b"new\n3\n"}
        for mount in (one, two):
            wait_until(lambda mount=mount: {name: (mount.point / name).read_bytes() for name in right} == right,
                       "all lines are there")


def open_log(path):
    """Open for appending. Retry on ESTALE: other mounts keep replacing the file, so both of the
    kernel's lookups may be stale (docs/status.md)."""
    while True:
        try:
            return os.open(path, os.O_WRONLY | os.O_APPEND)
        except OSError as error:
            if error.errno != errno.ESTALE:
                raise


@pytest.mark.slow
def test_several_mounts_write_one_log(node):
    """Some writers keep the file open, others reopen it for each line."""
    count = iterations(30)

    def write(writer, point):
        number, lines = -1, [b"%d.%d.%s\n" % (writer, i, b"x" * (i * 977 % 5000)) for i in range(count)]
        for i, line in enumerate(lines):
            if number >= 0 and i % (writer + 1) == 0:
                os.close(number)
                number = -1
            if number < 0:
                number = open_log(point / "log")
            assert os.write(number, line) == len(line)
            if i % 5 == 0:
                os.fsync(number)
        os.close(number)
        return lines

    with mounts_of_all_types(node) as points, ThreadPoolExecutor(len(points)) as pool:
        begin = os.urandom(50000) + b"\n"
        (points[0] / "log").write_bytes(begin)
        written_lines = list(pool.map(write, range(len(points)), points))
        size = len(begin) + sum(len(line) for lines in written_lines for line in lines)
        for point in points:
            wait_until(lambda point=point: (point / "log").stat().st_size == size, "all lines are there")
            seen = (point / "log").read_bytes()
            assert seen[:len(begin)] == begin
            lines = seen[len(begin):].splitlines(keepends=True)
            for writer, mine in enumerate(written_lines):
                assert [line for line in lines if line.startswith(b"%d." % writer)] == mine
            assert len(lines) == sum(map(len, written_lines))


def test_a_conflicting_overwrite_fails_in_fsync(node):
    """A write that is not an append cannot be merged into another client's version."""
    with mounted(node) as one, mounted(node, point="two") as two:
        (one.point / "f").write_bytes(b"old")
        number = os.open(one.point / "f", os.O_WRONLY)
        os.pwrite(number, b"O", 0)
        append(two.point / "f", b" and new")
        for call in (os.fsync, os.fsync, os.close):
            with pytest.raises(OSError) as error:
                call(number)
            assert error.value.errno == errno.ESTALE
        for mount in (one, two):
            assert (mount.point / "f").read_bytes() == b"old and new"


@pytest.mark.parametrize("change", ["replace", "remove"])
def test_nothing_is_appended_to_another_file(node, change):
    with mounted(node) as one, mounted(node, point="two") as two:
        (one.point / "f").write_bytes(b"old")
        number = os.open(one.point / "f", os.O_WRONLY | os.O_APPEND)
        os.write(number, b"line")
        (two.point / "f").unlink()
        if change == "replace":
            (two.point / "f").write_bytes(b"another")
        for call in (os.fsync, os.close):
            with pytest.raises(OSError) as error:
                call(number)
            assert error.value.errno in (errno.ESTALE, errno.ENOENT)
        for mount in (one, two):
            assert (mount.point / "f").exists() == (change == "replace")
            assert change == "remove" or (mount.point / "f").read_bytes() == b"another"


def test_a_rewrite_is_not_merged_into_another_file_loaded_at_the_same_time(node):
    (node.ufs / "a").write_bytes(b"another")
    (node.ufs / "b").write_bytes(b"old")
    with mounted(node) as one, mounted(node, point="two") as two:
        assert sorted(os.listdir(one.point)) == ["a", "b"]
        number = os.open(one.point / "b", os.O_WRONLY | os.O_TRUNC)
        os.write(number, b"new")
        (two.point / "a").rename(two.point / "b")
        with pytest.raises(OSError) as error:
            os.close(number)
        assert error.value.errno in (errno.ESTALE, errno.ENOENT)
        for mount in (one, two):
            assert (mount.point / "b").read_bytes() == b"another"


def positions(pid):
    """Return the fdinfo of all of a process's descriptors, which includes their offsets."""
    try:
        return "".join(info.read_text(encoding="ascii") for info in Path(f"/proc/{pid}/fdinfo").iterdir())
    except OSError:
        return ""  # a descriptor was just closed


def follow(path, size):
    """Start tail -f and wait until it has reached offset `size`."""
    tail = subprocess.Popen(["tail", "-n0", "-s0.1", "-f", path], stdout=subprocess.PIPE)
    wait_until(lambda: f"pos:\t{size}\n" in positions(tail.pid), "tail is at the end")
    return tail


def stop_tails(tails):
    for tail in tails:
        tail.kill()
        tail.wait()
        tail.stdout.close()


@pytest.mark.parametrize("options", [[], ["no_passthrough"]], ids=["passthrough", "no_passthrough"])
def test_tail_follows_what_is_appended(node, options):
    """Also on another mount of the same host."""
    with mounted(node, options=options) as here, mounted(node, point="there") as there:
        points = [here.point, there.point]
        for name, size in (("small", 10), ("long", LONG)):
            (here.point / name).write_bytes(b"-" * size + b"\n")
            # A small file is then fully in the page cache, and the mount holds nothing.
            for point in points:
                (point / name).read_bytes()
            tails = [follow(point / name, size + 1) for point in points]
            for line in (b"one\n", b"two\n"):
                append(here.point / name, line)
                for tail in tails:
                    assert tail.stdout.readline() == line
            stop_tails(tails)
        # A file that was still being written when tail(1) started. With passthrough, the writer's
        # own mount does not show later appends.
        with open(here.point / "begun", "wb", buffering=0) as log:
            log.write(b"-\n")
            tails = [follow(point / "begun", 2) for point in points]
        for line in (b"one\n", b"two\n"):
            append(here.point / "begun", line)
            for tail in tails if options else tails[1:]:
                assert tail.stdout.readline() == line
        stop_tails(tails)


def test_tail_follows_a_long_log_with_write_type_through(node):
    """No cache file grows in this mode, so the log must not be read with passthrough."""
    with mounted(node, properties=["alluxio.user.file.writetype.default=THROUGH"]) as mount:
        log = mount.point / "log"
        log.write_bytes(b"-" * LONG)
        append(log, b"-")  # this makes it a log
        assert len(log.read_bytes()) == LONG + 1
        tail = follow(log, LONG + 1)
        for line in (b"one\n", b"two\n"):
            append(log, line)
            assert tail.stdout.readline() == line
        stop_tails([tail])
