"""Commands that a message offers for copying, and that reach the cluster of the running one."""
# ruff: noqa: PLC0414  # Commands import the quoting functions from here.

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from kvorum.util.shell import option as option
from kvorum.util.shell import positional as positional
from kvorum.util.shell import positionals
from kvorum.util.shell import shell_line as shell_line


class Invocation(NamedTuple):
    """The running command's arguments, and those of them that select the cluster and the user."""

    argv: Sequence[str]
    connection_words: Sequence[str]
    options_with_values: Collection[str] = ()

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
        cluster_uid: str = "",
    ) -> str | None:
        """Return the command that rolls named keys, or else a range, back to a revision.

        ``fits`` says whether one transaction is enough. The result is None if a name has a NUL:
        an argument ends there, so the command would select another key.

        Scripts read the revision from the end of the command, so further options precede --to.
        """
        selection = [word for name, key in bounds.items() for word in option(f"--{name}", str(key))]
        if any("\0" in word for word in (*names, *selection)):
            return None
        if bounds == {"prefix": ""}:
            selection = ["--all"]
        options = [*selection, *self._pinning(cluster_uid), "--to", str(revision)]
        if not fits:
            options.append("--batched")
        return self.command("rollback", *positionals(*names, options=options))

    def import_undo(self, revision: int, cluster_uid: str) -> str:
        """Return the command that undoes the running import.

        It omits --type, because the shell that runs it may be unable to import that class.
        """
        pinning = self._pinning(cluster_uid)
        same = self.without_flag("--again").without_option("--type")
        if pinning:  # An empty value may have been given.
            same = same.without_option("--cluster-uid")
        return same.repeated("--undo", str(revision), *pinning)

    def pinned(self, cluster_uid: str) -> "Invocation":
        """Add a cluster's UID to the connection options of :meth:`command`."""
        return self._replace(connection_words=[*self.connection_words, *self._pinning(cluster_uid)])

    def _pinning(self, cluster_uid: str) -> list[str]:
        """Return the option that keeps a command from running against another shell's cluster."""
        is_given = any(word.partition("=")[0] == "--cluster-uid" for word in self.connection_words)
        return option("--cluster-uid", cluster_uid) if cluster_uid and not is_given else []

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

    def with_positional(self, old: str, new: str) -> "Invocation":
        """Replace the only positional argument."""
        argv = list(self.argv)
        # The search starts at the end, because the command's name can be the same word.
        for index in range(len(argv) - 1, 0, -1):
            if argv[index] == old and argv[index - 1] not in self.options_with_values:
                argv[index] = new
                break
        return self._replace(argv=argv)

    def _split(self) -> tuple[Sequence[str], Sequence[str]]:
        """Return the arguments before ``--``, and the others, none of which is an option."""
        end = self.argv.index("--") if "--" in self.argv else len(self.argv)
        return self.argv[:end], self.argv[end:]
