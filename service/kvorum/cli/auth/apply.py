"""`kvorum auth apply`, which makes users, roles and limits match a file of applications.

The whole plan is made before the first change. :mod:`kvorum.cli.auth.user_plan` plans the users.

A file can also declare retained prefixes. It only adds them and raises their limits, so applying an
older file, as a Helm rollback does, discards no history. It sets quotas to its sizes, and removes
none.
"""

from collections.abc import Callable, Mapping
from contextlib import nullcontext
from functools import partial
from pathlib import Path

from kvorum.cli.auth.applications import FILE_BYTES_MAX, Application, parse_applications
from kvorum.cli.auth.commands import UNENFORCED
from kvorum.cli.auth.user_plan import Planner, Readded, Step, check_limit
from kvorum.cli.changes.retention import Limits, budget_warnings, retained_prefixes
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import counted, json_block, printable
from kvorum.cli.parsers.auth import ApplyArguments
from kvorum.cli.parsers.retention import budget_bytes
from kvorum.cli.session import with_client
from kvorum.cli.stdio import Console
from kvorum.client.environment import read_secret
from kvorum.client.errors import InvalidRequest
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.conventions import (
    DECLARATIONS_MAX,
)
from kvorum.schemas.space import QUOTAS_MAX
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import read_at_most
from kvorum.util.shell import positionals
from kvorum.util.sizes import size_text

_PASSWORD_CHARACTERS_MIN = 12


class _ApplyRun(MultiWrite):
    verb = "made"
    noun = "change"

    def __init__(self, arguments: ApplyArguments, console: Console) -> None:
        super().__init__(arguments, console)
        self._made: list[str] = []
        self._readding: Readded | None = None

    def make(self, step: Step) -> None:
        self._readding = step.readded
        last = step.run
        if step.readded:
            with self.journal.sending():
                step.run()
                self.journal.record(0)
            last = step.readded.run
        with self.journal.sending():
            last()
            self.journal.record()
            self._made.append(step.text)
        self._readding = None

    def applied(self) -> str:
        if self._readding is None:
            return super().applied()
        return f"{super().applied()}, and began to recreate user {printable(self._readding.user)}"

    def finish_command(self) -> str:
        commands = [self.invocation.repeated()]
        if self._readding:
            for role in self._readding.other_roles:
                words = positionals(self._readding.user, role)
                commands.append(self.invocation.command("user grant", *words))
        return " && ".join(commands)

    def details(self) -> dict[str, object]:
        return {"changes": self._made}


def _quota_steps(client: ToolClient, wanted: Mapping[str, Application]) -> list[Step]:
    sizes = {prefix: size for each in wanted.values() for prefix, size in each.quota.items()}
    stored = {item.prefix: item.bytes_max for item in client.quotas.list()} if sizes else {}
    check_limit(len(stored.keys() | sizes.keys()), QUOTAS_MAX, "quotas")
    steps = []
    for prefix, size in sizes.items():
        bytes_max = budget_bytes(str(size))
        if stored.get(prefix) != bytes_max:
            former = f"{size_text(stored[prefix])} -> " if prefix in stored else ""
            text = f"{'~' if former else '+'} quota {prefix}: {former}{size_text(bytes_max)}"
            write = partial(client.quotas.set, prefix, bytes_max=bytes_max)
            steps.append(Step(text, write, check=partial(write, dry_run=True)))
    return steps


def _retention_steps(
    client: ToolClient, wanted: Mapping[str, Application], warn: Callable[[str], None]
) -> list[Step]:
    declared = [item for application in wanted.values() for item in application.retention.items()]
    stored = retained_prefixes(client) if declared else {}
    planned = {prefix: Limits.of(item) for prefix, item in stored.items()}
    steps = []
    for prefix, given in declared:
        present = planned.get(prefix)
        age_s, bytes_max = given.parse()
        if present is None:
            limits = Limits.of(None).with_given(age_s, bytes_max)
        else:
            limits = Limits(max(present.age_s, age_s or 0), max(present.bytes_max, bytes_max or 0))
        if limits != present:
            text = f"{'+' if present is None else '~'} retention {prefix}: {limits}"
            write = partial(limits.write, client, prefix, only_raise=True)
            steps.append(Step(text, write, check=partial(write, dry_run=True)))
            planned[prefix] = limits
    check_limit(len(planned), DECLARATIONS_MAX, "retained prefixes")
    if steps:
        for warning in budget_warnings(client, planned.values()):
            warn(f"warning: {warning}")
    return steps


@with_client
def run_apply(client: ToolClient, arguments: ApplyArguments, console: Console) -> None:
    console = console.outliving_reader()
    run = _ApplyRun(arguments, console)
    run.reads_stream = arguments.file == "-"
    file = Path(arguments.file)
    file_name, wanted = parse_applications(_read(arguments.file, console), file)
    deferred: list[str] = []  # A JSON error must be alone on stderr.
    warn = deferred.append if arguments.output == "json" else console.warn
    passwords = {
        name: _read_password(name, file.parent, application.password_file)
        for name, application in wanted.items()
        if application.password_file
    }
    with run.running(is_enabled=not arguments.dry_run):
        mode = client.users.mode().mode
        steps = Planner(client.users, wanted, file_name).plan(passwords)
        steps += _retention_steps(client, wanted, warn)
        steps += _quota_steps(client, wanted)
        if not arguments.remove_unlisted:
            _reject_removals(steps)
        for step in steps:
            step.check()
        for step in steps:
            if not arguments.dry_run:
                run.make(step)
            if arguments.output != "json":
                console.say(printable(step.text))
                console.flush()  # SIGKILL must not hide a change.
    if arguments.output == "json":
        changes = [step.text for step in steps]
        console.say(json_block({"changes": changes, "dryRun": arguments.dry_run}))
    elif arguments.output != "raw":
        done = "to make (dry run)" if arguments.dry_run else "made"
        console.say(
            f"{counted(len(wanted), 'application')}: {counted(len(steps), 'change')} {done}"
        )
    if mode != "on":
        deferred.append(f"kvorum: {UNENFORCED[mode]}")
    for warning in deferred:
        console.warn(warning)


def _read(file: str, console: Console) -> bytes:
    try:
        with nullcontext(console.stdin.buffer) if file == "-" else Path(file).open("rb") as stream:
            return read_at_most(stream, FILE_BYTES_MAX)
    except OSError as error:
        raise InvalidOption(f"{file} cannot be read: {error.strerror}") from error


def _reject_removals(steps: list[Step]) -> None:
    """Keep a copy of another team's file from removing that team's users, which has no undo."""
    if removed := ", ".join(step.removed_user for step in steps if step.removed_user):
        raise InvalidOption(
            f"this file would remove the users {printable(removed)} and their tokens, because a "
            "file with the same `name` has created them; nothing was changed",
            hint="If they are another file's, give this one its own `name`. To keep a user but "
            "stop managing it, apply the file once with `NAME: {existing: true}`. To remove them, "
            "add --remove-unlisted.",
        )


def _read_password(name: str, directory: Path, file: str) -> str:
    """Read an application's password. Errors omit ``file``, which may be the password itself."""
    path, shown = directory / file, f"the passwordFile of application {name}"
    try:
        password = read_secret(path, shown)
    except InvalidRequest as error:
        hint = f"A relative path starts at {directory.absolute()}."
        raise InvalidOption(str(error), hint=hint) from None
    if len(password) < _PASSWORD_CHARACTERS_MIN:
        raise InvalidOption(f"{shown} has fewer than {_PASSWORD_CHARACTERS_MIN} characters")
    return password
