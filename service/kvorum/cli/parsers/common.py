"""Building blocks for command parsers: shared options, argument types and the parser class.

A parser refers to the function of its command by name (see :func:`load`), so that `--help` does not
import the code of any command.
"""

import sys
from argparse import (
    SUPPRESS,
    Action,
    ArgumentError,
    ArgumentParser,
    ArgumentTypeError,
    BooleanOptionalAction,
    Namespace,
    RawDescriptionHelpFormatter,
    _ActionsContainer,
    _AppendAction,
    _StoreAction,
    _SubParsersAction,
)
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from importlib import import_module
from itertools import islice
from typing import Any, NamedTuple, NoReturn, cast

from kvorum.cli.errors import report_failure
from kvorum.cli.stdio import EXIT_CODES, Console
from kvorum.client.environment import DEFAULT_ENDPOINT, endpoints_with_ports
from kvorum.client.errors import InvalidRequest
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import with_home


class Arguments(NamedTuple):
    """A builder for the arguments of a parser, or of one of its groups."""

    parser: _ActionsContainer

    def add(self, usage: str, summary: str | None = None, **options: Any) -> None:
        """Add an argument as its help shows it: ``KEY``, ``[KEY]``, ``--ttl TIME`` or ``-o --out``.

        A positional argument is stored under its name in lower case, unless ``dest`` is given.
        """
        names = [word for word in usage.split() if word.startswith("-")]
        metavar = usage.removeprefix(" ".join(names)).strip() or None
        if not names:
            metavar = usage.strip("[]")
            names = [options.pop("dest", metavar.lower())]
            options.setdefault("nargs", "?" if usage.startswith("[") else None)
        if metavar is not None:  # Actions without a value do not all accept the argument.
            options["metavar"] = metavar
        self.parser.add_argument(*names, help=summary, **options)

    def flag(self, name: str, summary: str) -> None:
        self.parser.add_argument(name, action="store_true", help=summary)

    def duration(self, usage: str, summary: str, **options: Any) -> None:
        self.add(usage, summary, type=duration_s, **options)

    def repeated(self, usage: str, summary: str, **options: Any) -> None:
        self.add(usage, summary, action="append", default=[], **options)

    def one_of(self, *, required: bool = False) -> "Arguments":
        return Arguments(self.parser.add_mutually_exclusive_group(required=required))

    def section(self, title: str) -> "Arguments":
        return Arguments(self.parser.add_argument_group(title))


# --- Connection options ----------------------------------------------------------------------
#
# These are accepted before, between and after the words of a command (``kvorum -o json get x``). If
# one is given twice, both values must be equal.

OUTPUTS = ("json", "table", "raw")


_PATHS = frozenset({"FILE", "DIR", "DATA_DIR", "DEST"})
"""The metavars of arguments that are paths."""

_CONNECTION_SUMMARY = """\
connection options (`kvorum help` describes them):
  --endpoint URL,…  --cluster-uid UID  --timeout TIME (default: {timeout})
  --user NAME  --token-file FILE  --cacert FILE  --cert FILE  --key FILE

"""
_SUMMARIZED = frozenset(word for word in _CONNECTION_SUMMARY.split() if word.startswith("--"))


def add_connection_options(parser: Arguments, *, default: str | None, timeout: str = "10s") -> None:
    """Add the options for endpoints, credentials, timeout and output format."""
    add = partial(parser.section("connection options").add, default=default)
    add(
        "--endpoint URL,…",
        "comma-separated REST addresses of nodes, tried in order, or unix:PATH of an admin socket "
        f"(default: KVORUM_ENDPOINT, or {DEFAULT_ENDPOINT})",
        type=endpoints,
    )
    add(
        "--cluster-uid UID",
        "use only the cluster with this UID, which `kvorum status -o json` shows (default: "
        "KVORUM_CLUSTER_UID, or the first cluster reached)",
    )
    add(
        "--cacert FILE",
        "PEM file with the CA of https endpoints (default: KVORUM_CACERT, SSL_CERT_FILE, or the "
        "public CAs)",
    )
    # Commands have their own KEY and --user, so these options are stored under other names.
    add(
        "--cert FILE", "PEM file with a client certificate (default: KVORUM_CERT)", dest="cert_file"
    )
    add(
        "--key FILE", "private key of the client certificate (default: KVORUM_KEY)", dest="key_file"
    )
    add(
        "--user NAME",
        "user to authenticate as; the password is read from KVORUM_PASSWORD_FILE or "
        "prompted for (default: KVORUM_USER, the user of --cert, or the last `kvorum login`)",
        dest="as_user",
    )
    add(
        "--token-file FILE",
        "file with an API or OIDC token to use instead of a password (default: KVORUM_TOKEN_FILE)",
    )
    summary = f"time limit including retries, such as 500ms, 10s or 2m (default: {timeout})"
    add("--timeout TIME", summary, type=duration_s)
    summary = "output format; raw prints only the result itself"
    parser.add("-o --output", summary, choices=OUTPUTS, default=default)


class _ClientFormatter(RawDescriptionHelpFormatter):
    """A help formatter that omits the connection options, which the command's epilog lists.

    Options with ``help=SUPPRESS`` would also be missing from shell completion.
    """

    def add_usage(
        self, usage: str | None, actions: Iterable[Action], groups: Any, prefix: str | None = None
    ) -> None:
        super().add_usage(usage, self._shown(actions), groups, prefix)

    def add_arguments(self, actions: Iterable[Action]) -> None:
        super().add_arguments(self._shown(actions))

    @staticmethod
    def _shown(actions: Iterable[Action]) -> list[Action]:
        """Return the command's own arguments, followed by --output."""
        shown = (action for action in actions if _SUMMARIZED.isdisjoint(action.option_strings))
        return sorted(shown, key=lambda action: "--output" in action.option_strings)


def add_request_id(parser: Arguments) -> None:
    """Add --request-id to a command that makes one write. By default the client generates an ID."""
    parser.add(
        "--request-id ID",
        "idempotency key: a write that is retried with the same ID is applied only once",
        default="",
    )


def endpoints(text: str) -> tuple[str, ...]:
    """Parse comma-separated node URLs. Only https URLs may omit the port."""
    try:
        return endpoints_with_ports(text)
    except InvalidRequest as error:
        raise ArgumentTypeError(str(error)) from error


def duration_s(text: str) -> float:
    """Parse a duration such as ``500ms``, ``30s``, ``1h30m``, ``1d`` or ``30`` to seconds."""
    from kvorum.util.sizes import parse_duration_ms  # noqa: PLC0415  # slow import

    ms = parse_duration_ms(text)
    try:
        value = float(text.removesuffix("s") if ms is None else ms / 1000)
    except ValueError:
        value = 0.0
    if not 0 < value < float("inf"):
        raise ArgumentTypeError(
            f"{text!r} is not a positive duration, such as 500ms, 30s, 5m, 2h or 1d"
        )
    return value


# --- Parsers ---------------------------------------------------------------------------------


class GivenArgument(NamedTuple):
    """One occurrence of an argument. Only a repeatable one can have several values."""

    dest: str
    name: str
    words: tuple[str, ...]
    value: object
    is_repeatable: bool = False


def contradicting_option(given: Sequence[GivenArgument]) -> str | None:
    """Return the name of an option that takes one value, but is given different ones."""
    first_by_dest: dict[str, GivenArgument] = {}
    for option in given:
        first = first_by_dest.setdefault(option.dest, option)
        # 60s and 1m have the same value, and '5m ago' has another one each time it is parsed.
        if not (option.is_repeatable or option.words == first.words or option.value == first.value):
            return option.name
    return None


def _without_value(word: str) -> str:
    """Return the name of an option, or a mask for a word that can be a password or a value."""
    name = word.partition("=")[0]
    is_option = name.startswith("--") or (name.startswith("-") and len(name) == 2)
    return name if is_option and name.isprintable() else "***"


class Switch(BooleanOptionalAction):
    """The action of a pair such as --verify and --no-verify, which counts as one option."""

    def __call__(
        self,
        parser: ArgumentParser,
        namespace: Namespace,
        values: Any,
        option_string: str | None = None,
    ) -> None:
        super().__call__(parser, namespace, values, option_string)
        assert isinstance(parser, CommandParser)
        name = "/".join(self.option_strings)
        value = getattr(namespace, self.dest)
        parser.given_arguments.append(GivenArgument(self.dest, name, (str(option_string),), value))


class CommandParser(ArgumentParser):
    """An argument parser that accepts options anywhere, as in ``put KEY --ttl 30s VALUE``.

    Plain :mod:`argparse` fails there because VALUE is optional. If ``takes_command_line`` is set,
    the arguments after ``--`` are stored unparsed in ``command_line``.

    It rejects what a script's mistake usually looks like: an empty argument, unless its type is
    :func:`may_be_empty`, and an option with two different values. The errors show no value, which
    can be a secret.

    The result's ``given_arguments`` lists the arguments before and after the subcommands, in order.
    """

    def __init__(self, *, takes_command_line: bool = False, **options: Any) -> None:
        super().__init__(**{"allow_abbrev": False, **options})
        self.takes_command_line = takes_command_line
        self.given_arguments: list[GivenArgument] = []

    def parse_known_args(  # type: ignore[override]  # the base has overloads, with one body
        self, args: Sequence[str] | None = None, namespace: Namespace | None = None
    ) -> tuple[Namespace, list[str]]:
        """Parse the arguments after moving options to the front. Unknown ones are an error."""
        if args is None or self._subparsers is not None:
            return self._parse_all(args, namespace), []
        at = args.index("--") if "--" in args else len(args)
        ours = self._options_first(args[:at])
        if not self.takes_command_line:
            return self._parse_all([*ours, *args[at:]], namespace), []
        found = self._parse_all(ours, namespace, advice="; put the COMMAND after --")
        found.command_line = list(args[at + 1 :])
        if at == len(args) - 1:
            self.error("no COMMAND follows --; add one, or omit --")
        return found, []

    def _parse_all(self, args: Sequence[str] | None, namespace: Any, advice: str = "") -> Namespace:
        """Parse the arguments, and exit with the subcommand's usage if any are unknown."""
        self.given_arguments = []
        found, unknown = super().parse_known_args(args, namespace)
        if unknown:
            self.error(f"unrecognized arguments: {' '.join(map(_without_value, unknown))}{advice}")
        # The subcommand's parser has finished first, and has left its own arguments in the result.
        found.given_arguments = [*self.given_arguments, *getattr(found, "given_arguments", ())]
        if name := contradicting_option(found.given_arguments):
            self.error(f"{name} is given more than once, with different values; give only one")
        return cast("Namespace", found)

    def _print_message(self, message: str, file: Any = None) -> None:
        """Print a message. Unlike the base class, raise if stdout cannot be written."""
        if file is sys.stdout:
            Console(sys.stdin, sys.stdout, sys.stderr).say(message.removesuffix("\n"))
        else:
            super()._print_message(message, file)

    def _get_values(self, action: Action, arg_strings: list[str]) -> Any:
        """Convert the words of an argument, and record it."""
        is_command = isinstance(action, _SubParsersAction)
        if "" in arg_strings and not (is_command or action.type is may_be_empty):
            raise ArgumentError(action, "must not be empty; is a shell variable unset?")
        value = super()._get_values(action, arg_strings)
        if isinstance(action, _StoreAction | _AppendAction):
            name = action.option_strings[-1] if action.option_strings else str(action.metavar)
            is_repeatable = isinstance(action, _AppendAction)
            given = GivenArgument(action.dest, name, tuple(arg_strings), value, is_repeatable)
            self.given_arguments.append(given)
        return value

    def _get_value(self, action: Action, arg_string: str) -> Any:
        """Convert an argument to its type, after expanding ``~`` if it is a path."""
        is_path = action.metavar in _PATHS
        return super()._get_value(action, with_home(arg_string) if is_path else arg_string)

    def _check_value(self, action: Action, value: Any) -> None:
        """Validate an argument against its choices, suggesting a match for a mistyped command."""
        if isinstance(action, _SubParsersAction) and value not in action.choices:
            from kvorum.cli.suggestions import suggestion  # noqa: PLC0415  # slow import

            likeliest = suggestion(str(value), self.prog.partition(" ")[2], action.choices)
            hint = f"did you mean {likeliest}?" if likeliest else f"see `{self.prog} --help`"
            self.error(f"unknown command {value!r}; {hint}")
        super()._check_value(action, value)

    def _options_first(self, args: Sequence[str]) -> list[str]:
        """Reorder the arguments so that options and their values precede positional ones."""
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
    """A parser that reports usage errors as JSON, for ``-o json``. Subparsers inherit this."""

    def error(self, message: str) -> NoReturn:
        """Print the error as JSON, without the usage text, and exit with code 2."""
        console = Console(sys.stdin, sys.stdout, sys.stderr)
        self.exit(report_failure(InvalidOption(message), console, as_json=True))


def parser_class(words: Sequence[str]) -> type[CommandParser]:
    """Return :class:`JsonParser` if the arguments select JSON output, else the usual parser."""
    finder = ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    finder.add_argument("-o", "--output")
    ours = words[: words.index("--")] if "--" in words else words
    try:
        found, _ = finder.parse_known_args(ours)
    except ArgumentError:  # -o without a value
        return CommandParser
    return JsonParser if found.output == "json" else CommandParser


class Commands:
    """A builder for the subcommands of a parser."""

    def __init__(self, parser: ArgumentParser, **options: Any) -> None:
        self._subparsers = parser.add_subparsers(metavar="COMMAND", **options)

    def local(self, name: str, summary: str, about: str, run: str, **options: Any) -> Arguments:
        """Add a command that needs no cluster. ``about`` is the text of its own help.

        ``run`` names the command's function as ".module:function". The function takes the arguments
        and a console, and returns the exit code.
        """
        parser = self._parser(name, summary, about, **options)
        parser.set_defaults(run=run)
        return Arguments(parser)

    def client(
        self, name: str, summary: str, about: str, run: str, timeout: str = "10s", **options: Any
    ) -> Arguments:
        """Add a command that connects to a cluster. ``timeout`` is the default in its help."""
        epilog = _CONNECTION_SUMMARY.format(timeout=timeout) + options.pop("epilog", EXIT_CODES)
        options |= {"epilog": epilog, "formatter_class": _ClientFormatter}
        command = self.local(name, summary, about, run, **options)
        add_connection_options(command, default=SUPPRESS, timeout=timeout)
        command.parser.set_defaults(needs_cluster=True)
        return command

    def group(self, name: str, summary: str, about: str) -> "Commands":
        """Add a command with subcommands, such as ``lease``."""
        parser = self._parser(name, summary, about, formatter_class=_ClientFormatter)
        commands = Commands(parser, dest=f"{name}_command", required=True)
        add_connection_options(Arguments(parser), default=SUPPRESS)
        return commands

    def _parser(self, name: str, summary: str, about: str, **options: Any) -> ArgumentParser:
        options = {"description": about, "formatter_class": RawDescriptionHelpFormatter, **options}
        parser: ArgumentParser = self._subparsers.add_parser(name, help=summary, **options)
        return parser


Declarations = Mapping[str, Callable[[Commands], None]]
"""The commands of a module, each with the function that adds it. A function can add several."""


def add_output(parser: Arguments) -> None:
    """Add the ``-o``/``--output`` format option to a command without connection options."""
    parser.add(
        "-o --output", "output format (default: table)", choices=("json", "table"), default=SUPPRESS
    )


def number(what: str, low: int = 1, high: int = 2**63 - 1) -> Callable[[str], int]:
    """Return an argument type for an integer in a range. ``what`` names it in the error."""

    def read(text: str) -> int:
        value = int(text) if text.isascii() and text.isdigit() and len(text) < 20 else -1
        if not low <= value <= high:
            to = f"from {low} to {high:,}" if high < 2**63 - 1 else f"of at least {low}"
            raise ArgumentTypeError(f"{text!r} is not a valid {what}: expected an integer {to}")
        return value

    return read


def may_be_empty(text: str) -> str:
    """Accept any string. This type marks an argument whose empty value has a meaning."""
    return text


def load(run: str) -> Callable[[Namespace, Console], int]:
    """Import the function named by "module:function". A leading dot refers to this package."""
    name, _, function = run.partition(":")
    module = import_module(name, "kvorum.cli")
    return cast("Callable[[Namespace, Console], int]", getattr(module, function))
