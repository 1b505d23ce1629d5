"""The coordinator of a restore of a whole cluster, which carries out :mod:`.plan`."""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event
from typing import BinaryIO

import httpx
import msgspec
from msgspec import Struct

from kvorum.errors import KvorumError
from kvorum.mvcc.auth import AuthChangeRejected
from kvorum.mvcc.commands import Mode
from kvorum.raft.membership import Membership
from kvorum.raft.types import EntryId, Index, NodeId
from kvorum.restore.agent import NodeState, RestoreRequest
from kvorum.restore.errors import RestoreError
from kvorum.restore.load import (
    Backup,
    first_revision,
    inherited_uid,
    load_backup,
    write_snapshot,
)
from kvorum.restore.plan import (
    Abort,
    Finished,
    Load,
    Stage,
    Step,
    Survey,
    Switch,
    Wait,
    is_committed,
    next_step,
)
from kvorum.restore.users import reset_initial_users
from kvorum.settings import Settings
from kvorum.settings.credentials import peer_access, read_users
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.snapshot_file import Head
from kvorum.util.addresses import split_address

_PAUSE_S = 0.5
_CALL_S = 5.0
_TRANSFER_S = 900.0
"""How long a node may be silent while it replays its log, or syncs the staged data."""
_FAILURE_CHARACTERS_MAX = 4000


class RestoreOptions(Struct, frozen=True, kw_only=True):
    """Nodes are given by their peer addresses. ``attempt`` names one run of the coordinator."""

    request: RestoreRequest
    attempt: str
    voters: tuple[str, ...]
    read_replicas: tuple[str, ...] = ()
    survivor: str = ""
    with_users: bool = True
    bump_revision: int
    timeout_s: float


class _Unreachable(Exception):
    """A node did not serve a call, which may succeed later."""


class _Snapshot(Struct, frozen=True):
    path: Path
    cluster_id: str
    level: int
    inherited_uid: str


class RestoreJob:
    """One attempt at a restore. ``settings`` are those of the nodes, with a scratch DATA_DIR."""

    def __init__(
        self, options: RestoreOptions, settings: Settings, report: Callable[[str], None]
    ) -> None:
        self._options, self._settings, self._report = options, settings, report
        self._end_s = time.monotonic() + options.timeout_s
        self._survey = Survey(options.voters, {})
        self._snapshot: _Snapshot | None = None
        self._has_switched = False
        self._reported = ""

    def run(self, load: Callable[[], tuple[Backup, int]]) -> None:
        """Restore the cluster, unless that was done before. Raises RestoreError.

        ``load`` returns the backup and the highest revision in its target. It is called only if the
        restore is still to be done, and there is no survivor.
        """
        try:
            with _explained(), TemporaryDirectory(dir=self._settings.data_dir) as scratch:
                for step in self._steps():
                    try:
                        self._take(step, load, Path(scratch))
                    except _Unreachable as error:
                        self._wait(str(error))
        except RestoreError as error:
            if not (self._has_switched or is_committed(self._options.request, self._survey)):
                error.hint = f"{error.hint} No data was changed.".strip()
            self._announce(error)
            raise

    def wait(self) -> None:
        """Return when the restore is complete. Raises RestoreError if the attempt has failed."""
        with _explained():
            for step in self._steps():
                for state in self._survey.states.values():
                    if state.failed_attempt == self._options.attempt:
                        raise RestoreError(state.failure)
                self._wait(step.why if isinstance(step, Wait) else "the restore is in progress")

    def _steps(self) -> Iterator[Load | Stage | Switch | Wait]:
        while not isinstance(step := self._next_step(), Finished):
            if isinstance(step, Abort):
                raise RestoreError(step.why)
            yield step
        self._report(step.message)

    def _next_step(self) -> Step:
        options, states, absent = self._options, {}, {}
        for node in (*options.voters, *options.read_replicas):
            try:
                with self._call(node, "GET", "/state") as response:
                    states[node] = msgspec.json.decode(response.read(), type=NodeState)
            except _Unreachable as error:
                absent[node] = str(error)
        self._survey = Survey(options.voters, states, absent)
        loaded = self._snapshot.cluster_id if self._snapshot else ""
        return next_step(options.request, self._survey, loaded=loaded, survivor=options.survivor)

    def _take(
        self,
        step: Load | Stage | Switch | Wait,
        load: Callable[[], tuple[Backup, int]],
        scratch: Path,
    ) -> None:
        match step:
            case Wait(why):
                self._wait(why)
            case Load():
                self._report("loading the data")
                loaded = self._survivors_data(scratch) if self._options.survivor else load()
                self._snapshot = self._first_snapshot(*loaded, scratch / "snapshot")
            case Stage(node):
                snapshot = self._snapshot
                assert snapshot is not None, "the plan loads first"
                query = {"level": str(snapshot.level), "uid": snapshot.inherited_uid}
                with (
                    snapshot.path.open("rb") as file,
                    self._call(node, "PUT", "/staged", query, file),
                ):
                    self._report(f"staged the data on {node}")
            case Switch(node, cluster_id):
                self._has_switched = True  # even if the response is lost
                with self._call(node, "POST", "/switch", {"cluster": cluster_id}):
                    what = "the restored data" if cluster_id else "no data, to rejoin"
                    self._report(f"{node} sets its old data aside, and restarts with {what}")

    def _wait(self, why: str) -> None:
        if time.monotonic() >= self._end_s:
            raise RestoreError(f"the restore did not finish in time; waiting for {why}")
        if why != self._reported:
            self._reported = why
            self._report(f"waiting: {why}")
        Event().wait(_PAUSE_S)

    def _announce(self, error: RestoreError) -> None:
        why = f"{error}\n  {error.hint}".strip()[:_FAILURE_CHARACTERS_MAX]
        query = {"attempt": self._options.attempt, "why": why}
        for node in self._survey.states:
            with suppress(_Unreachable, RestoreError), self._call(node, "POST", "/failure", query):
                pass  # The caller reports the error in any case.

    # --- The new cluster's first snapshot -----------------------------------------------------

    def _survivors_data(self, scratch: Path) -> tuple[Backup, int]:
        path = scratch / "survivor"
        with (
            self._call(self._options.survivor, "GET", "/backup") as response,
            path.open("wb") as file,
        ):
            file.writelines(response.iter_bytes())
        return load_backup(OsFileSystem(), path, lambda _done, _total: None), 0

    def _first_snapshot(self, backup: Backup, highest_revision: int, path: Path) -> _Snapshot:
        options, machine, former = self._options, backup.machine, backup.machine.revision
        uid = inherited_uid(backup, options.voters)
        seen = (state.revision for state in self._survey.states.values())
        highest = max(former, highest_revision, *seen)
        revision = first_revision(highest, options.bump_revision, time.time_ns() // 1000)
        machine.rebase(revision - former, with_users=options.with_users)
        if (directory := self._settings.auth_setup_dir) is not None:
            asyncio.run(reset_initial_users(machine, read_users(directory)))
        elif machine.users.mode is Mode.ON:
            raise RestoreError(
                "the backup requires authentication, so the chart's Jobs could not log in",
                hint="Set auth.enabled=true, or restore.users=none to drop the users.",
            )
        last = EntryId(backup.head.last.term, Index(machine.applied_index))
        voters = Membership(tuple(map(NodeId, sorted(options.voters))))
        head = Head(options.request.new_cluster_id(), last, voters)
        write_snapshot(OsFileSystem(), path, head, machine, with_past=True)
        self._report(f"{machine.key_count} keys; revision {former} becomes revision {revision}")
        return _Snapshot(path, head.cluster_id, machine.level, uid)

    # --- Calls ---------------------------------------------------------------------------------

    @contextmanager
    def _call(
        self,
        node: str,
        method: str,
        path: str,
        query: dict[str, str] | None = None,
        content: BinaryIO | None = None,
    ) -> Iterator[httpx.Response]:
        """Call a node's agent. Raises _Unreachable, or RestoreError if repeating would not help."""
        tls, authenticator = peer_access(self._settings)
        host, port = split_address(node)[0], self._settings.restore_port
        is_long = path in ("/backup", "/staged")
        try:
            with httpx.stream(
                method,
                httpx.URL(scheme="https" if tls else "http", host=host, port=port, path=path),
                params={"request": self._options.request.text, **(query or {})},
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
            raise _Unreachable(f"it is down, or has not seen the request yet ({error})") from error
        if response.status_code == HTTPStatus.SERVICE_UNAVAILABLE:
            raise _Unreachable(why)
        raise RestoreError(f"{node}: {why}")


@contextmanager
def _explained() -> Iterator[None]:
    try:
        yield
    except (OSError, KvorumError, AuthChangeRejected) as error:
        raise RestoreError(str(error)) from error
