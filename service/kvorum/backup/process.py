"""The threads and the health probes of a continuous backup."""

import socket
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Event, Thread

from kvorum.backup.files import File
from kvorum.backup.follower import Follower, FollowOptions
from kvorum.backup.ports import Clock
from kvorum.backup.writer import IDLE_MS
from kvorum.client.errors import ClientError, NotSignedIn, Refused
from kvorum.util.logs import Throttle
from kvorum.util.reporting import ClusterUnavailable, Reporter, ToolError

POLL_S = 0.1
MAINTAIN_MS = 60_000
_RETRY_S = 1.0
_BACKOFF_MS_MAX = 300_000
_STOP_S = 10.0
START_MS = 300_000
"""A process that cannot reach the cluster for this long after its start exits. It has nothing to
lose yet, and no other way to report the fault: the cluster holds the metric."""
SOCKET_MS = 5000
"""A node that starts may reject requests for this long before it has created its admin socket."""
_REPEAT_WARNING_S = 60
_STUCK_MS = 900_000
"""Every request has a timeout, so a step that takes this long is stuck."""


class FollowProcess:
    """Runs a follower until the main thread is interrupted.

    ``awaits_socket`` says that it has no credentials, but will use an admin socket that appears.
    """

    def __init__(
        self,
        follower: Follower,
        options: FollowOptions,
        clock: Clock,
        reporter: Reporter,
        *,
        awaits_socket: bool = False,
    ) -> None:
        self._awaits_socket = awaits_socket
        self._follower, self._options = follower, options
        self._clock, self._reporter = clock, reporter
        self._end: BaseException | None = None  # a signal, or the crash of a thread
        self._stepped_ms: dict[Thread, int] = {}  # when each thread last finished a step

    @property
    def is_alive(self) -> bool:
        """Whether no thread is stuck. Outages do not count, as a restart would lose the queue."""
        since_ms = self._clock.monotonic_ms() - _STUCK_MS
        return all(stepped_ms > since_ms for stepped_ms in list(self._stepped_ms.values()))

    @property
    def is_ready(self) -> bool:
        """Whether this process has stored a segment recently, and the target can restore it."""
        writer = self._follower.writer
        age_ms = self._clock.monotonic_ms() - writer.stored_ms
        is_recent = age_ms <= 2 * max(IDLE_MS, self._options.max_lag_ms)
        return writer.stored is not None and is_recent and self._follower.is_restorable

    def interrupt(self, reason: KeyboardInterrupt) -> None:
        """Raise ``reason`` from a signal handler. Python drops it if a finalizer is running.

        Only a second signal interrupts a full backup that is complete but not yet verified.
        """
        is_first, self._end, self._follower.is_stopping = self._end is None, reason, True
        if not (is_first and self._follower.is_finishing_full):
            raise reason

    def run(self) -> File:
        """Follow until interrupted, store what is queued, and return the last segment.

        Raises ToolError, or ClientError if the cluster rejects the first request.
        """
        self._await_cluster()
        follower = self._follower
        threads = [
            self._repeat(lambda _is_last: follower.poll(), POLL_S),
            self._repeat(lambda is_last: follower.store(everything=is_last), POLL_S / 2),
        ]
        try:
            self._keep_maintaining()
        except KeyboardInterrupt:
            pass
        finally:
            for stop, thread in threads:
                stop.set()
                thread.join(_STOP_S)
        if not follower.is_restorable:
            follower.check()
        if follower.writer.stored is None or not (
            follower.writer.is_empty and follower.is_restorable
        ):
            raise ToolError("stopped before the latest changes could be restored from the target")
        return follower.writer.stored

    def _await_cluster(self) -> None:
        """Wait for the cluster, but fail at once for wrong credentials."""
        clock_ms = self._clock.monotonic_ms
        started_ms, rejected_ms = clock_ms(), None
        warnings = Throttle(_REPEAT_WARNING_S, lambda: clock_ms() / 1000)
        while self._end is None:
            try:
                self._follower.start()
            except ClientError as error:
                if isinstance(error, Refused):
                    rejected_ms = clock_ms() if rejected_ms is None else rejected_ms
                    may_pass = self._awaits_socket and isinstance(error, NotSignedIn)
                    if not may_pass or clock_ms() - rejected_ms >= SOCKET_MS:
                        raise
                elif clock_ms() - started_ms >= START_MS:
                    text = f"nothing was backed up in {START_MS // 60_000} minutes: {error}"
                    hint = "Check that a node is running, and check KVORUM_ENDPOINT or DATA_DIR."
                    raise ClusterUnavailable(text, hint=hint) from error
                if warnings.allows():
                    self._reporter.warn(f"waiting for the cluster: {error}")
                self._pause(_RETRY_S)
            else:
                if warnings.reset():
                    self._reporter.warn("reached the cluster")
                return
        raise self._end

    @staticmethod
    def _pause(seconds: float) -> None:
        time.sleep(seconds)  # noqa: TID251 - unlike Event.wait, it is safe to interrupt

    def _repeat(self, step: Callable[[bool], bool], interval_s: float) -> tuple[Event, Thread]:
        """Repeat a step on a thread. Once the event is set, it is called a last time, with True."""

        def run() -> None:
            is_last, works = False, True
            try:
                while not is_last:
                    self._stepped_ms[thread] = self._clock.monotonic_ms()
                    is_last = stop.wait(interval_s if works else _RETRY_S)
                    works = step(is_last)
            except Exception as error:  # noqa: BLE001 - raised again on the main thread
                self._end = error

        stop, thread = Event(), Thread(target=run, daemon=True)
        thread.start()
        return stop, thread

    def _keep_maintaining(self) -> None:
        interval_ms = min(MAINTAIN_MS, self._options.full_every_ms // 4)
        due_ms = backoff_ms = 0
        while self._end is None:
            is_urgent = not (backoff_ms or self._follower.is_restorable)
            if is_urgent or self._clock.monotonic_ms() >= due_ms:
                # Each attempt at a full backup makes a node write a snapshot, so back off.
                works = self._follower.maintain()
                backoff_ms = 0 if works else min(max(1000, 2 * backoff_ms), _BACKOFF_MS_MAX)
                due_ms = self._clock.monotonic_ms() + (backoff_ms or interval_ms)
            self._pause(POLL_S)
        raise self._end


@contextmanager
def serving_probes(process: FollowProcess, port: int) -> Iterator[None]:
    """Serve ``/livez`` and ``/readyz`` on all addresses. Raises ToolError."""

    class Probes(BaseHTTPRequestHandler):
        timeout = 5

        def do_GET(self) -> None:
            results = {"/livez": process.is_alive, "/readyz": process.is_ready}
            statuses = {True: 200, False: 503, None: 404}
            self.send_response(statuses[results.get(self.path)])
            self.end_headers()

        def log_message(self, *_: object, **__: object) -> None:
            """Do not log probes."""

    try:
        is_dual = socket.has_dualstack_ipv6()
        family = socket.AF_INET6 if is_dual else socket.AF_INET
        listener = socket.create_server(("", port), family=family, dualstack_ipv6=is_dual)
    except OSError as error:
        raise ToolError(f"cannot listen on --probe-port {port}: {error.strerror}") from error
    with ThreadingHTTPServer(("", port), Probes, bind_and_activate=False) as server:
        server.socket.close()
        server.socket = listener
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
