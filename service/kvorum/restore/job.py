"""The I/O of a restore Job: it runs a :mod:`.coordinator`, loads the data and calls the agents."""

import asyncio
import json
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event, Thread
from typing import BinaryIO

import httpx
import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import KvorumError
from kvorum.mvcc.auth import AuthChangeRejected
from kvorum.mvcc.commands import Mode
from kvorum.mvcc.members import CLUSTER, RECORD, Introduction, Introductions
from kvorum.raft.membership import Membership
from kvorum.raft.types import EntryId, Index, NodeId
from kvorum.restore.agent import WARNINGS_HEADER
from kvorum.restore.coordinator import Coordinator
from kvorum.restore.load import (
    Backup,
    first_revision,
    inherited_uid,
    load_backup,
    write_snapshot,
)
from kvorum.restore.participant import Unavailable
from kvorum.restore.plan import Attempt, Finished, Survey, Wait, staged_directories
from kvorum.restore.request import NodeState, first_history
from kvorum.restore.users import reset_initial_users
from kvorum.settings import Settings
from kvorum.settings.credentials import peer_access, read_users
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.snapshot_file import Head
from kvorum.util.addresses import split_address
from kvorum.util.reporting import ToolError

_PAUSE_S = 0.5
_RENEW_EVERY_S = 5.0
_CALL_S = 5.0
_TRANSFER_S = 900.0
"""How long a node may be silent while it replays its log, or syncs the staged data."""
_FAILURE_CHARACTERS_MAX = 4000

LoadBackup = Callable[[], tuple[Backup, int]]
"""A function that returns the backup, and the highest revision in its target."""


class RestoreOptions(Struct, frozen=True, kw_only=True):
    """What to restore. Nodes are given by their peer addresses."""

    attempt: Attempt
    operation: str = ""  # the install or upgrade that the Job belongs to, if it is known
    voters: tuple[str, ...]
    read_replicas: tuple[str, ...] = ()
    with_users: bool = True
    bump_revision: int
    timeout_s: float


def run_job(
    options: RestoreOptions, settings: Settings, load: LoadBackup, report: Callable[[str], None]
) -> None:
    """Do what the attempt's role permits. Raises ToolError if the restore fails.

    ``settings`` are those of the nodes, with a scratch DATA_DIR. ``load`` is called only if this
    Job starts the restore, and there is no survivor.
    """
    with TemporaryDirectory(dir=settings.data_dir) as scratch:
        agents = _Agents(options, settings, load, report, Path(scratch))
        coordinator = Coordinator(
            options.attempt,
            agents,
            voters=options.voters,
            read_replicas=options.read_replicas,
            deadline_s=time.monotonic() + options.timeout_s,
            report=report,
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


class _Agents:
    """The coordinator's :class:`~kvorum.restore.coordinator.Nodes`, reached over HTTP."""

    def __init__(
        self,
        options: RestoreOptions,
        settings: Settings,
        load: LoadBackup,
        report: Callable[[str], None],
        scratch: Path,
    ) -> None:
        self._options, self._settings, self._scratch = options, settings, scratch
        self._load, self._report = load, report
        self._snapshot: _Snapshot | None = None

    @contextmanager
    def renewing(self) -> Iterator[None]:
        """Keep the request open during long steps. A slow node must not delay the others."""
        stop = Event()
        for node in {*self._options.voters, self._options.attempt.survivor} - {""}:
            Thread(target=self._renew, args=(node, stop), name="renew", daemon=True).start()
        try:
            yield
        finally:
            stop.set()

    def _renew(self, node: str, stop: Event) -> None:
        while not stop.wait(_RENEW_EVERY_S):
            with suppress(Unavailable, ToolError):  # The next survey reports the same error.
                self.state(node)

    def state(self, node: str) -> NodeState:
        with self._call(node, "GET", "/state") as response:
            state = msgspec.json.decode(response.read(), type=NodeState)
        # A node of release 0.6.0 closes no request, and reports a failure for later requests too.
        is_closed = self._options.attempt.request.closed in state.history
        return state if is_closed else replace(state, failure="")

    def claim(self, node: str) -> None:
        self._post(node, "/claim", {})

    def stage(self, node: str) -> None:
        snapshot = self._snapshot
        assert snapshot is not None, "the plan loads first"
        query = {"level": str(snapshot.level), "uid": snapshot.inherited_uid}
        with snapshot.path.open("rb") as file, self._call(node, "PUT", "/staged", query, file):
            pass

    def switch(self, node: str, cluster_id: str) -> None:
        self._post(node, "/switch", {"cluster": cluster_id})

    def close(self, node: str, why: str) -> None:
        self._post(node, "/failure", {"why": why[:_FAILURE_CHARACTERS_MAX]})

    # --- The new cluster's first snapshot -----------------------------------------------------

    def load(self, survey: Survey) -> str:
        survivor = self._options.attempt.survivor
        try:
            loaded = self._survivors_data(survivor) if survivor else self._load()
            self._snapshot = self._first_snapshot(*loaded, survey)
        except (OSError, KvorumError, AuthChangeRejected) as error:
            raise ToolError(str(error)) from error
        return self._snapshot.cluster_id

    def _survivors_data(self, survivor: str) -> tuple[Backup, int]:
        path = self._scratch / "survivor"
        with (
            self._call(survivor, "GET", "/backup") as response,
            path.open("wb") as file,
        ):
            for warning in json.loads(response.headers.get(WARNINGS_HEADER, "[]")):
                self._report(f"warning: {survivor}: {warning.strip()}")
            file.writelines(response.iter_bytes())
        return load_backup(OsFileSystem(), path, lambda _done, _total: None), 0

    def _first_snapshot(self, backup: Backup, highest_revision: int, survey: Survey) -> _Snapshot:
        options, machine, former = self._options, backup.machine, backup.machine.revision
        uid = inherited_uid(backup, options.voters)
        seen = (state.revision for state in survey.states.values())
        highest = max(former, highest_revision, *seen)
        revision = first_revision(highest, options.bump_revision, time.time_ns() // 1000)
        request = options.attempt.request
        cluster_id, path = request.new_cluster_id(), self._scratch / "snapshot"
        history = first_history(request, survey.history | backup.history)
        records = {RECORD + record: Introduction("", "") for record in history}
        directories = {
            voter: Introduction(directory, "")
            for voter, directory in staged_directories(survey, cluster_id).items()
        }
        members = Introductions({CLUSTER: Introduction(uid, ""), **records, **directories})
        machine.rebase(revision - former, with_users=options.with_users, members=members)
        if (directory := self._settings.auth_setup_dir) is not None:
            asyncio.run(reset_initial_users(machine, read_users(directory)))
        elif machine.users.mode is Mode.ON:
            raise ToolError(
                "the backup requires authentication, so the chart's Jobs could not log in",
                hint="Set auth.enabled=true, or restore.users=none to drop the users.",
            )
        last = EntryId(backup.head.last.term, Index(machine.applied_index))
        voters = Membership(tuple(map(NodeId, sorted(options.voters))))
        head = Head(cluster_id, last, voters)
        write_snapshot(OsFileSystem(), path, head, machine, with_past=True)
        self._report(f"{machine.key_count} keys; revision {former} becomes revision {revision}")
        return _Snapshot(path, head.cluster_id, machine.level, uid)

    # --- Calls ---------------------------------------------------------------------------------

    def _post(self, node: str, path: str, query: dict[str, str]) -> None:
        with self._call(node, "POST", path, query):
            pass

    @contextmanager
    def _call(
        self,
        node: str,
        method: str,
        path: str,
        query: dict[str, str] | None = None,
        content: BinaryIO | None = None,
    ) -> Iterator[httpx.Response]:
        """Call a node's agent. Raises Unavailable, or ToolError if repeating would not help."""
        try:
            tls, authenticator = peer_access(self._settings)
        except KvorumError as error:
            raise ToolError(str(error)) from error
        host, port = split_address(node)[0], self._settings.restore_port
        attempt, operation = self._options.attempt, self._options.operation
        caller = {"request": attempt.request.text, "operation": operation, "attempt": attempt.name}
        is_long = path in ("/backup", "/staged")
        try:
            with httpx.stream(
                method,
                httpx.URL(scheme="https" if tls else "http", host=host, port=port, path=path),
                params={**caller, **(query or {})},
                headers=dict(authenticator.metadata),
                content=content,
                timeout=httpx.Timeout(_TRANSFER_S if is_long else _CALL_S, connect=_CALL_S),
                verify=tls.client if tls and tls.client else False,  # False: no TLS is used
                trust_env=False,
            ) as response:
                if response.status_code == HTTPStatus.OK:
                    yield response
                    return
                why = response.read().decode(errors="replace")
        except httpx.TransportError as error:
            raise Unavailable(f"it is down, or has not seen the request yet ({error})") from error
        if response.status_code == HTTPStatus.SERVICE_UNAVAILABLE:
            raise Unavailable(why)
        raise ToolError(f"{node}: {why}")
