"""Make `.venv` fit the locks; do nothing if it does already.

Without an argument it gets what a node runs with (requirements-runtime.lock), with ``all`` also
what tests and linters need (requirements.lock): that is added to what is there, and nodes that
run from it go on. Only a change of the locks makes it anew.

Runs on a machine that has only python3, so it uses the standard library alone, and
syntax old enough that an outdated Python can still read the message about its age.
Safe to start several times at once: the others wait for the first one. An environment that
another Python made stays, since nodes may be running from it; only who names a Python
(``PYTHON=…``) gets that one.
"""

from __future__ import annotations

import errno
import fcntl
import hashlib
import importlib.util
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
VENV = ROOT / ".venv"
RUNTIME = "requirements-runtime.lock"
ALL = "requirements.lock"
STAMP = VENV / "kvorum-lock.sha256"
"""There once everything is."""
RUNTIME_STAMP = VENV / "kvorum-runtime-lock.sha256"
PYTHON_MIN = (3, 11)
ATTEMPTS = 3
TELL_EVERY_S = 3.0
NEEDED = "300 MB (1.5 GB with all that tests need)"
SHOWN_LINES = 25
"""Of a command that failed."""

# How pip says that it did not reach the index, or not to the end. That may pass.
UNREACHED = re.compile(
    r"Retrying \(|HTTP error 5\d\d|timed out|IncompleteRead|incomplete-download|ProtocolError"
    r"|[Cc]onnection ?(error|broken|reset|aborted)"
)
WRONG_HASH = "DO NOT MATCH THE HASHES"
NO_VERSION = "No matching distribution"
ERRNO = re.compile(r"\[Errno (\d+)\] [^:\n]*(?:: '([^'\n]+)')?")


class SetupError(Exception):
    """The environment cannot be made; the message says what to do."""


class CommandError(Exception):
    """A command failed; the text is what it printed."""


def say(text: str) -> None:
    print(f"setup: {text}", file=sys.stderr, flush=True)


# --- what is there ---------------------------------------------------------------------------


def fingerprint(lock: str = ALL) -> str:
    """Of the lock, the project and the place, and of the Python in a line of its own."""
    digest = hashlib.sha256((ROOT / lock).read_bytes())
    project = (ROOT / "pyproject.toml").read_text(encoding="utf-8")
    digest.update(project.partition("\n[tool.")[0].encode())  # its version and its commands
    digest.update(str(ROOT).encode())
    return f"{digest.hexdigest()}\n{sys.version}\n"


def is_current(stamp: Path, lock: str) -> bool:
    """Whether the environment has what the lock names, and its Python is still there."""
    if not stamp.is_file() or not (VENV / "bin" / "python").exists():
        return False
    found = stamp.read_text()
    if os.environ.get("PYTHON", "python3") != "python3":  # somebody wants this very one
        return found == fingerprint(lock)
    return found.partition("\n")[0] == fingerprint(lock).partition("\n")[0]


def has_all() -> bool:
    return is_current(STAMP, ALL)


def has_runtime() -> bool:
    """Everything has it too."""
    return has_all() or is_current(RUNTIME_STAMP, RUNTIME)


# --- commands --------------------------------------------------------------------------------


class Progress:
    """Tells now and then how far pip is, by the lines that it prints for each package."""

    def __init__(self, lock: str) -> None:
        self._total = len(re.findall(r"^[\w.-]+==", (ROOT / lock).read_text(), re.MULTILINE))
        self._seen = 0
        self._told_s = time.monotonic()

    def __call__(self, line: str) -> None:
        if line.startswith(("Collecting ", "Processing ", "Requirement already", "Ignoring ")):
            self._seen += 1
            self._now_and_then(f"fetching packages, {self._seen} of {self._total}")
        elif line.startswith("Installing collected packages"):
            say(f"unpacking {line.count(',') + 1} packages")
        elif "Retrying (" in line:
            self._now_and_then("the package index does not answer; pip asks again")

    def _now_and_then(self, text: str) -> None:
        now_s = time.monotonic()
        if now_s - self._told_s >= TELL_EVERY_S:
            self._told_s = now_s
            say(text)


def run(*command: str, progress: Progress | None = None) -> None:
    """Silent but for ``progress``; CommandError if it fails."""
    printed = []
    with subprocess.Popen(
        command,
        cwd=ROOT,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        errors="replace",
    ) as process:
        assert process.stdout is not None, "it was asked for"
        for line in process.stdout:
            printed.append(line)
            if progress is not None:
                progress(line)
    if process.returncode != 0:
        raise CommandError("".join(printed))


def refused_by_the_disk(number: int | None, path: str | None) -> str:
    """What to do about an error of the file system; "" if it is another one."""
    if number in (errno.ENOSPC, errno.EDQUOT):
        room = " and ".join(
            f"{shutil.disk_usage(place).free >> 20} MB in {place}"
            for place in sorted({str(ROOT), tempfile.gettempdir()})
        )
        return f"the disk is full: there are {room} left, and {NEEDED} are needed"
    if number in (errno.EROFS, errno.EACCES, errno.EPERM):
        return f"{path or ROOT} cannot be written to: {os.strerror(number)}"
    return ""


def may_pass(printed: str) -> bool:
    """Whether the same may succeed a moment later."""
    return WRONG_HASH not in printed and UNREACHED.search(printed) is not None


def what_to_do(printed: str) -> str:
    if NO_VERSION not in printed:
        return "the packages could not be installed; the reason stands above"
    return (
        "the index has no such package for Python {}.{} on this machine. Name another Python: "
        "make PYTHON=python3.13 …; or install without the lock: docs/getting-started/install.md"
    ).format(*sys.version_info)


def persist(*command: str, progress: Progress | None = None) -> None:
    """Run it, again if only the network failed; SetupError says why it cannot be."""
    for attempt in range(1, ATTEMPTS + 1):
        try:
            return run(*command, progress=progress)
        except CommandError as error:
            printed = str(error)
        errors = ERRNO.findall(printed)
        refused = refused_by_the_disk(int(errors[-1][0]), errors[-1][1]) if errors else ""
        if refused:
            raise SetupError(refused)
        print(*printed.splitlines()[-SHOWN_LINES:], sep="\n", file=sys.stderr)
        if not may_pass(printed):
            raise SetupError(what_to_do(printed))
        say(f"attempt {attempt} of {ATTEMPTS}: the package index could not be reached")
    raise SetupError("the packages could not be fetched: look at the network, then start again")


# --- making it -------------------------------------------------------------------------------


def require_python() -> None:
    if sys.version_info < PYTHON_MIN:  # the message is for those
        have = ".".join(str(part) for part in sys.version_info[:3])
        raise SetupError(
            f"Python 3.11 or newer is needed, but {sys.executable} is {have}. "
            "Name another one: make PYTHON=python3.12 …, or PYTHON=python3.12 ./run1.sh"
        )


def has_module(name: str) -> bool:
    return importlib.util.find_spec(name) is not None


def create_venv() -> None:
    """Make an empty environment; Debian and Ubuntu keep ensurepip in the package python3-venv."""
    if not has_module("ensurepip") and not has_module("pip"):
        raise SetupError(
            "this Python can make no virtual environment: it has neither ensurepip nor pip. "
            "On Debian or Ubuntu install them with: apt-get install python3-venv"
        )
    # Not by a link: that may lie in the environment itself, or lead to another Python next year.
    python = os.path.realpath(sys.executable)
    shutil.rmtree(VENV, ignore_errors=True)
    bare = () if has_module("ensurepip") else ("--without-pip",)
    persist(python, "-m", "venv", *bare, str(VENV))


def pip_install(*options: str, progress: Progress | None = None) -> None:
    """Into the environment. The locks are complete: nothing is resolved, nothing built by pip."""
    python = str(VENV / "bin" / "python")
    pip = [python, "-m", "pip"]
    if not any(VENV.glob("lib/python3*/site-packages/pip")):
        pip = [sys.executable, "-m", "pip", "--python", python]
    plain = ("--disable-pip-version-check", "--no-input", "--no-color", "--progress-bar", "off")
    persist(*pip, "install", *plain, "--no-deps", *options, progress=progress)


def install_lock(lock: str) -> None:
    """Bytecode is made on all cores, where pip uses one."""
    locked = ("--no-compile", "--only-binary", ":all:", "--require-hashes", "--requirement")
    pip_install(*locked, lock, progress=Progress(lock))
    say("compiling them")
    # Some packages have files that are no Python of today: those fail, and nobody imports them.
    compiler = (str(VENV / "bin" / "python"), "-m", "compileall", "-qq", "-j", "0")
    subprocess.run([*compiler, str(VENV / "lib")], check=False, cwd=ROOT)


def install_project() -> None:
    """Editable, built by the setuptools of the lock."""
    with tempfile.TemporaryDirectory() as scratch:
        build = Path(scratch) / "build.lock"
        found = re.search(r"^setuptools==(.*\\\n)*.*\n", (ROOT / ALL).read_text(), re.MULTILINE)
        assert found is not None, f"{ALL} has setuptools, by the extra dev"
        build.write_text(found[0])
        pip_install("--no-compile", "--only-binary", ":all:", "--require-hashes", "-r", str(build))
    pip_install("--no-build-isolation", "--editable", ".")


def make_runtime() -> None:
    say(f"creating {VENV.name} with {sys.executable} (once, about a minute)")
    create_venv()
    install_lock(RUNTIME)
    install_project()
    RUNTIME_STAMP.write_text(fingerprint(RUNTIME))


def add_the_rest() -> None:
    say("adding what tests and linters need (once, another minute or two)")
    install_lock(ALL)
    made_by = RUNTIME_STAMP.read_text().partition("\n")[2]
    STAMP.write_text(f"{fingerprint().partition(chr(10))[0]}\n{made_by}")


def ensure(*, everything: bool) -> None:
    """SetupError, or OSError of the file system."""
    is_ready = has_all if everything else has_runtime
    if is_ready():
        return
    require_python()
    with (ROOT / ".venv.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            say(f"waiting for another start, which is making {VENV.name}")
            fcntl.flock(lock, fcntl.LOCK_EX)
        if is_ready():  # another one has made it meanwhile
            return
        if not has_runtime():
            make_runtime()
        if everything:
            add_the_rest()
        say("done")


def main() -> int:
    try:
        ensure(everything=sys.argv[1:] == ["all"])
    except SetupError as error:
        say(str(error))
        return 1
    except OSError as error:
        say(refused_by_the_disk(error.errno, error.filename) or str(error))
        return 1
    except KeyboardInterrupt:
        say("interrupted; the next start begins again")
        return 130
    return 0


if __name__ == "__main__":
    os.environ.pop("PYTHONPATH", None)  # must not leak packages into the new environment
    sys.exit(main())
