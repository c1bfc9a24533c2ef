"""Direct UFS changes for the model test, on a local directory or on a bucket.

Each class represents the tree below `root`, and accesses it as any other program would. A refused
operation raises OSError. Both provide:

- has(path): true if the directory exists.
- tree(): the whole tree, as path -> content, or None for a directory.
- hiding: files that hide a directory of the same name until they are removed. Set by tree()."""

import hashlib
import hmac
import http.client
import os
import re
import shutil
import time
import urllib.parse
from html import unescape
from pathlib import Path

import names


TEMPORARY = ".alluxio_tmp."  # marks a file being persisted, until its final rename


class Directory:
    """A local directory, or one that is mounted on this machine."""

    hiding = frozenset()

    def __init__(self, root):
        self.root = Path(root)

    def begin(self, folder):
        self.root.joinpath(folder).mkdir()
        return Directory(self.root / folder)

    def write(self, path, edit):
        place = self.root / path
        place.parent.mkdir(parents=True, exist_ok=True)
        if edit[0] == "put" and edit[1] % 2:  # as rsync and editors do
            beside = place.with_name(".new")
            beside.write_bytes(names.edited(b"", edit))
            try:
                beside.rename(place)
            except OSError:
                beside.unlink()
                raise
        elif edit[0] == "put":
            place.write_bytes(names.edited(b"", edit))
        else:
            data = place.read_bytes()
            with open(place, "r+b") as file:
                file.write(names.edited(data, edit))
                file.truncate()

    def remove(self, path):
        place = self.root / path
        if place.is_dir():
            shutil.rmtree(place)
        else:
            place.unlink()

    def mkdir(self, path):
        self.root.joinpath(path).mkdir(parents=True)

    def rename(self, path, to):
        self.root.joinpath(path).rename(self.root / to)

    def has(self, path):
        return (self.root / path).is_dir()

    def tree(self):
        found = {}
        for folder, folders, files in os.walk(self.root):
            for name in [*folders, *files]:
                place = Path(folder, name)
                try:
                    found[str(place.relative_to(self.root))] = None if name in folders else place.read_bytes()
                except FileNotFoundError:  # a persisting worker has just renamed it
                    return self.tree()
        return found


class Bucket:
    """A prefix of a bucket. `env` holds S3_ENDPOINT, S3_ACCESS_KEY and S3_SECRET_KEY."""

    def __init__(self, env, bucket, root=""):
        self.env, self.bucket, self.root = env, bucket, root
        self.host = env["S3_ENDPOINT"].partition("//")[2]
        self.connection = http.client.HTTPConnection(self.host, timeout=60)
        self.hiding = set()
        self.folders = False  # true if the server has real directories, which persist when empty
        self.known = set()  # keys seen so far; MinIO lists none below a key that is an object

    def begin(self, folder):
        store = Bucket(self.env, self.bucket, f"{self.root}{folder}/")
        store.ask("PUT", store.root)
        return store

    def ask(self, method, key="", query=(), data=b"", headers=()):
        path = urllib.parse.quote(f"/{self.bucket}/{key}" if key else f"/{self.bucket}")
        words = urllib.parse.urlencode(sorted(query), quote_via=urllib.parse.quote)
        signed = self.sign(method, path, words, data, dict(headers))
        for again in (True, False):
            try:
                self.connection.request(method, f"{path}?{words}" if words else path, data or None, signed)
                response = self.connection.getresponse()
                body = response.read()
                self.folders = (response.getheader("Server") or "").startswith("SeaweedFS")
                break
            except (http.client.HTTPException, ConnectionError):
                self.connection.close()  # the server closed the connection
                if not again:
                    raise
        if response.status >= 300:
            raise OSError(f"{method} {path}: {response.status} {body[:300]}")
        return body

    def sign(self, method, path, query, data, headers):
        """Return the headers with an AWS Signature Version 4."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        digest = hashlib.sha256(data).hexdigest()
        headers |= {"host": self.host, "x-amz-date": now, "x-amz-content-sha256": digest}
        listed = ";".join(sorted(headers))
        request = "\n".join([method, path, query, *[f"{name}:{headers[name]}" for name in sorted(headers)], "",
                             listed, digest])
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        key = f"AWS4{self.env['S3_SECRET_KEY']}".encode()
        for word in scope.split("/"):
            key = hmac.digest(key, word.encode(), "sha256")
        return headers | {"authorization": (
            f"AWS4-HMAC-SHA256 Credential={self.env['S3_ACCESS_KEY']}/{scope}, SignedHeaders={listed}, "
            f"Signature={hmac.digest(key, text.encode(), 'sha256').hex()}")}

    def keys(self, prefix=""):
        """Return the sorted keys below the root."""
        found, more = [], ()
        while True:
            text = self.ask("GET", query=[("list-type", "2"), ("prefix", self.root + prefix), *more]).decode()
            found += [unescape(key)[len(self.root):] for key in re.findall("<Key>([^<]*)</Key>", text)]
            token = re.search("<NextContinuationToken>([^<]*)<", text)
            if token is None:
                self.known.update(key for key in found if key)
                return sorted(key for key in found if key)
            more = [("continuation-token", unescape(token[1]))]

    def get(self, key):
        return self.ask("GET", self.root + key)

    def below(self, path):
        return [key for key in self.keys(path) if key == path or key.startswith(f"{path}/")]

    def exists(self, key):
        try:
            self.ask("HEAD", self.root + key)
        except OSError:
            self.known.discard(key)
            return False
        return True

    def write(self, path, edit):
        old = b"" if edit[0] == "put" else self.get(path)
        self.ask("PUT", self.root + path, data=names.edited(old, edit))
        self.known.add(path)

    def remove(self, path):
        for key in self.below(path):
            self.ask("DELETE", self.root + key)

    def mkdir(self, path):
        self.ask("PUT", f"{self.root}{path}/")

    def rename(self, path, to):
        """Move objects one by one, overwriting the targets, like `aws s3 mv --recursive`."""
        for key in self.below(path):
            source = urllib.parse.quote(f"/{self.bucket}/{self.root}{key}")
            self.ask("PUT", self.root + to + key[len(path):], headers=[("x-amz-copy-source", source)])
            self.known.add(to + key[len(path):])
            self.ask("DELETE", self.root + key)

    def has(self, path):
        if self.folders:
            return self.exists(f"{path}/")
        return b"<Key>" in self.ask("GET", query=[("list-type", "2"), ("max-keys", "1"),
                                                  ("prefix", f"{self.root}{path}/")])

    def real_folders(self, prefix=""):
        text = self.ask("GET", query=[("delimiter", "/"), ("list-type", "2"), ("prefix", self.root + prefix)]).decode()
        for below in re.findall("<CommonPrefixes><Prefix>([^<]*)</Prefix>", text):
            below = unescape(below)[len(self.root):]
            yield below.rstrip("/")
            yield from self.real_folders(below)

    def tree(self):
        """Return the bucket as a tree, by the rules in docs/ufs.md."""
        keys, found = self.keys(), {}
        self.hiding = set()
        for key in keys:
            parts = key.split("/")
            above = ["/".join(parts[:i]) for i in range(1, len(parts))]
            hiding = [path for path in above if found.get(path)]  # an object that is not empty
            if hiding:
                self.hiding.add(hiding[0])
                continue
            found |= dict.fromkeys(above)
            if parts[-1]:
                found[key] = self.get(key)
        if self.folders:
            found |= dict.fromkeys(self.real_folders())
        for key in self.known - set(keys):
            if self.exists(key):
                self.hiding.update(path for path in found if found[path] is not None and key.startswith(f"{path}/"))
        return found
