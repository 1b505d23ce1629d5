"""Writes events to a file, by a thread: nobody who is served ever waits for that.

What cannot be written waits, up to a bound; then lines are lost, and counted. Writes and reads have
a buffer of their own, so that they cannot push out what is rare; reads get half of it.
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
from math import inf
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kvorum.telemetry.metrics.process import AuditMetrics

# --- event:
# What a line of the audit log says. Never a value, a password, a token or a hash.

TEXT_CHARACTERS_MAX: Final = 4096


class Kind(StrEnum):
    WRITES = "writes"
    READS = "reads"
    ADMINISTRATION = "administration"
    LOGINS = "logins"
    REFUSALS = "refusals"


class Event(Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """``user`` "": nobody who is known. ``more``: keys beside those in ``keys``.

    Of a refusal, ``user`` is who somebody said they were, and ``asked`` the operation that they may
    not do. ``via``: how the user signed in, with the id of a token. ``roles``, ``access`` and
    ``tokens`` (ids) are given to the ``subject``, or taken away; ``name`` is the token's.
    ``trace_id``: of a traced request.
    """

    kind: Kind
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

    def shortened(self) -> "Event":
        """Of long texts the beginning: whoever is refused may have named anything.

        Keys stay as they are: whoever tells of them sees to their length.
        """
        return replace(
            self,
            user=_beginning(self.user),
            subject=_beginning(self.subject),
            roles=tuple(map(_beginning, self.roles)),
            tokens=tuple(map(_beginning, self.tokens)),
            name=_beginning(self.name),
            reason=_beginning(self.reason),
        )


def _beginning(text: str) -> str:
    return text if len(text) <= TEXT_CHARACTERS_MAX else f"{text[:TEXT_CHARACTERS_MAX]}…"


# --- log

WAITING_BYTES_MAX = 8 << 20
"""Of writes and reads, and as much of everything else."""
_FREQUENT = (Kind.WRITES, Kind.READS)
_PIECE_BYTES = 64 << 10
_PAUSE_S = 0.1
_LOSS_TOLD_EVERY_S = 30.0
_STOP_S = 2.0
_TIME = "%Y-%m-%dT%H:%M:%S"

_SHARED = (
    "AUDIT_LOG=- and this log go to the same pipe or socket: if its reader is slow, the node waits "
    "for it, and lines may be torn. Name a file"
)

_log = logging.getLogger("kvorum.audit")
_encode = msgspec.json.Encoder().encode


class _Buffer:
    """Each number is changed by one thread only."""

    def __init__(self) -> None:
        self._lines: deque[bytes] = deque()
        self._added_bytes = 0
        self._taken_bytes = 0

    @property
    def waiting_bytes(self) -> int:
        return self._added_bytes - self._taken_bytes

    @property
    def waiting_lines(self) -> int:
        return len(self._lines)

    def add(self, line: bytes) -> None:
        self._added_bytes += len(line)
        self._lines.append(line)

    def take(self) -> bytes:
        """Some of the oldest lines; empty if there are none."""
        taken: list[bytes] = []
        size_bytes = 0
        while self._lines and size_bytes < _PIECE_BYTES:
            taken.append(self._lines.popleft())
            size_bytes += len(taken[-1])
        self._taken_bytes += size_bytes
        return b"".join(taken)


class AuditLog:
    """Events may be told on one thread; :meth:`close` writes what waits."""

    def __init__(
        self,
        target: str,
        node: str,
        metrics: AuditMetrics,
        *,
        now_s: Callable[[], float] = time.time,
        waiting_bytes_max: int = WAITING_BYTES_MAX,
    ) -> None:
        """``target`` is a path, or "-" for standard output. Raises ``OSError``."""
        self._path = None if target == "-" else Path(target)
        self._fd = sys.stdout.fileno() if self._path is None else _open(self._path)
        self._is_cut = self._path is not None and _ends_within_line(self._path)
        self._node = _encode(node)
        self._metrics = metrics
        self._now_s = now_s
        self._bytes_max = waiting_bytes_max
        self._frequent, self._others = _Buffer(), _Buffer()
        self._lost = 0
        self._loss_told_from_s = 0.0
        if self._path is None and _is_also_stderr(self._fd):
            _log.warning(_SHARED)
            self._loss_told_from_s = inf  # the node would wait for the same reader
        self._rest = b""  # taken, from the first line on that is not written to its end
        self._begun_bytes = 0  # of that line
        self._has_failed = False
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name="audit", daemon=True)
        self._thread.start()

    def tell(self, event: Event) -> None:
        now_s = self._now_s()
        stamp = time.strftime(_TIME, time.gmtime(now_s))
        lost = b',"lost":%d' % self._lost if self._lost else b""
        head = b'{"time":"%b.%03dZ","node":%b%b,' % (
            stamp.encode(),
            int(now_s % 1 * 1000),
            self._node,
            lost,
        )
        said = _encode(event)
        if len(said) > TEXT_CHARACTERS_MAX:
            said = _encode(event.shortened())
        line = head + said[1:] + b"\n"
        buffer = self._frequent if event.kind in _FREQUENT else self._others
        share = 2 if event.kind is Kind.READS else 1
        if buffer.waiting_bytes + len(line) > self._bytes_max // share:
            self._lost += 1
            self._metrics.lost.inc()
            if now_s >= self._loss_told_from_s:
                self._loss_told_from_s = now_s + _LOSS_TOLD_EVERY_S
                _log.error("the audit log cannot be written, and loses lines")
            return
        self._lost = 0
        buffer.add(line)
        self._metrics.lines.inc(event.kind)

    def close(self) -> None:
        """A disk that does not answer is not waited for; what is lost by that is counted."""
        self._stop.set()
        self._thread.join(_STOP_S)
        waiting = self._others.waiting_lines + self._frequent.waiting_lines
        lost = self._lost + self._rest.count(b"\n") + waiting
        if lost:
            _log.error("the audit log could not be written to its end; lines lost: %d", lost)

    def _run(self) -> None:
        while not self._stop.wait(_PAUSE_S):
            self._write()
        self._write()

    def _write(self) -> None:
        """All that waits, or as much as can be."""
        while self._rest or (taken := self._others.take() or self._frequent.take()):
            self._rest = self._rest or taken
            try:
                self._follow()
                if self._is_cut:
                    os.write(self._fd, b"\n")
                    self._is_cut = False
                written = self._begun_bytes + os.write(self._fd, self._rest[self._begun_bytes :])
            except OSError as error:
                if not self._has_failed:
                    _log.error("the audit log cannot be written, and waits: %s", error)
                self._has_failed = True
                return
            self._has_failed = False
            ended = self._rest.rfind(b"\n", 0, written) + 1
            self._rest, self._begun_bytes = self._rest[ended:], written - ended

    def _follow(self) -> None:
        """A file that was moved away, as by logrotate, is followed by a new one of whole lines."""
        if self._path is None:
            return
        with suppress(FileNotFoundError):
            there, ours = self._path.stat(), os.fstat(self._fd)
            if (there.st_dev, there.st_ino) == (ours.st_dev, ours.st_ino):
                return
        former, self._fd = self._fd, _open(self._path)
        os.close(former)
        self._is_cut = False
        self._begun_bytes = 0


def _is_also_stderr(stdout: int) -> bool:
    """Both are one pipe or socket, as systemd has it."""
    out, err = os.fstat(stdout), os.fstat(sys.stderr.fileno())
    return os.path.samestat(out, err) and (stat.S_ISFIFO(out.st_mode) or stat.S_ISSOCK(out.st_mode))


def _open(path: Path) -> int:
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)


def _ends_within_line(path: Path) -> bool:
    """As a node leaves it that stops while the disk is full."""
    with suppress(OSError):
        if path.is_file():
            with path.open("rb") as file:
                file.seek(-1, os.SEEK_END)
                return file.read() != b"\n"
    return False
