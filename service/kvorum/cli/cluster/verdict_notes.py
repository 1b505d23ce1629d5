"""The notes of `kvorum status` on the applications' verdicts."""

from kvorum.bulk.verdicts import read_verdicts
from kvorum.cli.keys.verdict_texts import by_release, changeset_lines, name_of, pinned, problems_of
from kvorum.cli.shell_commands import Invocation
from kvorum.client.errors import ClientError
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.verdicts import Verdict
from kvorum.util.text import printable

_STATUS_TIMEOUT_S = 1.0


def standing_rejections(client: ToolClient, invocation: Invocation) -> list[str]:
    """Return the notes on each type that rejects or cannot check its settings, if that is known."""
    try:
        verdicts = read_verdicts(client, (), _STATUS_TIMEOUT_S, stale=True)
    except ClientError as error:
        return [printable(f"cannot read the applications' verdicts: {error}")]
    invocation = pinned(invocation, client)
    notes: list[str] = []
    for release in by_release(verdicts):
        for verdict in release:
            if verdict.is_current and not verdict.is_accepted:
                notes += _rejection_notes(verdict, name_of(verdict, release), invocation)
            elif verdict.cannot_check:
                notes.append(
                    f"{name_of(verdict, release)} cannot check the settings below "
                    f"{verdict.prefix}, and ignores changes until its check works. See its log."
                )
    return [printable(note) for note in notes]


def _rejection_notes(verdict: Verdict, name: str, invocation: Invocation) -> list[str]:
    note = (
        f"{name} rejects the settings below {verdict.prefix}, and ignores changes "
        f"until they are fixed: {problems_of(verdict)}"
    )
    return [note, *changeset_lines(verdict, invocation)]
