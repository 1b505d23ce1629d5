"""Reading a continuous backup: the state at a point, and whether all files are intact.

A file that is lost does not fail a restore if others cover the same changes: those of a second
process, a merged file, or an older full backup. A file that merely cannot be read at the moment is
never reported as lost.

A backup process may be merging and expiring files meanwhile. A segment that has vanished is read
from its merged file, and a chain that has expired is no longer verified.
"""

import hashlib
import re
from collections import deque
from collections.abc import Generator, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from enum import Enum
from itertools import islice, pairwise
from pathlib import Path
from threading import Lock

from msgspec import Struct
from msgspec.structs import replace

from kvorum.backup.age import Keys, decrypted
from kvorum.backup.catalog import origins_among, read_origin
from kvorum.backup.choice import (
    TOLERANCE_MS,
    Plan,
    Request,
    choose,
    missing_files,
    selected,
    uncertain,
)
from kvorum.backup.files import (
    File,
    FileDamaged,
    FileLost,
    FileMissing,
    TimelineOrigin,
    decode_merged,
    decode_segment,
    files_of,
    time_text,
)
from kvorum.backup.targets import Target
from kvorum.backup.timelines import Run, Timeline, route, timelines_of, tips_of
from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.changes import (
    BatchHead,
    Replay,
    are_same_users,
    frames_of,
    lasting_users,
)
from kvorum.mvcc.commands import Mode
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.snapshot import decode_block
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.users.auth import AuthState
from kvorum.mvcc.users.user_table import UsersBlock
from kvorum.raft.types import EntryId, Index
from kvorum.restore.load import Backup, BackupLoader, Download
from kvorum.util.reporting import InvalidOption, Reporter, ToolError

_UNLIMITED = 1 << 64
_READ_AHEAD = 4
"""The segments that are downloaded at once. Most are small, so latency limits the speed."""
_RECORDED_NAME = re.compile(rb'"name": ?"([\w.-]+\.snapshot(?:\.age)?)"')
_RETRY = "This does not mean that the file is damaged. Fix the cause, and run the command again."


class Users(Enum):
    """The users, roles and tokens to restore."""

    NONE = "none"
    AT_POINT = "at the point"
    LATEST = "latest"


class Point(Struct, frozen=True):
    """A state from a continuous backup. Its last write is from between the two Unix times."""

    backup: Backup
    full: File
    earliest_ms: int
    time_ms: int
    guessed_leases: Sequence[str]  # those whose TTL the backup does not have


class _Contents(Struct, frozen=True):
    """The intact segments in a file, and what is wrong with the others."""

    segments: list[tuple[File, memoryview]]
    errors: list[ToolError]


class Archive:
    """The continuous backups in a target. Methods raise ToolError."""

    def __init__(self, target: Target, identities: Keys, reporter: Reporter) -> None:
        self._target, self._identities, self._reporter = target, identities, reporter
        # A listing is not atomic: during a merge, it can miss both a segment and its merged file.
        names = {*target.names(""), *target.names("")}
        self.files = files_of(names)
        self._damaged_origins: list[str] = []
        self._intact: set[File] = set()  # the segments that were read without errors
        self._unpacking = Lock()
        self._unpacked: dict[File, bytes] = {}  # the segments of the last merged file searched
        origins: dict[str, TimelineOrigin] = {}
        for name in origins_among(names, self.files):
            try:
                origins[name] = read_origin(target, name)
            except FileLost as error:  # Its timeline then seems unrelated, which is safe.
                self._damaged_origins.append(str(error))
        self.timelines = timelines_of(self.files, origins)

    @property
    def highest_revision(self) -> int:
        return max(file.revision for file in self.files)

    def restore(self, request: Request, users: Users) -> Point:
        """Return exactly the requested state."""
        plan = choose(self.timelines, request)
        full, base, problems = self._first_intact(plan.fulls)
        limits = (
            _UNLIMITED if limit is None else limit for limit in (request.revision, request.time_ms)
        )
        replay = Replay(base.machine, 0 if full.series in plan.misdated else full.time_ms, *limits)
        base = replace(base, machine=StateMachine())  # Free the records that get replaced.
        index, errors = self._replay(replay, full, plan)
        if not (replay.is_done or index >= plan.goal or replay.revision == request.revision):
            raise _incomplete(errors, replay.revision)
        self._verify(replay, full)
        if request.time_ms is not None and replay.left_out is not None:
            earliest_ms, latest_ms = replay.left_out
            if earliest_ms < request.time_ms - TOLERANCE_MS:
                reason = (
                    f"revision {replay.revision + 1} was written at some time between "
                    f"{time_text(earliest_ms)} and {time_text(latest_ms)}, around an outage"
                )
                raise uncertain(request, reason, (replay.revision, replay.possible_revision))
        for problem in (*problems, *errors):
            if not isinstance(problem, FileMissing):  # It has expired meanwhile.
                self._reporter.warn(f"{problem}. The other files have all keys of this point")
        users_at, doubt = (0, 0), ""
        if users is Users.LATEST:
            family = self._family(plan.timeline)
            users_at = max((timeline.end.revision, timeline.end.index) for timeline in family)
            doubt = self._use_latest_users(plan.timeline, family, replay)
        machine = replay.finish()
        last = EntryId(base.head.last.term, Index(machine.applied_index))
        digest = hashlib.sha256(f"{base.digest} {machine.state_hash}".encode()).hexdigest()
        backup = replace(base, head=replace(base.head, last=last), machine=machine, digest=digest)
        full_revision = full.revision if machine.level < TEAMS_LEVEL else None
        backup = replace(backup, full_revision=full_revision, users_at=users_at, users_doubt=doubt)
        clusters = {file.cluster_id for file in self.files if file.prefix == full.prefix}
        backup = replace(backup, history=backup.history | clusters)  # also those of later restores
        return Point(backup, full, replay.earliest_ms, replay.time_ms, replay.guessed_leases)

    # --- Files -------------------------------------------------------------------------------

    def _first_intact(self, fulls: Sequence[File]) -> tuple[File, Backup, list[FileLost]]:
        problems: list[FileLost] = []
        for full in fulls:
            try:
                return full, self._load(full), problems
            except FileLost as error:
                problems.append(error)
        raise problems[0]

    @contextmanager
    def _loading(self, full: File) -> Iterator[BackupLoader]:
        shown = self._target.shown(full.name)
        parts = self._target.read(full.name)
        if full.is_encrypted:
            parts = decrypted(parts, self._identities, shown)
        try:
            yield BackupLoader(Download(parts, 0), Path(shown))
        except SnapshotDamaged as damage:
            raise FileDamaged(str(damage)) from damage

    def _load(self, full: File) -> Backup:
        with self._loading(full) as loader, self._reporter.progress("bytes loaded", None) as report:
            while loader.step() is not None:
                report(loader.scan.offset)
            backup = loader.finish()
        found = backup.head.cluster_id, backup.machine.revision, backup.head.last.index
        if found != (full.cluster_id, full.revision, full.index):
            shown = self._target.shown(full.name)
            raise FileDamaged(f"{shown} is not the backup that its name describes")
        return backup

    def _read(self, file: File) -> _Contents:
        shown, found = self._target.shown(file.name), _Contents([], [])
        try:
            content = self._stored(file)
            members = decode_merged(file, content) if file.merge_token else [(file, content)]
            for member, stored in members:
                try:
                    parts: Iterable[bytes] = [stored]
                    if member.is_encrypted:
                        parts = decrypted(parts, self._identities, shown)
                    found.segments.append((member, decode_segment(member, b"".join(parts))))
                except FileDamaged as error:
                    found.errors.append(error)
                except ValueError as error:
                    found.errors.append(FileDamaged(f"{shown}: {error}"))
        except ValueError as error:
            found.errors.append(FileDamaged(f"{shown}: {error}"))
        except ToolError as error:
            found.errors.append(error)
        if not found.errors:
            self._intact.add(file)
        return found

    def _stored(self, file: File) -> bytes:
        """Return a file's bytes, even if it was merged after the listing. Raises ValueError."""
        try:
            return b"".join(self._target.read(file.name))
        except FileMissing:
            with self._unpacking:
                for merged in () if file in self._unpacked else self._listed():
                    if merged != file and merged.covers(file) and file not in self._unpacked:
                        content = b"".join(self._target.read(merged.name))
                        self._unpacked = dict(decode_merged(merged, content))
                if file not in self._unpacked:
                    raise
                return self._unpacked[file]

    def _listed(self) -> list[File]:
        """Return the files that the target has now."""
        return files_of(self._target.names(""))

    def _read_ahead(self, files: Sequence[File]) -> Generator[tuple[File, _Contents]]:
        with ThreadPoolExecutor(_READ_AHEAD) as pool:
            later = iter(files)
            ahead = deque(pool.submit(self._read, file) for file in islice(later, _READ_AHEAD))
            for file in files:
                ahead.extend(pool.submit(self._read, upcoming) for upcoming in islice(later, 1))
                yield file, ahead.popleft().result()

    def _replay(self, replay: Replay, full: File, plan: Plan) -> tuple[int, list[ToolError]]:
        """Apply segments as far as possible. Return the index reached, and the failed reads."""
        index, errors = full.index, dict[str, ToolError]()
        usable = dict.fromkeys(plan.segments, -1)  # with the index at which each one last failed
        with self._reporter.progress("replaying log entries", plan.goal - index) as on_progress:
            while not replay.is_done:
                left = [file for file, failed_index in usable.items() if failed_index != index]
                if not (path := route(left, index, plan.goal)):
                    break
                with closing(self._read_ahead(path)) as files:
                    for file, contents in files:
                        index = self._apply(replay, contents, index, plan)
                        on_progress(min(index, plan.goal) - full.index)
                        if index < file.index and not replay.is_done:
                            errors |= {str(error): error for error in contents.errors}
                            usable[file] = index
                        if index < file.index or replay.is_done:
                            break
        return index, list(errors.values())

    def _apply(self, replay: Replay, contents: _Contents, index: int, plan: Plan) -> int:
        for segment, batches in contents.segments:
            if segment.from_index <= index and not replay.is_done:
                try:
                    replay.add(batches, is_misdated=segment.series in plan.misdated)
                except ValueError as error:
                    raise ToolError(f"{self._target.shown(segment.name)}: {error}") from error
                index = max(index, segment.index)
        return index

    def _verify(self, replay: Replay, full: File) -> None:
        try:
            replay.verify()
        except ValueError as error:
            text = f"the segments after {self._target.shown(full.name)} do not belong to it"
            raise ToolError(f"{text}: {error}") from error

    # --- Users -------------------------------------------------------------------------------

    def _family(self, restored: Timeline) -> list[Timeline]:
        """Return the timelines that share an ancestor with this one, including itself."""
        prefix, ancestry = restored.end.prefix, restored.ancestry
        return [
            timeline
            for timeline in self.timelines
            if timeline.end.prefix == prefix and timeline.ancestry & ancestry
        ]

    def _use_latest_users(self, restored: Timeline, family: list[Timeline], replay: Replay) -> str:
        """Replace the users of the point with the latest. Return why that is not safe, or ""."""
        try:
            index, latest, uncertainty = self._latest_users(restored, family)
        except ToolError as error:
            return f"the latest users are unknown: {error}"
        if uncertainty and (latest.users or replay.users.users):
            return f"the latest users are unknown: {uncertainty}"
        if replay.users.counters.mode is Mode.ON and latest.counters.mode is not Mode.ON:
            return "authentication was disabled after this point, so the latest users turn it off"
        if not are_same_users(latest, replay.users):
            replay.use_users(index, latest)
        return ""

    def _latest_users(
        self, restored: Timeline, family: list[Timeline]
    ) -> tuple[int, UsersBlock, str]:
        """Return the log index and the last known auth table of a timeline or of its successors.

        The last item is why there may be a later table, or "".
        """
        tips, uncertainty = tips_of(family), ""
        if len(tips) > 1:
            uncertainty = f"{' and '.join(tip.label for tip in tips)} ran at the same time"
            tips = [tip for tip in tips if tip is restored or tip.supersedes(restored)]
        for run in (*reversed(tips[-1].runs), *reversed(restored.runs)):
            if found := self._users_at_end(run):
                return *found, uncertainty
            if not uncertainty:
                uncertainty = f"a segment or full backup before {run.first.name} is missing"
        raise AssertionError("the restored run has a full backup")

    def _users_at_end(self, run: Run) -> tuple[int, UsersBlock] | None:
        """Read a run's last auth table from any file that has it. Return None if none does."""
        errors: list[ToolError] = []
        usable = list(run.segments)
        for start in (*reversed(run.fulls), *run.segments[:1]):
            while True:
                path = [start, *route(usable, start.index, run.end.index)]
                file = next(
                    (step for step in reversed(path) if step.has_users or step.is_full), None
                )
                if file is None or path[-1].index < run.end.index:
                    break
                try:
                    return self._users_in_full(file) if file.is_full else self._users_in(file)
                except ToolError as error:
                    errors.append(error)
                if file is start:
                    break
                usable.remove(file)
        if errors:
            raise errors[0]
        return None

    def _users_in(self, file: File) -> tuple[int, UsersBlock]:
        contents = self._read(file)
        if contents.errors:
            raise contents.errors[0]
        tables = [
            (head.index, frame)
            for segment, batches in contents.segments
            if segment.has_users
            for head, frame in pairwise(frames_of(batches))
            if isinstance(head, BatchHead) and isinstance(frame, UsersBlock)
        ]
        return max(tables, key=lambda table: table[0])

    def _users_in_full(self, full: File) -> tuple[int, UsersBlock]:
        """Read only the first blocks of a full backup, which have the users."""
        table = AuthState()
        with self._loading(full) as loader:
            loader.step()
            while (data := loader.step()) and isinstance(block := decode_block(data), UsersBlock):
                table.counters = block.counters
                table.load(block.users, block.roles, block.tokens)
        return full.index, lasting_users(table)

    # --- Verification ------------------------------------------------------------------------

    def problems(self, chain: str, *, reads_files: bool) -> list[str]:
        """Describe lost files, and whatever keeps the newest state from being restored."""
        timelines = selected(self.timelines, chain)
        problems = missing_files(timelines) + self._damaged_origins
        for prefix in sorted({timeline.end.prefix for timeline in timelines}):
            with_prefix = [timeline for timeline in timelines if timeline.end.prefix == prefix]
            try:
                choose(with_prefix, Request(chain=chain))
            except ToolError as error:
                separator = ":\n  " if isinstance(error, InvalidOption) else ". "
                problems.append(f"{error}{separator}{error.hint}".removesuffix(". "))
        for timeline in timelines if reads_files else ():
            problems += self._unreadable(timeline, chain)
        return list(dict.fromkeys(problems))

    def _unreadable(self, timeline: Timeline, chain: str) -> Iterator[str]:
        """Replay each chain as far as the next full backup, and read the files that it skips."""
        for run in timeline.runs:
            if not run.fulls:
                yield from self._lost_fulls(run)
                continue
            fulls = [full for full in run.fulls if full.name.startswith(chain)] or run.fulls
            reported = set()
            for full, following in zip(fulls, [*fulls[1:], run.end], strict=True):
                try:
                    self._check_chain(Plan(timeline, [full], run.segments, following.index))
                except ToolError as error:
                    if full in self._listed():
                        reported.add(str(error))
                        yield f"{error}. {error.hint}".removesuffix(". ")
            listed = set(self._listed())
            start = next((full.index for full in fulls if full in listed), run.end.index)
            skipped = [
                segment
                for segment in run.segments
                if segment not in self._intact and segment.index > start
            ]
            for _, found in self._read_ahead(skipped):
                yield from (text for text in map(str, found.errors) if text not in reported)

    def _check_chain(self, plan: Plan) -> None:
        [full] = plan.fulls
        replay = Replay(self._load(full).machine, full.time_ms, _UNLIMITED, _UNLIMITED)
        index, errors = self._replay(replay, full, plan)
        if index < plan.goal:
            raise _incomplete(errors, replay.revision)
        self._verify(replay, full)

    def _lost_fulls(self, run: Run) -> Iterator[str]:
        """Find out whether a run without a full backup had one, or only lies between two gaps.

        The process records each full backup's name in a key, which later segments then contain.
        """
        for _, found in self._read_ahead(run.segments):
            for segment, batches in found.segments:
                names = (name.decode() for name in _RECORDED_NAME.findall(batches))
                for full in files_of(names):
                    if full.timeline == segment.timeline and full.index >= run.first.from_index:
                        yield f"the full backup {full.name} is missing"


def _incomplete(errors: Sequence[ToolError], revision: int) -> ToolError:
    """Return the error of a replay that ended early. It gives up writes only if they are lost."""
    for error in errors:
        if not isinstance(error, FileLost):
            if not (error.hint or isinstance(error, InvalidOption)):
                error.hint = _RETRY
            return error
    hint = f"This timeline can be restored up to --until-revision {revision}."
    return FileLost(str(errors[-1]) if errors else "a segment is missing", hint=hint)
