"""The I/O of a restore Job: it runs a :mod:`.coordinator`, loads the data and calls the agents."""

import asyncio
import json
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event, Thread
from typing import BinaryIO

import httpx
import msgspec
from msgspec import Struct

from kvorum.errors import KvorumError
from kvorum.mvcc.cluster.member_table import MEMBERS
from kvorum.mvcc.cluster.members import ClusterRecords, Introductions
from kvorum.mvcc.cluster.record_table import CLUSTER_RECORDS
from kvorum.mvcc.commands import Mode
from kvorum.mvcc.table import Contents
from kvorum.mvcc.types import Introduction
from kvorum.mvcc.users.auth import AuthChangeRejected, AuthState
from kvorum.mvcc.users.user_table import USERS
from kvorum.raft.membership import Membership
from kvorum.raft.types import EntryId, Index, NodeId
from kvorum.restore.checks import describe_declarations
from kvorum.restore.in_place.agent import WARNINGS_HEADER
from kvorum.restore.in_place.calls import call_agent
from kvorum.restore.in_place.coordinator import Coordinator
from kvorum.restore.in_place.lineage import (
    Replacement,
    RestoreHistory,
    first_history,
    parse_history,
)
from kvorum.restore.in_place.node_state import Copy, NodeState, Survey
from kvorum.restore.in_place.participant import ParticipantUnavailable
from kvorum.restore.in_place.plan import (
    Attempt,
    Finished,
    Wait,
    replaced_cluster,
    staged_directories,
)
from kvorum.restore.in_place.undo import copy_to_bring_back
from kvorum.restore.load import (
    Backup,
    first_revision,
    inherited_uid,
    load_backup,
    write_snapshot,
)
from kvorum.restore.users import (
    KnownUsers,
    check_stays_secured,
    newer_users,
    reset_initial_users,
    with_users_of,
)
from kvorum.schemas.restore_origin import RestoreOrigin
from kvorum.settings import Settings
from kvorum.settings.credentials import read_users
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.snapshot_file import Head
from kvorum.util.reporting import ToolError

_PAUSE_S = 0.5
_RENEW_EVERY_S = 5.0
_FAILURE_CHARACTERS_MAX = 4000
_SOURCE_CHARACTERS_MAX = 200

type LoadBackup = Callable[[], tuple[Backup, int]]
"""A function that returns the backup, and the highest revision in its target."""


class RestoreOptions(Struct, frozen=True, kw_only=True):
    """What to restore. Nodes are given by their peer addresses."""

    attempt: Attempt
    voters: tuple[str, ...]
    read_replicas: tuple[str, ...] = ()
    source: str = ""  # what is restored, as a phrase for the status
    with_users: bool = True
    keeps_newest_users: bool = True
    bump_revision: int
    timeout_s: float


class Termination:
    """The request to stop a Job's pod. The coordinator then cancels the restore, or finishes it."""

    def __init__(self) -> None:
        self.is_requested = False
        self._may_interrupt = False

    def request(self) -> None:
        """Record the request, and end a long step. Call this from a signal handler."""
        self.is_requested = True
        if self._may_interrupt:
            self._may_interrupt = False
            raise _Interrupted

    @contextmanager
    def interruptible(self) -> Iterator[None]:
        """Run a long step that changes no data.

        Raises ParticipantUnavailable if the pod must stop.
        """
        try:
            try:
                self._may_interrupt = True
                if self.is_requested:
                    self.request()
                yield
            finally:
                self._may_interrupt = False
        except _Interrupted:
            raise ParticipantUnavailable("the Job's pod is stopping") from None


class _Interrupted(BaseException):
    """Like KeyboardInterrupt, this passes the error handlers of libraries."""


def run_job(
    options: RestoreOptions,
    settings: Settings,
    load: LoadBackup,
    report: Callable[[str], None],
    termination: Termination,
) -> None:
    """Run the attempt. Raises ToolError if the restore fails.

    ``settings`` are those of the nodes, with a scratch DATA_DIR. ``load`` is called only if this
    Job starts the restore, and its source is a backup.
    """
    with TemporaryDirectory(dir=settings.data_dir) as scratch:
        agents = _Agents(
            options, settings, load, report, termination=termination, scratch=Path(scratch)
        )
        coordinator = Coordinator(
            options.attempt,
            agents,
            voters=options.voters,
            read_replicas=options.read_replicas,
            deadline_s=time.monotonic() + options.timeout_s,
            report=report,
            is_stopping=lambda: termination.is_requested,
        )
        with agents.renewing():
            while not isinstance(step := coordinator.advance(time.monotonic()), Finished):
                if isinstance(step, Wait):
                    Event().wait(_PAUSE_S)


class _Snapshot(Struct, frozen=True):
    path: Path
    cluster_id: str
    level: int
    inherited_uid: str


def _first_tables(uid: str, history: RestoreHistory, directories: dict[str, str]) -> Contents:
    """Return the new cluster's records, and its members with their data directories."""
    members = {voter: Introduction(directory, "") for voter, directory in directories.items()}
    return {
        CLUSTER_RECORDS: ClusterRecords(uid, history.records()),
        MEMBERS: Introductions(members),
    }


class _Agents:
    """The coordinator's :class:`.coordinator.Nodes`, reached over HTTP."""

    def __init__(
        self,
        options: RestoreOptions,
        settings: Settings,
        load: LoadBackup,
        report: Callable[[str], None],
        *,
        termination: Termination,
        scratch: Path,
    ) -> None:
        self._options = options
        self._settings = settings
        self._scratch = scratch
        self._load = load
        self._report = report
        self._termination = termination
        self._snapshot: _Snapshot | None = None
        self._replaced: KnownUsers | None = None  # as of the last load

    @contextmanager
    def renewing(self) -> Iterator[None]:
        """Keep the request open during long steps. A slow node must not delay the others."""
        stop = Event()
        for node in (*self._options.voters, *self._options.read_replicas):
            Thread(target=self._renew, args=(node, stop), name="renew", daemon=True).start()
        try:
            yield
        finally:
            stop.set()

    def _renew(self, node: str, stop: Event) -> None:
        while not stop.wait(_RENEW_EVERY_S):
            # The next survey reports the same error.
            with suppress(ParticipantUnavailable, ToolError):
                self.state(node)

    def state(self, node: str) -> NodeState:
        with self._call(node, "GET /state", {}) as response:
            fields = msgspec.json.decode(response.read(), type=dict[str, object])
        return NodeState.from_fields(fields)

    def claim(self, node: str) -> None:
        self._post(node, "/claim", {})

    def stage(self, node: str) -> None:
        snapshot = self._snapshot
        assert snapshot is not None, "the plan loads first"
        query = {"level": str(snapshot.level), "uid": snapshot.inherited_uid}
        with (
            self._termination.interruptible(),
            snapshot.path.open("rb") as file,
            self._call(node, "PUT /staged", query, file),
        ):
            pass

    def switch(self, node: str, cluster_id: str) -> None:
        self._post(node, "/switch", {"cluster": cluster_id})

    def close(self, node: str, why: str) -> None:
        self._post(node, "/failure", {"why": why[:_FAILURE_CHARACTERS_MAX]})

    # --- The new cluster's first snapshot -----------------------------------------------------

    def load(self, survey: Survey) -> str:
        with self._long_step():
            keeps_users = self._options.keeps_newest_users
            self._replaced = self._replaced_users(survey) if keeps_users else None
            backup, highest_revision = self._source(survey)
            if keeps_users:
                backup = self._with_newest_users(backup, self._replaced)
            self._snapshot = self._first_snapshot(backup, highest_revision, survey)
        return self._snapshot.cluster_id

    def have_users_changed(self, survey: Survey) -> bool:
        if not self._options.keeps_newest_users:
            return False
        with self._long_step():
            for voter in survey.voters:
                self._post(voter, "/claim", {"seal": "users"})
            current = self._replaced_users(survey)
        return current is not None and current.has_changed_since(self._replaced)

    @contextmanager
    def _long_step(self) -> Iterator[None]:
        """Let a termination interrupt the block, and turn its errors into a failed restore."""
        try:
            with self._termination.interruptible():
                yield
        except (OSError, KvorumError, AuthChangeRejected) as error:
            raise ToolError(str(error)) from error

    def _replaced_users(self, survey: Survey) -> KnownUsers | None:
        """Return the users of the most recent node that can read its data.

        Voters with a leader come first, because only they wait for the seal.
        """
        nodes = [
            (state.has_leader and node in survey.voters, state.revision, state.last_index, node)
            for node, state in survey.current.items()
        ]
        for *_, node in sorted(nodes, reverse=True):
            if survey.states[node].is_empty:
                continue
            with suppress(ParticipantUnavailable), self._call(node, "GET /users", {}) as response:
                return msgspec.msgpack.decode(response.read(), type=KnownUsers)
            if node in survey.voters:  # It runs no state machine, but can replay its log.
                try:
                    return KnownUsers.in_backup(self._download(node, ""))
                except ToolError as error:
                    self._report(f"warning: cannot read the users of {error}")
        return None

    def _with_newest_users(self, backup: Backup, replaced: KnownUsers | None) -> Backup:
        directory = self._settings.auth_setup_dir
        kept = newer_users(backup, replaced, has_setup_dir=directory is not None)
        if directory is None:  # Otherwise the initial users turn authentication on.
            check_stays_secured(backup, replaced, keeps=kept is not None)
        if kept is None:
            return backup
        self._report("keeping the cluster's users, roles and tokens, and not the backup's")
        return with_users_of(backup, kept)

    def _source(self, survey: Survey) -> tuple[Backup, int]:
        attempt = self._options.attempt
        if attempt.undoes:
            return self._download(*self._copy_to_bring_back(survey)), 0
        if attempt.survivor:
            return self._download(attempt.survivor, ""), 0
        return self._load()

    def _copy_to_bring_back(self, survey: Survey) -> tuple[str, str]:
        """Return the node and the directory with the newest data of the replaced cluster."""
        cluster_id = self._options.attempt.undoes
        copies = {}
        for node in survey.states:
            with self._call(node, "GET /copies", {"cluster": cluster_id}) as response:
                copies[node] = msgspec.json.decode(response.read(), type=list[Copy])
        node, copy = copy_to_bring_back(cluster_id, copies, survey.voters, self._report)
        return node, copy.directory

    def _download(self, node: str, directory: str) -> Backup:
        path = self._scratch / "download"
        with (
            self._call(node, "GET /backup", {"directory": directory}) as response,
            path.open("wb") as file,
        ):
            for warning in json.loads(response.headers.get(WARNINGS_HEADER, "[]")):
                self._report(f"warning: {node}: {warning.strip()}")
            file.writelines(response.iter_bytes())
        return load_backup(OsFileSystem(), path, lambda _done, _total: None)

    def _first_snapshot(self, backup: Backup, highest_revision: int, survey: Survey) -> _Snapshot:
        """Turn a backup into the snapshot from which all voters start.

        The records of this restore are part of it, so they take effect together with the data.
        """
        options = self._options
        machine = backup.machine
        former = backup.machine.revision
        uid = inherited_uid(backup, options.voters)
        highest = max(former, highest_revision, survey.highest_revision)
        revision = first_revision(highest, options.bump_revision, time.time_ns() // 1000)
        cluster_id = options.attempt.request.new_cluster_id()
        path = self._scratch / "snapshot"
        path.unlink(missing_ok=True)  # of an earlier load
        record = Replacement(
            cluster_id=cluster_id,
            former_cluster_id=replaced_cluster(options.attempt.request, survey),
            time_s=int(time.time()),
            # Resetting the users counts as one more entry.
            index=machine.applied_index + (self._settings.auth_setup_dir is not None),
            attempt=options.attempt.name,
            source=options.source[:_SOURCE_CHARACTERS_MAX],
        )
        earlier = survey.history | parse_history(backup.history)
        history = first_history(options.attempt.request, earlier, record)
        origin = RestoreOrigin(cluster_id, revision, backup.head.cluster_id, former)
        history |= RestoreHistory(
            first_revisions=frozenset({revision}), origins=frozenset({origin})
        )
        tables = _first_tables(uid, history, staged_directories(survey, cluster_id))
        if not options.with_users:
            tables[USERS] = AuthState()
        machine.rebase(revision - former, tables)
        if (directory := self._settings.auth_setup_dir) is not None:
            asyncio.run(reset_initial_users(machine, read_users(directory)))
        elif machine.users.mode is Mode.ON:
            raise ToolError(
                "the restored users require authentication, so the chart's Jobs could not log in",
                hint="Set auth.enabled=true, or drop the users with --users none.",
            )
        last = EntryId(backup.head.last.term, Index(machine.applied_index))
        assert last.index == record.index, "the record says where the log starts"
        voters = Membership(tuple(map(NodeId, sorted(options.voters))))
        head = Head(cluster_id, last, voters)
        write_snapshot(OsFileSystem(), path, head, machine, with_past=True)
        self._report(f"{machine.key_count} keys; revision {former} becomes revision {revision}")
        for line in describe_declarations(backup):
            self._report(line)
        return _Snapshot(path, head.cluster_id, machine.level, uid)

    # --- Calls ---------------------------------------------------------------------------------

    def _post(self, node: str, path: str, query: dict[str, str]) -> None:
        with self._call(node, f"POST {path}", query):
            pass

    def _call(
        self, node: str, route: str, query: dict[str, str], content: BinaryIO | None = None
    ) -> AbstractContextManager[httpx.Response]:
        attempt = self._options.attempt
        query = {"attempt": attempt.name, **query}
        return call_agent(self._settings, node, attempt.request, route, query, content=content)
