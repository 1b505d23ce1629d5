"""The `retention` commands."""

import math
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from kvorum.bulk.history.mirror_copies import Copy, copies_of
from kvorum.cli.errors import CommandFailed
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import (
    Result,
    columns,
    counted,
    point_text,
    printable,
    printable_key,
    start_text,
)
from kvorum.cli.parsers.common import ClientArguments
from kvorum.cli.parsers.retention import (
    DEFAULT_AGE,
    DEFAULT_BYTES,
    UNLIMITED,
    ConfirmArguments,
    ForgetArguments,
    RemoveArguments,
    SetArguments,
    age_s,
    budget_bytes,
)
from kvorum.cli.session import with_client
from kvorum.cli.shell_commands import option, positional
from kvorum.cli.stdio import Console, Exit
from kvorum.client import Client, txn
from kvorum.client.model import RetainedPrefix, RetentionResult
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import calls
from kvorum.schemas.health_issues import large_budgets_warning
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.sizes import size_text

_UNITS_S = {"d": 86_400, "h": 3600, "min": 60, "s": 1}
_NONE_RETAINED = "no retained prefixes; only those that you may read are listed"
_OUTSIDE_THE_STORE = (
    "Past values can also remain in:\n"
    "  - mirrors' cache files. Delete those of stopped workers: a worker that starts from one can\n"
    "    put the value back into its release's copy.\n"
    "  - the results of recent reads, which GET /command/ID returns\n"
    "  - the nodes' logs and snapshots, and GET /cluster/log, which reads the log\n"
    "  - before-restore-N directories, backups and exports"
)


class Limits(NamedTuple):
    """The limits of a retained prefix. ``age_s`` is infinite without an age limit."""

    age_s: float
    bytes_max: int

    @classmethod
    def of(cls, present: RetainedPrefix | None) -> Limits:
        """Return the limits of a prefix, or the defaults if it is not retained."""
        if present is None:
            return cls(age_s(DEFAULT_AGE), budget_bytes(DEFAULT_BYTES))
        return cls(present.age_seconds_max or math.inf, present.bytes_max)

    def with_given(self, age_s: float | None, bytes_max: int | None) -> Limits:
        return Limits(age_s or self.age_s, bytes_max or self.bytes_max)

    def write(
        self, client: Client, prefix: str, *, dry_run: bool = False, only_raise: bool = False
    ) -> RetentionResult:
        return client.retention.set(
            prefix,
            bytes_max=self.bytes_max,
            age_s=None if math.isinf(self.age_s) else self.age_s,
            only_raise=only_raise,
            dry_run=dry_run,
        )

    @property
    def age_text(self) -> str:
        if math.isinf(self.age_s):
            return UNLIMITED
        unit = next(unit for unit, seconds in _UNITS_S.items() if self.age_s % seconds == 0)
        return f"{self.age_s // _UNITS_S[unit]:.0f}{unit}"

    def __str__(self) -> str:
        return f"age {self.age_text}, budget {size_text(self.bytes_max)}"


def retained_prefixes(client: Client) -> dict[str, RetainedPrefix]:
    return {item.prefix: item for item in client.retention.list()}


# --- Warnings --------------------------------------------------------------------------------


def budget_warnings(client: ToolClient, planned: Iterable[Limits]) -> list[str]:
    """Warn if the budgets of all prefixes, ``planned``, exceed half of the quota."""
    reserved_bytes = sum(limits.bytes_max for limits in planned)
    quota_bytes = client.executor.run(calls.node_status()).store["quotaBytes"]
    warning = large_budgets_warning(reserved_bytes, quota_bytes)
    return [warning] if warning else []


# --- Previews --------------------------------------------------------------------------------


def _discarded(preview: RetentionResult) -> list[str]:
    """Describe the retained changes that a dry run would lose, if there are any."""
    lost = preview.discards
    retention = preview.retention
    if lost is None or retention is None or not lost.changes:
        return []
    until = point_text(lost.until_revision, lost.until_time_ms)
    changes = f"{lost.changes} of {counted(retention.changes, 'retained change')}"
    size = size_text(lost.size_bytes)
    return [f"{changes} of {printable(retention.prefix)} ({size}), up to {until}"]


def _confirm(losses: Sequence[str], arguments: ConfirmArguments, console: Console) -> None:
    """Show what will be lost, and ask unless --yes is given. Raises ``ToolError`` if refused."""
    if not losses:
        return
    asks = not (arguments.yes or arguments.dry_run)
    if asks and not console.stdin.isatty():
        raise InvalidOption(
            f"this would discard {', and '.join(losses)}. Nothing was changed",
            hint="It cannot be undone. To confirm it without a terminal, add --yes.",
        )
    if asks or arguments.output not in ("json", "raw"):
        say = console.warn if asks else console.log
        say("This discards, and cannot be undone:")
        for loss in losses:
            say(f"  - {loss}")
    if asks and not console.confirm("Continue? [y/N]"):
        raise ToolError("nothing was changed")


def _fields(
    result: RetentionResult, preview: RetentionResult, arguments: ConfirmArguments
) -> dict[str, object]:
    return {
        "retention": result.retention,
        "discards": preview.discards,
        "revision": result.revision,
        "dryRun": arguments.dry_run,
    }


# --- Commands --------------------------------------------------------------------------------


@with_client
def run_set(client: ToolClient, arguments: SetArguments, console: Console) -> Result:
    prefix = arguments.prefix
    name = printable(prefix)
    planned = {item.prefix: Limits.of(item) for item in retained_prefixes(client).values()}
    limits = planned.get(prefix, Limits.of(None)).with_given(arguments.age, arguments.bytes)
    planned[prefix] = limits
    preview = limits.write(client, prefix, dry_run=True)
    warnings = budget_warnings(client, planned.values())
    if arguments.output != "json":
        for warning in warnings:
            console.warn(f"warning: {warning}")
    _confirm(_discarded(preview), arguments, console)
    if arguments.dry_run:
        result = preview
        text = f"would keep the history of {name}: {limits}"
    else:
        result = limits.write(client, prefix)
        assert result.retention is not None
        text = f"keeping the history of {name} since {start_text(result.retention)}: {limits}"
    fields = _fields(result, preview, arguments) | {"warnings": warnings}
    return Result(fields, text, raw=name)


@with_client
def run_list(client: Client, _arguments: ClientArguments, _console: Console) -> Result:
    items = client.retention.list()
    rows = [("PREFIX", "AGE", "BUDGET", "USED", "CHANGES", "SINCE", "START"), *map(_row, items)]
    text = "\n".join(columns(rows)) if items else _NONE_RETAINED
    raw = "\n".join(printable(item.prefix) for item in items)
    return Result({"items": items}, text, raw=raw)


def _row(item: RetainedPrefix) -> tuple[str, ...]:
    sizes = size_text(item.bytes_max), size_text(item.size_bytes), str(item.changes)
    prefix = printable_key(item.prefix)
    return prefix, Limits.of(item).age_text, *sizes, start_text(item), item.start_reason


@with_client
def run_remove(client: Client, arguments: RemoveArguments, console: Console) -> Result:
    prefix = arguments.prefix
    name = printable(prefix)
    preview = client.retention.remove(prefix, dry_run=True)
    _confirm(_discarded(preview), arguments, console)
    result = preview if arguments.dry_run else client.retention.remove(prefix)
    text = f"{'would stop' if arguments.dry_run else 'stopped'} keeping the history of {name}"
    fields = _fields(result, preview, arguments)
    return Result(fields, text, raw=name)


class _ForgetRun(MultiWrite):
    """An erasure. It is one write, but only its output says where copies remain."""

    verb = "erased the past values of"

    def finish_command(self) -> str:
        # If the key is deleted and its history was erased, nothing shows that it ever existed.
        added = ["--force"] if self.journal.may_have_changed else []
        return self.invocation.repeated(*added)


@with_client
def run_forget(client: Client, arguments: ForgetArguments, console: Console) -> Result:
    key = arguments.key
    name = printable(key)
    preview = client.retention.forget(key, dry_run=True)
    exists = client.txn(when=txn.key(key).exists).succeeded
    last = next(client.history(key, limit=1, keys_only=True), None)
    if not (exists or last or arguments.force):
        _check_is_known(client, key)
    losses = _discarded(preview)
    if preview.discarded_revisions:
        revisions = counted(preview.discarded_revisions, "revision")
        losses.append(f"the shared history, which watches and reads at a revision use: {revisions}")
    if last is not None:
        losses.append(f"the history of the key's top-level folder up to revision {last.revision}")
    _confirm(losses, arguments, console)
    # A copy that a mirror replaces after the erasure leaves its value in the new history.
    copies = copies_of(client, key)
    result = preview
    if not arguments.dry_run:
        run = _ForgetRun(arguments, console)
        with run.running():
            with run.journal.sending():
                result = client.retention.forget(key)
                run.journal.record()
            if all(copy.is_current for copy in copies):  # The key may have changed meanwhile.
                copies = copies_of(client, key)
    stale = [copy for copy in copies if not copy.is_current]
    deletion = _deletion(stale, arguments, key_exists=exists)
    verb = "would erase" if arguments.dry_run else "erased"
    lines = [f"{verb} the past values of {name}{', but not from all copies' if stale else ''}"]
    if exists:
        lines.append("Its current value is kept. If that has leaked, replace it and repeat this.")
    lines += dict.fromkeys(map(_copy_line, sorted(copies, key=lambda copy: not copy.is_current)))
    if stale:
        lines.append("  If its mirror still runs, make the settings valid for it, and repeat this.")
        lines.append(f"  Otherwise, delete the copies with a past value: {deletion}")
    fields = _fields(result, preview, arguments) | {
        "compactedRevision": result.compacted_revision,
        "discardedRevisions": preview.discarded_revisions,
        "copies": [_copy_fields(copy, deletion) for copy in copies],
    }
    text = "\n".join([*lines, _OUTSIDE_THE_STORE])
    return Result(fields, text, code=Exit.FAILED) if stale else Result(fields, text, raw=name)


def _check_is_known(client: Client, key: str) -> None:
    """Fail unless a mirror's copy has a key that neither the store nor its history has.

    With a misspelt name, the command would compact the store, and leave the retained secret.
    """
    if copies_of(client, key):
        return
    advice = "Give one key, not a prefix." if key.endswith(("/", "*")) else "Check its name."
    raise CommandFailed(
        Exit.NOT_FOUND,
        f"{printable(key)} does not exist, and has no past values. Nothing was changed",
        hint=f"{advice} If you have deleted a copy of it, add --force to erase that too.",
    )


def _deletion(copies: Iterable[Copy], arguments: ForgetArguments, *, key_exists: bool) -> str:
    """Return the commands that delete some copies, and then erase them from the history."""
    command = arguments.invocation.command
    deletes = [command("del", *option("--prefix", copy.folder)) for copy in copies]
    options = [] if key_exists else ["--force"]  # A copy may be the last trace of the key.
    options += ["--yes"] if arguments.yes else []
    return " && ".join([*deletes, command("retention forget", *positional(arguments.key, options))])


def _copy_line(copy: Copy) -> str:
    owner = printable(f"{copy.application} {copy.release}")
    value = "has the current value" if copy.is_current else "keeps a past value"
    return f"A copy of {owner} {value}."


def _copy_fields(copy: Copy, deletion: str) -> dict[str, object]:
    return {
        "application": copy.application,
        "release": copy.release,
        "prefix": copy.folder,
        "isCurrent": copy.is_current,
        "delete": None if copy.is_current else deletion,
    }
