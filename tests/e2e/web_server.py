#!/usr/bin/env python3
"""A static web server like Apache or nginx, with listings, ranges and ETags.

Usage: web_server.py DIRECTORY [PORT]. Prints its port and serves until it is killed. A file or
listing with a name like "x.together-40" is held back until 40 such requests are waiting. The
listing of "x.seconds-4" takes 4 seconds."""
import functools
import http.server
import os
import re
import sys
import threading
import time

TOGETHER = threading.Condition()
waiting = 0


def wait_for_others(count):
    global waiting
    with TOGETHER:
        waiting += 1
        TOGETHER.notify_all()
        TOGETHER.wait_for(lambda: waiting >= count)


class Handler(http.server.SimpleHTTPRequestHandler):
    protocol_version = "HTTP/1.1"  # keep-alive
    disable_nagle_algorithm = True

    def log_message(self, *args):
        pass

    def do_HEAD(self):
        self.answer(False)

    def do_GET(self):
        self.answer(True)

    def answer(self, with_body):
        path = self.translate_path(self.path)
        if os.path.isdir(path) or self.path.endswith("/"):
            if with_body:
                self.hold_back(self.path.rstrip("/"))
            return super().do_GET() if with_body else super().do_HEAD()
        try:
            with open(path, "rb") as file:
                return self.answer_file(file, with_body)
        except OSError:
            return self.send_error(404)

    @staticmethod
    def hold_back(path):
        together = re.search(r"\.together-(\d+)$", path)
        if together:
            wait_for_others(int(together[1]))
        seconds = re.search(r"\.seconds-(\d+)$", path)
        if seconds:
            time.sleep(int(seconds[1]))

    def answer_file(self, file, with_body):
        if with_body:
            self.hold_back(self.path)
        status = os.fstat(file.fileno())
        first, last = 0, status.st_size - 1
        wanted = re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers.get("Range", ""))
        if wanted:
            first, last = int(wanted[1]), min(int(wanted[2]), last)
            if first > last:
                self.send_response(416)
                self.send_header("Content-Range", "bytes */%d" % status.st_size)
                self.send_header("Content-Length", "0")
                return self.end_headers()
        self.send_response(206 if wanted else 200)
        if wanted:
            self.send_header("Content-Range", "bytes %d-%d/%d" % (first, last, status.st_size))
        self.send_header("Content-Length", str(last + 1 - first))
        self.send_header("Last-Modified", self.date_time_string(status.st_mtime))
        self.send_header("ETag", '"%x-%x"' % (status.st_mtime_ns, status.st_ino))
        self.end_headers()
        offset = first
        self.wfile.flush()
        while with_body and offset <= last:
            offset += os.sendfile(self.connection.fileno(), file.fileno(), offset, last + 1 - offset)


def main():
    handler = functools.partial(Handler, directory=sys.argv[1])
    port = int(sys.argv[2]) if len(sys.argv) > 2 else 0
    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), handler)
    print(server.server_port, flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
