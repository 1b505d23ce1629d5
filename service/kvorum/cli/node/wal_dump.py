"""The `kvorum wal-dump` command, which prints a data directory without changing or locking it."""

from collections.abc import Iterator, Mapping, Sequence
from math import inf
from pathlib import Path

import msgspec

from kvorum.cli.output import counted, json_line, printable, shortened
from kvorum.cli.parsers.node import WalDumpArguments
from kvorum.cli.stdio import Console, Exit
from kvorum.errors import DataDirectoryError
from kvorum.mvcc.commands import ChangeUsers, Command, InChangeset, decode_batch
from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.users.auth import described
from kvorum.raft.membership import Membership, decode_membership
from kvorum.raft.types import ORIGIN, Entry, EntryId, EntryKind, HardState
from kvorum.storage.fs import FileSystem, OsFileSystem
from kvorum.storage.inspection import (
    Damage,
    FoundRecord,
    FoundSegment,
    FoundSnapshot,
    StartPrediction,
    predict_start,
    read_log,
    read_snapshots,
)
from kvorum.storage.layout import IDENTITY, SNAPSHOTS, WAL, Identity, read_identity
from kvorum.storage.recovery import Recovered
from kvorum.util.sizes import size_text

# --- Commands as JSON ------------------------------------------------------------------------

_VALUE_CHARACTERS_MAX = 60
_KEY_FIELDS = ("key", "end")
_SUBJECTS = ("key", "member", "lease")
_IMPLIED = frozenset({"request_id", "after_index"})

type Fields = dict[str, object]
type Line = tuple[Fields, list[str]]
"""One item of the dump, as JSON fields and as text lines."""


def command_fields(command: Command) -> Fields:
    """Return a command's type, ID and non-default fields, with values as JSON or Base64."""
    return {"type": _kind(command), "id": command.request_id, **_fields_of(command)}


def _kind(command: msgspec.Struct) -> str:
    """Return a type's name in snake case: ``compare_and_set``, or ``put`` for ``PutOp``."""
    if isinstance(command, InChangeset):
        return _kind(command.command)
    name = type(command).__name__.removesuffix("Op")
    return "".join(f"_{c.lower()}" if c.isupper() else c for c in name).strip("_")


def _fields_of(struct: msgspec.Struct) -> Fields:
    if isinstance(struct, ChangeUsers):
        return described(struct.change)
    if isinstance(struct, InChangeset):
        return _fields_of(struct.command) | _fields_of(struct.label)
    fields: Fields = {}
    for field in msgspec.structs.fields(struct):
        value = getattr(struct, field.name)
        if field.name not in _IMPLIED and value != field.default:
            fields[field.name] = _plain(field.name, value)
    return fields


def _plain(name: str, value: object) -> object:
    if isinstance(value, bytes):
        return value.decode(errors="backslashreplace") if name in _KEY_FIELDS else _value(value)
    if isinstance(value, tuple):
        return [_plain(name, item) for item in value]
    if isinstance(value, msgspec.Struct):
        kind = {"type": _kind(value)} if name in ("then", "orelse") else {}
        return {**kind, **_fields_of(value)}
    return value


def _value(raw: bytes) -> object:
    """Return a stored value unchanged if it is JSON, otherwise as ``{"base64": ...}``."""
    try:
        msgspec.json.decode(raw)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return {"base64": raw}
    return msgspec.Raw(raw)


def membership_fields(membership: Membership) -> Mapping[str, object]:
    roles = {
        "voters": membership.voters,
        "outgoing": membership.outgoing,
        "learners": membership.learners,
        "heirs": membership.learners_to_promote,
    }
    fields: Fields = {role: list(ids) for role, ids in roles.items() if ids}
    return fields | ({"moved": membership.moves} if membership.moves else {})


# --- Log entries -----------------------------------------------------------------------------


def entry_line(entry: Entry) -> Line:
    """Describe a log entry and its commands, or in ``unreadable`` why it cannot be decoded."""
    kind, size = entry.kind.name.lower(), len(entry.data)
    fields: Fields = {"found": "entry", "index": entry.index, "term": entry.term, "kind": kind}
    fields["bytes"] = size
    commands: Sequence[Command] = ()
    try:
        match entry.kind:
            case EntryKind.COMMANDS:
                stamp, commands = decode_batch(entry.data)
                fields |= {
                    "stamp": stamp,
                    "commands": [command_fields(command) for command in commands],
                }
                time = f"log time {stamp.time_ms / 1000:.3f} s"
                message = f"{counted(len(commands), 'command')}, {size} bytes, {time}"
            case EntryKind.MEMBERSHIP:
                membership = decode_membership(entry.data)
                fields["membership"] = membership_fields(membership)
                message = f"membership: {membership.describe()}"
            case EntryKind.LEVEL:
                fields["level"] = decode_level(entry.data)
                message = f"raises the format level to {fields['level']}"
            case _:
                message = "no-op at the start of the term"
    except ValueError as error:
        fields["unreadable"] = str(error)
        message = f"{kind}, {size} bytes, cannot be read: {error}"
    head = f"    {entry.index:>8}  term {entry.term}  {message}"
    return fields, [head, *(f"{'':14}{command_line(command)}" for command in commands)]


def command_line(command: Command) -> str:
    """Format a command, such as ``put greeting value="hello"  (2a599f-1)``."""
    fields = _fields_of(command)
    subject = fields.pop(next((name for name in _SUBJECTS if name in fields), ""), "")
    details = [f"{name}={_shown(value)}" for name, value in fields.items()]
    words = [_kind(command), _shown(subject) if subject else "", *details]
    return f"{' '.join(filter(None, words))}  ({printable(command.request_id)})"


def _shown(value: object) -> str:
    text = value if isinstance(value, str) else msgspec.json.encode(value).decode(errors="replace")
    return shortened(printable(text), _VALUE_CHARACTERS_MAX)


# --- Identity, snapshots, segments and records -----------------------------------------------


def directory_line(path: Path, identity: Identity | None, problem: str) -> Line:
    fields: Fields = {"found": "directory", "path": str(path)}
    if identity is None:
        return fields | {"trouble": problem}, [f"{path}: {problem}"]
    formers = ", ".join(identity.members) or "others (this node joined, was restored or recovered)"
    lines = [
        f"{path}",
        f"  node       {identity.node_id}",
        f"  member     {identity.member_id}, directory {identity.uid}",
        f"  cluster    {identity.cluster_id}, formed by {formers}",
    ]
    fields |= {"member": identity.member_id, "uid": identity.uid}
    if identity.restoring or identity.rescue:
        what = "a restore" if identity.restoring else "a rescue"
        lines.append(f"  unfinished {what} was started but not completed")
        fields["unfinished"] = what
    named = {"node": identity.node_id, "cluster": identity.cluster_id, "members": identity.members}
    return fields | named, lines


def _file_fields(kind: str, file: FoundSnapshot | FoundSegment) -> Fields:
    return {"found": kind, "path": str(file.path), "bytes": file.size_bytes}


def snapshot_line(snapshot: FoundSnapshot) -> Line:
    fields = _file_fields("snapshot", snapshot) | {"sound": not snapshot.damage}
    lines = [f"snapshot {snapshot.path.name}, {size_text(snapshot.size_bytes)}"]
    if (head := snapshot.head) is not None:
        fields |= {
            "index": head.last.index,
            "term": head.last.term,
            "cluster": head.cluster_id,
            "membership": membership_fields(head.membership),
            "blocks": snapshot.blocks,
        }
        lines.append(f"  covers entry {head.last.index} of term {head.last.term} and all before it")
        lines.append(f"  {head.membership.describe()}")
    if snapshot.damage:
        fields["damage"] = snapshot.damage
        lines.append(f"  DAMAGED {snapshot.damage}")
    else:
        lines.append(f"  intact: {snapshot.blocks} blocks")
    return fields, lines


def segment_line(segment: FoundSegment) -> Line:
    fields = _file_fields("segment", segment)
    fields |= {"first": segment.first, "following": segment.following}
    then = "active" if segment.following is None else f"sealed; next record {segment.following}"
    name = f"segment {segment.path.name}, {size_text(segment.size_bytes)}"
    return fields, [f"{name}, from record {segment.first}, {then}"]


def record_line(record: FoundRecord, log_end: int) -> Line:
    """Describe a WAL record. ``log_end`` is the index of the last entry stored before it."""
    batch = record.batch
    fields: Fields = {
        "found": "record",
        "sequence": record.sequence,
        "offset": record.offset,
        "bytes": record.size_bytes,
        "entries": len(batch.entries),
    }
    words = [counted(len(batch.entries), "entry", "entries")] if batch.entries else []
    if batch.hard_state is not None:
        fields["hardState"] = batch.hard_state
        words.append(_state(batch.hard_state))
    if batch.base is not None:
        fields["base"] = {"term": batch.base.term, "index": batch.base.index}
        words.append(f"starts after the snapshot at entry {batch.base.index}")
    if batch.entries and batch.entries[0].index <= log_end and batch.base is None:
        replaces = batch.entries[0].index
        fields["replacesFrom"] = replaces
        words.append(f"replaces entries {replaces} to {log_end}")
    head = f"  record {record.sequence} at byte {record.offset}, {record.size_bytes} bytes"
    return fields, [f"{head}: {'; '.join(words) or 'empty'}"]


def _state(state: HardState) -> str:
    vote = f"voted for {state.vote}" if state.vote else "no vote"
    return f"term {state.term}, {vote}, committed up to {state.commit}"


def damage_line(damage: Damage) -> Line:
    path, offset, reason = damage.path, damage.offset, damage.reason
    fields: Fields = {"found": "damage", "path": str(path), "offset": offset, "reason": reason}
    return fields, [f"  DAMAGED {path.name} at byte {offset}: {reason}"]


def verdict_line(verdict: StartPrediction) -> Line:
    """Describe whether a node would start from the directory, and with which state."""
    fields: Fields = {"found": "verdict", "starts": verdict.recovered is not None}
    recovered, wrong = verdict.recovered, ""
    if verdict.wrong_at is not None:
        fields["wrongAt"] = verdict.wrong_at
        wrong = f"; WRONG: its state differed from the majority's at entry {verdict.wrong_at}"
    if verdict.outdated:
        fields["outdated"] = verdict.outdated
        wrong += f"; OUTDATED: it is quarantined, because {verdict.outdated}"
    if recovered is None:
        kept = ""
        if verdict.as_last_copy is not None:
            last = _last(verdict.as_last_copy)
            fields["recoverable"] = {"term": last.term, "index": last.index}
            end = f"entry {last.index} of term {last.term}"
            kept = f"; `kvorum recover` would keep the log up to {end}"
        fields["reason"] = verdict.start_error
        return fields, [f"a node would not start from it: {verdict.start_error}{kept}{wrong}"]
    last = _last(recovered)
    fields |= {
        "warnings": recovered.warnings,
        "snapshotIndex": recovered.base.index,
        "lastIndex": last.index,
        "lastTerm": last.term,
        "hardState": recovered.hard_state,
    }
    message = counted(len(recovered.entries), "entry", "entries")
    if recovered.base.index:
        message = f"the snapshot at entry {recovered.base.index} and {message} after it"
    return fields, [
        *(f"start-up warning: {warning}" for warning in recovered.warnings),
        f"a node would start from {message}, up to entry {last.index} of term {last.term}{wrong}",
        f"  {_state(recovered.hard_state)}",
    ]


def _last(recovered: Recovered) -> EntryId:
    return recovered.entries[-1].id if recovered.entries else recovered.base


# --- The command -----------------------------------------------------------------------------


def run_wal_dump(arguments: WalDumpArguments, console: Console) -> int:
    path, as_json = arguments.data_dir, arguments.output == "json"
    first, last = arguments.first, arguments.to
    return dump(OsFileSystem(), path, first=first, last=last, as_json=as_json, console=console)


def dump(
    fs: FileSystem, path: Path, *, first: int, last: int | None, as_json: bool, console: Console
) -> int:
    """Print a data directory. Return 0 if a node could start from it, otherwise 1."""
    fields: Mapping[str, object] = {}
    try:
        if not fs.exists(path / WAL):
            console.warn(f"kvorum: {path} is not a kvorum data directory: it has no {WAL}/")
            return Exit.FAILED
        for fields, lines in _dump_directory(fs, path, first, last):
            console.say_lines([json_line(fields)] if as_json else lines)
    except BrokenPipeError:  # the reader has exited, which is not a read error
        raise
    except OSError as error:
        console.warn(f"kvorum: {error.filename or path} cannot be read: {error.strerror}")
        return Exit.FAILED
    return Exit.DONE if fields["starts"] else Exit.FAILED


def _dump_directory(fs: FileSystem, path: Path, first: int, last: int | None) -> Iterator[Line]:
    """Yield a data directory's dump: identity, snapshots, WAL, and whether a node can start."""
    identity, problem = _identity(fs, path)
    yield directory_line(path, identity, problem)
    snapshots = list(read_snapshots(fs, path / SNAPSHOTS))
    yield from map(snapshot_line, snapshots)
    end = 0  # index of the last entry read so far
    for found in read_log(fs, path / WAL):
        match found:
            case FoundSegment():
                yield segment_line(found)
            case Damage():
                yield damage_line(found)
            case FoundRecord(batch=batch):
                end_wanted = inf if last is None else last
                wanted = [entry for entry in batch.entries if first <= entry.index <= end_wanted]
                if wanted or (first == 1 and last is None):
                    yield record_line(found, end)
                yield from map(entry_line, wanted)
                if batch.base is not None:
                    end = batch.base.index
                if batch.entries:
                    end = batch.entries[-1].index
    if identity is not None and identity.restoring:
        identity, problem = None, "a backup was not restored completely"
    yield verdict_line(
        predict_start(fs, path, snapshots, identity)
        if identity
        else StartPrediction(None, ORIGIN, problem)
    )


def _identity(fs: FileSystem, path: Path) -> tuple[Identity | None, str]:
    """Return the directory's identity and "", or None and the reason why it is unreadable."""
    try:
        return read_identity(fs, path), ""
    except FileNotFoundError:
        return None, f"{IDENTITY} is missing, so the node is unknown"
    except DataDirectoryError as error:
        return None, str(error)
