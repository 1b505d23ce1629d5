"""The `quota` commands."""

from kvorum.cli.output import Result, columns, printable, printable_key
from kvorum.cli.parsers.common import ClientArguments
from kvorum.cli.parsers.quotas import RemoveArguments, SetArguments
from kvorum.cli.session import with_client
from kvorum.cli.shell_commands import prefix_problem
from kvorum.cli.stdio import Console
from kvorum.client import Client
from kvorum.client.model import PrefixQuota
from kvorum.util.reporting import InvalidOption
from kvorum.util.sizes import size_text

_NONE = "no quotas; only those of prefixes that you may read are listed"


@with_client
def run_set(client: Client, arguments: SetArguments, _console: Console) -> Result:
    prefix, name = arguments.prefix, printable(arguments.prefix)
    if problem := prefix_problem(prefix):
        raise InvalidOption(problem)
    quota = client.quotas.set(prefix, bytes_max=arguments.bytes, dry_run=arguments.dry_run)
    verb = "would limit" if arguments.dry_run else "limited"
    text = f"{verb} {name} to {size_text(arguments.bytes)}"
    if quota is not None and not quota.is_counting:
        text += f"; {_uses(quota, arguments.bytes)}"
    return Result({"quota": quota, "dryRun": arguments.dry_run}, text, raw=name)


def _uses(quota: PrefixQuota, bytes_max: int) -> str:
    """Describe the sizes of a prefix's keys and locks, and what a quota below them means."""
    text = f"it has {size_text(quota.size_bytes)}"
    if quota.size_bytes > bytes_max:
        text += ", so it cannot grow until keys are deleted"
    if quota.lock_bytes:
        text += f"; its locks and elections have {size_text(quota.lock_bytes)}"
        if quota.lock_bytes > bytes_max:
            text += ", so new ones are rejected"
    return text


@with_client
def run_list(client: Client, _arguments: ClientArguments, _console: Console) -> Result:
    items = client.quotas.list()
    rows = [("PREFIX", "QUOTA", "USED", "SHARE", "KEYS", "LOCKS"), *map(_row, items)]
    text = "\n".join(columns(rows)) if items else _NONE
    return Result({"items": items}, text, raw="\n".join(printable(item.prefix) for item in items))


def _row(item: PrefixQuota) -> tuple[str, ...]:
    share = "counting" if item.is_counting else f"{item.size_bytes * 100 // item.bytes_max} %"
    sizes = size_text(item.bytes_max), size_text(item.size_bytes)
    return printable_key(item.prefix), *sizes, share, str(item.keys), _locks(item)


def _locks(item: PrefixQuota) -> str:
    if item.lock_bytes is None:
        return "-"
    return f"{size_text(item.lock_bytes)} ({item.lock_bytes * 100 // item.bytes_max} %)"


@with_client
def run_remove(client: Client, arguments: RemoveArguments, _console: Console) -> Result:
    name = printable(arguments.prefix)
    client.quotas.remove(arguments.prefix, dry_run=arguments.dry_run)
    text = f"{'would remove' if arguments.dry_run else 'removed'} the quota of {name}"
    return Result({"quota": None, "dryRun": arguments.dry_run}, text, raw=name)
