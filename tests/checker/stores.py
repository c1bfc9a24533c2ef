"""What the model test does behind our back: the same few changes in a directory, and in a bucket.

Each store is one tree, below `root`. Its calls are those of any other program; what the store refuses is an
OSError. has(path): is there such a directory? tree() is all that there is: path -> content, None for a directory.
`hiding`: files in the place of a directory, which shows once they are gone (tree() finds them).
"""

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


TEMPORARY = ".alluxio_tmp."  # what is being persisted, until it has its name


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
                except FileNotFoundError:  # a worker that persists has renamed it meanwhile
                    return self.tree()
        return found


class Bucket:
    """Below a prefix of a bucket. `env` has S3_ENDPOINT, S3_ACCESS_KEY and S3_SECRET_KEY."""

    def __init__(self, env, bucket, root=""):
        self.env, self.bucket, self.root = env, bucket, root
        self.host = env["S3_ENDPOINT"].partition("//")[2]
        self.connection = http.client.HTTPConnection(self.host, timeout=60)
        self.hiding = set()
        self.folders = False  # has the server real ones? They stay when they are empty.
        self.known = set()  # keys that were there: MinIO lists none below one that is an object itself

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
                answer = self.connection.getresponse()
                body = answer.read()
                self.folders = (answer.getheader("Server") or "").startswith("SeaweedFS")
                break
            except (http.client.HTTPException, ConnectionError):
                self.connection.close()  # the server has hung up in between
                if not again:
                    raise
        if answer.status >= 300:
            raise OSError(f"{method} {path}: {answer.status} {body[:300]}")
        return body

    def sign(self, method, path, query, data, headers):
        """AWS signature, version 4."""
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
        """Below the root, in order."""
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

    def is_there(self, key):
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
        """As `aws s3 mv --recursive`: one object after the other, over what is there."""
        for key in self.below(path):
            source = urllib.parse.quote(f"/{self.bucket}/{self.root}{key}")
            self.ask("PUT", self.root + to + key[len(path):], headers=[("x-amz-copy-source", source)])
            self.known.add(to + key[len(path):])
            self.ask("DELETE", self.root + key)

    def has(self, path):
        if self.folders:
            return self.is_there(f"{path}/")
        return b"<Key>" in self.ask("GET", query=[("list-type", "2"), ("max-keys", "1"),
                                                  ("prefix", f"{self.root}{path}/")])

    def real_folders(self, prefix=""):
        text = self.ask("GET", query=[("delimiter", "/"), ("list-type", "2"), ("prefix", self.root + prefix)]).decode()
        for below in re.findall("<CommonPrefixes><Prefix>([^<]*)</Prefix>", text):
            below = unescape(below)[len(self.root):]
            yield below.rstrip("/")
            yield from self.real_folders(below)

    def tree(self):
        """As docs/ufs.md says that a bucket is a tree."""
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
            if self.is_there(key):
                self.hiding.update(path for path in found if found[path] is not None and key.startswith(f"{path}/"))
        return found
