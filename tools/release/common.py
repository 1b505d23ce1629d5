"""The identity of the build, and the programs that the release steps run.

This package needs only the standard library, so that a machine can build an image without `.venv`.
"""

import runpy
import shutil
import subprocess
import sys
from collections.abc import Mapping
from os import environ
from pathlib import Path

from tools.pinned_programs import Package, fetch

ROOT = Path(__file__).resolve().parents[2]
BIN = ROOT / ".venv/bin"
TOOLS = ROOT / ".cache/release-tools"
"""The environment of requirements-release.lock, which `make setup` does not install."""


class ReleaseError(Exception):
    """A step cannot be done. The message says why, and what to do."""


def say(text: str) -> None:
    print(f"release: {text}", file=sys.stderr, flush=True)


def run(*command: str | Path, env: Mapping[str, str] | None = None) -> None:
    """Run a command in the repository. Raises ReleaseError if it is missing or fails."""
    name = Path(command[0]).name
    try:
        done = subprocess.run(command, cwd=ROOT, env={**environ, **(env or {})}, check=False)
    except FileNotFoundError as error:
        raise ReleaseError(f"{name} is not installed") from error
    if done.returncode != 0:
        raise ReleaseError(f"{name} exited with {done.returncode}; see the error above")


def output(*command: str | Path) -> str:
    """Run a command, and return both of its output streams. Raises ReleaseError if it fails."""
    name = Path(command[0]).name
    try:
        done = subprocess.run(
            command,
            cwd=ROOT,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
    except FileNotFoundError as error:
        raise ReleaseError(f"{name} is not installed") from error
    if done.returncode != 0:
        raise ReleaseError(f"{name} exited with {done.returncode}: {done.stdout.strip()}")
    return done.stdout


def git(*arguments: str) -> str:
    done = subprocess.run(["git", *arguments], cwd=ROOT, stdout=subprocess.PIPE, check=False)
    if done.returncode != 0:
        raise ReleaseError("a release must be built from a Git checkout")
    return done.stdout.decode().strip()


def build_version() -> str:
    """Return the version of the chart and the tag of the image, which cannot contain "+"."""
    version: str = runpy.run_path(str(ROOT / "service/kvorum/version.py"))["full_version"]()
    return version.replace("+", ".")


def is_development(version: str) -> bool:
    return "-dev" in version


def tool(name: str) -> Path:
    """Return a program of requirements-release.lock, installing the lock if it has changed."""
    lock, installed = ROOT / "requirements-release.lock", TOOLS / "installed.lock"
    if not installed.exists() or installed.read_bytes() != lock.read_bytes():
        say(f"installing {lock.name} (once)")
        run(sys.executable, "-m", "venv", "--clear", TOOLS)
        options = ("--quiet", "--disable-pip-version-check", "--no-deps", "--require-hashes")
        run(TOOLS / "bin/pip", "install", *options, "--only-binary=:all:", "--requirement", lock)
        shutil.copy(lock, installed)
    return TOOLS / "bin" / name


def program(package: Package) -> Path:
    """Return the program of a pinned package, downloading it on first use."""
    file = ROOT / f".cache/{package.name}-{package.version}" / package.name
    if not file.exists():
        fetch(package, file.parent)
    return file
