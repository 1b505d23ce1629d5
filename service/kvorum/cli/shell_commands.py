"""Commands that a message offers for copying, and that reach the cluster of the running one."""
# ruff: noqa: PLC0414  # Commands import the quoting functions from here.

from collections.abc import Sequence
from typing import NamedTuple

from kvorum.util.shell import option as option
from kvorum.util.shell import positional as positional
from kvorum.util.shell import shell_line as shell_line


class Invocation(NamedTuple):
    """The running command's arguments, and those of them that select the cluster and the user."""

    argv: Sequence[str]
    connection_words: Sequence[str]

    def command(self, command: str, *words: str) -> str:
        """Quote a command that reaches the same cluster, as the same user, as the running one."""
        return shell_line(["kvorum", *command.split(), *self.connection_words, *words])

    def rollback(
        self, name: str, revision: int, *, is_prefix: bool, fits: bool = True
    ) -> str | None:
        """Return the command that rolls a key or a prefix back to a revision.

        ``fits`` says whether one transaction is enough. The result is None if the name has a NUL:
        an argument ends there, so the command would select another key.
        """
        if "\0" in name:
            return None
        options = ["--to", str(revision)] if fits else ["--to", str(revision), "--batched"]
        if not is_prefix:
            return self.command("rollback", *positional(name, options))
        selection = option("--prefix", name) if name else ["--all"]
        return self.command("rollback", *selection, *options)

    def repeated(self, *added: str) -> str:
        """Quote the running command, with further options."""
        options, rest = self._split()
        return shell_line(["kvorum", *options, *added, *rest])

    def without_flag(self, name: str) -> "Invocation":
        options, rest = self._split()
        return self._replace(argv=[*(word for word in options if word != name), *rest])

    def without_option(self, name: str) -> "Invocation":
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
