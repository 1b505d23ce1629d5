"""The audit log: JSON lines that a background thread writes, so that requests never wait for it.

Lines that cannot be written are buffered up to a limit, and then dropped and counted. Reads and
writes have a separate buffer, so that they cannot crowd out rare events. Reads are dropped once it
is half full. An event never contains a value, password, token secret or hash.
"""

import logging
import os
import stat
import sys
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from enum import StrEnum
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kvorum.telemetry.metrics.process import AuditMetrics
from kvorum.util.logs import Throttle
from kvorum.util.text import printable_json

# --- Events ----------------------------------------------------------------------------------

TEXT_CHARACTERS_MAX: Final = 4096


class AuditKind(StrEnum):
    WRITES = "writes"
    READS = "reads"
    ADMINISTRATION = "administration"
    LOGINS = "logins"
    REFUSALS = "refusals"


class Event(Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """One entry of the audit log.

    Attributes:
        asked: For a denied request, the operation that was attempted.
        user: The authenticated user, or for a denied request the claimed one. Empty if unknown.
        via: How the user authenticated, including the ID of a token.
        subject: The user or role that ``roles``, ``access`` or ``tokens`` were granted to or
            revoked from.
        tokens: Token IDs.
        name: The name of a token.
        more: The number of affected keys beyond those in ``keys``.
        trace_id: The trace of the request, if it was sampled.
    """

    kind: AuditKind
    operation: str
    asked: str = ""
    user: str = ""
    via: str = ""
    address: str = ""
    subject: str = ""
    roles: tuple[str, ...] = ()
    access: str = ""
    tokens: tuple[str, ...] = ()
    name: str = ""
    keys: tuple[str, ...] = ()
    more: int = 0
    status: str
    reason: str = ""
    revision: int = 0
    request_id: str = ""
    trace_id: str = ""

    def shortened(self) -> Event:
        """Truncate all long texts except keys, since a rejected client can send anything."""
        return replace(
            self,
            user=_truncate(self.user),
            subject=_truncate(self.subject),
            roles=tuple(map(_truncate, self.roles)),
            tokens=tuple(map(_truncate, self.tokens)),
            name=_truncate(self.name),
            reason=_truncate(self.reason),
        )


def _truncate(text: str) -> str:
    return text if len(text) <= TEXT_CHARACTERS_MAX else f"{text[:TEXT_CHARACTERS_MAX]}…"


# --- The writer ------------------------------------------------------------------------------

WAITING_BYTES_MAX = 8 << 20
"""The size of each buffer: one for reads and writes, and one for all other events."""
_FREQUENT = (AuditKind.WRITES, AuditKind.READS)
_PIECE_BYTES = 64 << 10
_PAUSE_S = 0.1
_LOSS_LOG_INTERVAL_S = 30.0
_STOP_S = 2.0
_TIME = "%Y-%m-%dT%H:%M:%S"

_SHARED = (
    "AUDIT_LOG=- and this log go to the same pipe or socket, so their lines may be interleaved. "
    "Set AUDIT_LOG to a file"
)

_log = logging.getLogger("kvorum.audit")
_encode = msgspec.json.Encoder().encode


class _Buffer:
    """A lock-free queue of lines for one producer and one consumer. Each counter has one writer."""

    def __init__(self) -> None:
        self.lines: deque[bytes] = deque()
        self._added_bytes = 0
        self._taken_bytes = 0

    @property
    def waiting_bytes(self) -> int:
        return self._added_bytes - self._taken_bytes

    def add(self, line: bytes) -> None:
        self._added_bytes += len(line)
        self.lines.append(line)

    def take(self) -> bytes:
        """Remove and return about 64 KiB of the oldest lines, or b"" if there are none."""
        taken: list[bytes] = []
        size_bytes = 0
        while self.lines and size_bytes < _PIECE_BYTES:
            taken.append(self.lines.popleft())
            size_bytes += len(taken[-1])
        self._taken_bytes += size_bytes
        return b"".join(taken)


class AuditLog:
    """The writer of the audit log. Events must be recorded from a single thread."""

    def __init__(
        self,
        target: str,
        node: str,
        metrics: AuditMetrics,
        *,
        now_s: Callable[[], float] = time.time,
        waiting_bytes_max: int = WAITING_BYTES_MAX,
    ) -> None:
        """Open ``target`` (a path, or "-" for stdout) and start writing. Raises ``OSError``."""
        self._path = None if target == "-" else Path(target)
        self._fd = sys.stdout.fileno() if self._path is None else _open(self._path)
        self._is_cut = self._path is not None and _ends_within_line(self._path)
        self._node = _encode(node)
        self._metrics = metrics
        self._now_s = now_s
        self._bytes_max = waiting_bytes_max
        self._frequent, self._others = _Buffer(), _Buffer()
        self._lost = 0
        self._loss_warnings = Throttle(_LOSS_LOG_INTERVAL_S, now_s)
        if self._path is None and _is_also_stderr(self._fd):
            _log.warning(_SHARED)
        self._rest = b""  # Dequeued lines that are not yet completely written.
        self._partial_bytes = 0  # How much of the first of them is written.
        self._has_failed = False
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name="audit", daemon=True)
        self._thread.start()

    def tell(self, event: Event) -> None:
        now_s = self._now_s()
        stamp = time.strftime(_TIME, time.gmtime(now_s))
        lost = b',"lost":%d' % self._lost if self._lost else b""
        head = b'{"time":"%b.%03dZ","node":' % (stamp.encode(), int(now_s % 1 * 1000))
        encoded = _encode(event)
        if len(encoded) > TEXT_CHARACTERS_MAX:
            encoded = _encode(event.shortened())
        encoded = printable_json(encoded.decode()).encode()
        line = b"%b%b%b,%b\n" % (head, self._node, lost, encoded[1:])
        buffer = self._frequent if event.kind in _FREQUENT else self._others
        share = 2 if event.kind is AuditKind.READS else 1
        if buffer.waiting_bytes + len(line) > self._bytes_max // share:
            self._lost += 1
            self._metrics.lost.inc()
            if self._loss_warnings.allows():
                _log.error("the audit log cannot be written; dropping lines")
            return
        self._lost = 0
        buffer.add(line)
        self._metrics.lines.inc(event.kind)

    def close(self) -> None:
        """Write the buffered lines, waiting at most two seconds. Log how many were lost."""
        self._stop.set()
        self._thread.join(_STOP_S)
        waiting = len(self._others.lines) + len(self._frequent.lines)
        lost = self._lost + self._rest.count(b"\n") + waiting
        if lost:
            _log.error("the audit log could not be flushed; lines lost: %d", lost)

    def _run(self) -> None:
        while not self._stop.wait(_PAUSE_S):
            self._write()
        self._write()

    def _write(self) -> None:
        """Write buffered lines until none are left or a write fails."""
        while self._rest or (taken := self._others.take() or self._frequent.take()):
            self._rest = self._rest or taken
            try:
                self._reopen_if_rotated()
                if self._is_cut:
                    os.write(self._fd, b"\n")
                    self._is_cut = False
                written = self._partial_bytes
                written += os.write(self._fd, self._rest[written:])
            except OSError as error:
                if not self._has_failed:
                    _log.error("the audit log cannot be written; buffering lines: %s", error)
                self._has_failed = True
                return
            self._has_failed = False
            ended = self._rest.rfind(b"\n", 0, written) + 1
            self._rest, self._partial_bytes = self._rest[ended:], written - ended

    def _reopen_if_rotated(self) -> None:
        """Reopen the file if it was rotated. A partly written line is then rewritten in full."""
        if self._path is None:
            return
        with suppress(FileNotFoundError):
            if os.path.samestat(self._path.stat(), os.fstat(self._fd)):
                return
        old_fd, self._fd = self._fd, _open(self._path)
        os.close(old_fd)
        self._is_cut = False
        self._partial_bytes = 0


def _is_also_stderr(stdout: int) -> bool:
    """Return whether stdout and stderr are the same pipe or socket, as under systemd."""
    out, err = os.fstat(stdout), os.fstat(sys.stderr.fileno())
    return os.path.samestat(out, err) and (stat.S_ISFIFO(out.st_mode) or stat.S_ISSOCK(out.st_mode))


def _open(path: Path) -> int:
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)


def _ends_within_line(path: Path) -> bool:
    """Return whether the file ends in a partial line, as after a stop with a full disk."""
    with suppress(OSError):
        if path.is_file():
            with path.open("rb") as file:
                file.seek(-1, os.SEEK_END)
                return file.read() != b"\n"
    return False
