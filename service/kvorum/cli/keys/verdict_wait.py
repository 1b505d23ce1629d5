"""Read the applications' verdicts, and wait until they cover a write."""

import math
from collections import deque
from collections.abc import Collection, Iterator

from msgspec import Struct

from kvorum.bulk.verdicts import read_verdicts
from kvorum.cli.stdio import Console
from kvorum.client.errors import ClientError, Refused
from kvorum.client.request import Query
from kvorum.client.tool_client import ToolClient, is_unknown_route
from kvorum.schemas.verdicts import CONNECTED_WAIT_S, RecordName, Verdict
from kvorum.util.text import common_prefix, printable

WAIT_S = 2.0
_POLL_S = 0.05
_SLOW_POLL_S = 0.2
_PROGRESS_S = 10
_BLOCKED_STATUSES = (401, 403, 404, 405)


class Write(Struct):
    """What a command has written: ``keys``, and any others below ``prefix``."""

    keys: Collection[str]
    prefix: str | None
    first_revision: int  # or 0 if it has changed nothing
    revision: int
    changeset: int  # whose revert undoes the write, or 0

    @property
    def names(self) -> list[str]:
        return [*self.keys] if self.prefix is None else [*self.keys, self.prefix]

    @property
    def only_key(self) -> str | None:
        return self.names[0] if len(self.keys) == 1 and self.prefix is None else None

    @property
    def selection(self) -> Query:
        return (("key" if self.only_key else "prefix", common_prefix(self.names)),)

    def affects(self, verdict: Verdict) -> bool:
        is_inside = self.prefix is not None and verdict.prefix.startswith(self.prefix)
        return is_inside or any(name.startswith(verdict.prefix) for name in self.names)

    def is_covered_by(self, verdict: Verdict) -> bool:
        return verdict.is_current or 0 < self.revision <= verdict.revision

    def may_be_validated_by(self, verdict: Verdict) -> bool:
        """Return whether a mirror that does not cover this write may still be working on it."""
        has_failed = verdict.cannot_check and self.first_revision <= verdict.unchecked_revision
        return verdict.is_connected is not False and not has_failed

    def is_rejected_by(self, verdict: Verdict) -> bool:
        """Return whether a verdict rejects settings that include this write."""
        is_included = 0 < self.first_revision <= verdict.revision and self.is_covered_by(verdict)
        return is_included and not verdict.is_accepted

    def has_caused(self, verdict: Verdict) -> bool:
        return self.is_rejected_by(verdict) and verdict.is_caused_by(self.changeset)


class VerdictWait:
    """Waits for the verdicts on a command's writes.

    A verdict outlives its mirror, so the wait for a missing one ends after ``WAIT_S``. It continues
    while that mirror is connected, up to ``CONNECTED_WAIT_S``. With ``as_json``, it shows no
    progress, so that an error is alone on stderr.
    """

    def __init__(self, client: ToolClient, console: Console, *, as_json: bool) -> None:
        self.client = client
        self._console = console
        self._as_json = as_json
        self.unanswered: list[Verdict] = []
        """The old verdicts of the mirrors that were, or may have been, running in the last wait."""
        self.error: ClientError | None = None
        """The failed read that has ended the last wait."""

    def verdicts(self, write: Write) -> list[Verdict]:
        """Return the verdicts once all of them cover the write, or else at the time limit."""
        newest = deque(self.poll(write), maxlen=1)
        return newest[0] if newest else []

    def poll(self, write: Write) -> Iterator[list[Verdict]]:
        """Yield the verdicts after each read, until all cover the write or the time is up."""
        executor = self.client.executor
        started_s = executor.clock()
        limit_s = WAIT_S
        progress_s = math.inf if self._as_json else WAIT_S
        running: dict[RecordName, Verdict] = {}  # connected once, and without a new verdict
        self.unanswered = []
        self.error = None
        while True:
            waited_s = executor.clock() - started_s  # A command that was suspended reads again.
            try:
                # Most verdicts come sooner, and a read with connections involves all members.
                is_late = waited_s >= WAIT_S / 2
                verdicts = read_verdicts(self.client, write.selection, connections=is_late)
            except ClientError as error:
                if self._gives_up(error, executor.clock() - started_s):
                    return
            else:
                verdicts = list(filter(write.affects, verdicts))
                yield verdicts
                awaited = [verdict for verdict in verdicts if not write.is_covered_by(verdict)]
                self.unanswered = _unanswered(running, verdicts, write)
                if any(map(write.may_be_validated_by, awaited)):
                    limit_s = min(waited_s + WAIT_S, CONNECTED_WAIT_S)
                if not awaited or waited_s >= limit_s:
                    return
            if self.unanswered and waited_s >= progress_s:
                progress_s = waited_s + _PROGRESS_S
                self._warn(_progress(self.unanswered, waited_s))
            executor.pause(_POLL_S if waited_s < WAIT_S else _SLOW_POLL_S)

    def _gives_up(self, error: ClientError, waited_s: float) -> bool:
        """Return whether a failed read ends the wait."""
        if not self.unanswered and _is_route_absent(error):
            self._warn(f"warning: cannot read the applications' verdicts: {error}")
            return True
        limit_s = CONNECTED_WAIT_S if self.unanswered else self.client.executor.limits.timeout_s
        if isinstance(error, Refused) or waited_s >= limit_s:
            self.error = error
        return self.error is not None

    def _warn(self, text: str) -> None:
        self._console.warn(printable(text))


def _is_route_absent(error: ClientError) -> bool:
    """Return whether the endpoint serves no verdicts, as a proxy that passes only keys does."""
    problem = error.problem
    is_blocked = problem is not None and not problem.kind and problem.status in _BLOCKED_STATUSES
    return is_blocked or is_unknown_route(error)


def _unanswered(
    running: dict[RecordName, Verdict], verdicts: list[Verdict], write: Write
) -> list[Verdict]:
    """Update ``running``, and return its verdicts and those whose connection is unknown.

    A mirror that disconnects without a verdict stays in it, because the write may have crashed it.
    """
    unknown = []
    for verdict in verdicts:
        record = record_of(verdict)
        if write.is_covered_by(verdict):
            running.pop(record, None)
        elif verdict.is_connected or record in running:
            running[record] = verdict
        elif verdict.is_connected is None:
            unknown.append(verdict)
    return [*running.values(), *unknown]


def record_of(verdict: Verdict) -> RecordName:
    return RecordName(verdict.prefix, verdict.application, verdict.release, verdict.type)


def release_name(verdict: Verdict) -> str:
    """Name a verdict's application and release, and its user unless that has the same name."""
    user = f" (user {verdict.user})" if verdict.user not in ("", verdict.application) else ""
    return f"{verdict.application} {verdict.release}{user}"


def release_names(verdicts: list[Verdict]) -> str:
    return ", ".join(sorted(set(map(release_name, verdicts))))


def _progress(awaited: list[Verdict], waited_s: float) -> str:
    names = release_names(awaited)
    return f"waiting for {names} to validate the settings ({waited_s:.0f} of {CONNECTED_WAIT_S} s)"
