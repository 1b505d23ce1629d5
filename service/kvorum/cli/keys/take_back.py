"""Take back a write that an application rejects, and report the result."""

from collections.abc import Callable
from contextlib import AbstractContextManager

from msgspec.structs import replace

from kvorum.cli.errors import SettingsRejected
from kvorum.cli.keys.verdict_texts import by_release, listed, name_of, problems_of
from kvorum.cli.keys.verdict_wait import Write, wait_for_verdicts
from kvorum.cli.output import LISTED_MAX
from kvorum.cli.shell_commands import Invocation
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit
from kvorum.client.errors import ClientError, OutcomeUnknown
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.verdicts import Verdict, take_back_message


class TakenBack(SettingsRejected):
    """The revert of a rejected write has finished, so repeating it would change nothing."""


def take_back(
    client: ToolClient,
    write: Write,
    verdicts: list[Verdict],
    invocation: Invocation,
    console: Console,
    *,
    taking_back: Callable[[], AbstractContextManager[None]],
) -> SettingsRejected:
    """Revert a write that has caused a rejection, and return the error that ends the command."""
    text = "; ".join(
        f"{name_of(verdict, release)} rejects this change: {problems_of(verdict)}"
        for release in by_release(verdicts)
        for verdict in release
        if write.has_caused(verdict)
    )
    undo = f"To undo it: {invocation.revert(write.changeset)}"
    try:
        with graceful_termination(), taking_back():
            done = client.revert(write.changeset, message=take_back_message(write.changeset))
    except KeyboardInterrupt as interrupt:
        hint = f"Its take-back was interrupted, so all or a part of it may remain.\n  {undo}"
        code = getattr(interrupt, "code", Exit.INTERRUPTED)
        return SettingsRejected(code, text, hint=hint, kind="interrupted")
    except ClientError as error:
        is_unknown = isinstance(error, OutcomeUnknown)
        outcome = "It may not have been" if is_unknown else "It could not be"
        hint = f"{outcome} taken back: {error}\n  {undo}"
        code = Exit.UNKNOWN if is_unknown else Exit.REJECTED
        return SettingsRejected(code, text, hint=hint)
    # A worker that saw the next write together with the revert could not name that as a cause.
    wait_for_verdicts(client, replace(write, revision=0), console)
    if done.lease_ended:
        lost = listed(list(done.lease_ended[:LISTED_MAX]), len(done.lease_ended))
        hint = (
            f"It was taken back only in part, because the leases of these keys have ended: {lost}"
        )
        return TakenBack(Exit.REJECTED, text, hint=hint)
    hint = "It was taken back. To keep it for a later release, add --keep-rejected."
    return TakenBack(Exit.FAILED, text, hint=hint, kind="taken-back", revert=done.changeset)
