"""How a command declares its arguments, once for both argparse and mypy.

The arguments of a command are the attributes of a class::

    class PutArguments(ClientArguments):
        key = required("KEY")
        ttl = duration("--ttl TIME", "delete the key after this time")

:func:`declare` adds them to a parser. The class is never instantiated: a handler receives
argparse's namespace, and names the class in its signature, so that mypy knows each attribute's
type. These are plain classes, because creating dataclasses would slow the start of every command.
"""

from argparse import Action, ArgumentParser, ArgumentTypeError, _ActionsContainer
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Never, TypedDict, Unpack, overload

from kvorum.client.environment import endpoints_with_ports
from kvorum.client.errors import InvalidRequest
lazy from kvorum.util.sizes import parse_duration_ms

type Parse[T] = Callable[[str], T]


class Argument[T]:
    """An argument as its help shows it: ``KEY``, ``--ttl TIME`` or ``-o --output``.

    ``options`` are those of :class:`_Options` and of ``add_argument``.
    """

    def __init__(self, usage: str, summary: str | None, **options: Any) -> None:
        self.names = [word for word in usage.split() if word.startswith("-")]
        self.options = {"help": summary, **options}
        if metavar := usage.removeprefix(" ".join(self.names)).strip():
            self.options["metavar"] = metavar

    if TYPE_CHECKING:  # To mypy, it is a read-only attribute.

        def __get__(self, instance: object, owner: type) -> T: ...
        def __set__(self, instance: object, value: Never) -> None: ...


class _Options(TypedDict, total=False):
    choices: Sequence[str]
    one_of: str  # Arguments with the same label exclude each other.
    exactly_one_of: str  # The same, and one of them is required.
    section: str  # a heading in the help


@overload
def required(usage: str, summary: str | None = None) -> Argument[str]: ...
@overload
def required[T](usage: str, summary: str, *, type: Parse[T]) -> Argument[T]: ...
def required(usage: str, summary: str | None = None, **options: Any) -> Argument[Any]:
    if usage.startswith("-"):
        options["required"] = True
    return Argument(usage, summary, **options)


@overload
def optional(
    usage: str, summary: str = "", **options: Unpack[_Options]
) -> Argument[str | None]: ...
@overload
def optional(
    usage: str, summary: str, *, default: str, **options: Unpack[_Options]
) -> Argument[str]: ...
@overload
def optional[T](
    usage: str, summary: str, *, type: Parse[T], **options: Unpack[_Options]
) -> Argument[T | None]: ...
@overload
def optional[T](usage: str, summary: str, *, type: Parse[T], default: T) -> Argument[T]: ...
def optional(usage: str, summary: str = "", **options: Any) -> Argument[Any]:
    if not usage.startswith("-"):
        options["nargs"] = "?"
    return Argument(usage, summary or None, **options)


@overload
def repeated(usage: str, summary: str | None = None) -> Argument[list[str]]: ...
@overload
def repeated[T](usage: str, summary: str, *, type: Parse[T]) -> Argument[list[T]]: ...
def repeated(usage: str, summary: str | None = None, **options: Any) -> Argument[Any]:
    if usage.startswith("-"):
        return Argument(usage, summary, action="append", default=[], **options)
    return Argument(usage, summary, nargs="*", **options)


def duration(usage: str, summary: str, **options: Unpack[_Options]) -> Argument[float | None]:
    return optional(usage, summary, type=duration_s, **options)


def flag(name: str, summary: str, **options: Unpack[_Options]) -> Argument[bool]:
    return Argument(name, summary, action="store_true", **options)


class Inherited:
    """Marks where the arguments of a base class are listed. Without it, they come last."""

    def __init__(self, base: type) -> None:
        self.base = base


def _arguments_of(declaration: type) -> Iterator[tuple[str, Argument[object]]]:
    for name, value in vars(declaration).items():
        if isinstance(value, Argument):
            yield name, value
        elif isinstance(value, Inherited):
            yield from _arguments_of(value.base)
    for base in declaration.__bases__:
        yield from _arguments_of(base)


def declare(parser: ArgumentParser, declaration: type, **overrides: Any) -> dict[str, Action]:
    """Add the arguments of a class to a parser, and return their actions by attribute name."""
    actions: dict[str, Action] = {}
    groups: dict[str, _ActionsContainer] = {"": parser}
    for name, argument in _arguments_of(declaration):
        if name in actions:
            continue
        options = argument.options | overrides
        title, is_required = options.pop("section", ""), "exactly_one_of" in options
        label = title or options.pop("exactly_one_of" if is_required else "one_of", "")
        if label not in groups and title:
            groups[label] = parser.add_argument_group(title)
        elif label not in groups:
            groups[label] = parser.add_mutually_exclusive_group(required=is_required)
        actions[name] = groups[label].add_argument(*argument.names, dest=name, **options)
    return actions


# --- Argument types --------------------------------------------------------------------------


def endpoints(text: str) -> tuple[str, ...]:
    """Parse comma-separated node URLs. Only https URLs may omit the port."""
    try:
        return endpoints_with_ports(text)
    except InvalidRequest as error:
        raise ArgumentTypeError(str(error)) from error


def path(text: str) -> Path:
    """Parse a path. With ``type=Path``, every command of that module would import pathlib."""
    return Path(text)


def duration_s(text: str) -> float:
    """Parse a duration such as ``500ms``, ``30s``, ``1h30m``, ``1d`` or ``30`` to seconds."""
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


def number(what: str, low: int = 1, high: int = 2**63 - 1) -> Callable[[str], int]:
    """Return an argument type for an integer in a range. ``what`` names it in the error."""

    def read(text: str) -> int:
        value = int(text) if text.isascii() and text.isdigit() and len(text) < 20 else -1
        if not low <= value <= high:
            to = f"from {low} to {high:,}" if high < 2**63 - 1 else f"of at least {low}"
            raise ArgumentTypeError(f"{text!r} is not a valid {what}: expected an integer {to}")
        return value

    return read


def may_have_star(text: str) -> str:
    """Accept a ``*`` in a PREFIX that is only read, or that names an existing declaration."""
    return text


def prefix_to_read(text: str) -> str:
    """Accept a PREFIX that is empty or has a ``*``. The command must then check that it matches."""
    return text


def may_be_empty(text: str) -> str:
    """Accept any string. This type marks an argument whose empty value has a meaning."""
    return text
