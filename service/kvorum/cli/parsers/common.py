"""How a group of commands adds itself to the parser: its arguments now, its code when chosen.

Each group has a module ``parsers`` with a function ``add_parsers(commands)``. It imports nothing
but this: what a command needs is named as text and imported when the command runs, so that the
command line stays quick.
"""

import re
import sys
from argparse import (
    SUPPRESS,
    Action,
    ArgumentError,
    ArgumentParser,
    ArgumentTypeError,
    Namespace,
    RawDescriptionHelpFormatter,
    _ActionsContainer,
    _SubParsersAction,
)
from collections.abc import Callable, Iterable, Sequence
from importlib import import_module
from itertools import islice
from pathlib import Path
from typing import Any, NoReturn, Protocol, cast

from kvorum.cli.console import EXIT_CODES, Console
from kvorum.cli.errors import tell_failure, wrong_usage
from kvorum.client.errors import InvalidRequest
from kvorum.client.retry import parse_endpoints

# --- cluster_options:
# What every command has that asks a running cluster: where it is, how long, in what form.
#
# The same options stand before the command too (``kvorum -o json get x``); what stands after it
# wins.

DEFAULT_ENDPOINT = "http://localhost:8081"
OUTPUTS = ("json", "table", "raw")


_HAS_PORT = re.compile(r"https:.*|.*:\d+")
_UNITS_S = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}


def add_asking_options(
    parser: ArgumentParser, *, default: str | None, timeout: str = "10s"
) -> None:
    """``endpoint`` (a tuple of URLs), ``timeout`` (seconds) and ``output``."""
    asking = parser.add_argument_group("asking a cluster")
    asking.add_argument(
        "--endpoint",
        type=endpoints,
        default=default,
        metavar="URL,…",
        help="REST addresses of nodes, tried in turn (default: KVORUM_ENDPOINT, or else "
        f"{DEFAULT_ENDPOINT})",
    )
    _add_credentials(asking, default)
    asking.add_argument(
        "--timeout",
        type=duration_s,
        default=default,
        metavar="TIME",
        help=f"time limit, retries included: 500ms, 10s, 2m (default: {timeout})",
    )
    asking.add_argument(
        "-o",
        "--output",
        choices=OUTPUTS,
        default=default,
        help="json: for programs; table: for people; raw: only the result itself",
    )


def _add_credentials(asking: _ActionsContainer, default: str | None) -> None:
    """Whom the user trusts, and who that is."""
    asking.add_argument(
        "--cacert",
        default=default,
        metavar="FILE",
        help="certificate authority of https endpoints, as PEM (default: KVORUM_CACERT, "
        "SSL_CERT_FILE, or else the public authorities)",
    )
    asking.add_argument(
        "--cert",
        dest="cert_file",
        default=default,
        metavar="FILE",
        help="a certificate of your own, as PEM (default: KVORUM_CERT)",
    )
    asking.add_argument(
        "--key",
        dest="key_file",  # many commands have a KEY of another kind
        default=default,
        metavar="FILE",
        help="its private key (default: KVORUM_KEY)",
    )
    asking.add_argument(
        "--user",
        dest="as_user",  # commands about users have another one
        default=default,
        metavar="NAME",
        help="who you are; the password is asked for, or read from KVORUM_PASSWORD_FILE (default: "
        "KVORUM_USER, or else that of --cert, or as `kvorum login` left it)",
    )
    asking.add_argument(
        "--token-file",
        default=default,
        metavar="FILE",
        help="a token in place of user and password (default: KVORUM_TOKEN_FILE)",
    )


def add_request_id(parser: ArgumentParser) -> None:
    """For a command that makes one change; ``request_id`` "" lets the client make one up."""
    parser.add_argument(
        "--request-id",
        default="",
        metavar="ID",
        help="repeat a change whose outcome is unknown: with its ID it is made only once",
    )


def endpoints(text: str) -> tuple[str, ...]:
    """URLs separated by commas, as argparse wants them; only those of https may lack a port."""
    try:
        urls = parse_endpoints(text)
    except InvalidRequest as error:
        raise ArgumentTypeError(str(error)) from error
    for url in urls:
        if not _HAS_PORT.fullmatch(url):
            text = url.removeprefix("http://")
            raise ArgumentTypeError(
                f"{text!r} is no URL of a node, such as {DEFAULT_ENDPOINT}: it has no port"
            )
    return urls


def duration_s(text: str) -> float:
    """Seconds of ``500ms``, ``30s``, ``5m``, ``2h``, ``1d``, or of a number of seconds."""
    number = text.rstrip("smhd")
    unit = text[len(number) :] or "s"
    try:
        value = float(number) * _UNITS_S[unit]
    except (KeyError, ValueError):
        value = 0.0
    if not 0 < value < float("inf"):
        raise ArgumentTypeError(f"{text!r} is no time, such as 500ms, 30s, 5m, 2h or 1d")
    return value


# --- command_groups

_SYNONYMS = {
    "add": "put",
    "cat": "get",
    "delete": "del",
    "keys": "ls",
    "list": "ls",
    "read": "get",
    "remove": "del",
    "rm": "del",
    "set": "put",
    "write": "put",
}
"""Names that other stores use."""
_DESTRUCTIVE = frozenset({"compact", "del", "recover", "remove", "restore", "revoke"})
"""Never suggested for a mistyped command."""


class CommandParser(ArgumentParser):
    """A parser that takes options anywhere, as in ``put KEY --ttl 30s VALUE``.

    :mod:`argparse` alone fails there, because VALUE is optional. What stands after ``--`` can be
    kept as ``command_line``: another program with its own options.
    """

    takes_command_line = False

    def __init__(self, **options: Any) -> None:
        super().__init__(**{"allow_abbrev": False, **options})

    def parse_known_args(  # type: ignore[override]  # the base has overloads, with one body
        self, args: Sequence[str] | None = None, namespace: Namespace | None = None
    ) -> tuple[Namespace, list[str]]:
        """As in the base class."""
        if args is None or self._subparsers is not None:
            return self._all_known(*super().parse_known_args(args, namespace))
        at = args.index("--") if "--" in args else len(args)
        ours, theirs = self._options_first(args[:at]), list(args[at + 1 :])
        if not self.takes_command_line:
            return self._all_known(*super().parse_known_args([*ours, *args[at:]], namespace))
        found, unknown = super().parse_known_args(ours, namespace)
        if unknown:
            self.error(f"unrecognized arguments: {' '.join(unknown)}; a COMMAND stands after --")
        found.command_line = theirs
        return found, unknown

    def _all_known(self, found: Namespace, unknown: list[str]) -> tuple[Namespace, list[str]]:
        """Refuse unknown arguments here: the parent parser would show its own usage."""
        if unknown:
            self.error(f"unrecognized arguments: {' '.join(unknown)}")
        return found, unknown

    def _print_message(self, message: str, file: Any = None) -> None:
        """As in the base class, which ignores that help could not be printed."""
        if file is sys.stdout:
            Console(sys.stdin, sys.stdout, sys.stderr).say(message.removesuffix("\n"))
        else:
            super()._print_message(message, file)

    def _check_value(self, action: Action, value: Any) -> None:
        """As in the base class, but for an unknown command the most similar one is suggested."""
        if isinstance(action, _SubParsersAction) and value not in action.choices:
            likeliest = _likeliest(str(value), action.choices)
            hint = f"did you mean {likeliest}?" if likeliest else f"`{self.prog} --help` lists them"
            self.error(f"there is no command {value!r}; {hint}")
        super()._check_value(action, value)

    def _options_first(self, args: Sequence[str]) -> list[str]:
        """The same, options with their arguments before everything else."""
        options: list[str] = []
        words: list[str] = []
        rest = iter(args)
        for word in rest:
            action = self._option_string_actions.get(word.partition("=")[0])
            if action is None and not word.startswith("--"):
                action = self._option_string_actions.get(word[:2])  # -ojson
                takes_next = False
            else:
                takes_next = action is not None and action.nargs is None and "=" not in word
            (words if action is None else options).append(word)
            if takes_next:
                options.extend(islice(rest, 1))
        return options + words


class JsonParser(CommandParser):
    """One whose errors are JSON, as those of commands with ``-o json``; so are its commands'."""

    def error(self, message: str) -> NoReturn:
        """As in the base class, without the usage."""
        console = Console(sys.stdin, sys.stdout, sys.stderr)
        self.exit(tell_failure(wrong_usage(message), console, as_json=True))


def parser_class(words: Sequence[str]) -> type[CommandParser]:
    """For a command line of these words: they say how its errors are to be told."""
    finder = ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    finder.add_argument("-o", "--output")
    ours = words[: words.index("--")] if "--" in words else words
    try:
        found, _ = finder.parse_known_args(ours)
    except ArgumentError:  # an -o without a form
        return CommandParser
    return JsonParser if found.output == "json" else CommandParser


def _likeliest(word: str, commands: Iterable[str]) -> str:
    from difflib import get_close_matches  # noqa: PLC0415  # seldom needed

    known = set(commands)
    if _SYNONYMS.get(word) in known:
        return _SYNONYMS[word]
    return next(iter(get_close_matches(word, sorted(known - _DESTRUCTIVE), 1)), "")


class Commands(Protocol):
    """What ``add_subparsers`` returns: its class has no public name."""

    def add_parser(self, name: str, **options: Any) -> CommandParser: ...


def add_command(
    commands: Commands,
    name: str,
    summary: str,
    description: str,
    *,
    run: str = "",
    epilog: str = "",
) -> CommandParser:
    """A command whose code is ``run``, as ".folder.module:function"; "" if it has subcommands.

    The function takes the arguments and a console, and returns the exit code.
    """
    parser = commands.add_parser(
        name,
        help=summary,
        description=description,
        epilog=epilog or None,
        formatter_class=RawDescriptionHelpFormatter,
    )
    if run:
        parser.set_defaults(run=run)
    return parser


def add_asking_command(
    commands: Commands,
    name: str,
    summary: str,
    description: str,
    run: str,
    *,
    timeout: str = "10s",
    epilog: str = EXIT_CODES,
) -> CommandParser:
    """A command that asks a cluster; ``timeout`` is what its help calls the default."""
    parser = add_command(commands, name, summary, description, run=run, epilog=epilog)
    add_asking_options(parser, default=SUPPRESS, timeout=timeout)
    parser.set_defaults(asks=True)
    return parser


def add_group(commands: Commands, name: str, summary: str, description: str) -> Commands:
    """For commands of two words, such as ``lease grant``: takes the second ones."""
    group = add_command(commands, name, summary, description)
    of: Commands = group.add_subparsers(dest=f"{name}_command", metavar="COMMAND", required=True)
    return of


def add_output(parser: ArgumentParser) -> None:
    """For a command that asks no cluster; the option may also stand before the command."""
    parser.add_argument(
        "-o", "--output", choices=("json", "table"), default=SUPPRESS, help="default: table"
    )


def number(what: str, low: int = 1, high: int = 2**63 - 1) -> Callable[[str], int]:
    """The type of an argument that is a whole number; ``what`` names it in the refusal."""

    def read(text: str) -> int:
        value = int(text) if text.isascii() and text.isdigit() and len(text) < 20 else -1
        if not low <= value <= high:
            to = f" to {high:,}" if high < 2**63 - 1 else ""
            raise ArgumentTypeError(f"{text!r} is no {what}: a whole number from {low}{to}")
        return value

    return read


def named_path(text: str) -> Path:
    """A path argument. An empty one is refused: it comes from an unset shell variable."""
    if not text:
        raise ArgumentTypeError("the name is empty")
    return Path(text)


def filled(text: str) -> str:
    """A text argument. An empty one is refused: it comes from an unset shell variable."""
    if not text:
        raise ArgumentTypeError("it is empty; leave the option out to have none")
    return text


def load(run: str) -> Callable[[Namespace, Console], int]:
    """The function that ``run`` names; a module that begins with a dot is one of this package."""
    name, _, function = run.partition(":")
    module = import_module(name, "kvorum.cli")
    return cast("Callable[[Namespace, Console], int]", getattr(module, function))
