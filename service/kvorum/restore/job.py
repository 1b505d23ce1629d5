"""The coordinator of a restore of a whole cluster, which carries out :mod:`.plan`."""

import asyncio
import json
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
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
from kvorum.mvcc.members import CLUSTER, RECORD, Introduction, Introductions
from kvorum.raft.membership import Membership
from kvorum.raft.types import EntryId, Index, NodeId
from kvorum.restore.agent import WARNINGS_HEADER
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
    consequences,
    next_step,
)
from kvorum.restore.request import NodeState, RestoreRequest, shared
from kvorum.restore.users import reset_initial_users
from kvorum.settings import Settings
from kvorum.settings.credentials import peer_access, read_users
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.snapshot_file import Head
from kvorum.util.addresses import split_address
from kvorum.util.reporting import ToolError

_PAUSE_S = 0.5
_CALL_S = 5.0
_TRANSFER_S = 900.0
"""How long a node may be silent while it replays its log, or syncs the staged data."""
_FAILURE_CHARACTERS_MAX = 4000


class RestoreOptions(Struct, frozen=True, kw_only=True):
    """What to restore. Nodes are given by their peer addresses."""

    request: RestoreRequest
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
        self._nodes = (*options.voters, *options.read_replicas)
        self._survey = Survey(options.voters, {})
        self._snapshot: _Snapshot | None = None
        self._switched: set[str] = set()
        self._reported = ""

    def run(self, load: Callable[[], tuple[Backup, int]]) -> None:
        """Restore the cluster, unless that was done before. Raises ToolError.

        ``load`` returns the backup and the highest revision in its target. It is called only if the
        restore is still to be done, and there is no survivor.
        """
        with self._closing_on_failure(), TemporaryDirectory(dir=self._settings.data_dir) as scratch:
            while not isinstance(step := self._next_step(), Finished):
                try:
                    self._take(step, load, Path(scratch))
                except _Unreachable as error:
                    self._wait(str(error))
        self._report(step.message)

    def wait(self) -> None:
        """Return when the restore is complete. Raises ToolError if it fails, or takes too long.

        A timeout does not close the request, because the coordinator may still be working on it.
        """
        while not isinstance(step := self._next_step(), Finished):
            if isinstance(step, Abort):
                hint = self._close(step.why).hint
                # A node can learn that the request is closed before it learns why.
                raise ToolError(self._survey.failure or step.why, hint=hint)
            self._wait(step.why if isinstance(step, Wait) else "the restore is in progress")
        self._report(step.message)

    @contextmanager
    def _closing_on_failure(self) -> Iterator[None]:
        try:
            yield
        except ToolError as error:
            raise self._close(f"{error}\n  {error.hint}".strip()) from error
        except (OSError, KvorumError, AuthChangeRejected) as error:
            raise self._close(str(error)) from error

    def _close(self, why: str) -> ToolError:
        """Close the request on all nodes that respond, and return the error to report."""
        query, silent = {"why": why[:_FAILURE_CHARACTERS_MAX]}, {}
        for node in self._nodes:
            try:
                with self._call(node, "POST", "/failure", query):
                    pass
            except _Unreachable as error:
                silent[node] = str(error)
            except ToolError as error:
                self._report(f"could not record the failure: {error}")
        try:
            self._survey = self._take_survey(silent)
        except ToolError as error:
            self._survey = Survey(self._options.voters, {}, dict.fromkeys(self._nodes, str(error)))
        hint = consequences(self._options.request, self._survey, self._switched)
        return ToolError(why, hint=hint)

    def _take_survey(self, absent: dict[str, str]) -> Survey:
        """Ask all nodes for their state, except those that are known to be ``absent``."""
        states = {}
        for node in (node for node in self._nodes if node not in absent):
            try:
                with self._call(node, "GET", "/state") as response:
                    states[node] = msgspec.json.decode(response.read(), type=NodeState)
            except _Unreachable as error:
                absent[node] = str(error)
        return Survey(self._options.voters, states, absent)

    def _next_step(self) -> Step:
        options, loaded = self._options, self._snapshot.cluster_id if self._snapshot else ""
        self._survey = self._take_survey({})
        return next_step(options.request, self._survey, loaded=loaded, survivor=options.survivor)

    def _take(
        self,
        step: Load | Stage | Switch | Wait | Abort,
        load: Callable[[], tuple[Backup, int]],
        scratch: Path,
    ) -> None:
        match step:
            case Abort(why):
                raise ToolError(why)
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
                with self._call(node, "POST", "/switch", {"cluster": cluster_id}):
                    self._switched.add(node)
                    what = "the restored data" if cluster_id else "no data, to rejoin"
                    self._report(f"{node} sets its old data aside, and restarts with {what}")

    def _wait(self, why: str) -> None:
        if time.monotonic() >= self._end_s:
            raise ToolError(f"the restore did not finish in time: {why}")
        if why != self._reported:
            self._reported = why
            self._report(f"waiting: {why}")
        Event().wait(_PAUSE_S)

    # --- The new cluster's first snapshot -----------------------------------------------------

    def _survivors_data(self, scratch: Path) -> tuple[Backup, int]:
        path = scratch / "survivor"
        with (
            self._call(self._options.survivor, "GET", "/backup") as response,
            path.open("wb") as file,
        ):
            for warning in json.loads(response.headers.get(WARNINGS_HEADER, "[]")):
                self._report(f"warning: {self._options.survivor}: {warning.strip()}")
            file.writelines(response.iter_bytes())
        return load_backup(OsFileSystem(), path, lambda _done, _total: None), 0

    def _first_snapshot(self, backup: Backup, highest_revision: int, path: Path) -> _Snapshot:
        options, machine, former = self._options, backup.machine, backup.machine.revision
        uid = inherited_uid(backup, options.voters)
        seen = (state.revision for state in self._survey.states.values())
        highest = max(former, highest_revision, *seen)
        revision = first_revision(highest, options.bump_revision, time.time_ns() // 1000)
        history = shared({*self._survey.history, *backup.history}) - {options.request.closed}
        records = {RECORD + record: Introduction("", "") for record in history}
        members = Introductions({CLUSTER: Introduction(uid, ""), **records})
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
        """Call a node's agent. Raises _Unreachable, or ToolError if repeating would not help."""
        try:
            tls, authenticator = peer_access(self._settings)
        except KvorumError as error:
            raise ToolError(str(error)) from error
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
        raise ToolError(f"{node}: {why}")
