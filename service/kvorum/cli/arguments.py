"""The top-level argument parser, and the `help` and `completion` commands."""

import sys
from argparse import (
    Action,
    ArgumentParser,
    Namespace,
    RawDescriptionHelpFormatter,
    _SubParsersAction,
)
from collections.abc import Iterable, Iterator, Mapping, Sequence
from importlib import import_module
from typing import Any, cast

lazy import shtab  # not in kvorum-client

from kvorum.cli.credentials import Connection, ConnectionOptions
from kvorum.cli.declarations import Argument, repeated
from kvorum.cli.parsers.common import (
    CommandArguments,
    CommandParser,
    Commands,
    add_connection_options,
    parser_class,
)
from kvorum.cli.shell_commands import Invocation
from kvorum.cli.startup import command_of
from kvorum.cli.stdio import EXIT_CODES, Console, Exit
from kvorum.client.errors import InvalidRequest
from kvorum.util.shell import option
lazy from kvorum.cli.parsers.changes import ImportArguments, is_cluster_optional

TOPICS = {
    "Keys": (
        "get",
        "put",
        "del",
        "cas",
        "increment",
        "ls",
        "du",
        "quota",
        "txn",
        "watch",
        "compact",
    ),
    "History": ("history", "revert", "rollback", "retention"),
    "Leases and locks": ("lease", "lock", "locks", "elect", "register"),
    "Import and export": ("import", "export", "mirror", "mirrors"),
    "Authentication": ("login", "logout", "whoami", "auth", "user", "role", "token"),
    "Cluster": ("status", "top", "check", "selftest", "member", "transfer"),
    "Backup and recovery": ("snapshot", "backup", "recover"),
    "Running nodes": ("serve", "dev", "variables", "certs"),
    "Other": ("completion", "help", "version"),
    "For charts and diagnosis": ("rollout", "wal-dump"),
}
"""The commands of each section of `kvorum --help`, in order."""
NEEDS_SERVER_PACKAGE = frozenset(
    (*TOPICS["Backup and recovery"], *TOPICS["Running nodes"], "check", "completion", "wal-dump")
)
"""Commands that do not run with only kvorum-client installed."""

EXAMPLES = """\
examples:
  kvorum serve                         start a single node
  kvorum put greeting hello            set a key
  kvorum get greeting                  print its value
  kvorum ls config/ -o json            list keys as JSON
  kvorum watch --prefix config/        print changes as they happen
  kvorum lock backup -- ./backup.sh    run a command while holding a lock
  kvorum import settings.env           import keys from a file
  kvorum help put                      show the options of a command

"""


HELP = """\
Show help for a command. Same as `kvorum COMMAND --help`.

examples:
  kvorum help put
  kvorum help lease grant
"""

COMPLETION = """\
Print a shell completion script.

examples:
  source <(kvorum completion bash)                            # this shell
  kvorum completion bash > ~/.local/share/bash-completion/completions/kvorum
  kvorum completion zsh > ~/.zfunc/_kvorum                    # a directory in fpath
  kvorum completion tcsh > ~/.kvorum.tcsh                     # and source it in ~/.tcshrc
"""

VERSION = """\
Show the kvorum version. Same as `kvorum --version`.

examples:
  kvorum version
"""

_PARSER_MODULES = {
    "Keys": ("keys", "quotas"),
    "History": ("changes", "retention"),
    "Leases and locks": ("leases",),
    "Import and export": ("changes", "mirror", "instances"),
    "Authentication": ("auth",),
    "Cluster": ("cluster",),
    "Backup and recovery": ("backups",),
    "Running nodes": ("node", "auth"),
    "Other": (),
    "For charts and diagnosis": ("rollouts", "node"),
}
"""The modules of :mod:`kvorum.cli.parsers` that declare each topic's commands."""

RUN_VERSION = ".main:run_version"
_SIGNING_IN = frozenset(("login", "logout"))

COMMANDS = Commands()


@COMMANDS.add(
    "completion", "print a shell completion script", COMPLETION, ".arguments:run_completion"
)
class CompletionArguments(CommandArguments):
    shell = Argument[str]("", None, choices=("bash", "zsh", "tcsh"))


@COMMANDS.add("help", "show help for a command", HELP, ".arguments:run_help")
class HelpArguments(CommandArguments):
    words = repeated("COMMAND")


COMMANDS.add("version", "show the version", VERSION, RUN_VERSION, arguments=CommandArguments)


class _TopicFormatter(RawDescriptionHelpFormatter):
    """A help formatter that lists the commands by topic."""

    def _format_action(self, action: Action) -> str:
        if not isinstance(action, _SubParsersAction):
            return super()._format_action(action)
        subactions = action._get_subactions()  # noqa: SLF001  # argparse has no public accessor
        summaries = {command.dest: command.help for command in subactions}
        lines = []
        for topic, names in TOPICS.items():
            lines.append(f"  {topic}")
            for name in names:
                marked = f"{name} *" if name in NEEDS_SERVER_PACKAGE else name
                lines.append(f"    {marked:<14}{summaries[name]}")
            lines.append("")
        return "\n".join([*lines, "  * not available in the client-only package, kvorum-client\n"])


def _declarations(topics: Iterable[str]) -> Iterator[Commands]:
    """Import the modules that declare the commands of these topics, one at a time."""
    for name in dict.fromkeys(name for topic in topics for name in _PARSER_MODULES[topic]):
        yield import_module(f"kvorum.cli.parsers.{name}").COMMANDS
    yield COMMANDS


def make_parser(kind: type[CommandParser] = CommandParser) -> ArgumentParser:
    """Build the parser for the whole command line."""
    parser, subparsers = _top_level_parser(kind)
    for commands in _declarations(TOPICS):
        commands.build_each(subparsers, commands.entries)
    return parser


def _parser_for(words: Sequence[str]) -> ArgumentParser:
    """Build a parser for the command that ``words`` name, or else for all commands.

    Building all commands takes longer than a request.
    """
    kind, name = parser_class(words), command_of(words)
    for commands in _declarations(topic for topic, names in TOPICS.items() if name in names):
        if name in commands.entries:
            parser, subparsers = _top_level_parser(kind)
            commands.build_each(subparsers, [name])
            return parser
    return make_parser(kind)


def _top_level_parser(kind: type[CommandParser]) -> tuple[ArgumentParser, _SubParsersAction[Any]]:
    parser = kind(
        prog="kvorum",
        usage="%(prog)s [options] COMMAND ...",
        description="A Raft-replicated key-value store.",
        epilog=EXAMPLES + EXIT_CODES,
        formatter_class=_TopicFormatter,
    )
    parser.add_argument("--version", action="store_true", help="show the version and exit")
    subparsers = parser.add_subparsers(
        title="commands", metavar="COMMAND", dest="command", prog=parser.prog
    )
    add_connection_options(parser, None)
    parser.set_defaults(needs_cluster=False, request_id=None, message="", keep_rejected=False)
    return parser, subparsers


def run_help(arguments: HelpArguments, _console: Console) -> int:
    """Print the help of a command and exit the process, as `--help` does."""
    make_parser().parse_args([*arguments.words, "--help"])
    return Exit.DONE


def parse(argv: Sequence[str] | None, environ: Mapping[str, str]) -> Namespace:
    """Parse the command line, or exit with code 2 if it is invalid.

    The ``run`` attribute names the command's function (see :func:`kvorum.cli.parsers.common.load`).
    ``connection`` and ``invocation`` hold what is derived from the options and the environment.
    """
    words = sys.argv[1:] if argv is None else argv
    parser = _parser_for(words)
    arguments = parser.parse_args(argv)
    if arguments.version:
        arguments.run = RUN_VERSION
    elif arguments.command is None:
        if arguments.output == "json":
            parser.error("a COMMAND is required")
        parser.print_help(sys.stderr)
        parser.exit(Exit.USAGE, "\nkvorum: a COMMAND is required\n")
    given, connection = cast("ConnectionOptions", arguments), None
    if arguments.needs_cluster:
        is_signing_in = arguments.command in _SIGNING_IN
        is_optional = arguments.command == "import" and is_cluster_optional(
            cast("ImportArguments", arguments)
        )
        try:
            connection = Connection.of(
                given, environ, is_signing_in=is_signing_in, is_optional=is_optional
            )
        except InvalidRequest as error:
            parser.error(str(error))
    invocation = Invocation(words, _connection_words(given))
    return Namespace(**vars(arguments), connection=connection, invocation=invocation)


def _connection_words(arguments: ConnectionOptions) -> list[str]:
    """Return the given options that select a cluster and a user, for commands in messages."""
    options = {
        "--endpoint": ",".join(arguments.endpoint or ()),
        "--cluster-uid": arguments.cluster_uid,
        "--cacert": arguments.cacert,
        "--cert": arguments.cert_file,
        "--key": arguments.key_file,
        "--user": arguments.as_user,
        "--token-file": arguments.token_file,
    }
    return [word for name, value in options.items() if value for word in option(name, value)]


def run_completion(arguments: CompletionArguments, console: Console) -> int:
    """Print a shell completion script generated from the argument parser."""
    completers = {"FILE": shtab.FILE, "DIR": shtab.DIRECTORY, "DATA_DIR": shtab.DIRECTORY}
    parser = make_parser()
    for action in _actions(parser):
        if isinstance(action.metavar, str) and action.metavar in completers:
            vars(action)["complete"] = completers[action.metavar]
    console.say(shtab.complete(parser, shell=arguments.shell))
    return Exit.DONE


def _actions(parser: ArgumentParser) -> Iterator[Action]:
    """Yield the actions of a parser and of all its subparsers."""
    for action in parser._actions:  # noqa: SLF001  # argparse has no public list of them
        yield action
        if isinstance(action, _SubParsersAction):
            for child in action.choices.values():
                yield from _actions(child)
