"""What every command that writes keys does after its writes, or its dry run.

The node asks the running applications before it stores a change, and a refusal is an ordinary error
of the client. Afterwards, the command waits until the change is in force. A write that no mirror
follows needs no further request, and none of the other modules of this package.
"""

from collections.abc import Collection
from contextlib import suppress

from kvorum.cli.errors import dry_run_refusal
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.stdio import Console
from kvorum.client.tool_client import ToolClient
from kvorum.util.text import printable
lazy from kvorum.cli.mirrors.rollout import RolloutWait
lazy from kvorum.cli.mirrors.texts import check_lines
lazy from kvorum.cli.mirrors.written_keys import WrittenKeys
lazy from kvorum.schemas.checks import CheckReport, CheckState


def await_rollout(
    client: ToolClient,
    arguments: CommandArguments,
    console: Console,
    *,
    keys: Collection[str] = (),
    prefix: str | None = None,
    revision: int,
) -> None:
    """Wait until the client's writes to ``keys`` and below ``prefix`` are in force, and report it.

    ``revision`` is that of the last write, or 0 if no key has changed. Raises ``NotInForce``.
    """
    _flush(console)  # If this fails, the command can still report its undo.
    checks = client.checks
    is_followed = checks.followers or checks.has_old_node or "unchecked" in checks.states
    if revision and is_followed:
        RolloutWait(client, arguments, console, WrittenKeys(keys, prefix, revision)).run()


def report_standing(
    client: ToolClient, arguments: CommandArguments, console: Console, *, prefix: str
) -> None:
    """Report the problems of a prefix that a deploy has left unchanged. Raises ``NotInForce``.

    Otherwise the retry of a deploy that is not in force would succeed.
    """
    _flush(console)
    RolloutWait(client, arguments, console, WrittenKeys((), prefix)).run()


def report_dry_run(
    report: CheckReport | None, arguments: CommandArguments, console: Console
) -> None:
    """Print what the applications say about a previewed change, or that none was asked.

    A refusal fails the command, unless --keep-rejected would store the change.
    """
    _flush(console)
    if report and report.state is CheckState.REFUSED and not arguments.keep_rejected:
        raise dry_run_refusal(report)
    if arguments.output != "json":  # The result has the report.
        for line in check_lines(report) if report else ["no running application was asked"]:
            console.warn(printable(line))


def _flush(console: Console) -> None:
    with suppress(BrokenPipeError):  # It must not replace the command's exit code.
        console.flush()
