"""What a restore reports about the prefixes that retain their history."""

from collections.abc import Iterable, Iterator

from kvorum.mvcc.types import Declaration
from kvorum.restore.load import Backup
from kvorum.schemas.retention import set_command
from kvorum.util.shell import shell_line
from kvorum.util.sizes import duration_text, size_text
from kvorum.util.text import printable


def describe_declarations(backup: Backup) -> Iterator[str]:
    """Say which declarations a restore keeps, and whether they may be older than its keys."""
    if declarations := backup.machine.declarations:
        names = ", ".join(map(_with_limits, declarations))
        yield f"These prefixes retain their history, which starts empty: {names}."
    if backup.full_revision is not None:
        state = "Retention is" if declarations else "No prefix retains its history,"
        yield (
            f"{state} as in the full backup at revision {backup.full_revision}. "
            "Repeat any later `kvorum retention set` or `remove`."
        )


def lost_declarations(backup: Backup, replaced: Iterable[Declaration]) -> Iterator[str]:
    """Warn about each declaration of the replaced data that the backup lacks or has otherwise."""
    kept = backup.machine.declarations
    for declaration in replaced:
        if declaration not in kept:
            prefix = _name(declaration)
            age = f"{declaration.age_s_max}s" if declaration.age_s_max else "unlimited"
            limits = ["--age", age, "--bytes", str(declaration.bytes_max)]
            command = set_command(declaration.prefix.decode(errors="surrogateescape"), limits)
            yield (
                f"the backup lacks the replaced data's retention of {prefix}. Once the cluster "
                f"runs, declare it again: {shell_line(command)}"
            )


def _name(declaration: Declaration) -> str:
    return printable(declaration.prefix.decode(errors="backslashreplace"))


def _with_limits(declaration: Declaration) -> str:
    age = duration_text(declaration.age_s_max) if declaration.age_s_max else "any age"
    return f"{_name(declaration)} ({age}, {size_text(declaration.bytes_max)})"
