"""Unpack the archived programs, documents and data of released commits."""

import json
import lzma
import tarfile
import tomllib
from collections.abc import Callable
from compileall import compile_dir
from pathlib import Path
from typing import Any, NamedTuple

from kvorum.mvcc.format_level import (
    BEGIN_LEVEL,
    FIRST_LEVEL,
    INCREMENT_LEVEL,
    PROGRESS_LEVEL,
    RETENTION_LEVEL,
    USERS_LEVEL,
)

HERE = Path(__file__).parent
V_0_1, V_0_3, V_0_4 = HERE / "b8f27a7", HERE / "ca64036", HERE / "6bec421e"
V_0_5, AFTER_0_5 = HERE / "c0d5370", HERE / "f4641ce"
V_0_6, V_0_7, AFTER_0_7 = HERE / "01887309", HERE / "b2bd5afe", HERE / "1d03bc7f"
V_0_8, V_0_9, V_0_10 = HERE / "01dfb9ed", HERE / "2939afab", HERE / "6eb12323"
V_0_11 = HERE / "74d653df"
COMMITS = (
    *(V_0_1, V_0_3, V_0_4, V_0_5, AFTER_0_5, V_0_6, V_0_7, AFTER_0_7),
    *(V_0_8, V_0_9, V_0_10, V_0_11),
)
"""The oldest first."""
PEERS = (V_0_8, V_0_9, V_0_10, V_0_11)
"""The releases that can be in one cluster with this code."""
ACCEPTED = tomllib.loads((HERE / "accepted_differences.toml").read_text())
"""The results of recorded programs that differ on purpose."""


class Released(NamedTuple):
    """A released program.

    ``path`` is its ``PYTHONPATH`` and ``level`` its newest format level.
    """

    path: Path
    level: int


Unpacker = Callable[[Path], Released]
"""Returns the program of one of the ``COMMITS``."""

LEVELS = {
    V_0_1.name: FIRST_LEVEL,
    V_0_3.name: USERS_LEVEL,
    V_0_4.name: BEGIN_LEVEL,
    V_0_5.name: BEGIN_LEVEL,
    AFTER_0_5.name: INCREMENT_LEVEL,
    V_0_6.name: PROGRESS_LEVEL,
    V_0_7.name: PROGRESS_LEVEL,
    AFTER_0_7.name: PROGRESS_LEVEL,
    V_0_8.name: PROGRESS_LEVEL,
    V_0_9.name: PROGRESS_LEVEL,
    V_0_10.name: PROGRESS_LEVEL,
    V_0_11.name: RETENTION_LEVEL,
}


def unpack(archive: Path, directory: Path, only: str = "") -> Path:
    """Extract the archive, or ``only`` one directory of it, and return ``directory``."""
    with tarfile.open(archive, "r:xz") as files:
        if hasattr(tarfile, "data_filter"):  # older patch releases of Python 3.11 have none
            files.extraction_filter = tarfile.data_filter
        for member in files:
            if not only or Path(member.name).is_relative_to(only):
                files.extract(member, directory)
    return directory


def unpack_program(name: str, directory: Path) -> Released:
    """Unpack a released package, which runs against the currently installed dependencies."""
    path = unpack(HERE / "programs.tar.xz", directory, name) / name
    assert path.is_dir(), "without the release, Python would import today's package"
    return Released(path, LEVELS[name])


def with_bytecode(released: Released) -> Released:
    """Byte-compile a package, so that three nodes do not all compile it at once."""
    assert compile_dir(released.path, quiet=1), "it compiles"
    return released


def unpack_documents(commit: Path, directory: Path) -> Path:
    """Unpack a release's OpenAPI document and chart, and return their root directory."""
    return unpack(HERE / "documents.tar.xz", directory, commit.name) / commit.name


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
