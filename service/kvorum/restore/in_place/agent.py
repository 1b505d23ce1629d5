"""The I/O of a node's :mod:`.participant` in a restore of the whole cluster.

A thread serves the calls below on RESTORE_PORT, one at a time. Callers authenticate as they would
on the peer port, and name their request. The thread does not depend on the node, so a node that
cannot start can be restored too. It changes nothing in a directory that another process has locked.

=================  =============================================================================
``GET /state``     the :class:`NodeState`
``POST /intent``   record that an operator has printed the manifest of a restore
``POST /claim``    make the calling attempt the holder, whose every call renews the request;
                   with ``seal``, also stop the cluster from acknowledging changes of users
``GET /users``     the :class:`KnownUsers` of the running node, once its records are replicated
``GET /copies``    the :class:`Copy` of the given cluster's data in each directory that has one
``GET /backup``    a backup of everything in the given directory's log, committed or not
``PUT /staged``    write the snapshot in the body next to the current data
``POST /switch``   restart with the staged data of the given cluster, or empty if none is given
``POST /failure``  close the request, and keep the reason for those that wait for it
=================  =============================================================================

The port is open while the :class:`ChartFiles` have a Job's template.
"""

import hashlib
import hmac
import json
import logging
import re
import shutil
import socket
import ssl
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import ExitStack, closing, contextmanager, nullcontext, suppress
from functools import partial
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from select import select
from threading import Event, Lock, Thread
from typing import Any, cast
from urllib.parse import parse_qsl, urlsplit

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import DataDirectoryError, KvorumError, StartError
from kvorum.mvcc.users.auth import ROOT
from kvorum.net.listen import bind
from kvorum.net.tls.peer_certificate import verified
from kvorum.raft.types import ORIGIN
from kvorum.restore.checks import survivor_warnings
from kvorum.restore.in_place.advice import Notices
from kvorum.restore.in_place.lineage import RestoreHistory
from kvorum.restore.in_place.manifest import job_prefix
from kvorum.restore.in_place.node_state import Copy, NodeState
from kvorum.restore.in_place.participant import Participant, ParticipantUnavailable, unreplicated
from kvorum.restore.in_place.request import RestoreRequest, directory_uid
from kvorum.restore.load import Download, survivor_backup, write_snapshot
from kvorum.restore.users import KnownUsers
from kvorum.settings import Settings
from kvorum.settings.credentials import peer_access, read_users
from kvorum.storage import staging
from kvorum.storage.datadir import restore_directory
from kvorum.storage.fs import FileSystem, OsFileSystem
from kvorum.storage.layout import Identity, format_at, lock_directory, read_identity
from kvorum.storage.recover_cluster import surviving_data
from kvorum.storage.snapshot_file import BackupScan
from kvorum.transport.hello import PeerAuthenticator
from kvorum.util.addresses import split_address
from kvorum.util.reporting import ToolError

_PORTS = range(1, 65_536)
_log = logging.getLogger("kvorum.node")
THREAD_NAME = "restore"
_POLL_S = 0.5
_CALLER_TIMEOUT_S = 30.0
_USERS_TIMEOUT_S = 3.0
_CHUNK_BYTES = 1 << 20
_CALLS_WITHOUT_WRITES = ("/state", "/intent", "/users")
_UNKNOWN_CALL = "it does not know this call"
WARNINGS_HEADER = "kvorum-warnings"
"""What is wrong with the data in the response to ``GET /backup``, as a JSON list."""


class ChartFiles(Struct, frozen=True):
    """The files with which the Helm chart configures restores, and which change while a pod runs.

    The name of each is RESTORE_REQUEST_FILE with a suffix, and each is optional. ``-job`` is the
    template of a command's Job (:mod:`.manifest`). ``-bootstrap`` is not empty if a Job fills the
    cluster while it has no data. ``-port`` replaces RESTORE_PORT, so that the port can change while
    no pod can be restarted.
    """

    job_template: str = ""
    awaits_bootstrap: bool = False

    @property
    def job_prefix(self) -> str:
        """The start of the names of restore Jobs, or a placeholder without a valid template."""
        try:
            return job_prefix(self.job_template)
        except ToolError:  # `kvorum rollout restore-job` reports it.
            return "NAME-restore-"


def read_chart_files(settings: Settings) -> ChartFiles:
    """Read the files. Raises StartError."""
    if (file := settings.restore_request_file) is None:
        return ChartFiles()
    return ChartFiles(_read(file, "-job"), awaits_bootstrap=bool(_read(file, "-bootstrap")))


def restore_port(settings: Settings) -> int:
    """Return the port on which all nodes take part in a restore. Raises StartError."""
    file = settings.restore_request_file
    if file is None or not (text := _read(file, "-port")):
        return settings.restore_port
    if not (text.isdecimal() and int(text) in _PORTS):
        raise StartError(f"{file}-port must contain a port number, not {text!r}")
    return int(text)


def _read(request_file: Path, suffix: str) -> str:
    """Return the text of one file, or "" if it is missing."""
    file = Path(f"{request_file}{suffix}")
    try:
        return file.read_text("utf-8-sig", "replace").strip()
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise StartError(f"RESTORE_REQUEST_FILE {file} cannot be read: {error.strerror}") from error


class _Directory:
    """The participant's :class:`.participant.Volume`."""

    def __init__(self, path: Path, committed: Event) -> None:
        self._fs = OsFileSystem()
        self._path = path
        self._committed = committed

    def write_history(self, history: frozenset[str]) -> None:
        staging.write_history(self._fs, self._path, history)

    def staged_cluster(self) -> str:
        return staging.staged_cluster(self._fs, self._path)

    def discard_staged(self) -> None:
        staging.discard_staged(self._fs, self._path)

    def commit(self, *, is_empty: bool) -> None:
        if is_empty:
            with staging.staging(self._fs, self._path):
                pass  # The node starts empty, and joins the restored cluster.
        staging.commit_staged(self._fs, self._path)
        self._committed.set()


class RestoreAgent:
    """Watches for a restore request, and serves it.

    The process calls :meth:`prepare_directory` before each start, :meth:`update` while its node
    runs, and :meth:`note_stopped` if that fails. When ``committed`` is set, it must stop the node
    and start it again.

    The thread that holds ``_lock`` owns the participant and the directory. The event loop never
    takes it, because a call can last minutes. It only exchanges immutable values with the owner.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._fs = OsFileSystem()
        self._path = settings.data_dir
        self._lock = Lock()
        self.committed = Event()
        self._participant = self._new_participant()
        self._configuration = ChartFiles()
        self._notices = Notices(settings.self_address, settings.members, "")
        self._reported: NodeState | None = None
        self._users_wanted: Future[KnownUsers] | None = None
        self._is_stopped = False  # from a failure of the node until it runs or is restored
        self._cluster_id = ""  # of the directory whose history was last read
        self._why_unprepared = ""
        self._why_read_only = ""

    def _new_participant(self) -> Participant:
        return Participant(_Directory(self._path, self.committed), time.time)

    # --- For the event loop --------------------------------------------------------------------

    def update(self, state: NodeState) -> frozenset[str]:
        """Take the node's state with its replicated history. Return the records that it lacks."""
        self._is_stopped = False
        self._why_read_only = ""
        self._reported = state
        return unreplicated(self._participant.history, state)

    def offer_users(self, state: NodeState, read: Callable[[], KnownUsers]) -> None:
        """Read the node's users if a call waits for them.

        With a leader, the node must have applied its seals first. It then has every change that
        any node has acknowledged, because all nodes apply the same log.
        """
        wanted = self._users_wanted  # First: a call's seal is recorded before it waits.
        is_behind = state.has_leader and not self._participant.history.seals <= state.history.seals
        if not (wanted is None or wanted.done() or is_behind):
            wanted.set_result(read())

    def are_users_sealed(self, cluster_id: str, replicated: RestoreHistory) -> bool:
        """Return whether the node must not acknowledge a change of users now."""
        return (replicated | self._participant.history).are_users_sealed(cluster_id)

    def why_not_to_form(self) -> str:
        """Say why an empty node must not form a new cluster, or return ""."""
        return self._notices.awaiting_bootstrap() if self._configuration.awaits_bootstrap else ""

    def notice(self) -> str:
        """Return what the status says about the waiting or the last restore, or ""."""
        if (node := self._reported) is None:
            return ""
        # This node's newest records may not be replicated yet.
        node = replace(node, history=node.history | self._participant.history)
        note = self._notices.status(node, self._participant.open_requests(), time.time())
        awaited = self.why_not_to_form() if node.is_empty and not node.has_leader else ""
        return "; ".join(filter(None, (note, awaited)))

    # --- For the process, while no node runs ---------------------------------------------------

    @property
    def accepts_commands(self) -> bool:
        return bool(self._configuration.job_template)

    def is_pending(self) -> bool:
        """Return whether a restore has started that this node has not completed."""
        with self._lock:
            return bool(self._participant.open_requests())

    def prepare_directory(self) -> None:
        """Finish a committed switch before the node starts. Raises DataDirectoryError.

        After :meth:`note_stopped`, calls are still served while the node tries to start again.
        """
        with self._lock:
            if self.committed.is_set() or not self._is_stopped:
                self._is_stopped = False
                self._reported = None
                self._participant.node = None
                self.committed.clear()
            try:
                self._prepare_directory()
            except DataDirectoryError as error:
                self._why_unprepared = self._why_read_only = str(error)
                raise
            self._why_unprepared = ""

    def _prepare_directory(self) -> None:
        try:
            if aside := staging.finish_switch(self._fs, self._path):
                text = "the cluster was restored; the old data was set aside"
                _log.warning(text, extra={"aside": str(aside)})
            if self._settings.restore_request_file is not None:
                self._read_history()
        except OSError as error:
            raise DataDirectoryError(
                f"{error.filename or self._path}: {error.strerror}. Fix that, and start again."
            ) from error

    def _read_history(self) -> None:
        """Pass the directory's history to the participant. Raises OSError."""
        cluster_id = staging.cluster_of(self._fs, self._path)
        saved = frozenset(staging.read_history(self._fs, self._path))
        if self._is_stopped and cluster_id != self._cluster_id:
            # Another volume is mounted, which must not get the records of the previous one.
            self._participant = self._new_participant()
            self._reported = self._stopped_state()
        self._cluster_id = cluster_id
        self._participant.recover(saved, cluster_id)

    def note_stopped(self) -> None:
        """Keep responding although the node has failed."""
        with self._lock:
            self._is_stopped = True
            self._why_read_only = self._why_unprepared or self._why_locked()
            self._reported = self._stopped_state()

    def _why_locked(self) -> str:
        """Say which other process has locked the directory, or return ""."""
        try:
            lock_directory(self._fs, self._path).close()
        except DataDirectoryError as error:
            return str(error)
        except OSError:  # A call that writes will fail too, and name its own file.
            return ""
        return ""

    def _stopped_state(self) -> NodeState:
        try:
            identity = read_identity(self._fs, self._path)
        except OSError, DataDirectoryError:  # The node has logged why it cannot start.
            return NodeState()
        return NodeState(cluster_id=identity.cluster_id, directory_uid=identity.uid)

    def rejoin(self, cluster_id: str) -> None:
        """Set the stopped node's data aside for the cluster that has replaced its own."""
        with self._lock:
            if not self.committed.is_set():
                self._participant.commit(cluster_id)

    # --- The thread ----------------------------------------------------------------------------

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run the thread, if RESTORE_REQUEST_FILE is set. Raises StartError if it is unreadable."""
        stop = Event()
        if self._settings.restore_request_file is not None:
            self._configure(read_chart_files(self._settings))
            Thread(target=self._run, args=(stop,), name=THREAD_NAME, daemon=True).start()
        try:
            yield
        finally:
            stop.set()

    def _configure(self, configuration: ChartFiles) -> None:
        if configuration != self._configuration:
            self._notices = replace(self._notices, job_prefix=configuration.job_prefix)
        self._configuration = configuration

    def _take_report(self) -> None:
        if self.committed.is_set():
            return
        if self._is_stopped and not self._why_read_only:
            self._read_history()  # A volume may have been mounted, with a history of its own.
        if (state := self._reported) is not None:
            self._participant.update(state)

    def _run(self, stop: Event) -> None:
        logged = ""
        while not stop.wait(_POLL_S):
            try:
                if self._poll():
                    self._serve(stop)
            except (OSError, KvorumError) as error:
                if str(error) != logged:
                    _log.error("this node cannot take part in a restore: %s", error)
                    logged = str(error)

    def _poll(self) -> bool:
        """Read the files, and close what has expired. Return whether the port must be open.

        While it is, ``POST /claim`` reports a failure to store the history.
        """
        configuration = read_chart_files(self._settings)
        opens_port = bool(configuration.job_template)
        error_handling = suppress(OSError) if opens_port else nullcontext()
        with self._lock, error_handling:
            self._take_report()
            self._configure(configuration)
            self._participant.expire(time.monotonic())
            if not (self.committed.is_set() or self._why_read_only):
                self._participant.save()
        return opens_port

    def _serve(self, stop: Event) -> None:
        host = split_address(self._settings.listen_address)[0]
        port = restore_port(self._settings)
        with ExitStack() as stack:
            bound = bind(host, port, variable="restorePort")
            listeners = [stack.enter_context(listener) for listener in bound]
            for listener in listeners:
                listener.listen()
            while not stop.is_set() and self._poll() and restore_port(self._settings) == port:
                for listener in select(listeners, [], [], _POLL_S)[0]:
                    self._accept(listener)

    def _accept(self, listener: socket.socket) -> None:
        tls, peers = peer_access(self._settings)  # Certificates may have been renewed.
        try:
            with ExitStack() as stack:
                connection = stack.enter_context(listener.accept()[0])
                connection.settimeout(_CALLER_TIMEOUT_S)
                if tls is not None:
                    secured = tls.contexts[0].wrap_socket(connection, server_side=True)
                    connection = stack.enter_context(secured)
                _Call(connection, partial(self._respond, peers))
        except (OSError, ValueError) as error:  # An invalid URL raises ValueError.
            _log.debug("a call on RESTORE_PORT ended early: %s", error)

    def _respond(self, peers: PeerAuthenticator, call: _Call) -> None:
        headers = {name.lower(): value for name, value in call.headers.items()}
        authenticator = authenticator_for(call.restore, peers, self._settings)
        if rejection := authenticator.check(call.certificate, headers, self._settings.self_address):
            text = rejection.text if authenticator is peers else "the root password differs"
            call.respond(HTTPStatus.FORBIDDEN, text.encode())
            return
        try:
            with self._lock:
                self._admit(call)
                self._dispatch(call)
        except ParticipantUnavailable as error:
            call.respond(HTTPStatus.SERVICE_UNAVAILABLE, str(error).encode())
        except ConnectionError, TimeoutError:
            raise
        except (OSError, KvorumError, ValueError) as error:
            call.respond(HTTPStatus.INTERNAL_SERVER_ERROR, str(error).encode())

    def _admit(self, call: _Call) -> None:
        request = call.restore
        query = call.query
        if not request.is_command:
            raise ParticipantUnavailable("the request is not from `kvorum rollout restore-job`")
        if re.search(r"[\s+]", request.text + query["attempt"]):
            raise ValueError("the request or the attempt has a character that no record can hold")
        self._take_report()
        self._participant.admit(request, query["attempt"], time.monotonic())
        if self.committed.is_set():
            raise ParticipantUnavailable("it is starting")
        if (why := self._why_read_only) and urlsplit(call.path).path not in _CALLS_WITHOUT_WRITES:
            raise ParticipantUnavailable(why)

    def _dispatch(self, call: _Call) -> None:
        query = call.query
        response = b""
        match call.command, urlsplit(call.path).path:
            case "GET", "/state":
                response = msgspec.json.encode(self._participant.state(call.restore).to_fields())
            case "GET", "/users":
                response = msgspec.msgpack.encode(self._await_users())
            case "GET", "/copies":
                with self._working_for(call):
                    response = msgspec.json.encode(self._copies(query["cluster"]))
            case "GET", "/backup":
                with self._working_for(call):
                    self._send_backup(call, query["directory"])
                return
            case "PUT", "/staged":
                with self._working_for(call):
                    self._stage(call, int(query["level"]), query["uid"])
            case "POST", path:
                self._post(path, call.restore, query)
            case _:
                raise ParticipantUnavailable(_UNKNOWN_CALL)
        call.respond(HTTPStatus.OK, response)

    def _post(self, path: str, request: RestoreRequest, query: Mapping[str, str]) -> None:
        participant = self._participant
        match path:
            case "/intent":
                participant.record_requested()
            case "/claim":
                participant.claim(request, query["attempt"], time.monotonic())
                if query["seal"]:
                    participant.seal(request, query["attempt"])
            case "/switch":
                participant.switch(request, query["cluster"])
            case "/failure":
                participant.close(request, query["why"])
            case _:
                raise ParticipantUnavailable(_UNKNOWN_CALL)

    @contextmanager
    def _working_for(self, call: _Call) -> Iterator[None]:
        """Serve a long call of the holder, which blocks its renewals and so counts as one."""
        self._participant.require_holder(call.restore, call.query["attempt"])
        self._participant.save()
        try:
            yield
        finally:
            self._participant.renew(call.restore, call.query["attempt"], time.monotonic())

    def _await_users(self) -> KnownUsers:
        """Have the event loop read the users now, so that no earlier revocation is missed."""
        wanted = self._users_wanted = Future()
        try:
            return wanted.result(_USERS_TIMEOUT_S)
        except TimeoutError:
            raise ParticipantUnavailable("its node is not running") from None

    def _directories(self) -> dict[str, str]:
        """Return the cluster ID of each directory with data, by name. "" is the current data."""
        current = staging.cluster_of(self._fs, self._path)
        return staging.kept_clusters(self._fs, self._path) | {"": current}

    def _copies(self, cluster_id: str) -> list[Copy]:
        names = [name for name, found in self._directories().items() if found == cluster_id]
        copies = (describe_copy(self._fs, self._path, name) for name in names)
        return [copy for copy in copies if copy.last != ORIGIN]

    def _send_backup(self, call: _Call, directory: str) -> None:
        if directory not in self._directories():
            raise ValueError(f"it has no directory {directory}")
        path = self._path / directory
        backup = survivor_backup(self._fs, path, self._settings.members)
        warnings = [*survivor_warnings(self._fs, path), *backup.warnings]
        with staging.scratch_in(self._fs, self._path) as scratch:
            write_snapshot(
                self._fs, scratch / "backup", backup.head, backup.machine, with_past=False
            )
            call.send_file(scratch / "backup", warnings)

    def _stage(self, call: _Call, level: int, inherited_uid: str) -> None:
        settings = self._settings
        fs = self._fs
        with (
            staging.staging(fs, self._path) as directory,
            closing(BackupScan(Download(call.body, 0), Path("the upload"))) as scan,
        ):
            uid = directory_uid(scan.head.cluster_id, settings.self_address)
            identity = Identity(
                format_at(level),
                settings.self_id,
                settings.self_address,
                uid,
                scan.head.cluster_id,
                (),
            )
            identity = replace(identity, inherited_uid=inherited_uid)
            blocks = iter(scan.next_block, None)
            segment_bytes = settings.wal_segment_bytes
            restore_directory(
                fs, directory, identity, scan.head, blocks, segment_bytes=segment_bytes
            )
        _log.info("staged the data of a restore", extra={"cluster": identity.cluster_id})


def describe_copy(fs: FileSystem, data_dir: Path, name: str) -> Copy:
    """Say where the log in a subdirectory ends, and what is wrong with its data."""
    path = data_dir / name
    try:
        data = surviving_data(fs, path, is_last_copy=True)
        marks = [*survivor_warnings(fs, path)]
    except (OSError, KvorumError) as error:
        return Copy(name, None, (str(error),))
    if data.log.damage:
        return Copy(name, None, (data.log.damage,))
    return Copy(name, data.last, (*marks, *data.warnings), is_trusted=not marks)


class _Call(BaseHTTPRequestHandler):
    """One HTTP request. Creating it reads the request, and passes it to ``handle``."""

    def __init__(self, connection: socket.socket, handle: Callable[[_Call], None]) -> None:
        self._handle = handle
        is_tls = isinstance(connection, ssl.SSLSocket)
        self.certificate = verified(cast("ssl.SSLObject", connection)) if is_tls else None
        super().__init__(connection, ("", 0), cast("Any", None))

    def do_GET(self) -> None:
        self.body = self._parts()
        self.query = defaultdict(str, parse_qsl(urlsplit(self.path).query))
        self.restore = RestoreRequest.parse(self.query["request"])
        self._handle(self)

    do_PUT = do_POST = do_GET  # noqa: N815 - the base class looks up these names

    def _parts(self) -> Iterator[bytes]:
        declared = self.headers.get("content-length", "")
        left_bytes = int(declared) if declared.isdecimal() else 0
        while left_bytes:
            if not (part := self.rfile.read(min(left_bytes, _CHUNK_BYTES))):
                raise ConnectionResetError("the caller has disconnected")
            left_bytes -= len(part)
            yield part

    def respond(self, status: HTTPStatus, content: bytes) -> None:
        if status is not HTTPStatus.FORBIDDEN:
            for _ in self.body:
                pass  # Otherwise the caller would get a reset, and not this response.
        self._start(status, len(content), {})
        self.wfile.write(content)

    def send_file(self, path: Path, warnings: list[str]) -> None:
        with path.open("rb") as file:
            self._start(HTTPStatus.OK, path.stat().st_size, {WARNINGS_HEADER: json.dumps(warnings)})
            shutil.copyfileobj(file, self.wfile)

    def _start(self, status: HTTPStatus, size_bytes: int, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in {"content-length": str(size_bytes), **headers}.items():
            self.send_header(name, value)
        self.end_headers()

    def log_message(self, *_: object, **__: object) -> None:
        """Do not log each call."""


def authenticator_for(
    request: RestoreRequest, peers: PeerAuthenticator, settings: Settings
) -> PeerAuthenticator:
    """Return how the calls for a request are authenticated. Raises StartError.

    Any caller can bring a command. So if the peer port is open but clients must log in, the caller
    proves that it can read the root password, as the pods of the release can.
    """
    if not (peers.is_open and settings.auth_setup_dir):
        return peers
    root = next(user for user in read_users(settings.auth_setup_dir) if user.name == ROOT)
    proof = hmac.new(root.password.encode(), request.text.encode(), hashlib.sha256)
    return PeerAuthenticator((proof.hexdigest(),))
