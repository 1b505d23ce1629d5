"""`kvorum lease revoke --for USER`, which revokes all leases that a user has granted."""

from contextlib import suppress

from kvorum.cli.errors import CommandFailed
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import Result, counted, printable
from kvorum.cli.parsers.leases import RevokeArguments
from kvorum.cli.progress import progress
from kvorum.cli.stdio import Console, Exit
from kvorum.client.errors import LeaseNotFound
from kvorum.client.tool_client import ToolClient
from kvorum.util.reporting import InvalidOption


class _RevokeRun(MultiWrite):
    verb = "revoked"
    noun = "lease"


def revoke_all(client: ToolClient, arguments: RevokeArguments, console: Console) -> Result:
    """Revoke the leases that the user has now. It can still grant new ones."""
    owner = str(arguments.owner)
    if arguments.request_id:
        raise InvalidOption("--request-id requires an ID, because each lease is a separate request")
    leases = [lease.id for lease in client.leases.list() if lease.owner == owner]
    if not leases:
        hint = "Run `kvorum lease list` to see the owners."
        raise CommandFailed(Exit.NOT_FOUND, f"user {printable(owner)} has no leases", hint=hint)
    run = _RevokeRun(arguments, console)
    deleted = 0
    with run.running(), progress(console, "revoking", len(leases)) as on_progress:
        for done, lease in enumerate(leases, 1):
            with suppress(LeaseNotFound), run.journal.sending():  # It may have ended meanwhile.
                deleted += client.leases.revoke(lease, message=arguments.message)
                run.journal.record()
            on_progress(done)
    revoked = run.journal.changes
    text = f"revoked {counted(revoked, 'lease')} of {owner}; deleted {counted(deleted, 'key')}"
    return Result({"owner": owner, "revoked": revoked, "deleted": deleted}, text, raw=deleted)
