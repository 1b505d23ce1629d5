"""The `kvorum` command: arguments in, exit code out.

What a command needs is imported when it is chosen, so that `--help` stays quick. What all need
takes a while, too: it is imported where Ctrl-C is expected.
"""

import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from argparse import Namespace

    from kvorum.cli.console import Console


def main(argv: Sequence[str] | None = None) -> int:
    """Exit code, as :class:`kvorum.cli.console.Exit` and `kvorum --help` list them.

    A command ended by Ctrl-C exits with INTERRUPTED, by another signal with 128 + its number.
    """
    try:
        return _reported(argv)
    except KeyboardInterrupt as interrupt:
        from kvorum.cli.console import Exit

        return getattr(interrupt, "code", Exit.INTERRUPTED)


def _reported(argv: Sequence[str] | None) -> int:
    """The exit code; what no command expects is told here."""
    from kvorum.cli.console import Exit, Unprintable, console_of_process, tell_unprintable

    console = console_of_process()
    try:
        return _run(argv, console)
    except BrokenPipeError:  # as `kvorum ls | head`: nobody reads on
        return Exit.DONE
    except Unprintable as error:
        return tell_unprintable(error, console)
    except ModuleNotFoundError as missing:
        # The client alone has all commands, but not what those of a node run with.
        console.warn(
            f"kvorum: this command needs more than is installed here ({missing.name} is missing): "
            "install the whole kvorum from its repository, see docs/install.md there"
        )
        return Exit.FAILED
    finally:
        console.settle()


def _run(argv: Sequence[str] | None, console: "Console") -> int:
    """What it printed has left when it ends: afterwards nobody could tell that it failed."""
    from kvorum.cli.arguments import parse
    from kvorum.cli.parsers.common import load

    try:
        arguments = parse(argv, os.environ)
        code = load(arguments.run)(arguments, console)
    finally:
        with suppress(BrokenPipeError):  # whoever read it has what he wanted
            console.flush()
    return code


def run_version(_arguments: "Namespace", console: "Console") -> int:
    from importlib.metadata import PackageNotFoundError, version

    from kvorum.cli.console import Exit

    try:
        console.say(f"kvorum {version('kvorum')}")
    except PackageNotFoundError:
        console.say(f"kvorum {version('kvorum-client')}")
    return Exit.DONE


if __name__ == "__main__":
    sys.exit(main())
