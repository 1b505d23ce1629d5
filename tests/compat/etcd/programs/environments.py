"""Installs the dependencies of the client programs once, under ``.cache/``."""

import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from tools.ensure_programs import ROOT

CACHE = ROOT / ".cache" / "programs"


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


def _installed(packages: Sequence[str], install: Callable[[Path], None]) -> Path:
    directory = CACHE / packages[0].replace("[", "-").replace("]", "")
    wanted, has = " ".join(packages), directory / "installed.txt"
    if not has.exists() or has.read_text() != wanted:
        print(f"installing {wanted} (once)", flush=True)
        directory.mkdir(parents=True, exist_ok=True)
        install(directory)
        has.write_text(wanted)
    return directory


def _run(command: Sequence[str]) -> None:
    subprocess.run(command, check=True)
