"""A client of the checker: a process that runs steps below one directory, and records the start
time, end time and result of each call.

It reads (kind, root, start time, steps) from stdin and writes its calls to stdout, both pickled. It
keeps its current step in the file named by its first argument, to help diagnose hangs."""

import ctypes
import errno
import mmap
import os
import pickle
import random
import subprocess
import sys
import tempfile
import time

CELL = 64  # bytes owned by one process when several write to one page
CREATE = {"put": os.O_CREAT | os.O_TRUNC | os.O_WRONLY, "new": os.O_CREAT | os.O_EXCL | os.O_WRONLY,
          "append": os.O_APPEND | os.O_WRONLY}
LIBC = ctypes.CDLL(None, use_errno=True)
AT_EMPTY_PATH = 0x1000


def text(version, length):
    """Return content that encodes its version and the position of each line."""
    return b"".join(b"%07d.%07d\n" % (version, i) for i in range(length // 16 + 1))[:length]


def error_name(error):
    return errno.errorcode.get(error.errno, str(error))


def map_file(fd, size, **how):
    """Map a file. Raise EFAULT if it has been truncated below `size`, which Python rejects."""
    try:
        return mmap.mmap(fd, size, **how)
    except ValueError as error:
        raise OSError(errno.EFAULT, str(error)) from error


def copy_mapped(mapped, data=None):
    """Read a mapping, or write `data` to it. The kernel does the copy, so an access past the end of
    the file gives EFAULT instead of SIGBUS."""
    with tempfile.TemporaryFile(dir="/dev/shm", buffering=0) as copy, memoryview(mapped) as place:
        if data is not None:
            copy.write(data)
        done = 0
        while done < len(place):
            with place[done:] as rest:
                if data is None:
                    done += os.write(copy.fileno(), rest)
                else:
                    done += os.preadv(copy.fileno(), [rest], done)
        return os.pread(copy.fileno(), done, 0)


class Names:
    """Steps of the names workload (names.py). Each is one or two calls of its model."""

    def __init__(self, root):
        self.root = root
        self.calls = []

    def full(self, path):
        return f"{self.root}/{path}" if path else self.root

    def call(self, what, path, arg, function):
        begin = time.monotonic()
        try:
            result, value = "ok", function()
            if what in ("read", "stat", "list"):
                result = value
        except OSError as error:
            result, value = error_name(error), None
        self.calls.append((what, path, arg, begin, time.monotonic(), result))
        return value

    def sleep(self, seconds):
        time.sleep(seconds)

    def write(self, path, edit, hold):
        """Open the file, apply the edit (see names.edited()), and close it."""
        kind = edit[0]
        fd = self.call("open", path, edit,
                       lambda: os.open(self.full(path), CREATE.get(kind, os.O_RDWR), 0o644))
        if fd is not None:
            self.call("close", path, len(self.calls) - 1, lambda: self.change(fd, edit, hold))

    @staticmethod
    def change(fd, edit, hold):
        kind = edit[0]
        try:
            if kind == "cut":
                time.sleep(hold)
                os.ftruncate(fd, edit[1])
                return
            data = text(edit[1], edit[2])
            half = len(data) // 2 if hold else len(data)
            if kind == "map":
                size = min(os.fstat(fd).st_size, edit[3] + edit[2])
                if size > edit[3]:
                    with map_file(fd, size) as mapped:
                        with memoryview(mapped) as place, place[edit[3]:] as part:
                            copy_mapped(part, data[:size - edit[3]])
                        time.sleep(hold)
            elif kind == "patch":
                os.pwrite(fd, data[:half], edit[3])
                time.sleep(hold)
                os.pwrite(fd, data[half:], edit[3] + half)
            else:
                os.write(fd, data[:half])
                time.sleep(hold)
                os.write(fd, data[half:])
        except BaseException:
            try:
                os.close(fd)
            except OSError:
                pass
            fd = -1
            raise
        finally:
            if fd >= 0:
                os.close(fd)

    def read(self, path, mapped=False):
        return self.call("read", path, mapped, lambda: self.content(path, mapped))

    def content(self, path, mapped):
        fd = os.open(self.full(path), os.O_RDONLY)
        try:
            if mapped:
                size = os.fstat(fd).st_size
                if size == 0:
                    return b""
                with map_file(fd, size, prot=mmap.PROT_READ) as pages:
                    return copy_mapped(pages)
            pieces = [os.read(fd, 1 << 17)]
            while pieces[-1]:
                pieces.append(os.read(fd, 1 << 17))
            return b"".join(pieces)
        finally:
            os.close(fd)

    def stat(self, path):
        def status():
            found = os.stat(self.full(path))
            return found.st_size, found.st_mode & 0o7777
        self.call("stat", path, None, status)

    def list(self, path):
        return self.call("list", path, None, lambda: frozenset(
            name for name in os.listdir(self.full(path)) if not name.startswith(".")))

    def walk(self):
        """List, read and stat the whole tree."""
        for folder in ("", "d", "e", "d/e", "e/d"):
            for name in sorted(self.list(folder) or ()):
                path = f"{folder}/{name}".lstrip("/")
                if name not in ("d", "e"):
                    self.read(path)
                self.stat(path)

    def unlink(self, path):
        self.call("unlink", path, None, lambda: os.unlink(self.full(path)))

    def rename(self, path, to):
        self.call("rename", path, to, lambda: os.rename(self.full(path), self.full(to)))

    def mkdir(self, path):
        self.call("mkdir", path, None, lambda: os.mkdir(self.full(path), 0o755))

    def rmdir(self, path):
        self.call("rmdir", path, None, lambda: os.rmdir(self.full(path)))

    def chmod(self, path, mode):
        self.call("chmod", path, mode, lambda: os.chmod(self.full(path), mode))


class Command(Names):
    """The same steps through the CLI. `root` is (command with its configuration, path)."""

    def __init__(self, root):
        super().__init__(root[1])
        self.program = root[0]

    def alluxio(self, *arguments):
        done = subprocess.run([*self.program, "fs", *arguments], stdin=subprocess.DEVNULL,
                              capture_output=True, check=False)
        output = (done.stdout[-300:] + done.stderr).decode(errors="replace")
        if done.returncode != 0:
            known = {"does not exist": errno.ENOENT, "already exists": errno.EEXIST,
                     "incomplete": errno.EBUSY}
            number = next((known[words] for words in known if words in output), None)
            raise OSError(number, output) if number else OSError(output)
        return done.stdout

    def write(self, path, edit, hold):
        """Create a file with copyFromLocal, which never overwrites. The directory always exists, so
        ENOENT means that the new file was removed while it was written."""
        def copy():
            with tempfile.NamedTemporaryFile() as file:
                file.write(text(edit[1], edit[2]))
                file.flush()
                self.alluxio("copyFromLocal", file.name, self.full(path))
        self.call("open", path, ("new", *edit[1:]), copy)
        what, _, arg, begin, end, result = self.calls[-1]
        if result in ("ok", "ENOENT"):
            self.calls[-1] = what, path, arg, begin, end, "ok"
            self.calls.append(("close", path, len(self.calls) - 1, begin, end, result))

    def content(self, path, mapped):
        return self.alluxio("cat", self.full(path))

    def list(self, path):
        def names():
            lines = self.alluxio("ls", self.full(path)).decode().splitlines()
            found = [line.rpartition("/")[2] for line in lines]
            return frozenset(name for name in found if not name.startswith("."))
        self.call("list", path, None, names)

    def unlink(self, path):
        self.call("unlink", path, None, lambda: self.alluxio("rm", self.full(path)))

    def rename(self, path, to):
        self.call("move", path, to, lambda: self.alluxio("mv", self.full(path), self.full(to)))

    def mkdir(self, path):
        self.call("mkdir", path, None, lambda: self.alluxio("mkdir", self.full(path)))


class Store(Names):
    """Direct changes to the UFS, each followed by `ls -f` to sync the metadata. `root` is (command
    with its configuration, path, UFS directory)."""

    def __init__(self, root):
        super().__init__(root[2])
        self.command = Command(root[:2])

    def seen(self):
        self.command.alluxio("ls", "-f", self.command.root)

    def write(self, path, edit, hold):
        def put():
            with open(self.full(f".{path}"), "wb") as file:
                file.write(text(edit[1], edit[2]))
                os.fchmod(file.fileno(), 0o644)
            os.rename(self.full(f".{path}"), self.full(path))
            self.seen()
        self.call("open", path, edit, put)
        _, _, _, begin, end, result = self.calls[-1]
        self.calls.append(("close", path, len(self.calls) - 1, begin, end, result))

    def unlink(self, path):
        def remove():
            os.unlink(self.full(path))
            self.seen()
        self.call("unlink", path, None, remove)


class Cells:
    """Steps of the cells workload (cells.py)."""

    def __init__(self, root):
        self.root = root
        self.calls = []

    def write(self, seed, me, count, size, rounds, ways):
        """Write to this process's cells and read back after each write. Record the final contents
        and any mismatches."""
        rng = random.Random(seed)
        path = f"{self.root}/cells"
        mine = [cell * CELL for cell in range(size // CELL) if cell % count == me]
        left, wrong = {}, []
        fd = os.open(path, os.O_RDWR)
        mapped = map_file(fd, size) if "map" in ways else None
        for i in range(rounds):
            at, data = rng.choice(mine), rng.randbytes(rng.randint(1, CELL))
            how, look = rng.choice(ways), rng.choice(ways)
            if how == "map":
                mapped[at:at + len(data)] = data
            else:
                os.pwrite(fd, data, at)
            left[at] = data + left.get(at, bytes(CELL))[len(data):]
            again = rng.choice([at, at, rng.choice(list(left))])
            got = mapped[again:again + CELL] if look == "map" else os.pread(fd, CELL, again)
            if got != left[again]:
                wrong.append(f"process {me}, round {i}: at {again}, written by {how}, read by {look}: "
                             f"{got.hex()} instead of {left[again].hex()}")
                left[again] = got
            chance = rng.random()
            if chance < 0.02:
                os.fsync(fd)
            elif chance < 0.03 and mapped is not None:
                mapped.flush()
            elif chance < 0.05:
                os.close(fd)
                fd = os.open(path, os.O_RDWR)
        if mapped is not None:
            mapped.close()
        os.close(fd)
        self.calls.append((left, wrong))

    def open_log(self):
        """Open for appending. Retry on ESTALE, since other mounts may keep replacing the file
        (docs/status.md)."""
        while True:
            try:
                return os.open(f"{self.root}/cells", os.O_WRONLY | os.O_APPEND)
            except OSError as error:
                if error.errno != errno.ESTALE:
                    raise

    def append(self, seed, me, rounds, reopens):
        """Append lines, as to a log, and record them."""
        rng = random.Random(seed)
        fd, lines = -1, []
        for i in range(rounds):
            if fd < 0 or rng.random() < reopens:
                if fd >= 0:
                    os.close(fd)
                fd = self.open_log()
            lines.append(b"%d.%d.%s\n" % (me, i, b"x" * rng.choice([1, 50, 3000])))
            os.write(fd, lines[-1])
        os.close(fd)
        self.calls.append((lines, []))

    def create(self, data):
        with open(f"{self.root}/cells", "wb") as file:
            file.write(data)

    def read(self):
        with open(f"{self.root}/cells", "rb") as file:
            self.calls.append(file.read())


class Handle(ctypes.Structure):
    """struct file_handle, by which an NFS server identifies a directory across renames."""

    _fields_ = [("bytes", ctypes.c_uint), ("type", ctypes.c_int), ("data", ctypes.c_char * 128)]

    def __init__(self, fd):
        super().__init__(bytes=128)
        if LIBC.name_to_handle_at(fd, b"", ctypes.byref(self), ctypes.byref(ctypes.c_int()), AT_EMPTY_PATH) != 0:
            raise OSError(ctypes.get_errno(), "name_to_handle_at")

    def open(self, root):
        """Open the handle. The kernel gets the parent and then looks up the name in it, and returns
        ESTALE if another client moves the directory in between. A seed has up to four moves, so try
        five times."""
        with_root = os.open(root, os.O_RDONLY)
        for _ in range(5):
            fd = LIBC.open_by_handle_at(with_root, ctypes.byref(self), os.O_RDONLY | os.O_DIRECTORY)
            error = ctypes.get_errno()
            if fd >= 0 or error != errno.ESTALE:
                break
        os.close(with_root)
        if fd < 0:
            raise OSError(error, "open_by_handle_at")
        return fd


class Listings:
    """Steps of the listings workload (listings.py), on a directory that is being renamed."""

    def __init__(self, root):
        self.root = root
        self.calls = []

    def open(self, paths):
        """Open the directory by whichever of `paths` it currently has."""
        end = time.monotonic() + 5
        while True:
            for path in paths:
                try:
                    return os.open(f"{self.root}/{path}", os.O_RDONLY | os.O_DIRECTORY)
                except OSError as error:
                    if error.errno not in (errno.ENOENT, errno.ESTALE) or time.monotonic() > end:
                        raise

    @staticmethod
    def entries(fd, size):
        """Call getdents64(2) once and return (name, next offset) pairs. Treat ENOENT as the end, as
        the C library does."""
        buffer = ctypes.create_string_buffer(size)
        got = LIBC.getdents64(fd, buffer, ctypes.c_size_t(size))
        if got < 0:
            if ctypes.get_errno() == errno.ENOENT:
                return []
            raise OSError(ctypes.get_errno(), "getdents64")
        found, at = [], 0
        while at < got:
            record = buffer.raw[at:at + int.from_bytes(buffer.raw[at + 16:at + 18], "little")]
            found.append((os.fsdecode(record[19:].split(b"\0")[0]),
                          int.from_bytes(record[8:16], "little", signed=True)))
            at += len(record)
        return found

    def rest(self, fd, size, pause=0.0):
        names = []
        while found := self.entries(fd, size):
            names += [name for name, _ in found]
            time.sleep(pause)
        return names

    def record_result(self, what, function):
        """Record the names that `function` returns, including duplicates, or None and the error."""
        try:
            self.calls.append((what, function(), None))
        except OSError as error:
            self.calls.append((what, None, error_name(error)))

    def sleep(self, seconds):
        time.sleep(seconds)

    def list(self, paths, size, wait, pause):
        """Open the directory, wait, and list all of it."""
        def names():
            fd = self.open(paths)
            try:
                time.sleep(wait)
                return self.rest(fd, size, pause)
            finally:
                os.close(fd)
        self.record_result("list", names)

    def come_back(self, paths, size, wait):
        """List the directory by file handle, after the kernel may have dropped its inode."""
        def names():
            fd = self.open(paths)
            if os.geteuid() == 0:  # only root may open by handle
                handle = Handle(fd)
                os.close(fd)
                time.sleep(wait)
                fd = handle.open(self.root)
            try:
                return self.rest(fd, size)
            finally:
                os.close(fd)
        self.record_result("come_back", names)

    def purge(self, paths, size, prefix, again):
        """Remove names that start with `prefix` while listing. With `again`, reopen the directory
        for each batch and seek to the last offset, as an NFS server does."""
        def names():
            seen, place = [], 0
            fd = self.open(paths)
            try:
                while found := self.entries(fd, size):
                    seen += [name for name, _ in found]
                    place = found[-1][1]
                    for name, _ in found:
                        if name.startswith(prefix):
                            os.unlink(name, dir_fd=fd)
                    if again:
                        os.close(fd)
                        fd = self.open(paths)
                        os.lseek(fd, place, os.SEEK_SET)
                return seen
            finally:
                os.close(fd)
        self.record_result("purge", names)

    def back(self, paths, size, prefix):
        """Read one batch, remove its names that start with `prefix`, and read to the end. Then seek
        back and read the rest again. Record both listings, which must match."""
        def names():
            fd = self.open(paths)
            try:
                found = self.entries(fd, size)
                for name, _ in found:
                    if name.startswith(prefix):
                        os.unlink(name, dir_fd=fd)
                first = self.rest(fd, size)
                os.lseek(fd, found[-1][1] if found else 0, os.SEEK_SET)
                seen = [name for name, _ in found]
                return seen + first, seen + self.rest(fd, size)
            finally:
                os.close(fd)
        self.record_result("back", names)

    def rewind(self, paths, size, name):
        """Record listings after a create and after an unlink, rewinding before each."""
        def names():
            fd = self.open(paths)
            try:
                before = self.rest(fd, size)
                os.close(os.open(name, os.O_CREAT | os.O_WRONLY, 0o644, dir_fd=fd))
                os.lseek(fd, 0, os.SEEK_SET)
                there = self.rest(fd, size)
                os.unlink(name, dir_fd=fd)
                os.lseek(fd, 0, os.SEEK_SET)
                return before, there, self.rest(fd, size)
            finally:
                os.close(fd)
        self.record_result("rewind", names)

    def churn(self, paths, prefix, count):
        """Create and remove files."""
        def names():
            fd = self.open(paths)
            try:
                for i in range(count):
                    os.close(os.open(f"{prefix}{i}", os.O_CREAT | os.O_WRONLY, 0o644, dir_fd=fd))
                    if i >= 3:
                        os.unlink(f"{prefix}{i - 3}", dir_fd=fd)
            finally:
                os.close(fd)
            return []
        self.record_result("churn", names)

    def rename(self, path, to):
        os.rename(f"{self.root}/{path}", f"{self.root}/{to}")


KINDS = {"names": Names, "command": Command, "store": Store, "cells": Cells, "listings": Listings}


def main():
    os.umask(0)
    with open(sys.argv[1], "wb", buffering=0) as place:
        while True:
            try:
                kind, root, start, steps = pickle.load(sys.stdin.buffer)
            except EOFError:
                return
            doer = KINDS[kind](root)
            time.sleep(max(0.0, start - time.monotonic()))
            failure = None
            try:
                for step in steps:
                    os.pwrite(place.fileno(), f"{kind} {step!r}"[:300].ljust(300).encode(), 0)
                    getattr(doer, step[0])(*step[1:])
            except OSError as error:
                failure = f"{step!r:.200}: {error}"
            pickle.dump((doer.calls, failure), sys.stdout.buffer)
            sys.stdout.buffer.flush()


if __name__ == "__main__":
    main()
