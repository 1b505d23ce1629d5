"""Describe the applications' verdicts, and advise the commands that end a rejection."""

from collections import defaultdict
from collections.abc import Iterator

from kvorum.cli.keys.verdict_wait import Write, release_name
from kvorum.cli.output import LISTED_MAX
from kvorum.cli.shell_commands import Invocation, option
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.verdicts import CONNECTED_WAIT_S, ListedChangeset, Remark, Verdict
from kvorum.util.text import ELLIPSIS, printable


def pinned(invocation: Invocation, client: ToolClient) -> Invocation:
    """Restrict the advised commands to the cluster that has returned the verdicts."""
    return invocation.pinned(client.executor.router.cluster.uid)


def by_release(verdicts: list[Verdict]) -> list[list[Verdict]]:
    """Group the verdicts of the types that one release has for one prefix."""
    releases = defaultdict(list)
    for verdict in verdicts:
        releases[verdict.prefix, verdict.application, verdict.release].append(verdict)
    return list(releases.values())


def describe_release(release: list[Verdict], write: Write, invocation: Invocation) -> Iterator[str]:
    """Yield the warnings of a release, and then the verdict of each of its types."""
    covering = list(filter(write.is_covered_by, release))
    warnings = _shared_warnings(covering)
    title = release_name(release[0])
    omitted = min((verdict.omitted_warnings for verdict in covering), default=0)
    for text in _shortened(warnings, omitted):
        yield f"warning: {title}: {text}"
    is_ignored = any(warning.key == printable(write.only_key or "") for warning in warnings)
    for verdict in release:
        name = name_of(verdict, release)
        if not write.is_covered_by(verdict):
            yield f"warning: {_missing_verdict(verdict, name)}"
        elif not verdict.is_accepted:
            yield from describe_rejection(verdict, name, write, invocation)
        elif 0 < write.revision < verdict.revision:
            yield f"{name} accepts the settings as of revision {verdict.revision}"
        elif not (write.only_key and is_ignored):
            yield f"{name} accepts this change"


def _missing_verdict(verdict: Verdict, name: str) -> str:
    if verdict.cannot_check:
        return f"{name} cannot check this change, and does not use it yet. See its log."
    if verdict.is_connected:
        return f"no verdict from {name} within {CONNECTED_WAIT_S} s, although it is connected."
    if verdict.is_connected is None:
        return f"no verdict from {name}. A member is not responding, so it may still be running."
    return f"no verdict from {name}. It may have stopped."


def _shared_warnings(verdicts: list[Verdict]) -> list[Remark]:
    """Return the warnings about keys that no type uses. The longest may suggest a field."""
    if not verdicts:
        return []
    first, *others = verdicts
    warnings = first.warnings
    for verdict in others:
        by_key = {warning.key: warning for warning in verdict.warnings}
        warnings = [
            max(warning, by_key[warning.key], key=lambda each: len(each.text))
            for warning in warnings
            if warning.key in by_key
        ]
    return warnings


def describe_rejection(
    verdict: Verdict, name: str, write: Write, invocation: Invocation
) -> Iterator[str]:
    """Yield the lines of a rejection. The write is blamed only if it is the one cause."""
    is_cause = write.has_caused(verdict)
    what = "this change" if is_cause else f"the settings below {verdict.prefix}"
    ignored = "later changes" if is_cause else "all changes"
    yield (
        f"warning: {name} rejects {what}: {problems_of(verdict)}. "
        f"It ignores {ignored} until this is fixed."
    )
    yield from changeset_lines(verdict, invocation)


def changeset_lines(verdict: Verdict, invocation: Invocation) -> Iterator[str]:
    """Yield the revert of each changeset since the last valid settings, newest first."""
    for changeset in verdict.changesets:
        yield f"To undo {_described(changeset)}: {invocation.revert(changeset.number)}"
    if not (verdict.has_all_changesets or "\0" in verdict.prefix):
        command = invocation.command("history", "--changesets", *option("--prefix", verdict.prefix))
        yield f"To find {'further' if verdict.changesets else 'the'} changes: {command}"


def _described(changeset: ListedChangeset) -> str:
    by = f" by {changeset.user}" if changeset.user else ""
    message = f" ({changeset.message})" if changeset.message else ""
    return f"the change of {listed(changeset.keys, changeset.key_count)}{by}{message}"


def listed(keys: list[str], count: int) -> str:
    more = count - len(keys)
    return ", ".join(keys) + (f" and {more} more" if more else "")


def name_of(verdict: Verdict, release: list[Verdict]) -> str:
    """Name a verdict's release, and its type if the release has several."""
    name = release_name(verdict)
    return name if len(release) == 1 or not verdict.type else f"{name} ({verdict.type})"


def problems_of(verdict: Verdict) -> str:
    texts = _shortened(verdict.problems, verdict.omitted_problems)
    return "; ".join(texts) or "the reason concerns keys that you may not read"


def _shortened(remarks: list[Remark], omitted: int) -> list[str]:
    """Return the first texts, and count the others along with those that a verdict omits."""
    texts = [remark.for_display().text for remark in remarks[:LISTED_MAX]]
    more = len(remarks) - len(texts) + omitted
    return [*texts, f"{ELLIPSIS} {more} more"] if texts and more else texts
