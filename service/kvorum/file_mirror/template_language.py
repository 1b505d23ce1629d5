"""Jinja2 in a sandbox, and with rules that suit configuration files.

- ``settings.items`` is always a key, and ``settings.items()`` always a method. So no key's name can
  change what a template means.
- Values print as in JSON, such as ``true`` instead of ``True``. Text prints without quotes.
- A printed text must have no line break, unless it has passed through ``safe``.
- An env file stores only text, so a text such as ``false`` is false in a condition.
- Where Jinja2 would hide a mistake behind 0 or an empty result, the template fails.
"""

import math
import re
from collections.abc import Callable, Iterable, Iterator
from functools import partial, wraps
from typing import Any, ClassVar, cast

import jinja2
from jinja2 import (
    Environment,
    StrictUndefined,
    TemplateSyntaxError,
    Undefined,
    nodes,
    pass_context,
    pass_environment,
)
from jinja2.filters import do_float, do_int, do_items, make_attrgetter
from jinja2.meta import find_undeclared_variables
from jinja2.runtime import Context, Macro
from jinja2.sandbox import ImmutableSandboxedEnvironment
from jinja2.visitor import NodeTransformer

from kvorum.bulk.formats.entries import SETTINGS_BYTES_MAX
from kvorum.bulk.settings_types.documents import json_text
from kvorum.client.typed_settings.readings import BOOLEANS
from kvorum.file_mirror.containers import marks_within

_LINE_BREAK = re.compile("[\0\n\v\f\r\x85\u2028\u2029]")
_UNESCAPED_IN_JSON = re.compile("[\x85\u2028\u2029]")
_POWER_BITS_MAX = 1 << 14
_WIDTH_MAX = 1 << 16
_FILTERS_WITH_WIDTH = ("batch", "center", "indent", "round", "slice", "tojson")
_METHODS_WITH_WIDTH = ("center", "expandtabs", "ljust", "rjust", "zfill")
_LOADING = (nodes.Extends, nodes.FromImport, nodes.Import, nodes.Include)
_TEST_POSITIONS = frozendict(select=0, reject=0, selectattr=1, rejectattr=1)
"""The filters that take the name of a test, with the position of that argument."""
_NO_DEFAULT: Any = object()

# No template can spell these names.
_AS_BOOLEAN = "as boolean"
_AS_CONDITION = "as condition"
_ON_PRINT = "on print"


class Misuse(Exception):
    """The message says what a line of the template does wrong, and contains no value."""


class _Lines(str):
    """A text whose line breaks the template has asked for."""

    __slots__ = ()


def compiled(text: str, on_quote: Callable[[str], str] = str) -> jinja2.Template:
    """Compile a template, or raise ``TemplateSyntaxError``.

    ``on_quote`` can change the results of the filters ``safe`` and ``tojson``.
    """
    if not text.strip():
        raise TemplateSyntaxError("it is empty, so it would wipe the file", 1)
    environment = _Environment(on_quote, has_crlf="\r\n" in text)
    tree = environment.parse(text)
    if loading := next(tree.find_all(_LOADING), None):
        raise TemplateSyntaxError("a template cannot load other files", loading.lineno)
    _require_filters_and_tests(tree, environment)
    _require_variables(tree)
    return environment.from_string(_Rewriter().visit(tree).set_environment(environment))


def generate(
    template: jinja2.Template, settings: object, on_print: Callable[[str], object]
) -> Iterator[str]:
    """Yield the parts of the output. ``on_print`` gets the text of each printed value."""
    return template.generate({"settings": settings, _ON_PRINT: on_print})


# --- Mistakes that are found at the start ----------------------------------------------------


def _require_filters_and_tests(tree: nodes.Template, environment: Environment) -> None:
    """Reject unknown names, which Jinja2 finds within a branch only when it takes that branch."""
    known = {"filter": environment.filters, "test": environment.tests}
    for kind, name, line in _filters_and_tests(tree):
        if name not in known[kind]:
            raise TemplateSyntaxError(f"there is no {kind} named {name!r}", line)


def _filters_and_tests(tree: nodes.Template) -> Iterator[tuple[str, str, int]]:
    for test in tree.find_all(nodes.Test):
        yield "test", test.name, test.lineno
    for node in tree.find_all(nodes.Filter):
        yield "filter", node.name, node.lineno
        position = 0 if node.name == "map" else _TEST_POSITIONS.get(node.name)
        match () if position is None else node.args[position:]:
            case [nodes.Const() as name, *_]:
                yield "filter" if node.name == "map" else "test", name.value, node.lineno


def _require_variables(tree: nodes.Template) -> None:
    """Reject a variable that never has a value. ``default`` would hide that it is not the key."""
    unknown = find_undeclared_variables(tree) - {"settings", *_assigned_variables(tree)}
    for variable in tree.find_all(nodes.Name):
        if (name := variable.name) in unknown and variable.ctx == "load":
            message = f"the variable {name} is never assigned. For a key, write settings.{name}"
            raise TemplateSyntaxError(message, variable.lineno)


def _assigned_variables(tree: nodes.Template) -> Iterator[str]:
    """Yield the variables that some branch assigns, other than from themselves."""
    for macro in tree.find_all(nodes.Macro):
        yield macro.name
    for block in tree.find_all(nodes.AssignBlock):
        yield from _variables(block, "store")
    for assignment in tree.find_all(nodes.Assign):
        yield from _variables(assignment, "store") - _variables(assignment, "load")


def _variables(node: nodes.Node, use: str) -> set[str]:
    return {variable.name for variable in node.find_all(nodes.Name) if variable.ctx == use}


# --- The environment -------------------------------------------------------------------------


class _Rewriter(NodeTransformer):
    """Routes method calls, conditions and the operands of ``~`` through filters."""

    def generic_visit(self, node: nodes.Node, *_arguments: Any, **_named: Any) -> nodes.Node:
        super().generic_visit(node)
        match node:
            case nodes.Call(node=nodes.Getattr() as method):
                node.node = _filtered(method.node, "attr", nodes.Const(method.attr))
            case nodes.Concat():
                node.nodes = [_filtered(operand, "string") for operand in node.nodes]
            case nodes.If() | nodes.CondExpr() | nodes.For() if node.test is not None:
                node.test = _filtered(cast("nodes.Expr", node.test), _AS_CONDITION)
            case nodes.Not():
                node.node = _filtered(node.node, _AS_CONDITION)
            case nodes.Or(right=nodes.Const(value=str())):
                pass  # `settings.log or "app.log"` is a default, which must not replace "off".
            case nodes.And() | nodes.Or():
                node.left = _filtered(node.left, _AS_CONDITION)
            case nodes.Compare(ops=[nodes.Operand(expr=nodes.Const(value=bool()))]):
                node.expr = _filtered(node.expr, _AS_BOOLEAN)
            case nodes.Filter() if len(node.args) == _TEST_POSITIONS.get(node.name):
                node.args.append(nodes.Const(_AS_CONDITION))
        return node


def _filtered(operand: nodes.Expr, name: str, *arguments: nodes.Expr) -> nodes.Filter:
    return nodes.Filter(operand, name, list(arguments), [], None, None, lineno=operand.lineno)


class _Environment(ImmutableSandboxedEnvironment):
    intercepted_binops: ClassVar = frozenset(("*", "**"))  # type: ignore[misc]  # Jinja2 lacks ClassVar

    def __init__(self, on_quote: Callable[[str], str], *, has_crlf: bool) -> None:
        super().__init__(
            undefined=StrictUndefined,
            finalize=_printed,
            keep_trailing_newline=True,
            newline_sequence="\r\n" if has_crlf else "\n",
        )
        self.filters.update(attr=super().getattr, join=_join, string=_text)
        self.filters.update(int=_int, float=_float, items=_items)
        self.filters["safe"] = partial(_quoted, on_quote, _text)
        self.filters["tojson"] = partial(_quoted, on_quote, _json)
        self.filters[_AS_BOOLEAN] = _as_boolean
        self.filters[_AS_CONDITION] = self.tests[_AS_CONDITION] = _as_condition
        self.tests["true"] = lambda value: _as_boolean(value) is True
        self.tests["false"] = lambda value: _as_boolean(value) is False
        for name in _FILTERS_WITH_WIDTH:
            self.filters[name] = _with_limited_width(self.filters[name])
        del self.filters["random"], self.globals["lipsum"]  # All hosts must render the same file.

    def getattr(self, obj: Any, attribute: str) -> Any:
        if isinstance(obj, dict):
            return self.getitem(obj, attribute)
        return super().getattr(obj, attribute)

    def getitem(self, obj: Any, argument: Any) -> Any:
        if isinstance(obj, dict):
            return obj[argument] if argument in obj else self.undefined(obj=obj, name=argument)
        return super().getitem(obj, argument)

    def call(self, context: Context, called: Any, /, *arguments: Any, **named: Any) -> Any:
        if getattr(called, "__name__", "") in _METHODS_WITH_WIDTH:
            _limit_width(*arguments, *named.values())
        result = super().call(context, called, *arguments, **named)
        return _Lines(result) if isinstance(called, Macro) else result  # Its values were checked.

    def call_binop(self, context: Context, operator: str, left: Any, right: Any) -> Any:
        if _is_huge(operator, left, right):
            raise Misuse("computes a value that is too large")
        return super().call_binop(context, operator, left, right)


def _is_huge(operator: str, left: object, right: object) -> bool:
    """Return whether an operation would take too much memory, or too long to be interrupted."""
    if operator == "*" and isinstance(left, int):
        left, right = right, left
    match operator, left, right:
        case "**", int(base), int(exponent):
            return base.bit_length() * exponent > _POWER_BITS_MAX
        case "*", str() | list() | tuple() as sized, int(count):
            return len(sized) * count > SETTINGS_BYTES_MAX
        case _:
            return False


def _limit_width(*arguments: object) -> None:
    if any(isinstance(argument, int) and abs(argument) > _WIDTH_MAX for argument in arguments):
        raise Misuse("computes a value that is too large")


def _with_limited_width(function: Callable[..., object]) -> Callable[..., object]:
    @wraps(function)
    def limited(value: object, *arguments: object, **named: object) -> object:
        _limit_width(*arguments, *named.values())
        return function(value, *arguments, **named)

    return limited


# --- Printing --------------------------------------------------------------------------------


@pass_context
def _printed(context: Context, value: object) -> str:
    text = _text(value)
    if not isinstance(text, _Lines) and _LINE_BREAK.search(text):
        raise Misuse("prints a value with a line break or NUL, which needs the filter safe")
    context[_ON_PRINT](text)
    return text


def _text(value: object) -> str:
    if isinstance(value, str):
        return value
    marks = marks_within(value)
    return marks + _json(value) + marks


def _json(value: object, indent: int = 0) -> str:
    if isinstance(value, Undefined):
        return str(value)  # This raises, except for an ``if`` expression without ``else``.
    if type(value) is float and not math.isfinite(value):  # It would print as null.
        raise Misuse("computes a value that is too large")
    try:
        text = json_text(value, indent=indent)
    except TypeError:
        raise Misuse("prints something that is neither text nor a JSON value") from None
    return _UNESCAPED_IN_JSON.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def _quoted(
    on_quote: Callable[[str], str], write: Callable[..., str], *arguments: object, **named: object
) -> str:
    return _Lines(on_quote(write(*arguments, **named)))


@pass_environment
def _join(
    environment: Environment, values: Iterable[object], d: str = "", attribute: str | None = None
) -> str:
    """Join values as they print. The separator, which Jinja2 calls ``d``, can be ``safe``."""
    if attribute is not None:
        values = map(make_attrgetter(environment, attribute), values)
    texts = list(map(_text, values))
    joined = d.join(texts)
    is_checked = all(isinstance(text, _Lines) or not _LINE_BREAK.search(text) for text in texts)
    return _Lines(joined) if is_checked and isinstance(d, _Lines) else joined


# --- Conversions -----------------------------------------------------------------------------


def _as_boolean(value: object) -> object:
    """Convert a text that a schema would accept as a boolean, and leave any other value."""
    return BOOLEANS.get(value.rstrip("\r\n").lower(), value) if isinstance(value, str) else value


def _as_condition(value: object) -> object:
    """Convert only a false text, because ``or`` returns a true operand as it is."""
    return False if _as_boolean(value) is False else value


def _int(value: object, default: Any = _NO_DEFAULT, base: int = 10) -> object:
    if (number := do_int(value, default, base)) is _NO_DEFAULT:
        raise Misuse("applies int to a value that is not a number")
    return number


def _float(value: object, default: Any = _NO_DEFAULT) -> object:
    number = do_float(value, _NO_DEFAULT)
    if number is not _NO_DEFAULT and math.isfinite(number):
        return number
    if default is _NO_DEFAULT:
        raise Misuse("applies float to a value that is not a number")
    return default


def _items(value: Any) -> Iterable[tuple[object, object]]:
    if isinstance(value, Undefined):
        str(value)  # This raises, as in ``_json``.
    return do_items(value)
