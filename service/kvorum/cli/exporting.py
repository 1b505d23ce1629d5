"""The `kvorum export` command, and the writers for its file formats."""

import os
import re
import stat
from argparse import Namespace
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain
from pathlib import Path

import msgspec
from msgspec.structs import replace

from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import CommandFailed, failed, usage_error
from kvorum.cli.file_formats import (
    INTERNAL_PREFIXES,
    LOCK_PREFIXES,
    UNSUPPORTED,
    Skipped,
    format_of,
)
from kvorum.cli.keys import own_ranges
from kvorum.cli.new_file import cannot_write, gathered, resolve_links, written
from kvorum.cli.output import (
    FailureReporter,
    Progress,
    counted,
    json_block,
    json_line,
    printable,
    progress,
    shortened,
    value_fields,
)
from kvorum.cli.parsers.common import load
from kvorum.cli.parsers.data import Everything
from kvorum.cli.session import with_client
from kvorum.cli.signals import graceful_termination
from kvorum.cli.values import STANDARD_INPUT
from kvorum.client import Client
from kvorum.client.errors import PermissionDenied
from kvorum.client.model import KeyValue
from kvorum.storage.fs import OsFileSystem

# --- File formats ----------------------------------------------------------------------------

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_ESCAPED = re.compile(r"[\\']")
_ESCAPED_IN_DOUBLE = re.compile(r'[\\"$`]')
_EXPANDED = re.compile(r"[$`]")
_PLAIN = re.compile(r"[A-Za-z0-9_./:@%+,-]+")


def lines_of(items: Iterable[KeyValue], form: str) -> Iterator[str]:
    """Serialize keys to lines. Raise CommandFailed for a key that the format cannot represent."""
    if form == "json":
        return _object(items)
    return map(_assignment if form == "env" else _entry, items)


def _entry(item: KeyValue) -> str:
    """Serialize a key on one line. ``valueText`` keeps the layout of a multi-line JSON value."""
    fields = {"key": item.key} | value_fields(item)
    if item.is_json and (b"\n" in item.raw or b"\r" in item.raw):
        fields["valueText"] = item.raw.decode()
    return json_line(fields) + "\n"


def _object(items: Iterable[KeyValue]) -> Iterator[str]:
    between = "{\n"
    for item in items:
        if not item.is_json:
            raise _unrepresentable(item, "json", f"its value is binary ({item.content_type})")
        yield f"{between}  {json_line(item.key)}: {item.raw.decode()}"
        between = ",\n"
    yield "{}\n" if between == "{\n" else "\n}\n"


def _assignment(item: KeyValue) -> str:
    if not _NAME.fullmatch(item.key):
        why = "it is not a valid variable name (--strip removes the prefix)"
        raise _unrepresentable(item, "env", why)
    if not item.is_json:
        raise _unrepresentable(item, "env", f"its value is binary ({item.content_type})")
    text = item.raw.decode()
    value = msgspec.json.decode(item.raw, type=str) if text.startswith('"') else text
    return f"{item.key}={_quoted(value)}\n"


def _quoted(text: str) -> str:
    r"""Quote a value for python-dotenv and, where possible, for a shell too.

    Shells have no escapes in single quotes, and python-dotenv has no ``\$`` in double quotes.
    Carriage returns are escaped, although shells do not decode that, because editors and Git change
    them at line ends.
    """
    if _PLAIN.fullmatch(text):
        return text
    if "\r" in text or (_ESCAPED.search(text) and not _EXPANDED.search(text)):
        escaped = _ESCAPED_IN_DOUBLE.sub(r"\\\g<0>", text).replace("\r", r"\r")
        return f'"{escaped}"'
    escaped = text.replace("\\", "\\\\").replace("'", "\\'")
    return f"'{escaped}'"


def _unrepresentable(item: KeyValue, form: str, why: str) -> CommandFailed:
    return failed(f"{printable(item.key)} cannot be written as {form}: {why}. Use --format jsonl")


# --- The command -----------------------------------------------------------------------------

_OTHERS = {*UNSUPPORTED, ".yaml", ".yml", ".toml", ".gz", ".bz2", ".xz", ".zst", ".lz4", ".zip"}
"""File extensions of unsupported formats, which cause a warning."""
STANDARD_OUTPUTS = (STANDARD_INPUT, "/dev/stdout", "/dev/fd/1")
"""Names for stdout. The shell may have opened it for appending, so it is never replaced."""
PAGE_S = 60.0
"""The default timeout per page. It is long enough for a node restart and an election."""
_NAMELESS = "the key is not UTF-8"
_ETCDS_LEASE = re.compile("[0-9a-f]{16}")


@with_client
def run_export(client: Client, arguments: Namespace, console: Console) -> int:
    """Export keys. Exit with code 1 if any were skipped because they are not valid UTF-8."""
    chosen = arguments.until, arguments.until_revision, arguments.chain, *arguments.identity
    if arguments.source is None and any(one is not None for one in chosen):
        raise usage_error("--until, --until-revision, --chain and --identity require --from")
    if arguments.source is not None and (arguments.etcd or arguments.revision):
        raise usage_error("--from takes --until-revision instead of --revision, and no --to-etcd")
    if arguments.etcd:
        if not (arguments.prefix or isinstance(arguments.prefix, Everything)):
            raise usage_error("--prefix is empty; omit it to copy all keys")
        return load(".migration:run_to_etcd")(arguments, console)
    if arguments.once or arguments.replace:
        raise usage_error("--once and --replace require --to-etcd")
    if arguments.strip and not arguments.prefix:
        raise usage_error("--strip requires --prefix")
    selection = _Selection(arguments, console)
    form = arguments.format or format_of(arguments.file)
    if not arguments.format and Path(arguments.file).suffix.lower() in _OTHERS:
        console.warn(
            f"kvorum: writing JSON Lines to {printable(arguments.file)} despite its extension; "
            "use --format json or env for another format"
        )
    revision, total, items = _keys(client, arguments, console)
    with graceful_termination(), progress(console, "exporting", total) as on_progress:
        lines = lines_of(selection.chosen(items, on_progress), form)
        if arguments.file in STANDARD_OUTPUTS:
            for part in gathered(map(str.encode, lines)):
                console.write(part)
        else:
            _write_file(Path(arguments.file), lines)
    _conclude(selection, getattr(items, "revision", 0) or revision, arguments, console)
    return Exit.FAILED if selection.left_out.nameless else Exit.DONE


def _keys(
    client: Client, arguments: Namespace, console: Console
) -> tuple[int, int, Iterable[KeyValue]]:
    """Return the revision if it is known yet, the number of keys, and the keys."""
    if arguments.source is not None:
        from kvorum.cli.point_in_time import keys_of  # noqa: PLC0415  # not in kvorum-client

        return keys_of(arguments, console)
    prefix, revision = arguments.prefix, arguments.revision or 0
    timeout_s = PAGE_S if arguments.timeout is None else arguments.timeout
    try:
        total = client.count(prefix=prefix, revision=revision)
    except PermissionDenied as denied:
        if prefix or arguments.output == "json":  # JSON output has no warning for a partial export.
            raise
        own = own_ranges(client, denied, arguments, console)
        first = client.range(start=own[0][1], end=own[0][2], limit=1, keys_only=True)
        list(first)  # Its revision is known after it was read.
        revision = revision or first.revision or 0
        total = sum(client.count(start=start, end=end, revision=revision) for _, start, end in own)
        parts = (
            client.range(start=start, end=end, revision=revision, timeout_s=timeout_s)
            for _, start, end in own
        )
        return revision, total, chain.from_iterable(parts)
    return revision, total, client.range(prefix=prefix, revision=revision, timeout_s=timeout_s)


class _Selection:
    """A filter that selects the keys to export, and counts and reports the skipped ones."""

    def __init__(self, arguments: Namespace, console: Console) -> None:
        self._failures = FailureReporter(console, as_json=arguments.output == "json")
        self._strip = len(arguments.prefix) if arguments.strip else 0
        self._leased = arguments.leased
        self._records = () if arguments.prefix.startswith(INTERNAL_PREFIXES) else INTERNAL_PREFIXES
        self.exported = 0
        self.left_out = Skipped()

    def chosen(self, items: Iterable[KeyValue], on_progress: Progress) -> Iterator[KeyValue]:
        for number, item in enumerate(items, 1):
            if _is_lock_key(item) or (item.lease and not self._leased):
                self.left_out.leased += 1
            elif item.key.startswith(self._records):
                self.left_out.records += 1
            elif item.key_bytes is not None:
                self.left_out.nameless += 1
                fields = {"key": item.key, "error": _NAMELESS}
                self._failures.add(fields, f"{shortened(printable(item.key), 80)}: {_NAMELESS}")
            else:
                self.exported += 1
                yield replace(item, key=item.key[self._strip :]) if self._strip else item
            on_progress(number)


def _is_lock_key(item: KeyValue) -> bool:
    """Return whether a key belongs to a lock or election, in kvorum's or etcd's key layout."""
    of_etcd = _ETCDS_LEASE.fullmatch(item.lease) and item.key.endswith(f"/{item.lease.lstrip('0')}")
    return bool(of_etcd) or item.key.startswith(LOCK_PREFIXES)


def _write_file(path: Path, lines: Iterable[str]) -> None:
    parts = map(str.encode, lines)
    try:
        if path.exists() and not path.is_file():  # a pipe or terminal cannot be replaced
            with path.open("wb") as out:
                out.writelines(parts)
            return
        target = resolve_links(path)
        with written(OsFileSystem(), target, parts) as unfinished:
            _copy_owner_and_mode(unfinished, target)
    except OSError as error:
        raise cannot_write(path, error) from error


def _copy_owner_and_mode(new: Path, former: Path) -> None:
    """Copy the owner and mode of the file being replaced, or apply the umask if there is none."""
    try:
        status = former.stat()
    except FileNotFoundError:
        mask = os.umask(0o077)
        os.umask(mask)
        new.chmod(0o666 & ~mask)
        return
    with suppress(PermissionError):  # an unprivileged user keeps ownership
        os.chown(new, status.st_uid, status.st_gid)
    new.chmod(stat.S_IMODE(status.st_mode))


def _conclude(selection: _Selection, revision: int, arguments: Namespace, console: Console) -> None:
    """Print how many keys were exported and skipped, to stderr if the keys went to stdout."""
    say = console.warn if arguments.file in STANDARD_OUTPUTS else console.say
    if arguments.output == "json":
        counts = {"exported": selection.exported, "leftOut": selection.left_out.count}
        say(json_block({**counts, "revision": revision}))
        return
    keys = counted(selection.exported, "key")
    where = "" if arguments.file in STANDARD_OUTPUTS else f" to {printable(arguments.file)}"
    say(f"exported {keys} at revision {revision}{where}{selection.left_out.words}")
