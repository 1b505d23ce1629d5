"""A ``*`` in the prefix of a command that only reads.

Keys may contain that character, so it is taken literally. If it then selects nothing, the user has
probably meant a wildcard, and an empty result would mislead a script.
"""

from contextlib import suppress

from kvorum.cli.shell_commands import pattern_problem
from kvorum.client.errors import PermissionDenied
from kvorum.client.tool_client import ToolClient
from kvorum.util.reporting import InvalidOption


def check_starred(
    client: ToolClient,
    prefix: str | None,
    *,
    revision: int | None = None,
    stale: bool = False,
    has_range: bool = False,
    reads_history: bool = False,
) -> None:
    """Raise ``InvalidOption`` if a prefix has a ``*``, and no key starts with it.

    ``has_range`` says whether the command takes --start. With ``reads_history``, a key that has
    been deleted counts too.
    """
    if not prefix or "*" not in prefix:
        return
    with suppress(PermissionDenied):  # The command reports it, or shows the part that it may read.
        if client.count(prefix=prefix, revision=revision or 0, stale=stale):
            return
        if reads_history and list(client.history(prefix=prefix, limit=1, keys_only=True)):
            return
        reject_starred(prefix, has_range=has_range)


def reject_starred(prefix: str, *, has_range: bool = False) -> None:
    """Raise ``InvalidOption`` if a prefix that has selected nothing has a ``*``."""
    if "*" in prefix:
        raise InvalidOption(f"nothing matches, and {pattern_problem(prefix, has_range=has_range)}")
