"""Unpack the recorded data of every release, and the package, chart and manual of the last one."""

import json
import lzma
import tarfile
from compileall import compile_dir
from pathlib import Path
from typing import Any, NamedTuple

from kvorum.mvcc.format_level import FAIR_SHARING_LEVEL

HERE = Path(__file__).parent
LAST_RELEASE = HERE / "0.17.0"
LAST_COMMIT = "a802b1fb"
"""The commit of the last release, which also names the directory in each of its archives."""
LAST_LEVEL = FAIR_SHARING_LEVEL


class Released(NamedTuple):
    """A released program.

    ``path`` is its ``PYTHONPATH`` and ``level`` its newest format level.
    """

    path: Path
    level: int


def unpack(archive: Path, directory: Path) -> Path:
    """Extract the archive, and return ``directory``."""
    with tarfile.open(archive, "r:xz") as files:
        files.extractall(directory)
    return directory


def unpack_program(directory: Path) -> Released:
    """Unpack the last release's package, which runs with the installed dependencies.

    It is byte-compiled, so that three nodes do not all compile it at once.
    """
    path = unpack(LAST_RELEASE / "programs.tar.xz", directory) / LAST_COMMIT
    assert path.is_dir(), "without the release, Python would import today's package"
    path = path.rename(directory / LAST_RELEASE.name)
    assert compile_dir(path, quiet=1), "it compiles"
    return Released(path, LAST_LEVEL)


def unpack_documents(directory: Path) -> Path:
    """Unpack the last release's OpenAPI document and chart, and return their root directory."""
    return unpack(LAST_RELEASE / "documents.tar.xz", directory) / LAST_COMMIT


def unpack_manual(directory: Path) -> Path:
    """Unpack the last release's README, manual and examples, and return their root directory."""
    return unpack(LAST_RELEASE / "manual.tar.xz", directory) / LAST_COMMIT


def decompress(file: Path, directory: Path) -> Path:
    """Decompress an ``.xz`` file into ``directory`` and return the new path."""
    plain = directory / file.stem
    plain.write_bytes(lzma.decompress(file.read_bytes()))
    return plain


def read(file: Path) -> Any:
    """Load an xz-compressed JSON file."""
    return json.loads(lzma.decompress(file.read_bytes()))


def compress(file: Path, content: bytes) -> None:
    file.write_bytes(lzma.compress(content, preset=9 | lzma.PRESET_EXTREME))
