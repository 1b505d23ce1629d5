"""The entry point of the `kvorum` command.

All kvorum modules are imported lazily, within :func:`main`, so that Ctrl-C during start-up exits
cleanly instead of printing a traceback.
"""

import gc
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress

lazy from kvorum.app.signals import install_early_sighup_handler
lazy from kvorum.cli.arguments import parse
lazy from kvorum.cli.errors import report_failure
lazy from kvorum.cli.parsers.common import CommandArguments, JsonParser, load, parser_class
lazy from kvorum.cli.startup import tuned_for
lazy from kvorum.cli.stdio import Console, Exit, Unprintable, process_console, report_unprintable
lazy from kvorum.util.reporting import ToolError
lazy from kvorum.version import full_version


def main(argv: Sequence[str] | None = None) -> int:
    """Run the command line and return its exit code (see :class:`kvorum.cli.stdio.Exit`).

    A command that is stopped by a signal exits with 128 plus the signal number.
    """
    try:
        if argv is not None:  # The caller is a program of its own, whose interpreter is left alone.
            return _reported(argv)
        with tuned_for(sys.argv[1:]):
            return _reported(None)
    except KeyboardInterrupt as interrupt:
        return getattr(interrupt, "code", Exit.INTERRUPTED)
    except ModuleNotFoundError as missing:
        # kvorum-client has the code of all commands, but not the server's dependencies.
        console = process_console()
        console.warn(
            f"kvorum: this command needs the full kvorum package (module {missing.name} is "
            "missing). See docs/getting-started/install.md in the kvorum repository."
        )
        console.settle()
        return Exit.FAILED


def _reported(argv: Sequence[str] | None) -> int:
    """Run the command, and report output errors."""
    console = process_console()
    try:
        return _run(argv, console)
    except BrokenPipeError:  # the reader has exited, as in `kvorum ls | head`
        return Exit.DONE
    except Unprintable as error:
        return report_unprintable(error, console)
    finally:
        console.settle()


def _run(argv: Sequence[str] | None, console: Console) -> int:
    """Parse and run the command, then flush its output so that a write error can be reported."""
    words = sys.argv[1:] if argv is None else argv
    if words and words[0] == "serve":  # first, because loading the parser takes 0.2 s
        install_early_sighup_handler()
    try:
        if list(words) in (["--version"], ["version"]):  # These need no parser.
            return run_version(None, console)
        with _exempt_from_gc() if argv is None else nullcontext():
            arguments = parse(argv, os.environ)
            run = load(arguments.run)
        code = run(arguments, console)
    except OSError as error:  # even `Path.exists` raises, for a name that is too long or forbidden
        if error.filename is None:
            raise
        as_json = parser_class(words) is JsonParser
        code = report_failure(
            ToolError(f"{error.filename}: {error.strerror}"), console, as_json=as_json
        )
    finally:
        with suppress(BrokenPipeError):  # the reader has exited
            console.flush()
    return code


@contextmanager
def _exempt_from_gc() -> Iterator[None]:
    """Keep the garbage collector from scanning what the block imports, now and at exit."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        if was_enabled:
            gc.enable()


def run_version(_arguments: CommandArguments | None, console: Console) -> int:
    console.say(f"kvorum {full_version()}")
    return Exit.DONE


if __name__ == "__main__":
    sys.exit(main())
