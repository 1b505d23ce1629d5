"""The I/O of a node's :mod:`~kvorum.restore.participant` in a restore of the whole cluster.

While RESTORE_REQUEST_FILE contains a request, a thread serves the calls below on RESTORE_PORT, one
at a time. Callers authenticate as they would on the peer port, and must name the same request. The
thread does not depend on the node, so a node that cannot start can be restored too. The file next
to it, whose name ends in ``-operation``, names the install or upgrade that delivered the request.

=================  =============================================================================
``GET /state``     the :class:`NodeState`
``POST /claim``    make the calling attempt the holder, whose every call renews the request
``GET /backup``    a backup of everything in this node's log, committed or not
``PUT /staged``    write the snapshot in the body next to the current data
``POST /switch``   restart with the staged data of the given cluster, or empty if none is given
``POST /failure``  close the request, and keep the reason for those that wait for it
=================  =============================================================================
"""

import json
import logging
import shutil
import socket
import ssl
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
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
from msgspec.structs import replace

from kvorum.errors import DataDirectoryError, KvorumError, StartError
from kvorum.net.listen import bind
from kvorum.net.tls.peer_certificate import verified
from kvorum.restore.checks import survivor_warnings
from kvorum.restore.load import Download, load_survivor, write_snapshot
from kvorum.restore.participant import Participant, Unavailable
from kvorum.restore.request import NodeState, RestoreRequest, directory_uid
from kvorum.settings import Settings
from kvorum.settings.credentials import peer_access
from kvorum.storage import staging
from kvorum.storage.datadir import restore_directory
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import Identity, format_at
from kvorum.storage.snapshot_file import BackupScan
from kvorum.transport.hello import PeerAuthenticator
from kvorum.util.addresses import split_address

_log = logging.getLogger("kvorum.node")

_POLL_S = 0.5
_CALLER_TIMEOUT_S = 30.0
_CHUNK_BYTES = 1 << 20
WARNINGS_HEADER = "kvorum-warnings"
"""What is wrong with the data in the response to ``GET /backup``, as a JSON list."""


class _Directory:
    """The participant's :class:`~kvorum.restore.participant.Volume`."""

    def __init__(self, path: Path, committed: Event) -> None:
        self._fs, self._path, self._committed = OsFileSystem(), path, committed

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

    The process calls :meth:`update` once its node has started or has failed to. When ``committed``
    is set, it must stop the node and call :meth:`prepare_directory`.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._fs, self._path = OsFileSystem(), settings.data_dir
        self._directory_lock = Lock()
        self.committed = Event()
        self._participant = Participant(_Directory(self._path, self.committed))

    @property
    def request(self) -> RestoreRequest | None:
        return self._participant.request

    @property
    def is_pending(self) -> bool:
        """Whether a restore is requested that this node has not been part of."""
        return self._participant.is_pending

    def prepare_directory(self) -> None:
        """Finish a committed switch before the node starts. Raises DataDirectoryError."""
        self._participant.node = None
        try:
            with self._directory_lock:
                aside = staging.finish_switch(self._fs, self._path)
            if aside:
                extra = {"aside": str(aside)}
                _log.warning("the cluster was restored; the old data was set aside", extra=extra)
            self.committed.clear()
            if self._settings.restore_request_file is not None:
                saved = frozenset(staging.read_history(self._fs, self._path))
                self._participant.recover(saved, staging.cluster_of(self._fs, self._path))
        except OSError as error:
            self.committed.clear()
            raise DataDirectoryError(
                f"{error.filename or self._path}: {error.strerror}. Fix that, and start again."
            ) from error

    def update(self, state: NodeState) -> set[str]:
        """Take the node's state with its replicated history. Return the records that it lacks."""
        return self._participant.update(state)

    def note_stopped(self) -> None:
        """Keep responding although the node has failed."""
        self.update(NodeState(cluster_id=staging.cluster_of(self._fs, self._path)))

    def rejoin(self, cluster_id: str) -> None:
        """Set the stopped node's data aside for the cluster that has replaced its own."""
        with self._directory_lock:
            if not self.committed.is_set():
                self._participant.commit(cluster_id)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run the thread, if RESTORE_REQUEST_FILE is set. Raises StartError if it is unreadable."""
        stop = Event()
        if self._settings.restore_request_file is not None:
            self._participant.see(*self._read_request(), time.monotonic())
            Thread(target=self._run, args=(stop,), name="restore", daemon=True).start()
        try:
            yield
        finally:
            stop.set()

    def _read_request(self) -> tuple[RestoreRequest | None, str]:
        """Return the request and its operation. The kubelet may replace both between two reads."""
        file = self._settings.restore_request_file
        assert file is not None, "the agent runs only with this setting"
        found = _read_files(file)
        while (again := _read_files(file)) != found:
            found = again
        text, operation = found
        return RestoreRequest(text) if text else None, operation

    def _run(self, stop: Event) -> None:
        logged = ""
        while not stop.wait(_POLL_S):
            try:
                if (request := self._poll()) is not None:
                    self._serve(request, stop)
            except (OSError, KvorumError) as error:
                if str(error) != logged:
                    _log.error("this node cannot take part in a restore: %s", error)
                    logged = str(error)

    def _poll(self) -> RestoreRequest | None:
        """Read the request and record it. ``POST /claim`` reports a failure to record it."""
        request, operation = self._read_request()
        with self._directory_lock, suppress(OSError) if request else nullcontext():
            self._participant.see(request, operation, time.monotonic())
            if not self.committed.is_set():
                self._participant.save()
        return request

    def _serve(self, request: RestoreRequest, stop: Event) -> None:
        """Accept calls until the request changes."""
        host = split_address(self._settings.listen_address)[0]
        with ExitStack() as stack:
            bound = bind(host, self._settings.restore_port, variable="RESTORE_PORT")
            listeners = [stack.enter_context(listener) for listener in bound]
            for listener in listeners:
                listener.listen()
            while not stop.is_set() and self._poll() == request:
                for listener in select(listeners, [], [], _POLL_S)[0]:
                    self._accept(listener)

    def _accept(self, listener: socket.socket) -> None:
        tls, authenticator = peer_access(self._settings)  # Certificates may have been renewed.
        try:
            with ExitStack() as stack:
                connection = stack.enter_context(listener.accept()[0])
                connection.settimeout(_CALLER_TIMEOUT_S)
                if tls is not None:
                    secured = tls.contexts[0].wrap_socket(connection, server_side=True)
                    connection = stack.enter_context(secured)
                _Call(connection, partial(self._respond, authenticator))
        except OSError as error:
            _log.debug("a call on RESTORE_PORT ended early: %s", error)

    def _respond(self, authenticator: PeerAuthenticator, call: "_Call") -> None:
        headers = {name.lower(): value for name, value in call.headers.items()}
        own_address = self._settings.self_address
        if rejection := authenticator.check(call.certificate, headers, own_address):
            call.respond(HTTPStatus.FORBIDDEN, rejection.text.encode())
            return
        try:
            with self._directory_lock:
                self._dispatch(call)
        except Unavailable as error:
            call.respond(HTTPStatus.SERVICE_UNAVAILABLE, str(error).encode())
        except (ConnectionError, TimeoutError):
            raise
        except (OSError, KvorumError, ValueError) as error:
            call.respond(HTTPStatus.INTERNAL_SERVER_ERROR, str(error).encode())

    def _dispatch(self, call: "_Call") -> None:
        participant, url = self._participant, urlsplit(call.path)
        query = defaultdict(str, parse_qsl(url.query))
        attempt = query["attempt"]
        participant.admit(query["request"], query["operation"], attempt, time.monotonic())
        if self.committed.is_set():
            raise Unavailable("it is starting")
        match call.command, url.path:
            case "GET", "/state":
                call.respond(HTTPStatus.OK, msgspec.json.encode(participant.state()))
                return
            case "POST", "/claim":
                participant.claim(attempt, time.monotonic())
            case "GET", "/backup":
                with self._working_for(attempt):
                    self._send_backup(call)
                return
            case "PUT", "/staged":
                with self._working_for(attempt):
                    self._stage(call, int(query["level"]), query["uid"])
            case "POST", "/switch":
                participant.switch(query["cluster"])
            case "POST", "/failure":
                participant.close(query["why"])
            case _:
                raise Unavailable("it does not know this call")
        call.respond(HTTPStatus.OK, b"")

    @contextmanager
    def _working_for(self, attempt: str) -> Iterator[None]:
        """Serve a long call of the holder, which blocks its renewals and so counts as one."""
        self._participant.require_holder(attempt)
        self._participant.save()
        try:
            yield
        finally:
            self._participant.renew(attempt, time.monotonic())

    def _send_backup(self, call: "_Call") -> None:
        head, machine, damage = load_survivor(self._fs, self._path, self._settings.members)
        warnings = [*survivor_warnings(self._fs, self._path), *damage]
        with staging.scratch_in(self._fs, self._path) as scratch:
            write_snapshot(self._fs, scratch / "backup", head, machine, with_past=False)
            call.send_file(scratch / "backup", warnings)

    def _stage(self, call: "_Call", level: int, inherited_uid: str) -> None:
        settings, fs = self._settings, self._fs
        with (
            staging.staging(fs, self._path) as directory,
            closing(BackupScan(Download(call.body, 0), Path("the upload"))) as scan,
        ):
            uid = directory_uid(scan.head.cluster_id, settings.self_address)
            own = settings.self_id, settings.self_address, uid
            identity = Identity(format_at(level), *own, scan.head.cluster_id, ())
            identity = replace(identity, inherited_uid=inherited_uid)
            blocks, segment_bytes = iter(scan.next_block, None), settings.wal_segment_bytes
            restore_directory(
                fs, directory, identity, scan.head, blocks, segment_bytes=segment_bytes
            )
        _log.info("staged the data of a restore", extra={"cluster": identity.cluster_id})


def _read_files(request_file: Path) -> tuple[str, str]:
    """Return the text of the request, and of its operation if there is one. Raises StartError."""
    operation_file = request_file.with_name(f"{request_file.name}-operation")
    try:
        text, operation = request_file.read_text("utf-8-sig", "replace"), ""
        with suppress(FileNotFoundError):
            operation = operation_file.read_text("utf-8-sig", "replace")
    except OSError as error:
        raise StartError(
            f"RESTORE_REQUEST_FILE {error.filename} cannot be read: {error.strerror}"
        ) from error
    return text.strip(), operation.strip()


class _Call(BaseHTTPRequestHandler):
    """One HTTP request. Creating it reads the request, and passes it to ``handle``."""

    def __init__(self, connection: socket.socket, handle: Callable[["_Call"], None]) -> None:
        self._handle = handle
        is_tls = isinstance(connection, ssl.SSLSocket)
        self.certificate = verified(cast("ssl.SSLObject", connection)) if is_tls else None
        super().__init__(connection, ("", 0), cast("Any", None))

    def do_GET(self) -> None:
        self.body = self._parts()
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
