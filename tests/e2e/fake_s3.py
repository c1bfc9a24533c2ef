"""An in-memory S3 server. It is the `gateway` fixture in the default run, which has no Ceph.

It supports objects, copies, listings and multipart uploads. It does not check signatures,
checksums or part sizes. Every other run uses Ceph's gateway for the same tests."""

import collections
import email.utils
import hashlib
import http.server
import re
import threading
import time
import urllib.request
import uuid
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.sax.saxutils import escape, unescape

Object = collections.namedtuple("Object", "data etag time")
Upload = collections.namedtuple("Upload", "key time parts")


def make_object(data, suffix=""):
    return Object(data, f'"{hashlib.md5(data).hexdigest()}{suffix}"', int(time.time()))


def iso(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(seconds))


def element(name, *children, **fields):
    text = "".join(f"<{key}>{escape(str(value))}</{key}>" for key, value in fields.items())
    return f"<{name}>{text}{''.join(children)}</{name}>"


class S3Error(Exception):
    """The arguments are the HTTP status and the S3 error code."""


def find(table, key, code):
    if key not in table:
        raise S3Error(404, code)
    return table[key]


class Handler(http.server.BaseHTTPRequestHandler):
    """Each operation returns (status, body, headers)."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *args):
        pass

    def serve(self):
        url = urlsplit(self.path)
        bucket, _, self.key = unquote(url.path[1:]).partition("/")
        self.query = dict(parse_qsl(url.query, keep_blank_values=True))
        length = int(self.headers.get("Content-Length", 0))
        self.data = self.rfile.read(length)
        if len(self.data) < length:
            raise ConnectionError("the client gave up")
        try:
            with self.server.lock:
                self.objects, self.uploads = find(self.server.buckets, bucket, "NoSuchBucket")
                status, body, headers = (self.serve_upload if "uploadId" in self.query else
                                         self.serve_object if self.key else self.serve_bucket)()
        except S3Error as error:
            status, body, headers = error.args[0], element("Error", Code=error.args[1]), {}
        body = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        for name, value in {**headers, "Content-Length": len(body)}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve

    def serve_bucket(self):
        if "delete" in self.query:
            for key in re.findall("<Key>(.*?)</Key>", self.data.decode(), re.DOTALL):
                self.objects.pop(unescape(key), None)
            return 200, element("DeleteResult"), {}
        if "versioning" in self.query:
            return 200, element("VersioningConfiguration"), {}
        if "uploads" in self.query:
            uploads = [element("Upload", Key=each.key, UploadId=name, Initiated=iso(each.time))
                       for name, each in self.uploads.items()
                       if each.key.startswith(self.query.get("prefix", ""))]
            return 200, element("ListMultipartUploadsResult", *uploads, IsTruncated="false"), {}
        if self.query.get("list-type") != "2":
            raise S3Error(501, "NotImplemented")
        return 200, self.list_objects(), {}

    def list_objects(self):
        prefix, limit = self.query.get("prefix", ""), int(self.query.get("max-keys", 1000))
        fields = {"EncodingType": "url"} if "encoding-type" in self.query else {}
        encode = quote if fields else str
        after = unquote(self.query.get("continuation-token", ""))
        entries = {}
        for key, each in sorted(self.objects.items()):
            if not key.startswith(prefix) or key <= self.query.get("start-after", ""):
                continue
            if "delimiter" in self.query and "/" in key[len(prefix):]:
                key = key[:key.index("/", len(prefix)) + 1]
                entries[key] = element("CommonPrefixes", Prefix=encode(key))
            else:
                entries[key] = element("Contents", Key=encode(key), LastModified=iso(each.time),
                                       ETag=each.etag, Size=len(each.data))
        keys = [key for key in entries if key > after]
        if len(keys) > limit:
            fields["NextContinuationToken"] = quote(keys[limit - 1])
        return element("ListBucketResult", *(entries[key] for key in keys[:limit]),
                       IsTruncated=str(len(keys) > limit).lower(), **fields)

    def read(self, found, etag, span):
        """Return the bytes of an object in the range `span`, and the offset of the first."""
        if etag not in (None, found.etag):
            raise S3Error(412, "PreconditionFailed")
        if span is None:
            return found.data, 0
        first, last = span.removeprefix("bytes=").split("-")
        if int(first) >= len(found.data):
            raise S3Error(416, "InvalidRange")
        return found.data[int(first):int(last) + 1 if last else None], int(first)

    def put(self, table, key):
        """Store an object or a part, from the body of the request or from another object."""
        source = self.headers.get("x-amz-copy-source")
        if source is not None:
            found = find(self.objects, unquote(source).lstrip("/").partition("/")[2], "NoSuchKey")
            self.data, _ = self.read(found, self.headers.get("x-amz-copy-source-if-match"),
                                     self.headers.get("x-amz-copy-source-range"))
        new = table[key] = make_object(self.data)
        if source is None:
            return 200, "", {"ETag": new.etag}
        return 200, element("CopyObjectResult" if table is self.objects else "CopyPartResult",
                            LastModified=iso(new.time), ETag=new.etag), {}

    def serve_object(self):
        if self.command == "PUT":
            return self.put(self.objects, self.key)
        if self.command == "DELETE":
            self.objects.pop(self.key, None)
            return 204, "", {}
        if self.command == "POST":
            name = uuid.uuid4().hex
            self.uploads[name] = Upload(self.key, int(time.time()), {})
            return 200, element("InitiateMultipartUploadResult", UploadId=name), {}
        found, span = find(self.objects, self.key, "NoSuchKey"), self.headers.get("Range")
        data, first = self.read(found, self.headers.get("If-Match"), span)
        headers = {"ETag": found.etag,
                   "Last-Modified": email.utils.formatdate(found.time, usegmt=True)}
        if span is not None:
            headers["Content-Range"] = f"bytes {first}-{first + len(data) - 1}/{len(found.data)}"
        return 200 if span is None else 206, data, headers

    def serve_upload(self):
        parts = find(self.uploads, self.query["uploadId"], "NoSuchUpload").parts
        if self.command == "PUT":
            return self.put(parts, int(self.query["partNumber"]))
        if self.command == "GET":
            listed = [element("Part", PartNumber=number, ETag=part.etag, Size=len(part.data))
                      for number, part in sorted(parts.items())]
            return 200, element("ListPartsResult", *listed, IsTruncated="false"), {}
        del self.uploads[self.query["uploadId"]]
        if self.command == "DELETE":
            return 204, "", {}
        numbers = re.findall("<PartNumber>([0-9]+)", self.data.decode())
        data = b"".join(find(parts, int(number), "InvalidPart").data for number in numbers)
        new = self.objects[self.key] = make_object(data, f"-{len(numbers)}")
        return 200, element("CompleteMultipartUploadResult", ETag=new.etag), {}


class FakeS3(http.server.ThreadingHTTPServer):
    """Has the `env`, `bucket`, `s3` and `close` of real_ceph.Ceph."""

    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.lock = threading.Lock()
        self.buckets = {}  # name: (objects by key, uploads by id)
        self.env = {"S3_ENDPOINT": f"http://127.0.0.1:{self.server_address[1]}",
                    "S3_ACCESS_KEY": "ACCESS", "S3_SECRET_KEY": "secret"}
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def bucket(self):
        name = f"bucket-{len(self.buckets)}"
        self.buckets[name] = {}, {}
        return name

    def s3(self, method, key, data=b""):
        request = urllib.request.Request(f"{self.env['S3_ENDPOINT']}/{key}", data, method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as reply:
            return reply.read()
