"""A node's part in a restore of the whole cluster (:mod:`kvorum.restore.plan`).

While RESTORE_REQUEST_FILE contains a request, a thread serves the calls below on RESTORE_PORT, one
at a time. Callers authenticate as they would on the peer port, and must name the same request. The
thread does not depend on the node, so a node that cannot start can be restored too.

=================  =============================================================================
``GET /state``     the :class:`NodeState`
``GET /backup``    a backup of everything in this node's log, committed or not
``PUT /staged``    write the snapshot in the body next to the current data
``POST /switch``   restart with the staged data of the given cluster, or empty if none is given
``POST /failure``  record why an attempt failed, for the log and for those that wait for it
=================  =============================================================================
"""

import hashlib
import logging
import secrets
import shutil
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from select import select
from threading import Event, Thread
from typing import Any, cast
from urllib.parse import parse_qsl, urlsplit

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kvorum.errors import DataDirectoryError, KvorumError, StartError
from kvorum.net.listen import bind
from kvorum.net.tls.peer_certificate import verified
from kvorum.restore.load import Download, load_survivor, write_snapshot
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


class RestoreRequest(Struct, frozen=True):
    """A request for one restore: ``ID/DIGEST``, where the digest covers what is to be restored.

    The ID of the restored cluster starts with hashes of both. Every member therefore knows that the
    request was carried out, even one that joins later with an empty disk.
    """

    text: str

    @property
    def id(self) -> str:
        return self.text.partition("/")[0]

    def new_cluster_id(self) -> str:
        return self._prefix + secrets.token_hex(3)

    def created(self, cluster_id: str) -> bool:
        return cluster_id.startswith(self._prefix)

    def has_id_of(self, cluster_id: str) -> bool:
        """Return whether a request with the same ID, and any digest, created the cluster."""
        return cluster_id.startswith(self._prefix[:6])

    @property
    def _prefix(self) -> str:
        of_id, of_all = (hashlib.sha256(one.encode()).hexdigest() for one in (self.id, self.text))
        return of_id[:6] + of_all[:4]


class NodeState(Struct, frozen=True, kw_only=True):
    """What a node reports about itself. ``history`` has all clusters that it has belonged to."""

    cluster_id: str = ""
    history: tuple[str, ...] = ()
    staged: str = ""  # the cluster ID of the staged data
    is_empty: bool = False
    has_leader: bool = False
    revision: int = 0
    failed_attempt: str = ""
    failure: str = ""


class _Unavailable(Exception):
    """A call cannot be served now, and may be repeated."""


class RestoreAgent:
    """Watches for a restore request, and serves it.

    The process sets ``state`` once its node has started or has failed to. When ``committed`` is
    set, it must stop the node and call :meth:`prepare_directory`.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._fs, self._path = OsFileSystem(), settings.data_dir
        self._history: tuple[str, ...] = ()
        self._failure = "", ""
        self.request: RestoreRequest | None = None
        self.state: NodeState | None = None
        self.committed = Event()

    @property
    def is_pending(self) -> bool:
        """Whether a restore is requested that this node has not been part of."""
        request = self.request
        return request is not None and not any(map(request.has_id_of, self._history))

    def prepare_directory(self) -> None:
        """Finish a committed switch before the node starts. Raises DataDirectoryError."""
        self.state = None
        try:
            if aside := staging.finish_switch(self._fs, self._path):
                extra = {"aside": str(aside)}
                _log.warning("the cluster was restored; the old data was set aside", extra=extra)
            self.committed.clear()
            if self._settings.restore_request_file is not None:
                self._history = staging.record_cluster(self._fs, self._path)
        except OSError as error:
            self.committed.clear()
            raise DataDirectoryError(
                f"{error.filename or self._path}: {error.strerror}. Fix that, and start again."
            ) from error

    def note_stopped(self) -> None:
        """Keep responding although the node has failed."""
        self.state = NodeState(cluster_id=staging.cluster_of(self._fs, self._path))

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
                self.request = request = self._read_request()
                if request is None:
                    staging.discard_staged(self._fs, self._path)
                else:
                    self._serve(request, stop)
            except (OSError, KvorumError) as error:
                if str(error) != logged:
                    _log.error("this node cannot take part in a restore: %s", error)
                    logged = str(error)

    def _serve(self, request: RestoreRequest, stop: Event) -> None:
        """Accept calls until the request changes."""
        host = split_address(self._settings.listen_address)[0]
        with ExitStack() as stack:
            bound = bind(host, self._settings.restore_port, variable="RESTORE_PORT")
            listeners = [stack.enter_context(one) for one in bound]
            for listener in listeners:
                listener.listen()
            while not stop.is_set() and self._read_request() == request:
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
            self._dispatch(call)
        except _Unavailable as error:
            call.respond(HTTPStatus.SERVICE_UNAVAILABLE, str(error).encode())
        except (ConnectionError, TimeoutError):
            raise
        except (OSError, KvorumError, ValueError) as error:
            call.respond(HTTPStatus.INTERNAL_SERVER_ERROR, str(error).encode())

    def _dispatch(self, call: "_Call") -> None:
        request, state, url = self.request, self.state, urlsplit(call.path)
        query = dict(parse_qsl(url.query))
        if request is None or query.get("request") != request.text:
            raise _Unavailable("it has another restore request")
        if state is None or self.committed.is_set():
            raise _Unavailable("it is starting")
        match call.command, url.path:
            case "GET", "/state":
                attempt, failure = self._failure
                staged = staging.staged_cluster(self._fs, self._path)
                state = replace(state, history=self._history, staged=staged)
                state = replace(state, failed_attempt=attempt, failure=failure)
                call.respond(HTTPStatus.OK, msgspec.json.encode(state))
                return
            case "GET", "/backup" if self.is_pending:
                self._send_backup(call)
                return
            case "PUT", "/staged" if self.is_pending:
                self._stage(call, int(query.get("level", "")), query.get("uid", ""))
            case "POST", "/switch" if self.is_pending:
                self._switch(query.get("cluster", ""))
            case "POST", "/failure":
                self._failure = query.get("attempt", ""), query.get("why", "")
                _log.error("restore %s failed: %s", request.id, self._failure[1])
            case _:
                raise _Unavailable("it was already restored, or does not know this call")
        call.respond(HTTPStatus.OK, b"")

    def _send_backup(self, call: "_Call") -> None:
        head, machine, warnings = load_survivor(self._fs, self._path, self._settings.members)
        for warning in warnings:
            _log.warning(warning)
        with staging.scratch_in(self._fs, self._path) as scratch:
            write_snapshot(self._fs, scratch / "backup", head, machine, with_past=False)
            call.send_file(scratch / "backup")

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
        self._start(status, len(content))
        self.wfile.write(content)

    def send_file(self, path: Path) -> None:
        with path.open("rb") as file:
            self._start(HTTPStatus.OK, path.stat().st_size)
            shutil.copyfileobj(file, self.wfile)

    def _start(self, status: HTTPStatus, size_bytes: int) -> None:
        self.send_response(status)
        self.send_header("content-length", str(size_bytes))
        self.end_headers()

    def log_message(self, *_: object, **__: object) -> None:
        """Do not log each call."""
