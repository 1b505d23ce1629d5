"""Create or update `.venv` from the lock files, and the console's copy of the manual.

Without arguments, install the runtime dependencies (requirements-runtime.lock). With ``all``, add
the test and lint dependencies (requirements.lock) in place, so running nodes are not disturbed. The
environment is recreated if the locks, the project metadata or its location change.

The script must work on a machine that has only python3. It uses only the standard library, and
syntax that lets an outdated Python get as far as the version error.

Concurrent runs wait for the first one. An environment created by another Python is kept, because
nodes may be running from it, unless ``PYTHON=…`` selects an interpreter explicitly.
"""

from __future__ import annotations

import errno
import fcntl
import hashlib
import importlib.util
import os
import re
import runpy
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
"""Written once all development dependencies are installed."""
RUNTIME_STAMP = VENV / "kvorum-runtime-lock.sha256"
PYTHON_MIN = (3, 15)
LOCKED = ("--no-compile", "--only-binary", ":all:", "--require-hashes", "--requirement")
ATTEMPTS = 3
PROGRESS_INTERVAL_S = 3.0
NEEDED = "300 MB (1.5 GB with the test dependencies)"
SHOWN_LINES = 25
"""The number of output lines shown when a command fails."""

# pip output that indicates a network failure, which may be transient.
UNREACHED = re.compile(
    r"Retrying \(|HTTP error 5\d\d|timed out|IncompleteRead|incomplete-download|ProtocolError"
    r"|[Cc]onnection ?(error|broken|reset|aborted)"
)
WRONG_HASH = "DO NOT MATCH THE HASHES"
NO_VERSION = "No matching distribution"
ERRNO = re.compile(r"\[Errno (\d+)\] [^:\n]*(?:: '([^'\n]+)')?")


class SetupError(Exception):
    """The environment cannot be created. The message says what to do."""


class CommandError(Exception):
    """A command failed. The message is its output."""


def say(text: str) -> None:
    print(f"setup: {text}", file=sys.stderr, flush=True)


# --- State of the environment ---


def fingerprint(lock: str = ALL) -> str:
    """Return two lines: a hash of the lock, project metadata and path, and the Python version."""
    digest = hashlib.sha256((ROOT / lock).read_bytes())
    project = (ROOT / "pyproject.toml").read_text(encoding="utf-8")
    digest.update(project.partition("\n[tool.")[0].encode())  # Includes the entry points.
    digest.update(str(ROOT).encode())
    return f"{digest.hexdigest()}\n{sys.version}\n"


def is_current(stamp: Path, lock: str) -> bool:
    """Return whether the environment matches the lock and its interpreter still exists."""
    try:
        found = stamp.read_text()
    except (FileNotFoundError, NotADirectoryError):  # Another process may be replacing it.
        return False
    if not (VENV / "bin" / "python").exists():
        return False
    if os.environ.get("PYTHON", "python3") != "python3":  # An explicit interpreter must match.
        return found == fingerprint(lock)
    return found.partition("\n")[0] == fingerprint(lock).partition("\n")[0]


def has_all() -> bool:
    return is_current(STAMP, ALL)


def has_runtime() -> bool:
    """Return whether the runtime dependencies are installed, alone or as part of the full set."""
    return has_all() or is_current(RUNTIME_STAMP, RUNTIME)


# --- Commands ---


class Progress:
    """A callback that reads pip's output and periodically prints its progress."""

    def __init__(self, lock: str) -> None:
        self._total = len(re.findall(r"^[\w.-]+==", (ROOT / lock).read_text(), re.MULTILINE))
        self._seen = 0
        self._printed_s = time.monotonic()

    def __call__(self, line: str) -> None:
        if line.startswith(("Collecting ", "Processing ", "Requirement already", "Ignoring ")):
            self._seen += 1
            self._print_throttled(f"fetching packages, {self._seen} of {self._total}")
        elif line.startswith("Installing collected packages"):
            say(f"unpacking {line.count(',') + 1} packages")
        elif "Retrying (" in line:
            self._print_throttled("the package index is not responding; pip is retrying")

    def _print_throttled(self, text: str) -> None:
        now_s = time.monotonic()
        if now_s - self._printed_s >= PROGRESS_INTERVAL_S:
            self._printed_s = now_s
            say(text)


def run(*command: str, progress: Progress | None = None) -> None:
    """Run a command, passing its output only to ``progress``. Raises CommandError on failure."""
    printed = []
    with subprocess.Popen(
        command,
        cwd=ROOT,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        errors="replace",
    ) as process:
        assert process.stdout is not None, "stdout is a pipe"
        for line in process.stdout:
            printed.append(line)
            if progress is not None:
                progress(line)
    if process.returncode != 0:
        raise CommandError("".join(printed))


def disk_error_message(number: int | None, path: str | None) -> str:
    """Return a message for a full or unwritable disk, or "" for any other error."""
    if number in (errno.ENOSPC, errno.EDQUOT):
        room = " and ".join(
            f"{shutil.disk_usage(directory).free >> 20} MB in {directory}"
            for directory in sorted({str(ROOT), tempfile.gettempdir()})
        )
        return f"the disk is full. Free: {room}. Required: {NEEDED}"
    if number in (errno.EROFS, errno.EACCES, errno.EPERM):
        return f"{path or ROOT} cannot be written to: {os.strerror(number)}"
    return ""


def is_transient(printed: str) -> bool:
    """Return whether pip's output indicates a transient failure."""
    return WRONG_HASH not in printed and UNREACHED.search(printed) is not None


def advice_for(printed: str) -> str:
    if NO_VERSION not in printed:
        return "the packages could not be installed; see the error above"
    return (
        "a locked package is unavailable for Python {}.{} on this platform. Try another Python: "
        "make PYTHON=python3.15 …; or install without the lock: docs/getting-started/install.md"
    ).format(*sys.version_info)


def run_with_retries(*command: str, progress: Progress | None = None) -> None:
    """Run a command, retrying network failures. Raises SetupError if it cannot succeed."""
    for attempt in range(1, ATTEMPTS + 1):
        try:
            return run(*command, progress=progress)
        except CommandError as error:
            printed = str(error)
        errors = ERRNO.findall(printed)
        disk_error = disk_error_message(int(errors[-1][0]), errors[-1][1]) if errors else ""
        if disk_error:
            raise SetupError(disk_error)
        print(*printed.splitlines()[-SHOWN_LINES:], sep="\n", file=sys.stderr)
        if not is_transient(printed):
            raise SetupError(advice_for(printed))
        say(f"attempt {attempt} of {ATTEMPTS}: the package index could not be reached")
    raise SetupError("the packages could not be fetched: check the network and try again")


# --- Installation ---


def require_python() -> None:
    if sys.version_info < PYTHON_MIN:  # This script can run on older versions.
        have = ".".join(str(part) for part in sys.version_info[:3])
        raise SetupError(
            f"Python 3.15 or newer is needed, but {sys.executable} is {have}. "
            "Select another one: make PYTHON=python3.15 …, or PYTHON=python3.15 ./run1.sh"
        )


def has_module(name: str) -> bool:
    return importlib.util.find_spec(name) is not None


def create_venv(venv: Path) -> None:
    """Create an empty environment. Debian and Ubuntu ship ensurepip separately in python3-venv."""
    if not has_module("ensurepip") and not has_module("pip"):
        raise SetupError(
            "this Python cannot create a virtual environment: it has neither ensurepip nor pip. "
            "On Debian or Ubuntu install them with: apt-get install python3-venv"
        )
    # Resolve symlinks, which may be inside the old environment or later point to another Python.
    python = os.path.realpath(sys.executable)
    shutil.rmtree(venv, ignore_errors=True)
    bare = () if has_module("ensurepip") else ("--without-pip",)
    run_with_retries(python, "-m", "venv", *bare, str(venv))


def pip_install(venv: Path, *options: str, progress: Progress | None = None) -> None:
    """Install into the environment without resolving dependencies, since the locks are complete."""
    python = str(venv / "bin" / "python")
    pip = [python, "-m", "pip"]
    if not any(venv.glob("lib/python3*/site-packages/pip")):
        pip = [sys.executable, "-m", "pip", "--python", python]
    plain = ("--disable-pip-version-check", "--no-input", "--no-color", "--progress-bar", "off")
    run_with_retries(*pip, "install", *plain, "--no-deps", *options, progress=progress)


def install_lock(lock: str) -> None:
    pip_install(VENV, *LOCKED, lock, progress=Progress(lock))


def compile_bytecode() -> None:
    """Compile the runtime dependencies on all cores, so that the first nodes start quickly.

    The test dependencies are left to Python's import: they are several times as large, and most of
    their modules are never used.
    """
    say("compiling bytecode")
    # Ignore failures: some packages ship files with outdated syntax that are never imported.
    compiler = (str(VENV / "bin" / "python"), "-m", "compileall", "-qq", "-j", "0")
    subprocess.run([*compiler, str(VENV / "lib")], check=False, cwd=ROOT)


def install_backend(venv: Path) -> None:
    """Install the locked version of setuptools."""
    with tempfile.TemporaryDirectory() as scratch:
        build = Path(scratch) / "build.lock"
        found = re.search(r"^setuptools==(.*\\\n)*.*\n", (ROOT / ALL).read_text(), re.MULTILINE)
        assert found is not None, f"{ALL} pins setuptools through the group dev"
        build.write_text(found[0])
        pip_install(venv, *LOCKED, str(build))


def install_project() -> None:
    """Install kvorum in editable mode."""
    install_backend(VENV)
    pip_install(VENV, "--no-build-isolation", "--editable", ".")


def make_runtime() -> None:
    say(f"creating {VENV.name} with {sys.executable} (once, about a minute)")
    create_venv(VENV)
    install_lock(RUNTIME)
    compile_bytecode()
    install_project()
    RUNTIME_STAMP.write_text(fingerprint(RUNTIME))


def add_dev_packages() -> None:
    say("installing the test and lint dependencies (once, another minute or two)")
    install_lock(ALL)
    made_by = RUNTIME_STAMP.read_text().partition("\n")[2]
    STAMP.write_text(f"{fingerprint().partition(chr(10))[0]}\n{made_by}")


def ensure(*, everything: bool) -> None:
    """Bring the environment up to date. Raises SetupError or OSError."""
    is_ready = has_all if everything else has_runtime
    if is_ready():
        return
    require_python()
    with (ROOT / ".venv.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            say(f"waiting for another process to finish creating {VENV.name}")
            fcntl.flock(lock, fcntl.LOCK_EX)
        if is_ready():  # Another process created it while we waited.
            return
        if not has_runtime():
            make_runtime()
        if everything:
            add_dev_packages()
        say("done")


def main() -> int:
    try:
        ensure(everything=sys.argv[1:] == ["all"])
        runpy.run_path(str(ROOT / "tools" / "console_manual.py"), run_name="__main__")
    except SetupError as error:
        say(str(error))
        return 1
    except OSError as error:
        say(disk_error_message(error.errno, error.filename) or str(error))
        return 1
    except KeyboardInterrupt:
        say("interrupted; run the command again to restart the setup")
        return 130
    return 0


if __name__ == "__main__":
    os.environ.pop("PYTHONPATH", None)  # It must not leak packages into the new environment.
    sys.exit(main())
