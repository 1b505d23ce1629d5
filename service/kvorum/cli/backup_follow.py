"""The `kvorum backup --follow` command, which stores a cluster's changes as they happen.

A node's history can be shorter than one upload, so three threads work independently:

- The *feed* polls ``GET /changes`` and queues the batches. It starts a new series when the next
  batch would not continue the last one.
- The *writer* stores the queue as segments, and records the newest restorable point in the cluster.
- The main thread checks that the target has a chain up to the last stored segment. It takes a full
  backup if not, or if one is due, and deletes old chains.

All state is in the names of the stored files (:mod:`kvorum.cli.backup_chains`).
"""

import secrets
import time
from argparse import Namespace
from collections import deque
from collections.abc import Callable
from contextlib import closing
from datetime import UTC, datetime
from signal import SIGINT
from threading import Event, Lock, Thread

from msgspec.structs import replace

from kvorum.cli.backup import open_target, recent_backup, record_backup
from kvorum.cli.backup_age import encrypted, recipients_of
from kvorum.cli.backup_chains import File, chains_of, encode_segment, expired, files_of, time_text
from kvorum.cli.backup_location import Names
from kvorum.cli.backup_targets import Upload, store_download
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import CommandFailed, failed
from kvorum.cli.output import InterruptibleEvent, counted, json_line
from kvorum.cli.parsers.node import FULL_EVERY_S, MAX_LAG_S
from kvorum.cli.session import TIMEOUT_S, with_client
from kvorum.cli.signals import ENDING, Interrupted, handling
from kvorum.client import Client
from kvorum.client.errors import ClientError, Compacted, FutureRevision, Refused
from kvorum.client.feeds import StreamInterrupted
from kvorum.client.request import Call
from kvorum.client.sync.shell import shell_of
from kvorum.mvcc.changes import END, BatchHead, Frame, Received, decode_frame, encode_frame
from kvorum.mvcc.snapshot import Head
from kvorum.sizes import size_text

RECORD_KEY = "_backups/continuous"
"""The key with the newest restorable time and revision, which nodes export as a metric."""

POLL_S = 0.1
IDLE_S = 30.0
"""The interval of the record in ``RECORD_KEY``, and of segments while nothing changes."""
CHECK_S = 300.0
"""The interval at which the target is listed, to notice files that others have deleted."""
SEGMENT_BYTES = 32 << 20
QUEUE_BYTES_MAX = 256 << 20
"""Polling pauses while this much is not stored, at the risk that the history is compacted."""
_RETRY_S = 1.0
_STOP_S = 10.0
_REPEAT_WARNING_S = 60.0


def _now_ms() -> int:
    return time.time_ns() // 1_000_000


class Feed:
    """Fetches batches of changes, each with the description of a segment that has only that one."""

    def __init__(self, client: Client, template: File, warn: Callable[[str], None]) -> None:
        self.last: File | None = None
        """The position to continue from, or None to start a new series."""
        self._shell = shell_of(client)
        self._template = template
        self._warn = warn
        self._endpoint = ""  # the node that served the last batch
        self._users_index: int | None = None
        self._users: Frame | None = None

    def poll(self) -> tuple[File, bytes]:
        """Return the next batch, which is empty if nothing has changed. Raises ClientError."""
        last, asked_ms = self.last, _now_ms()
        try:
            arrived_ms, head, rest = self._fetch()
        except Compacted as error:
            holder, self._endpoint = self._endpoint, ""
            if holder and error.problem is not None and error.problem.endpoint != holder:
                self._shell.router.served(holder)  # It may have been only slow, and holds them.
                return self.poll()
            return self._start_over("the history is compacted, or the cluster was restored")
        except FutureRevision:
            return self._start_over("the cluster is at a lower revision")
        if last is None:
            series = f"{head.cluster_id}.{secrets.token_hex(3)}"
            last = File(self._template.prefix, asked_ms, series, head.revision, head.index)
        elif not _continues(head, last):
            return self._start_over("the cluster is a different one")
        users, users_frame = self._users, b""
        if head.users_index != self._users_index:
            users, events = decode_frame(rest)
            if users != self._users:  # Logins move the index, but are not backed up.
                users_frame = bytes(rest[: len(rest) - len(events)])
            rest = events
        is_new = head.revision > last.revision
        self._users, self._users_index = users, head.users_index
        self.last = replace(
            self._template,
            time_ms=asked_ms,
            series=last.series,
            revision=head.revision,
            index=head.index,
            after_index=last.index,
            log_ms=head.revision_ms if is_new else last.log_ms or head.revision_ms,
            has_users=bool(users_frame),
        )
        frames = encode_frame(Received(last.time_ms, arrived_ms)), encode_frame(head), users_frame
        return self.last, b"".join((*frames, rest)) if is_new or users_frame else b""

    def _start_over(self, reason: str) -> tuple[File, bytes]:
        assert self.last is not None, "a new series cannot be discontinuous"
        self._warn(
            f"cannot continue after revision {self.last.revision}: {reason}. Nothing between "
            f"{time_text(self.last.time_ms)} and the next full backup can be restored"
        )
        self.last = self._users = self._users_index = None
        return self.poll()

    def _fetch(self) -> tuple[int, BatchHead, memoryview]:
        query = {"after": self.last and self.last.revision, "usersIndex": self._users_index}
        call = Call(
            "changes",
            "GET",
            "/changes",
            lambda response: response,
            query=tuple((name, str(value)) for name, value in query.items() if value is not None),
            headers=(("accept-encoding", "identity"),),
            is_stream=True,
            read_timeout_s=TIMEOUT_S,
            prefers_leader=False,
        )
        stream = self._shell.open(call, TIMEOUT_S)
        arrived_ms = _now_ms() + 1
        try:
            with closing(stream.response):
                content = b"".join(iter(stream.next_part, b""))
            head, rest = decode_frame(memoryview(content))
        except (StreamInterrupted, ValueError) as error:
            text = f"the response of {stream.head.endpoint} is incomplete: {error}"
            raise failed(text) from error
        if not (isinstance(head, BatchHead) and content.endswith(END)):
            raise failed(f"{stream.head.endpoint} did not send a batch of changes")
        self._endpoint = stream.head.endpoint
        return arrived_ms, head, rest


def _continues(head: BatchHead, last: File) -> bool:
    """Return whether a batch is from the same history as ``last``.

    A cluster that is created again with the same members has the same ID, but other log times.
    """
    is_same_time = head.after_ms == last.log_ms or not (head.after_ms and last.log_ms)
    return head.cluster_id == last.cluster_id and head.index >= last.index and is_same_time


class Follower:
    """The process of a continuous backup."""

    def __init__(self, client: Client, arguments: Namespace, console: Console) -> None:
        self._client, self._arguments, self._console = client, arguments, console
        self._recipients = recipients_of(arguments.encrypt_to)
        self._names = Names(arguments.prefix)
        self._target = open_target(arguments.destination, reads_back=arguments.read_back)
        self._lag_s: float = arguments.max_lag or MAX_LAG_S
        self._full_every_ms = int(1000 * (arguments.full_every or FULL_EVERY_S))
        self._template = File(arguments.prefix, 0, "", 0, 0, is_encrypted=bool(self._recipients))
        self._feed = Feed(client, self._template, self._warn)
        self._lock = Lock()  # for the queue
        self._queue: deque[tuple[File, bytes]] = deque()
        self._queued_bytes = 0
        self._stored: File | None = None  # the last stored segment
        self._series = ""  # the series that the feed is in
        self._ended: set[str] = set()  # the series that it has left
        self._restorable = ""  # the series that has a chain in the target
        self._record_due_s = 0.0
        self._full_due_ms = 0
        self._warned_s: dict[str, float] = {}  # the steps that are failing
        self._wake = InterruptibleEvent()
        self._stop_polling, self._stop_writing = Event(), Event()
        self._end: BaseException | None = None  # a signal, or the crash of a thread

    def run(self) -> int:
        """Follow until a signal arrives, then store what is queued. Raises for a bad setup."""
        self._target.check_usable(self._names, needs_names=True)
        segments = [file for file in self._files() if file.after_index is not None]
        if segments:
            self._stored = self._feed.last = last = segments[-1]
            self._series = last.series
            self._report("resuming", f"resuming after revision {last.revision}", last)
        self._first_poll()
        threads = self._start(self._keep_polling), self._start(self._keep_writing)
        try:
            with handling((SIGINT, *ENDING), self._interrupt):
                self._maintain()
        except KeyboardInterrupt:
            pass
        finally:
            for stop, thread in zip((self._stop_polling, self._stop_writing), threads, strict=True):
                stop.set()
                thread.join(_STOP_S)
        if self._queue or self._stored is None or self._restorable != self._stored.series:
            raise failed("stopped before the latest changes could be restored from the target")
        self._report("stopped", f"stopped at revision {self._stored.revision}", self._stored)
        return Exit.DONE

    def _interrupt(self, number: int, _frame: object) -> None:
        self._end = Interrupted(number)  # Python drops the exception if a finalizer is running.
        self._wake.set()
        raise self._end

    def _start(self, work: Callable[[], None]) -> Thread:
        def run() -> None:
            try:
                work()
            except Exception as error:  # noqa: BLE001 - raised again on the main thread
                self._end = error
                self._wake.set()

        thread = Thread(target=run, daemon=True)
        thread.start()
        return thread

    # --- The feed ----------------------------------------------------------------------------

    def _first_poll(self) -> None:
        """Wait for the cluster, but fail at once for wrong credentials or an old release."""
        while True:
            try:
                return self._poll()
            except ClientError as error:
                if error.problem is not None and error.problem.status == 404:
                    text = "the node's release is too old for --follow; upgrade it"
                    raise failed(text) from error
                if isinstance(error, Refused):
                    raise
                self._warn(f"waiting for the cluster: {error}")
                self._wake.wait(_RETRY_S)

    def _keep_polling(self) -> None:
        is_last = is_failing = False
        while not is_last:
            is_last = self._stop_polling.wait(_RETRY_S if is_failing else POLL_S)
            if self._queued_bytes < QUEUE_BYTES_MAX:
                is_failing = not self._attempt("reading changes", self._poll)

    def _poll(self) -> None:
        file, batch = self._feed.poll()
        with self._lock:
            queue = self._queue
            if len(queue) > 1 and not batch and queue[-1][0].series == file.series:
                previous, batch = queue.pop()  # Only its end moves.
                file = _joined([previous, file])
                self._queued_bytes -= len(batch)
            queue.append((file, batch))
            self._queued_bytes += len(batch)
        if file.series != self._series:
            self._ended.add(self._series)
            self._series = file.series
            self._wake.set()

    # --- The writer --------------------------------------------------------------------------

    def _keep_writing(self) -> None:
        is_last = is_failing = False
        while not is_last:
            is_last = self._stop_writing.wait(_RETRY_S if is_failing else POLL_S / 2)
            while self._queue and (is_last or self._is_due()):
                if is_failing := not self._attempt("storing changes", self._store_segment):
                    break

    def _is_due(self) -> bool:
        """Return whether to store the queue now. Half of the allowed lag is left for the upload."""
        age_s = abs(_now_ms() - (self._stored.time_ms if self._stored else 0)) / 1000
        if self._queued_bytes >= SEGMENT_BYTES or time.monotonic() >= self._record_due_s:
            return True
        return self._queued_bytes > 0 and age_s >= self._lag_s / 2

    def _store_segment(self) -> None:
        taken: list[tuple[File, bytes]] = []
        size_bytes, queue = 0, self._queue
        with self._lock:
            series = queue[0][0].series
            while queue and queue[0][0].series == series and size_bytes < SEGMENT_BYTES:
                taken.append(queue.popleft())
                size_bytes += len(taken[-1][1])
            file = _joined([file for file, _ in taken])
            batches = b"".join(batch for _, batch in taken)
            queue.appendleft((file, batches))  # It stays queued until it is stored.
        with closing(encrypted(encode_segment(file, batches), self._recipients)) as parts:
            self._target.keep(Upload(parts), file.name, lambda _done: None)
        with self._lock:
            queue.popleft()
            self._queued_bytes -= size_bytes
        self._stored = file
        if time.monotonic() < self._record_due_s:
            return
        self._record_due_s = time.monotonic() + IDLE_S
        if self._restorable == series:
            record = {"time": file.time_ms // 1000, "revision": file.revision}
            self._attempt(
                f"writing {RECORD_KEY}", lambda: self._client.put(RECORD_KEY, record, timeout_s=2)
            )

    # --- Full backups and retention ----------------------------------------------------------

    def _maintain(self) -> None:
        retry_s = _RETRY_S
        while self._end is None:
            if self._attempt("the full backup", self._ensure_chain):
                self._record_due_s = 0.0  # The chain may be new.
                retry_s, pause_s = _RETRY_S, min(CHECK_S, (self._full_due_ms - _now_ms()) / 1000)
            else:  # Each attempt makes a node write a snapshot, so back off.
                retry_s, pause_s = min(2 * retry_s, CHECK_S), retry_s
            if self._arguments.keep is not None:
                self._attempt("deleting old chains", self._remove_expired)
            self._wake.wait(pause_s)
        raise self._end

    def _ensure_chain(self) -> None:
        """Take a full backup, unless a recent one leads to the last stored segment."""
        series, stored = self._series, self._stored
        index = stored.index if stored is not None and stored.series == series else 0
        chains = chains_of([file for file in self._files() if file.series == series])
        fulls = [chain.full for chain in chains if chain.end.index >= index]
        if chains and not fulls:
            self._warn(f"a segment after {chains[-1].end.name} is missing from the target")
        self._restorable = series if fulls else ""
        if fulls and _now_ms() < fulls[-1].time_ms + self._full_every_ms:
            self._full_due_ms = fulls[-1].time_ms + self._full_every_ms
            return
        started, full = datetime.now(UTC), replace(self._template, series=series)

        def name_of(head: Head) -> str:
            nonlocal full
            full = replace(
                full, time_ms=_now_ms() + 1, revision=head.revision, index=head.applied_index
            )
            return full.name

        self._target.check_usable(self._names, needs_names=True)
        with recent_backup(self._client, self._arguments.timeout) as backup:
            name, content = store_download(
                backup, self._target, name_of, self._recipients, self._console
            )
        if content.cluster_id != full.cluster_id:
            self._target.remove(name)
            raise failed(f"it is from cluster {content.cluster_id}, not from {full.cluster_id}")
        self._restorable, self._full_due_ms = series, full.time_ms + self._full_every_ms
        self._attempt("recording it", lambda: record_backup(self._client, started, name, content))
        size = f"{size_text(content.size_bytes)}, {counted(content.keys, 'key')}"
        self._report("full", f"stored {name}: {size} at revision {full.revision}", full)

    def _remove_expired(self) -> None:
        files, keep, now_ms = self._files(), self._arguments.keep, _now_ms()
        if self._restorable != self._series:
            return
        recent = {file.series for file in files if file.time_ms > now_ms - CHECK_S * 1000}
        active = (recent - self._ended) | {self._series}  # Other processes may write the others.
        for file in expired(files, keep, now_ms - (keep - 1) * self._full_every_ms, active):
            if self._series != self._restorable:
                break  # A full backup is more urgent.
            self._target.remove(file.name)
            if file.after_index is None:
                self._report("removed", f"removing the chain of {file.name}", file)

    def _files(self) -> list[File]:
        files = files_of(self._target.names(self._names.beginning))
        return [file for file in files if file.prefix == self._names.prefix]

    # --- Output ------------------------------------------------------------------------------

    def _attempt(self, step: str, work: Callable[[], object]) -> bool:
        """Run a step and return whether it succeeded. Report a lasting failure once a minute."""
        try:
            work()
        except (ClientError, CommandFailed) as error:
            now_s = time.monotonic()
            if step not in self._warned_s or now_s >= self._warned_s[step] + _REPEAT_WARNING_S:
                self._warned_s[step] = now_s
                self._warn(f"{step} failed, and will be retried: {error}")
            return False
        if self._warned_s.pop(step, None) is not None:
            self._warn(f"{step} works again")
        return True

    def _warn(self, text: str) -> None:
        self._console.warn(f"kvorum: {time_text(_now_ms())} {text}")

    def _report(self, event: str, text: str, file: File) -> None:
        time = time_text(_now_ms())
        fields = {"time": time, "event": event, "name": file.name, "revision": file.revision}
        as_json = self._arguments.output == "json"
        self._console.log(json_line(fields) if as_json else f"{time} {text}")


@with_client
def run_follow(client: Client, arguments: Namespace, console: Console) -> int:
    return Follower(client, arguments, console).run()


def _joined(files: list[File]) -> File:
    """Describe the segment that contains these consecutive ones."""
    has_users = any(file.has_users for file in files)
    return replace(files[-1], after_index=files[0].after_index, has_users=has_users)
