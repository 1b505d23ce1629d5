"""Unpack the archived programs, documents and data of released commits."""

import json
import lzma
import tarfile
import tomllib
from collections.abc import Callable
from compileall import compile_dir
from pathlib import Path
from typing import Any, NamedTuple

from kvorum.mvcc.format_level import FIRST_LEVEL, PROGRESS_LEVEL, RETENTION_LEVEL, USERS_LEVEL

HERE = Path(__file__).parent
V_0_1, V_0_3, V_0_4 = HERE / "0.1.0", HERE / "0.3.0", HERE / "0.4.0"
V_0_5, AFTER_0_5 = HERE / "0.5.0", HERE / "after-0.5.0"
V_0_6, V_0_7, AFTER_0_7 = HERE / "0.6.0", HERE / "0.7.0", HERE / "after-0.7.0"
V_0_8, V_0_9, V_0_10 = HERE / "0.8.0", HERE / "0.9.0", HERE / "0.10.0"
V_0_11, V_0_12, V_0_13 = HERE / "0.11.0", HERE / "0.12.0", HERE / "0.13.0"
COMMITS = (
    *(V_0_1, V_0_3, V_0_4, V_0_5, AFTER_0_5, V_0_6, V_0_7, AFTER_0_7),
    *(V_0_8, V_0_9, V_0_10, V_0_11, V_0_12, V_0_13),
)
"""The oldest first."""
COMMIT_OF = {
    "0.1.0": "b8f27a7",
    "0.3.0": "ca64036",
    "0.4.0": "6bec421e",
    "0.5.0": "c0d5370",
    "after-0.5.0": "f4641ce",
    "0.6.0": "01887309",
    "0.7.0": "b2bd5afe",
    "after-0.7.0": "1d03bc7f",
    "0.8.0": "01dfb9ed",
    "0.9.0": "2939afab",
    "0.10.0": "6eb12323",
    "0.11.0": "74d653df",
    "0.12.0": "bb435e41",
    "0.13.0": "b12328d4",
}
"""The commit of each record, which also names its directory in the archives."""
IN_SHARED_ARCHIVES = COMMITS[: COMMITS.index(V_0_13)]
"""The records that have no archives of their own."""
PEERS = (V_0_8, V_0_9, V_0_10, V_0_11, V_0_12, V_0_13)
"""The releases that can be in one cluster with this code."""
PACKAGES = (V_0_1, V_0_3, AFTER_0_7, *PEERS)
"""The commits whose package is archived, the oldest first."""
ACCEPTED = tomllib.loads((HERE / "accepted_differences.toml").read_text())
"""The results of recorded programs that differ on purpose."""


class Released(NamedTuple):
    """A released program.

    ``path`` is its ``PYTHONPATH`` and ``level`` its newest format level.
    """

    path: Path
    level: int


Unpacker = Callable[[Path], Released]
"""Returns the program of one of the ``PACKAGES``."""

LEVELS = {
    V_0_1.name: FIRST_LEVEL,
    V_0_3.name: USERS_LEVEL,
    AFTER_0_7.name: PROGRESS_LEVEL,
    V_0_8.name: PROGRESS_LEVEL,
    V_0_9.name: PROGRESS_LEVEL,
    V_0_10.name: PROGRESS_LEVEL,
    V_0_11.name: RETENTION_LEVEL,
    V_0_12.name: RETENTION_LEVEL,
    V_0_13.name: RETENTION_LEVEL,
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


def _unpack_commit(record: Path, archive: str, directory: Path) -> Path:
    """Extract a record's commit from the archive with this name, and return its directory."""
    commit = COMMIT_OF[record.name]
    location = HERE if record in IN_SHARED_ARCHIVES else record
    return unpack(location / archive, directory, commit) / commit


def unpack_program(name: str, directory: Path) -> Released:
    """Unpack a released package, which runs against the currently installed dependencies."""
    path = _unpack_commit(HERE / name, "programs.tar.xz", directory)
    assert path.is_dir(), "without the release, Python would import today's package"
    return Released(path.rename(directory / name), LEVELS[name])


def with_bytecode(released: Released) -> Released:
    """Byte-compile a package, so that three nodes do not all compile it at once."""
    assert compile_dir(released.path, quiet=1), "it compiles"
    return released


def unpack_documents(commit: Path, directory: Path) -> Path:
    """Unpack a release's OpenAPI document and chart, and return their root directory."""
    return _unpack_commit(commit, "documents.tar.xz", directory)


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
