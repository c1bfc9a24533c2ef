"""The commands and names in the README and the manual are real.

The `sh` and `console` blocks of each tutorial page run in order, as root, on a simulated host that
has the default ports and its own file system. A block that cannot run there says so in its first
line, a comment that starts with "# Needs". The `alluxio` commands of those blocks, and the ones in
the text, are only passed to the option parser."""

import re
import shlex
import shutil
import subprocess

import pytest

from conftest import DEADLINE_S, RETRY, ROOT, SANITIZER, binaries
from mounts import needs_fuse

pytestmark = pytest.mark.skipif(SANITIZER is not None, reason="other tests run the same code")

TUTORIALS = ["README.md"] + [f"docs/{name}.md" for name in (
    "install", "training", "migrating", "semantics", "configuration", "ufs", "operations",
    "troubleshooting")]
PAGES = sorted([ROOT / "README.md", *ROOT.glob("docs/*.md"), *ROOT.glob("docs/dev/*.md")])

# What a reader would put in place of the placeholders. A directory stands in for the bucket.
EXAMPLES = {
    "s3://my-bucket": "/srv/my-bucket",
    "KEY=VALUE": "alluxio.user.file.readtype.default=CACHE",
    "KEY": "alluxio.work.dir",
    "BACKUP_URI": "/srv/data/alluxio_backups/*.gz",
    "URI": "/srv/my-bucket/datasets",
    "HOST": "localhost",
    "PATH": "/data/train/a",
    "DIR": "/tmp",
}
FILES = ["/srv/data/data/train/a", "/srv/shared/a", "/usr/share/a",
         "/srv/my-bucket/datasets/imagenet/a", "/srv/my-bucket/checkpoints/a"]
# What the text of a section asks for or assumes. It runs before the section's first block.
BEFORE = {
    "docs/migrating.md#1. Prepare the configuration": "cp -r my-conf /etc/alluxd",
    "docs/migrating.md#2. Persist all data and record the state":
        "alluxio -Dalluxio.user.file.writetype.default=MUST_CACHE fs touch /scratch",
    "docs/migrating.md#3. Switch": "alluxio-stop.sh all",
    "docs/semantics.md#Is my checkpoint safe when close(2) returns?":
        "alluxio fs touch /checkpoints/step-1000.pt",
    "docs/configuration.md#Change a property at run time":
        "echo alluxio.conf.dynamic.update.enabled=true >>my-conf/alluxio-site.properties &&"
        " alluxio-start.sh all",
    "docs/operations.md#Start and stop a cluster": "alluxio-stop.sh all",
    "docs/operations.md#Back up and restore": "alluxio-start.sh all",
    "docs/operations.md#Restore": "alluxio-stop.sh all",
    "docs/operations.md#Remove a worker for good": "alluxio-start.sh worker",
    "docs/operations.md#Protect the web ports": "mkdir /etc/alluxio",
}

# Build the host's root in memory. What it shares with this machine is read-only, except /dev.
HOST = """
set -e
mount -t tmpfs tmpfs "$1" && cd "$1"
share() { mkdir -p ".$2" && mount --bind "$1" ".$2" && mount -o remount,bind,ro ".$2"; }
mkdir -p dev etc mnt proc root run tmp var/tmp
cp -a /etc/passwd /etc/group /etc/nsswitch.conf /etc/ld.so.cache /etc/alternatives etc
echo '127.0.0.1 localhost master1 m1' >etc/hosts && hostname localhost && ip link set lo up
for link in bin lib lib64 sbin; do ln -s usr/$link $link; done
share /usr /usr && mount -t tmpfs tmpfs usr/share
share /sys /sys
share "$2/scripts" /alluxd/scripts
share "$3" /alluxd/build/release/bin
mount --rbind /dev dev && mount -t tmpfs -o size=8g tmpfs dev/shm
mount -t proc proc proc && share proc/sys /proc/sys
exec chroot . env -i -C /alluxd PATH=/usr/sbin:/usr/bin HOME=/root \\
    ALLUXD_BIN=/alluxd/build/release/bin bash -o pipefail -c "$4"
"""
UNSHARE = ["unshare", "--mount", "--net", "--uts", "--pid", "--fork", "--kill-child"]
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
# One shell command, with its continuation lines or its here-document.
COMMAND = re.compile(r"^(?:.*<<(\w+)\n(?s:.*?)^\1$|[^#\n](?:.*\\\n)*.*)", re.MULTILINE)


@pytest.fixture
def run_on_host(tmp_path):
    """run_on_host(script) runs it on a new host, and returns the exit status and the output. The
    host's processes and mounts end with the script."""
    if subprocess.run([*UNSHARE, "true"], capture_output=True).returncode != 0:
        pytest.skip("cannot create namespaces")

    def run(script):
        command = [*UNSHARE, "sh", "-c", HOST, "sh", tmp_path, ROOT, binaries().resolve(), script]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=4 * DEADLINE_S)
        return done.returncode, done.stdout
    return run


def blocks(text, *languages):
    """Yield the heading and the content of each code block in one of the languages."""
    for block in BLOCK.finditer(text):
        if block[1] in languages:
            heading = re.findall(r"(?m)^#+ (.*)", BLOCK.sub("", text[:block.start()]))[-1]
            console = "\n".join(re.findall(r"(?m)^\$ (.*)", block[2]))
            yield heading, console if block[1] == "console" else block[2]


def commands(block):
    """Return the commands of a block, with examples in place of the placeholders."""
    for placeholder, example in EXAMPLES.items():
        block = re.sub(rf"(?<![\w$]){placeholder}(?![\w=])", example, block)
    return [command[0] for command in COMMAND.finditer(block)]


def script_of(page, text):
    """Return a script that runs the page's blocks, and exits at the first command that fails."""
    steps = [f"mkdir -p $(dirname {path}) && echo data >{path}" for path in FILES]
    if page not in ("README.md", "docs/install.md"):  # these start their own node
        install = next(commands(block) for heading, block
                       in blocks((ROOT / "docs/install.md").read_text(), "sh")
                       if heading == "Start a first node")
        steps += install[:install.index("alluxio-start.sh all") + 1]
    before = {key.partition("#")[2]: step for key, step in BEFORE.items() if key.startswith(page)}
    for heading, block in blocks(text, "sh", "console"):
        steps += [before.pop(heading)] if heading in before else []
        steps += [] if block.startswith("# Needs ") else commands(block)
    assert not before, f"{page} has no block under these headings of BEFORE"
    return "".join(f"echo {shlex.quote('$ ' + step)}\n{{ {step}\n}} || exit\n" for step in steps)


@needs_fuse
@pytest.mark.parametrize("page", TUTORIALS)
def test_the_commands_of_a_page_succeed(run_on_host, page):
    status, output = run_on_host(script_of(page, (ROOT / page).read_text()))
    assert status == 0, output[-3000:]


def test_a_wrong_command_fails_its_page(run_on_host):
    page = "# Title\n```sh\n# Needs nothing\nfalse\n```\n```sh\nls /nowhere && true\necho next\n```"
    status, output = run_on_host(script_of("README.md", page))
    assert status != 0 and "/nowhere" in output.splitlines()[-1], output


def alluxio_commands(text):
    """Yield the arguments of each `alluxio` command in a page's blocks and text."""
    lines = [line for _, block in blocks(text, "sh", "console") for line in commands(block)]
    for span in re.findall(r"`([^`]+)`", BLOCK.sub("", text)):
        if "..." not in span:
            line = " ".join(span.split())
            lines += commands(re.sub(r"^(?=(fs|fsadmin|raft) )", "alluxio ", line))
    for line in lines:
        for found in re.findall(r"(?:^|&& |^sudo -u \w+ )alluxio ([^#|&]*)", line):
            yield tuple(shlex.split(found.replace("\\\n", " ")))


def test_quoted_commands_and_options_exist(run_on_host):
    wrong = {tuple(line.split()) for line in (
        "fs lss", "fs ls --no-such /", "fsadmin report caches", "fsadmin pathConf adds",
        "raft infos", "stress master --no-such 1", "statuss")}
    quoted = {words for page in PAGES for words in alluxio_commands(page.read_text())}
    assert len(quoted) > 100

    def replies(lines, ending):
        _, output = run_on_host("".join(
            f"$ALLUXD_BIN/alluxio -Dalluxio.master.hostname=localhost -D{RETRY}=100ms "
            f"{shlex.join(words)} {ending}; printf '\\0'\n" for words in lines))
        return zip(lines, output.split("\0")[:-1], strict=True)

    # A parser stops at the first word that it does not know, which should be the one added here.
    # The few commands that do not name that word are run as they are, without a master.
    unclear = [words for words, reply in replies(sorted(quoted | wrong), "--last-word")
               if "last-word" not in reply]
    rejected = {words: reply[:200] for words, reply in replies(unclear, "")
                if re.search("(?i)usage:|unknown|unrecognized|unsupported|invalid", reply)}
    assert set(rejected) == wrong, rejected


def test_site_file_examples_are_valid(run_on_host):
    examples = [block for page in PAGES for _, block in blocks(page.read_text(), "properties")]
    assert examples
    status, output = run_on_host("mkdir -p /srv/data\n" + "".join(
        f"echo {shlex.quote(example)} | tee alluxio-site.properties\n"
        "ALLUXIO_MASTER_HOSTNAME=m1 $ALLUXD_BIN/alluxio -C . validateConf || exit\n"
        for example in examples))
    assert status == 0, output[-1000:]


def test_quoted_properties_log_events_and_scripts_exist():
    rows = (ROOT / "src/common/conf/properties.tsv").read_text().splitlines()
    keys = [row.split("\t")[0] for row in rows if not row.startswith("#")]
    known = re.compile("|".join(re.sub("%[sd]", ".+", re.escape(key)) for key in keys))
    source = "".join(path.read_text() for path in ROOT.glob("src/**/*.[ch]"))
    unknown = []
    for page in PAGES:
        text = page.read_text()
        # A name that ends in a dot is a prefix, and one with a capital letter is a class.
        names = re.findall(
            r"(?:(?<=-D)|(?<![\w./-]))allux(?:io|d)(?:\.[a-z0-9]+){2,}(?!\w|\.[\w*`])", text)
        unknown += [(page.name, name) for name in names
                    if not known.fullmatch(name) and f'"{name}"' not in source]
        unknown += [(page.name, event) for event in re.findall(r"`event=(\w+)", text)
                    if not re.search(rf'(?:"|event=){event}\b', source)]
        scripts = re.findall(r"\b(?:scripts|tests)/[\w/.-]+\.(?:sh|py)", text)
        unknown += [(page.name, path) for path in scripts if not (ROOT / path).exists()]
    assert not unknown


@pytest.mark.skipif(shutil.which("mkdocs") is None, reason="needs MkDocs")
def test_the_site_builds_and_its_links_work(tmp_path):
    done = subprocess.run(["mkdocs", "build", "--strict", "--site-dir", tmp_path], cwd=ROOT,
                          capture_output=True, text=True, timeout=4 * DEADLINE_S)
    assert done.returncode == 0, done.stderr
    # MkDocs 1.4 checks the page that a link names, but not the heading.
    broken = []
    for page in PAGES:
        for target, anchor in re.findall(r"\]\(([\w./-]*)#([^)]+)\)", page.read_text()):
            name = (page.parent / (target or page.name)).resolve().relative_to(ROOT / "docs")
            built = tmp_path / str(name.with_suffix("")).removesuffix("index") / "index.html"
            if f'id="{anchor}"' not in built.read_text():
                broken.append(f"{page.name}: {target}#{anchor}")
    assert not broken
