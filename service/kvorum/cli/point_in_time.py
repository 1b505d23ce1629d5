"""Reading a continuous backup: the state at a time or revision, and the restorable ranges."""

import hashlib
import os
from argparse import Namespace
from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import islice, pairwise
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from kvorum.app.restore_backup import Backup
from kvorum.cli import snapshot
from kvorum.cli.backup import open_target
from kvorum.cli.backup_age import decrypted, identities_of
from kvorum.cli.backup_chains import Chain, File, chains_of, decode_segment, files_of, time_text
from kvorum.cli.backup_location import S3Location
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import CommandFailed, failed, usage_error
from kvorum.cli.output import columns, json_block, progress
from kvorum.cli.session import reports_errors
from kvorum.client.model import JSON_TYPE, KeyValue
from kvorum.mvcc.changes import BatchHead, Replay, frames_of
from kvorum.mvcc.commands import Mode
from kvorum.mvcc.snapshot import UsersBlock
from kvorum.mvcc.state_machine import StateMachine
from kvorum.raft.types import EntryId, Index

_UNLIMITED = 1 << 64
_READ_AHEAD = 4
"""The segments that are downloaded at once. Most are small, so latency limits the speed."""


class Point(Struct, frozen=True):
    """The state that was chosen from a continuous backup."""

    fields: dict[str, str]  # for JSON output
    options: Sequence[str]  # the arguments that select it again


class Archive:
    """The files of the continuous backups in a directory or under an S3 path."""

    def __init__(self, arguments: Namespace, console: Console) -> None:
        self._where: Path | S3Location = arguments.source
        self._console = console
        self._target = open_target(self._where)
        self.identities = identities_of(arguments.identity)
        self.files = files_of(self._target.names(""))
        start = arguments.chain or ""
        self.chains = [one for one in chains_of(self.files) if one.full.name.startswith(start)]
        if isinstance(self._where, S3Location) and not self.files:
            raise failed(f"object not found: {self._where}")
        if not self.chains:
            which = f" whose name starts with {start}" if start else ""
            raise failed(
                f"{self._where} has no full backup of `kvorum backup --follow`{which}",
                hint="To use a single backup, give the path of its file.",
            )

    def choose(self, revision: int | None, time_ms: int | None) -> Chain:
        """Return the newest chain with the revision or time, cut after the segment that has it."""
        if revision is not None:
            wanted = f"revision {revision}"
            found = [c for c in self.chains if c.full.revision <= revision <= c.end.revision]
        elif time_ms is not None:
            wanted = time_text(time_ms)
            found = [c for c in self.chains if c.full.time_ms <= time_ms <= c.end_ms]
        else:
            wanted, found = "the newest state", sorted(self.chains, key=lambda one: one.end_ms)
        if not found:
            lines = _table(self.chains) + (missing := _missing(self.chains))
            if not missing and all(
                (revision or 0) > one.end.revision or (time_ms or 0) > one.end_ms
                for one in self.chains
            ):
                lines.append("For the newest state, omit --until and --until-revision.")
            ranges = "\n  ".join(lines)
            raise failed(f"{wanted} cannot be restored from {self._where}, which has:", hint=ranges)
        chain, is_newest = found[-1], revision is None and time_ms is None
        for other in found:
            is_apart = other.full.cluster_id != chain.full.cluster_id or (
                other.end_ms < chain.full.time_ms and other.full.series != chain.full.series
            )
            if other.full.prefix != chain.full.prefix or (is_apart and not is_newest):
                raise usage_error(
                    f"{wanted} is in the backups of several clusters; choose one with --chain "
                    f"{other.full.name} or --chain {chain.full.name}"
                )
        if is_newest:
            return chain
        segments = chain.segments
        if revision is not None:
            count = sum(segment.revision <= revision for segment in segments)
            count += (segments[count - 1] if count else chain.full).revision < revision
        else:
            count = next((n for n, s in enumerate(segments, 1) if s.time_ms >= (time_ms or 0)), 0)
        return replace(chain, segments=segments[:count])

    def replay(
        self, chain: Chain, revision: int | None, time_ms: int | None
    ) -> tuple[Backup, Replay]:
        """Load a full backup and apply its segments. The returned backup has no state."""
        where, full = self._where, chain.full
        name = full.name
        path = where / name if isinstance(where, Path) else replace(where, path=where.within(name))
        base = snapshot.source_of(path, os.environ, self.identities).load(self._console)
        if (base.machine.revision, base.head.last.index) != (full.revision, full.index):
            raise failed(f"{path} is not the backup that its name describes")
        limits = (_UNLIMITED if limit is None else limit for limit in (revision, time_ms))
        replay = Replay(base.machine, full.time_ms, *limits)
        base = replace(base, machine=StateMachine())  # Free the records that get replaced.
        segments = iter(chain.segments)
        with (
            ThreadPoolExecutor(_READ_AHEAD) as pool,
            progress(self._console, "replaying segments", len(chain.segments)) as on_progress,
        ):
            ahead = deque(pool.submit(self.read, one) for one in islice(segments, _READ_AHEAD))
            for done, (previous, segment) in enumerate(pairwise((full, *chain.segments)), 1):
                ahead.extend(pool.submit(self.read, one) for one in islice(segments, 1))
                hint = f"This chain can be restored up to --until-revision {previous.revision}."
                try:
                    replay.add(ahead.popleft().result())
                except ValueError as error:
                    text = f"{self._target.shown(segment.name)}: {error}"
                    raise failed(text, hint=hint) from error
                except CommandFailed as error:
                    error.hint = "" if error.code == Exit.USAGE else hint
                    raise
                on_progress(done)
        try:
            replay.verify()
        except ValueError as error:
            raise failed(f"the segments after {path} do not belong to it: {error}") from error
        return base, replay

    def read(self, segment: File) -> memoryview:
        """Return a segment's verified batches. Raises CommandFailed or ValueError."""
        parts = self._target.read(segment.name)
        if segment.is_encrypted:
            parts = decrypted(parts, self.identities, self._target.shown(segment.name))
        return decode_segment(segment, b"".join(parts))

    def latest_users(self, chain: Chain) -> tuple[BatchHead, UsersBlock] | None:
        """Return the cluster's last recorded auth table, unless it is from before the chain."""
        full, found = chain.full, None
        for file in reversed(self.files):
            is_same = (file.prefix, file.cluster_id) == (full.prefix, full.cluster_id)
            if file.has_users and is_same and file.index > full.index:
                try:
                    for head, frame in pairwise(frames_of(self.read(file))):
                        if isinstance(head, BatchHead) and isinstance(frame, UsersBlock):
                            found = head, frame
                except ValueError as error:
                    raise failed(f"{self._target.shown(file.name)}: {error}") from error
                break
        return found


def _is_archive(arguments: Namespace) -> bool:
    where: Path | S3Location = arguments.source
    if isinstance(where, Path):
        return where.is_dir()
    bucket = snapshot.open_bucket(S3Location(where.bucket), os.environ)
    return not where.path or bucket.size_bytes(where.path) is None


# --- Loading a point in time -----------------------------------------------------------------


def load(
    arguments: Namespace, console: Console, *, with_users: bool, scratch: Path | None = None
) -> tuple[Backup, Point | None]:
    """Load a backup file, or the requested point of a continuous backup. Raises CommandFailed."""
    revision, time_ms = arguments.until_revision, arguments.until
    if not _is_archive(arguments):
        if (revision, time_ms) != (None, None) or arguments.chain or arguments.latest_users:
            if isinstance(arguments.source, Path) and not arguments.source.exists():
                raise failed(f"{arguments.source} does not exist")
            raise usage_error(
                f"{arguments.source} is not a directory or S3 path of `kvorum backup --follow`, "
                "which --until, --until-revision, --chain and --latest-users require"
            )
        source = snapshot.source_of(arguments.source, os.environ, identities_of(arguments.identity))
        return source.load(console, scratch=scratch, check_hash=not arguments.skip_hash_check), None
    archive = Archive(arguments, console)
    chain = archive.choose(revision, time_ms)
    if (revision, time_ms) == (None, None):
        _check_nothing_is_newer(archive, chain, is_chosen=bool(arguments.chain))
    base, replay = archive.replay(chain, revision, time_ms)
    if with_users:
        _settle_users(archive, chain, replay, console, use_latest=arguments.latest_users)
    machine = replay.finish()
    last = EntryId(base.head.last.term, Index(machine.applied_index))
    digest = hashlib.sha256(f"{base.digest} {machine.state_hash}".encode()).hexdigest()
    options = ["--chain", chain.full.name, *["--latest-users"] * arguments.latest_users]
    if time_ms is None:
        options += ["--until-revision", str(replay.revision)]
    else:
        options += ["--until", time_text(time_ms)]
    if arguments.output != "json":
        say = console.say if arguments.command == "snapshot" else console.warn
        say(f"Chose revision {replay.revision}, written at {time_text(replay.time_ms)}.")
    backup = replace(base, head=replace(base.head, last=last), machine=machine, digest=digest)
    return backup, Point({"chain": chain.full.name, "time": time_text(replay.time_ms)}, options)


def _check_nothing_is_newer(archive: Archive, chain: Chain, *, is_chosen: bool) -> None:
    """Reject the end of a chain as the newest state if there are changes that it cannot reach."""
    full, end = chain.full, chain.end
    later = (
        file
        for file in archive.files
        if file.prefix == full.prefix
        and file.time_ms > chain.end_ms
        and file.revision != end.revision
    )
    if stranded := chain.stranded or (None if is_chosen else next(later, None)):
        raise failed(
            f"the newest changes cannot be restored: a segment or full backup before "
            f"{stranded.name} is missing",
            hint=f"To restore the state of {time_text(chain.end_ms)}, pass --chain {full.name} "
            f"--until-revision {end.revision}.",
        )


def _settle_users(
    archive: Archive, chain: Chain, replay: Replay, console: Console, *, use_latest: bool
) -> None:
    """Choose between the users of the restored point and the latest, never opening the cluster."""
    is_secured = replay.users.counters.mode is Mode.ON
    try:
        latest = archive.latest_users(chain)
    except CommandFailed as error:
        if use_latest or not is_secured:
            error.hint = "It has the latest users. To restore without any, pass --without-users."
            raise
        console.warn(f"kvorum: cannot check whether credentials were revoked later: {error}")
        return
    if latest is None or latest[1] == replay.users:
        return
    is_secured_later = latest[1].counters.mode is Mode.ON
    if use_latest and is_secured and not is_secured_later:
        raise failed("authentication was disabled after this point; omit --latest-users")
    if use_latest:
        replay.use_users(*latest)
    elif is_secured_later and not is_secured:
        raise failed(
            "authentication was enabled after this point, so the restored cluster would be open",
            hint="Pass --latest-users to keep it secured, or --without-users to accept that.",
        )
    else:
        console.warn(
            "kvorum: users, roles or tokens changed after this point. To keep those changes, "
            "including revocations, restore with --latest-users"
        )


def keys_of(arguments: Namespace, console: Console) -> tuple[int, int, Iterator[KeyValue]]:
    """Return the revision, the count and the keys that `kvorum export --from` selects."""
    machine = load(arguments, console, with_users=False)[0].machine
    prefix = arguments.prefix.encode()
    found = [(key, record) for key, record in machine.store if key.startswith(prefix)]

    def items() -> Iterator[KeyValue]:
        for key, record in found:
            text = key.decode(errors="backslashreplace")
            numbers = record.create_revision, record.mod_revision, record.version
            kind, exact = record.content_type or JSON_TYPE, None if text.encode() == key else key
            yield KeyValue(text, record.value, *numbers, record.lease, kind, exact)

    return machine.revision, len(found), items()


# --- snapshot status -------------------------------------------------------------------------


@reports_errors
def run_status(arguments: Namespace, console: Console) -> int:
    if not _is_archive(arguments):
        return snapshot.show_status(arguments, console)
    archive = Archive(arguments, console)
    chains, is_json = archive.chains, arguments.output == "json"
    if not is_json:
        console.log("\n".join(_table(chains)))
    is_locked = not archive.identities and any(file.is_encrypted for file in archive.files)
    verifies = arguments.verify and not is_locked
    problems = _missing(chains) + (_damaged(archive) if verifies else [])
    if is_json:
        result = {"ranges": _ranges(chains), "verified": verifies, "problems": problems}
        console.say(json_block(result))
    elif problems:
        console.warn("\n".join(f"kvorum: {problem}" for problem in problems))
    elif verifies:
        console.say("verified: every file was read, and every chain replayed")
    else:
        console.say(f"not verified{': that requires --identity' * arguments.verify}")
    return Exit.FAILED if problems else Exit.DONE


class _Range(Struct, rename="camel"):
    """A period in which every revision can be restored."""

    from_time: str
    to_time: str
    from_revision: int
    to_revision: int
    cluster_id: str
    full_backups: list[str]


def _connected(chains: Sequence[Chain]) -> list[list[Chain]]:
    """Group the chains that have the same end, oldest first."""
    groups: dict[File, list[Chain]] = {}
    for chain in chains:
        groups.setdefault(chain.end, []).append(chain)
    return list(groups.values())


def _ranges(chains: Sequence[Chain]) -> list[_Range]:
    return [
        _Range(
            time_text(group[0].full.time_ms),
            time_text(group[-1].end_ms),
            group[0].full.revision,
            group[0].end.revision,
            group[0].full.cluster_id,
            [chain.full.name for chain in group],
        )
        for group in _connected(chains)
    ]


def _table(chains: Sequence[Chain]) -> list[str]:
    rows, end = [("FROM", "TO", "REVISIONS", "CLUSTER", "FULL BACKUPS")], ""
    for one in _ranges(chains):
        if end and end < one.from_time:
            rows.append((end, one.from_time, "none: a gap", "", ""))
        revisions = f"{one.from_revision} to {one.to_revision}"
        rows.append(
            (one.from_time, one.to_time, revisions, one.cluster_id, str(len(one.full_backups)))
        )
        end = max(end, one.to_time)
    return columns(rows)


def _missing(chains: Sequence[Chain]) -> list[str]:
    holes = {chain.end.name: chain.stranded.name for chain in chains if chain.stranded}
    return [f"a segment is missing between {end} and {start}" for end, start in holes.items()]


def _damaged(archive: Archive) -> list[str]:
    """Replay each chain as far as the next full backup, and return what failed."""
    problems = []
    for group in _connected(archive.chains):
        for chain, following in zip(group, (*group[1:], None), strict=True):
            end = _UNLIMITED if following is None else following.full.index
            segments = [one for one in chain.segments if (one.after_index or 0) <= end]
            try:
                archive.replay(replace(chain, segments=segments), None, None)
            except CommandFailed as error:
                problems.append(f"{error}. {error.hint}".removesuffix(". "))
    return problems
