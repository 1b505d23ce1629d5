"""Describe the running mirrors, and advise the commands that end a rejection.

Mirrors report their names and reasons themselves, so callers must escape every line.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import chain

from msgspec.structs import replace

from kvorum.cli.shell_commands import Invocation, option
from kvorum.schemas.checks import REMARKS_MAX, CheckReport, CheckState
from kvorum.schemas.instances import (
    BRIEF_INSTANCES_MAX,
    GroupKind,
    Instance,
    InstanceState,
    MirrorGroup,
    Mirrors,
)
from kvorum.schemas.verdicts import Remark
from kvorum.util.text import ELLIPSIS, counted

STATE_TEXTS = {
    InstanceState.IN_FORCE: "in force",
    InstanceState.PENDING: "has not reported the change yet",
    InstanceState.WORKING: "is still checking or reloading",
    InstanceState.REJECTS: "rejects the settings",
    InstanceState.CANNOT_CHECK: "cannot check the settings",
    InstanceState.CANNOT_WRITE: "cannot write the file",
    InstanceState.RELOAD_FAILS: "the reload fails",
    InstanceState.SILENT: "does not respond",
    InstanceState.NO_ACCESS: "may no longer read the settings",
}
UNASKED_REASON = "its client or its node is older than 0.18.0, or the node has too many instances"

_CHECK_TEXTS = {
    CheckState.ACCEPTED: "accepts this change",
    CheckState.INVALID: "rejects the settings with and without this change",
    CheckState.UNCHECKED: "has not answered in time, or cannot check this change",
    CheckState.REFUSED: "rejects this change",
    CheckState.SKIPPED: "was not asked",
}


# --- Releases --------------------------------------------------------------------------------


def releases_of(found: Mirrors) -> list[MirrorGroup]:
    """Join the groups of each release, whose types have no names that an operator would know."""
    releases = defaultdict(list)
    for group in found.groups:
        releases[group.prefix, group.name, group.kind].append(group)
    return [_joined(groups) for groups in releases.values()]


def _joined(groups: list[MirrorGroup]) -> MirrorGroup:
    instances = chain.from_iterable(group.instances for group in groups)
    return replace(
        groups[0],
        counts=sum((Counter(group.counts) for group in groups), Counter[InstanceState]()),
        instances=sorted(instances, key=lambda each: (each.host, each.pid, each.file)),
        problems=list(dict.fromkeys(chain.from_iterable(group.problems for group in groups))),
        warnings=_shared_warnings(groups),
    )


def _shared_warnings(groups: list[MirrorGroup]) -> list[Remark]:
    """Return the warnings about keys that no type uses. The longest may suggest a field."""
    first, *others = groups
    warnings = first.warnings
    for group in others:
        by_key = {warning.key: warning for warning in group.warnings}
        warnings = [
            max(warning, by_key[warning.key], key=lambda each: len(each.text))
            for warning in warnings
            if warning.key in by_key
        ]
    return warnings


def is_in_force(release: MirrorGroup) -> bool:
    return release.counts.keys() == {InstanceState.IN_FORCE}


def summary(release: MirrorGroup) -> str:
    """Say how far a release is with the settings, without its name."""
    if release.kind is GroupKind.ENDED:
        return "has accepted this change, but has stopped running since"
    if release.kind is GroupKind.UNASKED:
        return _verdict_summary(release)
    total = sum(release.counts.values())
    done = release.counts.get(InstanceState.IN_FORCE, 0)
    return f"in force on {done} of {counted(total, 'instance')}"


def progress(release: MirrorGroup) -> str:
    if release.kind is GroupKind.UNASKED:
        return f"the verdict of {release.name}"
    return f"{release.name}: {summary(release)}"


def _verdict_summary(release: MirrorGroup) -> str:
    """Word the stored verdicts of a release that has no instances."""
    if InstanceState.REJECTS in release.counts:
        return "rejects the settings"
    if InstanceState.SILENT in release.counts:
        return "has given no verdict, although it runs or may run"
    if release.counts:
        return "accepts the settings, but cannot report where they are in force"
    return "has given no verdict, and seems to have stopped"


def rejection_lines(release: MirrorGroup, invocation: Invocation) -> Iterator[str]:
    """Yield each rejected key, and then the commands that undo only what has caused one."""
    problems = release.problems[:REMARKS_MAX]
    for problem in problems:
        cause = f" (changeset {problem.changeset})" if problem.changeset else ""
        yield f"{problem.key} is rejected{cause}: {problem.text}"
    if more := len(release.problems) - len(problems):
        yield f"{ELLIPSIS} {more} more"
    changesets = set[int]()
    for problem in problems:
        key, revision = problem.key, problem.valid_revision
        if revision and (rollback := invocation.rollback([key], {}, revision, fits=True)):
            yield f"To restore the last valid value of {key}: {rollback}"
        else:
            changesets.add(problem.changeset)
    for number in sorted(changesets - {0}, reverse=True):
        yield f"To undo changeset {number}: {invocation.revert(number)}"
    if 0 in changesets and "\0" not in release.prefix:  # An argument ends at a NUL.
        command = invocation.command("history", "--changesets", *option("--prefix", release.prefix))
        yield f"To find the cause: {command}"


# --- Instances -------------------------------------------------------------------------------


def instance_lines(release: MirrorGroup) -> Iterator[str]:
    """Name the first instances that lack the settings, and count the others by state."""
    if release.kind is GroupKind.UNASKED:
        return
    remaining = Counter(release.counts)
    del remaining[InstanceState.IN_FORCE]
    named = [each for each in release.instances if each.state in remaining][:BRIEF_INSTANCES_MAX]
    for instance in named:
        file = f"{instance.file}, " if instance.file else ""
        is_explained = instance.state is InstanceState.REJECTS and release.problems
        text = state_text(replace(instance, problem="") if is_explained else instance)
        yield f"{instance.host} ({file}process {instance.pid}): {text}"
    for state, count in (remaining - Counter(each.state for each in named)).items():
        yield f"{counted(count, 'more instance' if named else 'instance')}: {STATE_TEXTS[state]}"


def state_text(instance: Instance) -> str:
    since = f" since {_clock_time(instance.since_ms)}" if instance.since_ms else ""
    reason = f": {instance.problem}" if instance.problem else ""
    return f"{STATE_TEXTS[instance.state]}{since}{reason}"


def _clock_time(time_ms: int) -> str:
    """Format a local time, with its date unless that is today."""
    time = datetime.fromtimestamp(time_ms / 1000, UTC).astimezone()
    is_today = time.date() == datetime.now(UTC).astimezone().date()
    return f"{time:%H:%M}" if is_today else f"{time:%Y-%m-%d %H:%M}"


def absence(names: list[str]) -> str:
    return f"no instance of {' or '.join(names)} is connected"


def silent_member_lines(found: Mirrors) -> Iterator[str]:
    for member in found.silent_members:
        yield f"{member} has not listed its instances, so some may be missing"


# --- Checks ----------------------------------------------------------------------------------


def check_lines(report: CheckReport) -> Iterator[str]:
    """Yield what each application says about a change that is not stored."""
    for result in report.applications:
        for warning in result.warnings:
            yield f"warning: {result.name}: {warning.text}"
        label = "" if result.state is CheckState.ACCEPTED else "warning: "
        problems = "; ".join(problem.text for problem in result.problems)
        yield f"{label}{result.name} {_CHECK_TEXTS[result.state]}{problems and ': '}{problems}"
