"""The backup that a command's arguments select."""

from collections.abc import Sequence
from pathlib import Path
from typing import Self

from msgspec import Struct
from msgspec.structs import replace

from kvorum.backup.location import S3Location
from kvorum.cli.parsers.backups import BackupArguments, PointArguments


class BackupSelection(Struct, frozen=True, kw_only=True):
    """The backup to load. Without a revision or a time, it is the newest state."""

    source: Path | S3Location
    chain: str
    identity_files: Sequence[Path]
    checks_hash: bool
    revision: int | None = None
    time_ms: int | None = None
    uses_to: bool = False  # The point is from `rollback --to`, which errors must then name.

    @classmethod
    def of(cls, source: Path | S3Location, arguments: BackupArguments) -> Self:
        return cls(
            source=source,
            chain=arguments.chain or "",
            identity_files=arguments.identity,
            checks_hash=not arguments.skip_hash_check,
        )

    @classmethod
    def at_point(cls, source: Path | S3Location, arguments: PointArguments) -> Self:
        newest = cls.of(source, arguments)
        return replace(newest, revision=arguments.until_revision, time_ms=arguments.until)
