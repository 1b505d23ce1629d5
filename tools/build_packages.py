"""Build kvorum and kvorum-client, each as an sdist and as a pure wheel: `make dist`.

Run it as `python -m tools.build_packages DIRECTORY [SOURCES]`, where SOURCES defaults to this
checkout. It needs no `.venv`: the build runs in a temporary environment that has only the locked
version of setuptools. Each wheel is built from its sdist, so that it cannot contain files of an
earlier build, or files that the sdist lacks.
"""

import os
import shutil
import sys
import tempfile
from pathlib import Path

from tools.bootstrap import (
    ROOT,
    SetupError,
    create_venv,
    install_backend,
    require_python,
    run_with_retries,
)

CALL_BACKEND = """
import os, sys
hook, source, destination = sys.argv[1:]
os.chdir(source)
from setuptools import build_meta
getattr(build_meta, hook)(destination)
"""


def build(python: Path, project: Path, scratch: Path) -> list[Path]:
    """Build a project in the new directory ``scratch``, and return its sdist and its wheel."""

    def run(*arguments: str | Path) -> None:
        run_with_retries(str(python), *map(str, arguments))

    run("-c", CALL_BACKEND, "build_sdist", project, scratch)
    [sdist] = scratch.glob("*.tar.gz")
    run("-m", "tarfile", "--extract", sdist, scratch)
    run("-c", CALL_BACKEND, "build_wheel", scratch / sdist.name.removesuffix(".tar.gz"), scratch)
    return [sdist, *scratch.glob("*.whl")]


def main(destination: Path, sources: Path = ROOT) -> int:
    with tempfile.TemporaryDirectory() as scratch:
        venv = Path(scratch, "venv")
        try:
            require_python()
            create_venv(venv)
            install_backend(venv)
            files = [
                file
                for number, project in enumerate((sources, sources / "client"))
                for file in build(venv / "bin" / "python", project, Path(scratch, str(number)))
            ]
        except SetupError as error:
            print(f"cannot build the packages: {error}", file=sys.stderr)
            return 1
        destination.mkdir(parents=True, exist_ok=True)
        for file in files:
            print(shutil.copy(file, destination))
    return 0


if __name__ == "__main__":
    os.environ.pop("PYTHONPATH", None)  # It must not leak packages into the build.
    sys.exit(main(*map(Path, sys.argv[1:])))
