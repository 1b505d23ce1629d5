"""The arguments of the `kvorum` command, and its help."""

import sys
from argparse import (
    Action,
    ArgumentParser,
    ArgumentTypeError,
    Namespace,
    RawDescriptionHelpFormatter,
    _SubParsersAction,
)
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from kvorum.cli.console import EXIT_CODES, Console, Exit
from kvorum.cli.credentials import add_credentials, own_socket
from kvorum.cli.parsers import cluster, data, node
from kvorum.cli.parsers.common import (
    DEFAULT_ENDPOINT,
    CommandParser,
    Commands,
    add_asking_options,
    add_command,
    endpoints,
    parser_class,
)

# --- arguments

GROUPS = (
    data.add_key_commands,
    data.add_lease_commands,
    data.add_file_commands,
    cluster.add_auth_commands,
    cluster.add_member_commands,
    cluster.add_rollout_commands,
    cluster.add_health_commands,
    cluster.add_selftest_command,
    node.add_snapshot_commands,
    node.add_backup_command,
    node.add_node_commands,
    node.add_certs_command,
)
"""In the order of the help."""

EXAMPLES = """\
examples:
  kvorum serve                         start a node here
  kvorum put greeting hello            set a key
  kvorum get greeting                  print its value
  kvorum ls config/ -o json            list keys, for a program
  kvorum watch --prefix config/        print changes as they happen
  kvorum lock backup -- ./backup.sh    run a command while holding a lock
  kvorum import settings.env           put every key of a file
  kvorum member list                   who belongs to the cluster

"""


HELP = """\
Show the help of a command, as `kvorum COMMAND --help` does.

examples:
  kvorum help put
  kvorum help lease grant
"""

VERSION = """\
Show the version of this program, as `kvorum --version` does.

examples:
  kvorum version
"""

RUN_VERSION = ".main:run_version"


def make_parser(kind: type[CommandParser] = CommandParser) -> ArgumentParser:
    """The parser of the whole command line."""
    parser = kind(
        prog="kvorum",
        description="A Raft-replicated key-value store.",
        epilog=EXAMPLES + EXIT_CODES,
        formatter_class=RawDescriptionHelpFormatter,
    )
    parser.add_argument("--version", action="store_true", help="show the version and exit")
    add_asking_options(parser, default=None)
    commands = parser.add_subparsers(dest="command", metavar="COMMAND")
    for group in GROUPS:
        group(commands)
    _add_help_and_version(commands)
    return parser


def _add_help_and_version(commands: Commands) -> None:
    shown = add_command(
        commands, "help", "show the help of a command", HELP, run=".arguments:run_help"
    )
    shown.add_argument("words", nargs="*", metavar="COMMAND")
    add_command(commands, "version", "show the version", VERSION, run=RUN_VERSION)


def run_help(arguments: Namespace, _console: Console) -> int:
    """Ends the process, as `--help` does."""
    make_parser().parse_args([*arguments.words, "--help"])
    return Exit.DONE


def parse(argv: Sequence[str] | None, environ: Mapping[str, str]) -> Namespace:
    """Arguments; exits with 2 if they make no sense.

    ``run`` names the code of the command (:func:`kvorum.cli.parsers.common.load`).
    """
    parser = make_parser(parser_class(sys.argv[1:] if argv is None else argv))
    arguments = parser.parse_args(argv)
    if arguments.version:
        arguments.run = RUN_VERSION
    elif arguments.command is None:
        if arguments.output == "json":
            parser.error("name a COMMAND")
        parser.print_help(sys.stderr)
        parser.exit(Exit.USAGE, "\nkvorum: name a COMMAND\n")
    if getattr(arguments, "asks", False):
        _add_cluster(arguments, environ, parser)
    return arguments


def _add_cluster(arguments: Namespace, environ: Mapping[str, str], parser: ArgumentParser) -> None:
    """What no option says of the cluster and of the user comes from ``environ``."""
    is_named = arguments.endpoint is not None
    if not is_named:
        is_plural = not environ.get("KVORUM_ENDPOINT") and environ.get("KVORUM_ENDPOINTS")
        variable = "KVORUM_ENDPOINTS" if is_plural else "KVORUM_ENDPOINT"
        try:
            arguments.endpoint = endpoints(environ.get(variable) or DEFAULT_ENDPOINT)
        except ArgumentTypeError as error:
            parser.error(f"{variable}: {error}")
    arguments.is_by_certificate = arguments.cert_file is not None
    _add_files(arguments, environ)
    add_credentials(arguments, environ)
    if not is_named and (socket := own_socket(arguments, environ)):
        arguments.endpoint, arguments.socket_file = (DEFAULT_ENDPOINT,), socket


def _add_files(arguments: Namespace, environ: Mapping[str, str]) -> None:
    """Of certificates. An authority that is not there is left out, as one of SSL_CERT_FILE is.

    A hook of the chart runs before the Secret with it is made, and asks nodes without TLS.
    """
    files = {"cacert": "KVORUM_CACERT", "cert_file": "KVORUM_CERT", "key_file": "KVORUM_KEY"}
    for name, variable in files.items():
        value = environ.get(variable)
        if value and name == "cacert" and not Path(value).exists():
            continue
        if value and getattr(arguments, name) is None:
            setattr(arguments, name, value)


# --- completion:
# `kvorum completion`: a script for the shell, out of the parser itself.


def run_completion(arguments: Namespace, console: Console) -> int:
    """Prints the script."""
    import shtab  # noqa: PLC0415  # slow to import, and missing from kvorum-client

    completers = {"FILE": shtab.FILE, "DIR": shtab.DIRECTORY, "DATA_DIR": shtab.DIRECTORY}
    parser = make_parser()
    for action in _actions(parser):
        if isinstance(action.metavar, str) and action.metavar in completers:
            vars(action)["complete"] = completers[action.metavar]
    console.say(shtab.complete(parser, shell=arguments.shell))
    return Exit.DONE


def _actions(parser: ArgumentParser) -> Iterator[Action]:
    """Of the parser and all its subparsers."""
    for action in parser._actions:  # noqa: SLF001  # argparse has no public list of them
        yield action
        if isinstance(action, _SubParsersAction):
            for child in action.choices.values():
                yield from _actions(child)
