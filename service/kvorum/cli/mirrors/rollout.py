"""Wait until a write is in force, report where it is not, and choose the exit code.

The node decides how long to wait, and whether the rollout is complete.
"""

from collections.abc import Iterator

from kvorum.cli.errors import NotInForce
from kvorum.cli.mirrors import stored_verdicts, texts
from kvorum.cli.mirrors.written_keys import WrittenKeys
from kvorum.cli.output import json_line
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit
from kvorum.client.errors import ClientError
from kvorum.client.tool_client import ToolClient, is_unknown_route
from kvorum.client.wire.mirror_calls import POLL_S, MirrorsQuery
from kvorum.schemas.checks import CheckState
from kvorum.schemas.instances import MirrorGroup, Mirrors, Rollout
from kvorum.util.text import printable

_FIRST_PROGRESS_S = 2.0
_PROGRESS_S = 10
_BLOCKED_STATUSES = (401, 403, 404, 405)
_WARNING = "warning: "
_UNCHECKED = f"{_WARNING}this change was stored unchecked, because"
_NO_ANSWER = "an application has not answered in time, cannot check it, or cannot be asked"


def read_mirrors(
    client: ToolClient, query: MirrorsQuery, *, wait_s: float = 0, timeout_s: float | None = None
) -> Mirrors | None:
    """Return the selected mirrors, or None if the node runs 0.17.0."""
    try:
        return client.executor.run(query.poll(wait_s), timeout_s)
    except ClientError as error:
        if is_unknown_route(error):
            return None
        raise


class RolloutWait:
    """One command's wait for the mirrors of ``written``, whose revision is 0 if nothing changed."""

    def __init__(
        self,
        client: ToolClient,
        arguments: CommandArguments,
        console: Console,
        written: WrittenKeys,
    ) -> None:
        self._client = client
        self._console = console
        self._written = written
        self._as_json = arguments.output == "json"
        self._keeps_rejected = arguments.keep_rejected
        self._invocation = arguments.invocation
        self._outcome = "the change is stored" if written.revision else "nothing has changed"
        self._started_s = client.executor.clock()
        self._progress_s = _FIRST_PROGRESS_S

    def run(self) -> None:
        """Wait and report. Without --keep-rejected, raise ``NotInForce`` unless it is complete."""
        checks = self._client.checks
        lines = self._unchecked_lines([])
        try:
            with graceful_termination():
                found = None if checks.has_old_node else self._await_instances()
                if found is None or stored_verdicts.has_unasked(found):
                    found = stored_verdicts.await_verdicts(
                        self._client, self._written, found, self._show_progress
                    )
        except KeyboardInterrupt as interrupt:
            code = getattr(interrupt, "code", Exit.INTERRUPTED)
            text = "the wait for its mirrors was interrupted"
            raise self._failure(code, text, lines, kind="interrupted") from interrupt
        except ClientError as error:
            text = f"it is unknown whether the settings are in force: {error}"
            has_doubts = not checks.states.isdisjoint((CheckState.UNCHECKED, CheckState.INVALID))
            if not self._keeps_rejected and (has_doubts or not _is_blocked(error)):
                raise self._failure(Exit.NOT_IN_FORCE, text, lines) from error
            self._print([*lines, f"{_WARNING}{text}"])
        else:
            self._report(found)

    def _unchecked_lines(self, absent: list[str]) -> list[str]:
        if CheckState.UNCHECKED not in self._client.checks.states:
            return []
        return [f"{_UNCHECKED} {texts.absence(absent) if absent else _NO_ANSWER}"]

    def _await_instances(self) -> Mirrors | None:
        written = self._written
        query = MirrorsQuery(
            key=written.only_key,
            prefix=None if written.only_key else written.common_prefix,
            revision=written.revision,
            followers=self._client.checks.followers if written.revision else "",
            brief=True,
        )
        wait_s = _FIRST_PROGRESS_S
        while True:
            found = read_mirrors(self._client, query, wait_s=wait_s)
            if found is None or not found.is_waiting:
                return found
            self._show_progress(found)
            wait_s = POLL_S

    def _show_progress(self, found: Mirrors) -> None:
        waited_s = self._client.executor.clock() - self._started_s
        if self._as_json or waited_s < self._progress_s:
            return
        self._progress_s = waited_s + _PROGRESS_S
        awaited = (each for each in texts.releases_of(found) if not texts.is_in_force(each))
        names = "; ".join(map(texts.progress, awaited)) or "the other members"
        self._console.warn(printable(f"waiting for {names} ({waited_s:.0f} s)"))

    def _report(self, found: Mirrors) -> None:
        lines = self._unchecked_lines(found.absent)
        is_failure = found.rollout is not Rollout.COMPLETE and not self._keeps_rejected
        for release in texts.releases_of(found):
            lines += self._release_lines(release, label="" if is_failure else _WARNING)
        lines += (f"{_WARNING}{line}" for line in texts.silent_member_lines(found))
        if not is_failure:
            self._print(lines)
        elif found.rollout is Rollout.REJECTED:
            text = "an application rejects the settings, and ignores changes until they are fixed"
            raise self._failure(Exit.REJECTED, text, lines, mirrors=found)
        else:
            text = "the settings are not in force on all instances"
            raise self._failure(Exit.NOT_IN_FORCE, text, lines, mirrors=found)

    def _release_lines(self, release: MirrorGroup, label: str) -> Iterator[str]:
        """Yield a release's part of the report. ``label`` marks one that lacks the settings."""
        if self._written.revision:
            for warning in release.warnings:
                if self._written.may_include(warning.key):
                    yield f"{_WARNING}{release.name}: {warning.text}"
        if not texts.is_in_force(release):
            yield f"{label}{release.name}: {texts.summary(release)}"
            invocation = self._invocation.pinned(self._client.executor.router.cluster.uid)
            yield from (f"  {line}" for line in texts.rejection_lines(release, invocation))
            yield from (f"  {line}" for line in texts.instance_lines(release))
        elif self._written.revision and not self._as_json:
            yield f"{release.name}: {texts.summary(release)}"

    def _print(self, lines: list[str]) -> None:
        if not self._as_json:
            for line in lines:
                self._console.warn(printable(line))
        elif lines:
            self._console.warn(json_line({"warning": _as_one_text(lines)}))

    def _failure(self, code: int, text: str, lines: list[str], **fields: object) -> NotInForce:
        """Return the command's error. In JSON it includes the lines, and is alone on stderr."""
        if not self._as_json:
            self._print(lines)
        elif lines:
            fields["warning"] = _as_one_text(lines)
        hint = "" if "mirrors" in fields else "`kvorum mirrors` shows where they are in force."
        return NotInForce(code, printable(f"{self._outcome}, but {text}"), hint=hint, **fields)


def _as_one_text(lines: list[str]) -> str:
    return "\n".join(printable(line).removeprefix(_WARNING) for line in lines)


def _is_blocked(error: ClientError) -> bool:
    """Return whether a proxy rejects the route, as one does that passes only requests for keys."""
    problem = error.problem
    return problem is not None and not problem.kind and problem.status in _BLOCKED_STATUSES
