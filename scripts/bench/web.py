#!/usr/bin/python3
"""web.py paint|scrape|problems [ROUNDS]: benchmark the master's web server.

paint     Time from the start of navigation to the first paint and to the main content of each page,
          for a master with 1,000 workers and a directory of a million files. Chromium runs headless
          and starts each page with an empty cache.
scrape    CPU time that such a master needs to serve all its metrics.
problems  Time until an open page reports a fault. Also prints the maximum.

Prints medians over ROUNDS (default 5). Requires a release build and 2 GB of memory. paint and
problems also require `chromium`.
"""

import os
import random
import resource
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from contextlib import ExitStack, contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/e2e"))

from browser import Browser  # noqa: E402
from conftest import Node, binaries, master_metric, wait_until, web_json  # noqa: E402
from masters import Masters  # noqa: E402
from test_web import serving  # noqa: E402

WORKERS, FILES = 1000, 1_000_000
STORE_FILES = 10_000  # the files whose blocks workers_bench reports
LARGE = "%2Flarge%2Ffiles%2Flocal-task-0%2Ffixed"
PAGES = {"overview": "overview", "browse, a million entries": f"browse?path={LARGE}",
         "browse, last page": f"browse?path={LARGE}&offset={FILES - 50}", "workers": "workers",
         "mounts": "mounts", "jobs": "jobs", "masters": "masters", "cached files": "data", "metrics": "metrics",
         "configuration": "configuration", "log": "logs"}
SCRAPES = 100  # per round
NOTE_CONTENT = """new MutationObserver((_, all) => {
    if (document.querySelector("main > :not(noscript)")) {
        all.disconnect();
        requestAnimationFrame(() => setTimeout(() => { window.shown = performance.now(); }));
    }
}).observe(document, {childList: true, subtree: true});"""
FIRST_PAINT = "performance.getEntriesByName('first-contentful-paint')[0]"


class TimingBrowser(Browser):
    def times(self, url):
        """Return the times to the first paint and to the content of a page, in milliseconds."""
        context = self.open(url, NOTE_CONTENT)
        deadline = time.monotonic() + 60
        while not self.evaluate(f"!!(window.shown && {FIRST_PAINT})"):
            if time.monotonic() > deadline:
                sys.exit(f"web.py: {url} shows nothing")
            time.sleep(0.05)
        found = self.evaluate(f"{FIRST_PAINT}.startTime"), self.evaluate("window.shown")
        if self.evaluate("document.querySelector('main .error')?.textContent"):
            sys.exit(f"web.py: {url}: {self.evaluate('document.querySelector(`main .error`).textContent')}")
        self.session = None
        self.ask("Target.disposeBrowserContext", browserContextId=context)
        return found


def start(ends, *command):
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    ends.callback(process.wait)
    ends.callback(process.kill)
    return process


def bench(name, master, *arguments):
    return [binaries().parent / "bench" / name, "-Dalluxio.master.hostname=127.0.0.1",
            f"-Dalluxio.master.rpc.port={master.rpc_port}", *map(str, arguments)]


def create_files(master, base):
    """Return the command that creates FILES files in one directory under @base."""
    return [binaries() / "alluxio", "stress", "master", f"-Dalluxio.master.rpc.addresses={master.master_address}",
            "--operation=CreateFile", "--client-type=AlluxioNative", "--write-type=MUST_CACHE", "--target-throughput=0",
            f"--stop-count={FILES}", f"--fixed-count={FILES}", f"--base={base}"]


def open_browser(folder, ends):
    browser = TimingBrowser(folder / "browser")
    ends.callback(browser.close)
    return browser


def large_master(folder, ends):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    node = Node(folder / "node", {"alluxio.user.block.size.bytes.default": "1MB"})
    ends.callback(node.close)
    for number in range(STORE_FILES):
        with open(node.ufs / f"{number:04d}", "wb") as file:
            file.truncate(10 << 20)
    node.format_master()
    node.start_master()
    subprocess.run(create_files(node, "/large"), check=True, stdout=subprocess.DEVNULL)
    start(ends, *bench("workers_bench", node, WORKERS, 100, 3600))
    wait_until(lambda: web_json(node.web_port, "master/worker_count") == WORKERS, "all workers have registered", 300, 1)
    return node


def paint(folder, ends, rounds):
    node = large_master(folder, ends)
    browser = open_browser(folder, ends)
    figures = {page: [] for page in PAGES}
    for _ in range(rounds):
        for page, place in PAGES.items():
            figures[page].append(browser.times(f"http://127.0.0.1:{node.web_port}/#/{place}"))
    print("| page | first paint | content |\n|---|---|---|")
    for page, times in figures.items():
        first, content = (statistics.median(column) for column in zip(*times))
        print(f"| {page} | {first:.0f} ms | {content:.0f} ms |")


def processor_ms(pid):
    """Return the CPU time of a process, including threads that have exited."""
    fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) * 1000 / os.sysconf("SC_CLK_TCK")


def scrape(folder, ends, rounds):
    """Measure the CPU time per scrape. It includes the worker heartbeats handled meanwhile."""
    node = large_master(folder, ends)
    print("| page | length | master CPU time |\n|---|---|---|")
    for page in ("/metrics/prometheus/", "/metrics/json/"):
        figures = []
        for _ in range(rounds):
            before = processor_ms(node.master.pid)
            for _ in range(SCRAPES):
                with urllib.request.urlopen(f"http://127.0.0.1:{node.web_port}{page}") as answer:
                    length = len(answer.read())
            figures.append((processor_ms(node.master.pid) - before) / SCRAPES)
        print(f"| `{page}` | {length / 1000:.0f} KB | {statistics.median(figures):.1f} ms |")


# --- Faults: each context manager injects a fault on entry and repairs it on exit ---

@contextmanager
def killed_worker(masters):
    masters.node.worker.kill()
    yield
    masters.node.start_worker()


@contextmanager
def full_tier(masters):
    (masters.node.ufs / "large").write_bytes(b"x" * (31 << 20))
    masters.node.alluxio("fs", "load", "/large")
    yield
    masters.node.alluxio("fs", "rm", "/large")


@contextmanager
def paused(process):
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


@contextmanager
def slow_standby(masters):
    """Let a standby run for only 1 % of the time while files are created."""
    leader, process, over = masters.leader(), masters.standbys()[0].master.process, threading.Event()

    def throttle():
        while not over.is_set():
            with paused(process):
                time.sleep(0.2)
            time.sleep(0.002)

    with ExitStack() as ends:
        # Use few threads, because concurrent changes are batched into one journal entry.
        start(ends, *create_files(leader, f"/{time.time()}"), "--threads=16")
        thread = threading.Thread(target=throttle)
        thread.start()
        ends.callback(thread.join)
        ends.callback(over.set)
        wait_until(lambda: master_metric(leader, "JournalLagEntries") > 1000, "the standby lags")
        yield


def problems(folder, ends, rounds):
    made = []

    def make_node(properties, host):
        made.append(Node(folder / f"node{len(made)}", properties, host))
        ends.callback(made[-1].close)
        return made[-1]

    masters = Masters(make_node, properties={"alluxio.worker.ramdisk.size": "32MB"}).start()
    (folder / "site").mkdir()
    url, store = ends.enter_context(serving(folder / "site"))
    masters.node.alluxio("fs", "mount", "/web", url)
    browser = open_browser(folder, ends)
    browser.open(f"http://127.0.0.1:{masters.leader().web_port}/#/configuration", NOTE_CONTENT)
    faults = {"a worker is killed": (lambda: killed_worker(masters), "No heartbeat from"),
              "a tier is full": (lambda: full_tier(masters), "% full: the least used"),
              "a UFS hangs": (lambda: paused(store), "The UFS mounted at /web"),
              "a standby hangs": (lambda: paused(masters.standbys()[0].master.process), "is unreachable."),
              "a standby is slow": (lambda: slow_standby(masters), "changes behind")}

    def page_shows(text):
        return text in (browser.evaluate("document.getElementById('problems')?.textContent") or "")

    print("| fault | median | maximum |\n|---|---|---|")
    for what, (fault, text) in faults.items():
        times = []
        for _ in range(rounds):
            wait_until(lambda: not page_shows(text), "the problem is cleared", pause_s=0.05)
            # Start at a random point between two polls of the page.
            time.sleep(random.uniform(0, 2))
            with fault():
                began = time.monotonic()
                wait_until(lambda: page_shows(text), what, pause_s=0.05)
                times.append(time.monotonic() - began)
        print(f"| {what} | {statistics.median(times):.1f} s | {max(times):.1f} s |", flush=True)


def main():
    modes = {"paint": paint, "scrape": scrape, "problems": problems}
    if len(sys.argv) < 2 or sys.argv[1] not in modes:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory(prefix="alluxd-web-", dir="/var/tmp") as folder, ExitStack() as ends:
        modes[sys.argv[1]](Path(folder), ends, int(sys.argv[2]) if len(sys.argv) > 2 else 5)


if __name__ == "__main__":
    main()
