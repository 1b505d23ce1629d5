"""The `kvorum mirrors` command, and the notes of `kvorum status` on mirrors."""

from collections import Counter
from collections.abc import Iterator

from msgspec.structs import replace

from kvorum.cli.mirrors import stored_verdicts, texts
from kvorum.cli.mirrors.rollout import read_mirrors
from kvorum.cli.output import columns, counted, json_block, printable
from kvorum.cli.parsers.instances import MirrorsArguments
from kvorum.cli.session import with_client
from kvorum.cli.shell_commands import Invocation
from kvorum.cli.stdio import Console
from kvorum.client.errors import ClientError
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.mirror_calls import MirrorsQuery
from kvorum.schemas.instances import HEALTHY_STATES, GroupKind, InstanceState, MirrorGroup

_HEADINGS = ("PREFIX", "APPLICATION", "HOST", "PROCESS", "FILE", "USER", "REVISION", "STATE")
_NONE = "-"
_STATUS_TIMEOUT_S = 3.0


@with_client
def run_mirrors(client: ToolClient, arguments: MirrorsArguments, console: Console) -> None:
    found = client.mirrors(prefix=arguments.prefix)
    if arguments.output == "json":
        console.say(json_block(found))
        return
    releases = texts.releases_of(found)
    rows = [row for release in releases for row in _rows(release)]
    console.say_lines(columns([_HEADINGS, *rows]))
    console.flush()
    invocation = arguments.invocation.pinned(client.executor.router.cluster.uid)
    for release in releases:
        for line in _release_notes(release, invocation):
            console.warn(printable(line))
        for warning in release.warnings:
            console.warn(printable(f"warning: {_title(release)}: {warning.text}"))
    if found.absent:
        console.warn(printable(f"warning: {texts.absence(found.absent)}, so changes are unchecked"))
    for line in texts.silent_member_lines(found):
        console.warn(printable(f"warning: {line}"))


def _rows(release: MirrorGroup) -> Iterator[tuple[str, ...]]:
    """Yield a row for each instance, or for each state if the caller gets only counts."""
    start = release.prefix or _NONE, release.name
    for each in release.instances:
        place = each.host, str(each.pid), each.file or _NONE, each.user or _NONE
        yield *start, *place, str(each.revision or _NONE), texts.state_text(each)
    unnamed = Counter(release.counts) - Counter(each.state for each in release.instances)
    states = [
        f"{counted(count, 'instance')}: {texts.STATE_TEXTS[state]}"
        for state, count in unnamed.items()
    ]
    for state in ["cannot be asked"] if release.kind is GroupKind.UNASKED else states:
        yield *start, *[_NONE] * 5, state


def _title(release: MirrorGroup) -> str:
    return f"{release.name} below {release.prefix}" if release.prefix else release.name


def _release_notes(release: MirrorGroup, invocation: Invocation) -> Iterator[str]:
    """Yield why a release rejects its settings, and why it is not asked before a write."""
    if InstanceState.REJECTS in release.counts:
        yield f"{_title(release)} rejects its settings, and ignores changes until they are fixed"
        yield from texts.rejection_lines(release, invocation)
    if release.kind is GroupKind.UNASKED:
        yield f"{_title(release)} cannot be asked before a write: {texts.UNASKED_REASON}"


def status_notes(client: ToolClient, invocation: Invocation) -> list[str]:
    """Name the rejected settings, the stuck and stale instances, and the unasked releases."""
    try:
        found = read_mirrors(client, MirrorsQuery(brief=True), timeout_s=_STATUS_TIMEOUT_S)
        if found is None or stored_verdicts.has_unasked(found):
            found = stored_verdicts.with_current_verdicts(client, found, _STATUS_TIMEOUT_S)
    except ClientError as error:
        return [printable(f"cannot list the mirrors: {error}")]
    invocation = invocation.pinned(client.executor.router.cluster.uid)
    notes: list[str] = []
    for release in texts.releases_of(found):
        notes += _release_notes(release, invocation)
        lines = texts.instance_lines(_without_healthy_instances(release))
        notes += (f"{_title(release)}: {line}" for line in lines)
    return [printable(note) for note in notes]


def _without_healthy_instances(release: MirrorGroup) -> MirrorGroup:
    """Keep the stuck and stale instances, which include those that have worked for too long."""
    troubled = [each for each in release.instances if each.since_ms]
    counts = {
        state: count for state, count in release.counts.items() if state not in HEALTHY_STATES
    }
    listed = Counter(each.state for each in troubled)
    return replace(release, instances=troubled, counts=listed | Counter(counts))
