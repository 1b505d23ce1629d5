"""Installs the dependencies of the client programs once, under ``.cache/``."""

import os
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from tools.ensure_programs import ROOT, ensure_packages

CACHE = ROOT / ".cache" / "programs"
GO_LIBRARIES = Path("/usr/share/gocode")
"""The GOPATH of Debian's Go packages."""


def python_with(*packages: str, python: str = sys.executable) -> Path:
    """Return the interpreter of a virtual environment with ``packages``, named after the first."""

    def install(directory: Path) -> None:
        uv = str(Path(sys.executable).with_name("uv"))
        _run([uv, "venv", "--quiet", "--clear", "--python", python, str(directory)])
        interpreter = str(directory / "bin" / "python")
        _run([uv, "pip", "install", "--quiet", "--python", interpreter, *packages])

    return _installed(packages, install) / "bin" / "python"


def node_modules_with(*packages: str) -> Path:
    def install(directory: Path) -> None:
        options = ["--silent", "--no-audit", "--no-fund", f"--prefix={directory}"]
        _run(["npm", "install", *options, *packages])

    return _installed(packages, install) / "node_modules"


def go_program(source: Path) -> Path:
    """Build a single-file Go program against Debian's etcd client library."""
    library = GO_LIBRARIES / "src/go.etcd.io/etcd/clientv3"
    ensure_packages({"go": "golang-go", str(library): "golang-etcd-server-dev"})
    program = CACHE / "go" / source.stem
    environ = {
        "GO111MODULE": "off",
        "GOPATH": str(GO_LIBRARIES),
        "GOCACHE": str(CACHE / "go" / "cache"),
        "CGO_ENABLED": "0",
    }
    _run(["go", "build", "-o", str(program), str(source)], {**os.environ, **environ})
    return program


def _installed(packages: Sequence[str], install: Callable[[Path], None]) -> Path:
    directory = CACHE / packages[0].replace("[", "-").replace("]", "")
    wanted, has = " ".join(packages), directory / "installed.txt"
    if not has.exists() or has.read_text() != wanted:
        print(f"installing {wanted} (once)", flush=True)
        directory.mkdir(parents=True, exist_ok=True)
        install(directory)
        has.write_text(wanted)
    return directory


def _run(command: Sequence[str], environ: Mapping[str, str] | None = None) -> None:
    subprocess.run(command, env=environ, check=True)
