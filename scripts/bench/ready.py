#!/usr/bin/python3
"""ready.py PROGRAM [ARG]...: print a daemon's startup time in milliseconds.

Starts the daemon as systemd does, waits for its READY=1 notification, and stops it.
"""

import os
import socket
import subprocess
import sys
import tempfile
import time

LIMIT_S = 60

with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
    notify.bind(f"{folder}/notify")
    notify.settimeout(0.5)
    start = time.monotonic()
    log = open(f"{folder}/log", "w+b")
    daemon = subprocess.Popen(sys.argv[1:], env={**os.environ, "NOTIFY_SOCKET": f"{folder}/notify"},
                              stdout=log, stderr=log)
    message = b""
    try:
        while b"READY=1" not in message.splitlines():
            try:
                message = notify.recv(4096)
            except TimeoutError:
                if daemon.poll() is not None or time.monotonic() - start > LIMIT_S:
                    log.seek(0)
                    sys.exit(f"ready.py: {sys.argv[1]} did not send READY=1:\n{log.read().decode()}")
        print(round((time.monotonic() - start) * 1000))
    finally:
        daemon.terminate()
        daemon.wait(LIMIT_S)
