"""The arguments of `import` and `export`, which are read both for files and for migrations."""

from pathlib import Path

from kvorum.backup.location import S3Location
from kvorum.cli.backups.selection import PointArguments
from kvorum.cli.changes.change_set import ValuesArguments
from kvorum.cli.declarations import ClientArguments, MessageArguments
from kvorum.cli.parsers.changes import EtcdAddresses


class MigrationArguments(ClientArguments):
    etcd: EtcdAddresses | None
    etcd_cacert: str | None
    etcd_cert: str | None
    etcd_key: str | None
    etcd_user: str | None
    etcd_password_file: str | None
    once: bool
    replace: bool


def has_etcd_options(arguments: MigrationArguments) -> bool:
    files = arguments.etcd_cacert, arguments.etcd_cert, arguments.etcd_key
    return any((*files, arguments.etcd_user, arguments.etcd_password_file))


class ImportArguments(MigrationArguments, MessageArguments, ValuesArguments):
    file: str | None
    format: str | None
    only: str | None
    prefix: str
    flatten: bool
    raw: bool
    document: int | None
    dry_run: bool
    type: list[str] | None
    again: bool
    exit_code: bool
    yes: bool
    batch: int
    parallel: int


class ExportArguments(MigrationArguments, ValuesArguments, PointArguments):
    file: str
    format: str | None
    prefix: str
    strip: bool
    leased: bool
    revision: int | None
    source: Path | S3Location | None
    changes: bool
    take: list[str]
    take_all: bool
