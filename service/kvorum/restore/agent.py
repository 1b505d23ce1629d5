"""A node's part in a restore of the whole cluster (:mod:`kvorum.restore.plan`).

While RESTORE_REQUEST_FILE contains a request, a thread serves the calls below on RESTORE_PORT, one
at a time. Callers authenticate as they would on the peer port, and must name the same request. The
thread does not depend on the node, so a node that cannot start can be restored too.

=================  =============================================================================
``GET /state``     the :class:`NodeState`
``GET /backup``    a backup of everything in this node's log, committed or not
``PUT /staged``    write the snapshot in the body next to the current data
``POST /switch``   restart with the staged data of the given cluster, or empty if none is given
``POST /failure``  close the request, and keep the reason for those that wait for it
=================  =============================================================================
"""

import json
import logging
import secrets
import shutil
import socket
import ssl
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
from kvorum.restore.request import NodeState, RestoreRequest, records_on_seeing, shared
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


class _Unavailable(Exception):
    """A call cannot be served now, and may be repeated."""


class RestoreAgent:
    """Watches for a restore request, and serves it.

    The process calls :meth:`update` once its node has started or has failed to. When ``committed``
    is set, it must stop the node and call :meth:`prepare_directory`.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._fs, self._path = OsFileSystem(), settings.data_dir
        self._history: set[str] = set()  # Both threads add to it, so iterate over copies.
        self._saved: frozenset[str] = frozenset()
        self._failure = ""
        self._state: NodeState | None = None
        self._directory_lock = Lock()
        self.request: RestoreRequest | None = None
        self.committed = Event()

    @property
    def is_pending(self) -> bool:
        """Whether a restore is requested that this node has not been part of."""
        request = self.request
        return request is not None and not any(map(request.has_id_of, self._history.copy()))

    def prepare_directory(self) -> None:
        """Finish a committed switch before the node starts. Raises DataDirectoryError."""
        self._state = None
        try:
            with self._directory_lock:
                aside = staging.finish_switch(self._fs, self._path)
            if aside:
                extra = {"aside": str(aside)}
                _log.warning("the cluster was restored; the old data was set aside", extra=extra)
            self.committed.clear()
            if self._settings.restore_request_file is not None:
                self._saved = frozenset(staging.read_history(self._fs, self._path))
                self._history |= {*self._saved, staging.cluster_of(self._fs, self._path)} - {""}
        except OSError as error:
            self.committed.clear()
            raise DataDirectoryError(
                f"{error.filename or self._path}: {error.strerror}. Fix that, and start again."
            ) from error

    def update(self, state: NodeState) -> set[str]:
        """Take the node's state with its replicated history. Return the records that it lacks."""
        if state.cluster_id and not state.is_empty:
            self._history |= {*state.history, state.cluster_id}
        self._state = state
        return shared(self._history.copy()) - state.history - {state.cluster_id}

    def note_stopped(self) -> None:
        """Keep responding although the node has failed."""
        self.update(NodeState(cluster_id=staging.cluster_of(self._fs, self._path)))

    def rejoin(self, cluster_id: str) -> None:
        """Set the stopped node's data aside for the cluster that has replaced its own."""
        with self._directory_lock:
            if not self.committed.is_set():
                is_staged = staging.staged_cluster(self._fs, self._path) == cluster_id
                self._switch(cluster_id if is_staged else "")

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run the thread, if RESTORE_REQUEST_FILE is set. Raises StartError if it is unreadable."""
        stop = Event()
        if self._settings.restore_request_file is not None:
            self.request = self._read_request()
            Thread(target=self._run, args=(stop,), name="restore", daemon=True).start()
        try:
            yield
        finally:
            stop.set()

    def _read_request(self) -> RestoreRequest | None:
        file = self._settings.restore_request_file
        assert file is not None, "the agent runs only with this setting"
        try:
            text = file.read_text(encoding="utf-8-sig", errors="replace").strip()
        except OSError as error:
            raise StartError(
                f"RESTORE_REQUEST_FILE {file} cannot be read: {error.strerror}"
            ) from error
        return RestoreRequest(text) if text else None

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
        """Read the request and record it. ``PUT /staged`` reports a failure to record it."""
        request = self._read_request()
        if request != self.request:
            self.request, self._failure = request, ""
        with self._directory_lock, suppress(OSError) if request else nullcontext():
            self._record()
        return request

    def _record(self) -> None:
        """Bring the history up to date, and discard staged data that must not be used any more."""
        self._history |= records_on_seeing(self.request, self._history.copy())
        if self._state is None or self.committed.is_set():
            return  # The process is creating or replacing the directory.
        if self.request is None or self.request.closed in self._history:
            staging.discard_staged(self._fs, self._path)
        if (history := frozenset(self._history)) != self._saved:
            staging.write_history(self._fs, self._path, history)
            self._saved = history

    def _serve(self, request: RestoreRequest, stop: Event) -> None:
        """Accept calls until the request changes."""
        host = split_address(self._settings.listen_address)[0]
        with ExitStack() as stack:
            bound = bind(host, self._settings.restore_port, variable="RESTORE_PORT")
            listeners = [stack.enter_context(one) for one in bound]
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
        except _Unavailable as error:
            call.respond(HTTPStatus.SERVICE_UNAVAILABLE, str(error).encode())
        except (ConnectionError, TimeoutError):
            raise
        except (OSError, KvorumError, ValueError) as error:
            call.respond(HTTPStatus.INTERNAL_SERVER_ERROR, str(error).encode())

    def _dispatch(self, call: "_Call") -> None:
        request, state, url = self.request, self._state, urlsplit(call.path)
        query = dict(parse_qsl(url.query))
        if request is None or query.get("request") != request.text:
            raise _Unavailable("it has another restore request")
        if state is None or self.committed.is_set():
            raise _Unavailable("it is starting")
        is_open = self.is_pending and request.closed not in self._history
        match call.command, url.path:
            case "GET", "/state":
                staged, history = staging.staged_cluster(self._fs, self._path), self._history
                state = replace(state, history=frozenset(history), staged=staged)
                call.respond(
                    HTTPStatus.OK, msgspec.json.encode(replace(state, failure=self._failure))
                )
                return
            case "GET", "/backup" if is_open:
                self._send_backup(call)
                return
            case "PUT", "/staged" if is_open:
                self._record()
                self._stage(call, int(query.get("level", "")), query.get("uid", ""))
            case "POST", "/switch" if is_open or (self.is_pending and not query.get("cluster")):
                self._switch(query.get("cluster", ""))
            case "POST", "/failure":
                if not self._failure:
                    self._failure = query.get("why", "")
                    _log.error("restore %s failed: %s", request.id, self._failure)
                self._history.add(request.closed)
                self._record()
            case _:
                raise _Unavailable("it has finished with this request, or does not know this call")
        call.respond(HTTPStatus.OK, b"")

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
            own = settings.self_id, settings.self_address, secrets.token_hex(8)
            identity = Identity(format_at(level), *own, scan.head.cluster_id, ())
            identity = replace(identity, inherited_uid=inherited_uid)
            blocks, segment_bytes = iter(scan.next_block, None), settings.wal_segment_bytes
            restore_directory(
                fs, directory, identity, scan.head, blocks, segment_bytes=segment_bytes
            )
        _log.info("staged the data of a restore", extra={"cluster": identity.cluster_id})

    def _switch(self, cluster_id: str) -> None:
        if not cluster_id:
            with staging.staging(self._fs, self._path):
                pass  # The node starts empty, and joins the restored cluster.
        elif staging.staged_cluster(self._fs, self._path) != cluster_id:
            raise _Unavailable("its staged data has changed")
        staging.commit_staged(self._fs, self._path)
        self.committed.set()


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
