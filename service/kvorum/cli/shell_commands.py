"""Commands that a message offers for copying, and that reach the cluster of the running one."""
# ruff: noqa: PLC0414  # Commands import the quoting functions from here.

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from kvorum.util.reporting import InvalidOption
from kvorum.util.shell import option as option
from kvorum.util.shell import positional as positional
from kvorum.util.shell import positionals
from kvorum.util.shell import shell_line as shell_line
from kvorum.util.text import ends_in_separator, prefix_end, printable


class Invocation(NamedTuple):
    """The running command's arguments, and those of them that select the cluster and the user."""

    argv: Sequence[str]
    connection_words: Sequence[str]

    def command(self, command: str, *words: str) -> str:
        """Quote a command that reaches the same cluster, as the same user, as the running one."""
        return shell_line(["kvorum", *command.split(), *self.connection_words, *words])

    def rollback(
        self,
        names: Sequence[str],
        bounds: Mapping[str, object],
        revision: int,
        *,
        fits: bool,
    ) -> str | None:
        """Return the command that rolls named keys, or else a range, back to a revision.

        ``fits`` says whether one transaction is enough. The result is None if a name has a NUL:
        an argument ends there, so the command would select another key.

        Scripts read the revision from the end of the command, so further options precede --to.
        """
        prefix = str(bounds.get("prefix", ""))
        if prefix_problem(prefix):
            bounds = _range_of(prefix)
        selection = _selection(bounds)
        if any("\0" in word for word in (*names, *selection)):
            return None
        if bounds == {"prefix": ""}:
            selection = ["--all"]
        options = [*selection, "--to", str(revision)]
        if not fits:
            options.append("--batched")
        return self.command("rollback", *positionals(*names, options=options))

    def revert(self, changeset: int) -> str:
        return shell_line(["kvorum", "revert", str(changeset), *self.connection_words])

    def pinned(self, cluster_uid: str) -> Invocation:
        """Keep the offered commands from running against another shell's cluster."""
        is_given = any(word.partition("=")[0] == "--cluster-uid" for word in self.connection_words)
        pinning = option("--cluster-uid", cluster_uid) if cluster_uid and not is_given else []
        return self._replace(connection_words=[*self.connection_words, *pinning])

    def with_message(self, message: str) -> Invocation:
        """Give the offered commands a changeset's message."""
        words = option("--message", message) if message else []
        return self._replace(connection_words=[*self.connection_words, *words])

    def repeated(self, *added: str) -> str:
        """Quote the running command, with further options."""
        options, rest = self._split()
        return shell_line(["kvorum", *options, *added, *rest])

    def without_flag(self, name: str) -> Invocation:
        options, rest = self._split()
        return self._replace(argv=[*(word for word in options if word != name), *rest])

    def without_option(self, name: str) -> Invocation:
        """Remove an option and its value."""
        options, rest = self._split()
        kept = []
        given = iter(options)
        for word in given:
            if word == name:
                next(given)  # its value
            elif not word.startswith(f"{name}="):
                kept.append(word)
        return self._replace(argv=[*kept, *rest])

    def _split(self) -> tuple[Sequence[str], Sequence[str]]:
        """Return the arguments before ``--``, and the others, none of which is an option."""
        end = self.argv.index("--") if "--" in self.argv else len(self.argv)
        return self.argv[:end], self.argv[end:]


def check_prefix(prefix: str | None) -> None:
    """Reject a pattern, or a prefix that ends within a name, before keys are changed or granted."""
    if not prefix:
        return
    if "*" in prefix:
        raise InvalidOption(pattern_problem(prefix, has_range=True))
    if problem := prefix_problem(prefix):
        as_range = shell_line(_selection(_range_of(prefix)))
        raise InvalidOption(f"{problem}. To select every key with that start, use {as_range}")


def prefix_problem(prefix: str) -> str:
    """Say why keys must not be changed or granted by this prefix, or return ""."""
    if "*" in prefix:
        return pattern_problem(prefix)
    if not prefix or ends_in_separator(prefix):
        return ""
    name = printable(prefix)
    return f"the prefix {name} also selects {name}-admin/: end it with a separator, as in {name}/"


def pattern_problem(prefix: str, *, has_range: bool = False) -> str:
    """Explain a prefix with ``*``. ``has_range`` says whether the command takes --start."""
    is_at_end = "*" not in prefix.rstrip("*")
    advice = "remove the *" if is_at_end else "give the text before the *, or each prefix in full"
    problem = f"{printable(prefix)} is a prefix, not a pattern: {advice}"
    if has_range:
        as_range = shell_line(_selection(_range_of(prefix)))
        return f"{problem}. If the keys contain the *, use {as_range}"
    return problem


def _range_of(prefix: str) -> dict[str, str]:
    end = prefix_end(prefix)
    return {"start": prefix} if end is None else {"start": prefix, "end": end}


def _selection(bounds: Mapping[str, object]) -> list[str]:
    return [word for name, key in bounds.items() for word in option(f"--{name}", str(key))]
