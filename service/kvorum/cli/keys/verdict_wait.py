"""Read the applications' verdicts, and wait until they cover a write."""

import math
from collections import deque
from collections.abc import Collection, Iterator

from msgspec import Struct

from kvorum.bulk.verdicts import read_verdicts
from kvorum.cli.stdio import Console
from kvorum.client.errors import ClientError, Refused
from kvorum.client.request import Query
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.verdicts import PENDING_S_MAX, Verdict
from kvorum.util.text import common_prefix, printable

WAIT_S = 2.0
_POLL_S = 0.05
_PENDING_POLL_S = 0.2
_PROGRESS_S = 10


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

    def is_rejected_by(self, verdict: Verdict) -> bool:
        """Return whether a verdict rejects settings that include this write."""
        is_included = 0 < self.first_revision <= verdict.revision and self.is_covered_by(verdict)
        return is_included and not verdict.is_accepted

    def has_caused(self, verdict: Verdict) -> bool:
        return self.is_rejected_by(verdict) and verdict.is_caused_by(self.changeset)


class VerdictWait:
    """Waits for the verdicts on a command's writes.

    The limit is ``WAIT_S``, or ``PENDING_S_MAX`` while a mirror reports that it is validating. A
    failed read is retried until then. With ``as_json``, it shows no progress, so that an error is
    alone on stderr.
    """

    def __init__(self, client: ToolClient, console: Console, *, as_json: bool) -> None:
        self.client = client
        self._console = console
        self._as_json = as_json

    def verdicts(self, write: Write) -> list[Verdict]:
        """Return the verdicts once all of them cover the write, or else at the time limit."""
        newest = deque(self.poll(write), maxlen=1)
        return newest[0] if newest else []

    def poll(self, write: Write) -> Iterator[list[Verdict]]:
        """Yield the verdicts after each read, until all cover the write or the time is up."""
        executor = self.client.executor
        started_s = executor.clock()
        pending: list[Verdict] = []
        progress_s = math.inf if self._as_json else WAIT_S
        while True:
            limit_s = PENDING_S_MAX if pending else WAIT_S
            waited_s = executor.clock() - started_s  # A command that was suspended reads again.
            try:
                verdicts = read_verdicts(self.client, write.selection, WAIT_S)
            except ClientError as error:
                if isinstance(error, Refused) or executor.clock() - started_s >= limit_s:
                    self._warn(f"warning: cannot read the applications' verdicts: {error}")
                    return
            else:
                verdicts = list(filter(write.affects, verdicts))
                yield verdicts
                awaited = [verdict for verdict in verdicts if not write.is_covered_by(verdict)]
                pending = [verdict for verdict in awaited if verdict.is_pending]
                if not awaited or waited_s >= (PENDING_S_MAX if pending else WAIT_S):
                    return
            if waited_s >= progress_s:
                progress_s = waited_s + _PROGRESS_S
                self._warn(_progress(pending, waited_s))
            executor.pause(_POLL_S if waited_s < WAIT_S else _PENDING_POLL_S)

    def _warn(self, text: str) -> None:
        self._console.warn(printable(text))


def release_name(verdict: Verdict) -> str:
    """Name a verdict's application and release, and its user unless that has the same name."""
    user = f" (user {verdict.user})" if verdict.user not in ("", verdict.application) else ""
    return f"{verdict.application} {verdict.release}{user}"


def _progress(pending: list[Verdict], waited_s: float) -> str:
    names = ", ".join(sorted({release_name(verdict) for verdict in pending}))
    return f"waiting for {names} to validate the settings ({waited_s:.0f} of {PENDING_S_MAX} s)"
