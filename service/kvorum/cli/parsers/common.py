"""What all commands share: their base arguments, the list of commands and the parser class.

A parser refers to the function of its command by name (see :func:`load`), so that `--help` does not
import the code of any command.
"""

import sys
from argparse import (
    SUPPRESS,
    Action,
    ArgumentError,
    ArgumentParser,
    BooleanOptionalAction,
    HelpFormatter,
    Namespace,
    RawDescriptionHelpFormatter,
    _AppendAction,
    _StoreAction,
    _SubParsersAction,
)
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from importlib import import_module
from itertools import islice
from typing import Any, NamedTuple, NoReturn, cast

from kvorum.cli.credentials import Connection, ConnectionOptions
from kvorum.cli.declarations import Argument, declare, may_be_empty, may_have_star, prefix_to_read
from kvorum.cli.errors import report_failure
from kvorum.cli.shell_commands import Invocation, pattern_problem
from kvorum.cli.stdio import EXIT_CODES, Console
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import with_home
lazy from kvorum.cli.suggestions import suggestion

# --- Shared arguments ------------------------------------------------------------------------


class CommandArguments:
    """The arguments of every command. An attribute is empty if the command has no use for it."""

    output: Argument[str | None]
    invocation: Argument[Invocation]
    connection: Argument[Connection | None]
    request_id: Argument[str | None]
    message: Argument[str]
    keep_rejected: Argument[bool]


class ClientArguments(CommandArguments):
    """The arguments of a command that connects to a cluster."""

    connection: Argument[Connection]


OUTPUT: Argument[str | None] = Argument(
    "-o --output", "output format (default: table)", choices=("json", "table"), default=SUPPRESS
)
"""The output option of a command without connection options."""


# --- Connection options ----------------------------------------------------------------------
#
# These are accepted before, between and after the words of a command (``kvorum -o json get x``). If
# one is given twice, both values must be equal.

_PATHS = frozenset({"FILE", "DIR", "DATA_DIR", "DEST"})
"""The metavars of arguments that are paths."""

_CONNECTION_SUMMARY = """\
connection options (`kvorum help` describes them):
  --endpoint URL,…  --cluster-uid UID  --timeout TIME (default: {timeout})
  --user NAME  --token-file FILE  --cacert FILE  --cert FILE  --key FILE

"""
_SUMMARIZED = frozenset(word for word in _CONNECTION_SUMMARY.split() if word.startswith("--"))


def add_connection_options(
    parser: ArgumentParser, default: str | None, timeout: str = "10s"
) -> None:
    """Add the options for endpoints, credentials, timeout and output format."""
    actions = declare(parser, ConnectionOptions, section="connection options", default=default)
    actions["timeout"].help = f"{actions['timeout'].help} (default: {timeout})"
    summary = "output format; raw prints only the result itself"
    formats = ("json", "table", "raw")
    parser.add_argument("-o", "--output", help=summary, choices=formats, default=default)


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


_MASK = "***"


def _without_value(word: str) -> str:
    """Return the name of an option, or a mask for a word that can be a password or a value."""
    name = word.partition("=")[0]
    is_option = name.startswith("--") or (name.startswith("-") and len(name) == 2)
    return name if is_option and name.isprintable() else _MASK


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


def switch(name: str, summary: str) -> Argument[bool]:
    """Declare an option that is on by default, and has a form with --no-."""
    return Argument(name, summary, action=Switch, default=True)


class _QuickParser(ArgumentParser):
    """A parser that looks up the terminal's width, which imports ``shutil``, only to print."""

    def _get_validation_formatter(self) -> HelpFormatter:
        return HelpFormatter(self.prog, width=80)


class CommandParser(_QuickParser):
    """An argument parser that accepts options anywhere, as in ``put KEY --ttl 30s VALUE``.

    Plain :mod:`argparse` fails there because VALUE is optional. If ``takes_command_line`` is set,
    the arguments after ``--`` are stored unparsed in ``command_line``.

    It rejects what a script's mistake usually looks like: an empty argument, unless its type is
    :func:`may_be_empty`, a PREFIX with ``*``, unless its type is :func:`may_have_star`, and an
    option with two different values. :func:`prefix_to_read` allows the first two. The errors show
    no value, which can be a secret.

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
            self.error("no COMMAND follows --; is a shell variable unset?")
        return found, []

    def _parse_all(self, args: Sequence[str] | None, namespace: Any, advice: str = "") -> Namespace:
        """Parse the arguments, and exit with the subcommand's usage if any are unknown."""
        self.given_arguments = []
        found, unknown = super().parse_known_args(args, namespace)
        if unknown:
            shown = list(map(_without_value, unknown))
            if not advice and set(shown) == {_MASK}:
                advice = f"; this command takes {self._positionals_text()}"
            self.error(f"unrecognized arguments: {' '.join(shown)}{advice}")
        # The subcommand's parser has finished first, and has left its own arguments in the result.
        found.given_arguments = [*self.given_arguments, *getattr(found, "given_arguments", ())]
        if name := contradicting_option(found.given_arguments):
            self.error(f"{name} is given more than once, with different values; give only one")
        return cast("Namespace", found)

    def _positionals_text(self) -> str:
        names = [f"one {each.metavar}" for each in self._actions if not each.option_strings]
        return " and ".join(names) or "only options"

    def _print_message(self, message: str, file: Any = None) -> None:
        """Print a message. Unlike the base class, raise if stdout cannot be written."""
        if file is sys.stdout:
            Console(sys.stdin, sys.stdout, sys.stderr).say(message.removesuffix("\n"))
        else:
            super()._print_message(message, file)

    def _get_values(self, action: Action, arg_strings: list[str]) -> Any:
        """Convert the words of an argument, and record it."""
        is_command = isinstance(action, _SubParsersAction)
        if "" in arg_strings and not (is_command or action.type in (may_be_empty, prefix_to_read)):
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
        value = super()._get_value(action, with_home(arg_string) if is_path else arg_string)
        takes_star = action.type in (may_have_star, prefix_to_read)
        if action.metavar == "PREFIX" and "*" in arg_string and not takes_star:
            has_range = "--start" in self._option_string_actions
            raise ArgumentError(action, pattern_problem(arg_string, has_range=has_range))
        return value

    def _check_value(self, action: Action, value: Any) -> None:
        """Validate an argument against its choices, suggesting a match for a mistyped command."""
        if isinstance(action, _SubParsersAction) and value not in action.choices:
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
    finder = _QuickParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    finder.add_argument("-o", "--output")
    ours = words[: words.index("--")] if "--" in words else words
    try:
        found, _ = finder.parse_known_args(ours)
    except ArgumentError:  # -o without a value
        return CommandParser
    return JsonParser if found.output == "json" else CommandParser


# --- Commands --------------------------------------------------------------------------------


class Command:
    """A command. To give it arguments, use it to decorate their class.

    ``about`` is the text of its own help, and ``timeout`` the default that this states. ``run``
    names its function as ".module:function". ``options`` are those of :class:`CommandParser`.
    """

    def __init__(
        self,
        about: str,
        run: str,
        arguments: type[CommandArguments] = ClientArguments,
        timeout: str = "10s",
        **options: Any,
    ) -> None:
        self.arguments = arguments
        self._about = about
        self._run = run
        self._timeout = timeout
        self._options = options

    def __call__[Declared: CommandArguments](self, arguments: type[Declared]) -> type[Declared]:
        self.arguments = arguments
        return arguments

    def build(self, new_parser: Callable[..., ArgumentParser]) -> None:
        if issubclass(self.arguments, ClientArguments):
            options = {"epilog": EXIT_CODES, **self._options}
            options["epilog"] = (
                _CONNECTION_SUMMARY.format(timeout=self._timeout) + options["epilog"]
            )
            parser = new_parser(
                description=self._about, formatter_class=_ClientFormatter, **options
            )
            add_connection_options(parser, SUPPRESS, self._timeout)
            parser.set_defaults(needs_cluster=True)
        else:
            parser = new_parser(
                description=self._about, formatter_class=RawDescriptionHelpFormatter
            )
        parser.set_defaults(run=self._run)
        declare(parser, self.arguments)


class Commands:
    """The commands of a module, or the subcommands of a group such as ``lease``, by name."""

    def __init__(self, name: str = "", about: str = "") -> None:
        self.entries: dict[str, tuple[str, Command | Commands]] = {}
        self._name = name
        self._about = about

    def add(self, name: str, summary: str, about: str, run: str, **options: Any) -> Command:
        command = Command(about, run, **options)
        self.entries[name] = summary, command
        return command

    def group(self, name: str, summary: str, about: str) -> Commands:
        group = Commands(name, about)
        self.entries[name] = summary, group
        return group

    def build(self, new_parser: Callable[..., ArgumentParser]) -> None:
        parser = new_parser(description=self._about, formatter_class=_ClientFormatter)
        children = parser.add_subparsers(
            metavar="COMMAND", dest=f"{self._name}_command", required=True, prog=parser.prog
        )
        add_connection_options(parser, SUPPRESS)
        self.build_each(children, self.entries)

    def build_each(self, subparsers: _SubParsersAction[Any], names: Iterable[str]) -> None:
        for name in names:
            summary, entry = self.entries[name]
            entry.build(partial(subparsers.add_parser, name, help=summary))


def load(run: str) -> Callable[[Namespace, Console], int]:
    """Import the function named by "module:function". A leading dot refers to this package."""
    name, _, function = run.partition(":")
    module = import_module(name, "kvorum.cli")
    return cast("Callable[[Namespace, Console], int]", getattr(module, function))
