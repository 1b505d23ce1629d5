"""Jinja2 templates, in a sandbox, and with rules that suit configuration files.

- ``settings.items`` is always a key, and ``settings.items()`` always a method. So no key's name can
  change what a template means.
- Values print as in JSON, such as ``true`` instead of ``True``. Text prints without quotes.
- A printed text must have no line break, unless it has passed through ``safe``.

Jinja2's messages can quote a value, so a problem names only a line and a kind of error.
"""

import re
from collections.abc import Iterable
from pathlib import Path
from traceback import walk_tb
from typing import Any, ClassVar

import jinja2
from jinja2 import (
    Environment,
    StrictUndefined,
    TemplateSyntaxError,
    Undefined,
    UndefinedError,
    nodes,
    pass_environment,
)
from jinja2.exceptions import SecurityError
from jinja2.filters import make_attrgetter
from jinja2.runtime import Context, Macro
from jinja2.sandbox import ImmutableSandboxedEnvironment
from jinja2.visitor import NodeTransformer

from kvorum.bulk.formats.entries import SETTINGS_BYTES_MAX
from kvorum.bulk.settings_types.documents import Document, InvalidSettings, json_text
from kvorum.schemas.verdicts import Remark
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import decoded, read_at_most
from kvorum.util.text import printable

TEMPLATE_BYTES_MAX = 1 << 20

_LINE_BREAK = re.compile("[\0\n\v\f\r\x85\u2028\u2029]")
_UNESCAPED_IN_JSON = re.compile("[\x85\u2028\u2029]")
_POWER_BITS_MAX = 1 << 14
_FRAME_NAME = "<template>"
_LOADING = (nodes.Extends, nodes.FromImport, nodes.Import, nodes.Include)


class _Misuse(Exception):
    """The message says what a line of the template does wrong, and contains no value."""


class _Lines(str):
    """A text whose line breaks the template has asked for."""

    __slots__ = ()


class Template:
    """The template in a file. Raises ``InvalidOption`` if that is unreadable or invalid."""

    def __init__(self, path: Path) -> None:
        try:
            with path.open("rb") as file:
                self.text = decoded(read_at_most(file, TEMPLATE_BYTES_MAX))
            self._template = _compiled(self.text)
        except OSError as error:
            reason = error.strerror or str(error)
        except UnicodeDecodeError:
            reason = "it is not text in UTF-8 or UTF-16"
        except RecursionError, SyntaxError:  # Python's compiler limits nested blocks.
            reason = "it is nested too deeply"
        except TemplateSyntaxError as error:
            reason = f"line {error.lineno}: {error.message}"
        else:
            return
        raise InvalidOption(printable(f"cannot use the template {path}: {reason}"))

    def render(self, document: Document) -> str:
        """Return the text for a document, or raise ``InvalidSettings``."""
        parts = []
        characters = 0
        try:
            for part in self._template.generate(settings=document.settings):
                parts.append(part)
                if (characters := characters + len(part)) > SETTINGS_BYTES_MAX:
                    break  # The caller rejects a file of this size.
        except Exception as error:  # noqa: BLE001 - a template can raise anything
            text = f"{_place_of(error)} {self._reason(error)}"
            raise InvalidSettings([Remark(document.prefix, printable(text))]) from None
        return "".join(parts)

    def _reason(self, error: Exception) -> str:
        if isinstance(error, _Misuse):
            return str(error)
        if isinstance(error, SecurityError):
            return "does something that the sandbox forbids"
        if not isinstance(error, UndefinedError):
            return f"fails with {type(error).__name__}"
        # Unless the template spells it out, the name can come from a value.
        name = re.search(r"'([\w-]+)'( is undefined)?$", str(error))
        if name and re.search(rf"(?<![\w-]){name[1]}(?![\w-])", self.text):
            return f"needs {name[1]}, which does not exist"
        return "needs a key that does not exist"


def _compiled(text: str) -> jinja2.Template:
    if not text.strip():
        raise TemplateSyntaxError("it is empty, so it would wipe the file", 1)
    environment = _Environment(has_crlf="\r\n" in text)
    tree = environment.parse(text)
    if loading := next(tree.find_all(_LOADING), None):
        raise TemplateSyntaxError("a template cannot load other files", loading.lineno)
    return environment.from_string(_Rewriter().visit(tree).set_environment(environment))


def _place_of(error: Exception) -> str:
    frames = walk_tb(error.__traceback__)
    lines = [line for frame, line in frames if frame.f_code.co_filename == _FRAME_NAME]
    return f"line {lines[-1]} of the template" if lines else "the template"


class _Rewriter(NodeTransformer):
    """Routes method calls and the operands of ``~`` through filters."""

    def visit_Call(self, node: nodes.Call) -> nodes.Node:  # noqa: N802  # Jinja2's name
        self.generic_visit(node)
        if isinstance(called := node.node, nodes.Getattr):
            node.node = _filtered(called.node, "attr", nodes.Const(called.attr))
        return node

    def visit_Concat(self, node: nodes.Concat) -> nodes.Node:  # noqa: N802
        self.generic_visit(node)
        node.nodes = [_filtered(operand, "string") for operand in node.nodes]
        return node


def _filtered(operand: nodes.Expr, name: str, *arguments: nodes.Expr) -> nodes.Filter:
    return nodes.Filter(operand, name, list(arguments), [], None, None, lineno=operand.lineno)


class _Environment(ImmutableSandboxedEnvironment):
    intercepted_binops: ClassVar = frozenset(("*", "**"))  # type: ignore[misc]  # Jinja2 lacks ClassVar

    def __init__(self, *, has_crlf: bool) -> None:
        super().__init__(
            undefined=StrictUndefined,
            finalize=_printed,
            keep_trailing_newline=True,
            newline_sequence="\r\n" if has_crlf else "\n",
        )
        self.filters.update(attr=super().getattr, join=_join, safe=_safe, string=_text)
        self.filters.update(tojson=_to_json)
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
        result = super().call(context, called, *arguments, **named)
        return _Lines(result) if isinstance(called, Macro) else result  # Its values were checked.

    def call_binop(self, context: Context, operator: str, left: Any, right: Any) -> Any:
        if _is_huge(operator, left, right):
            raise _Misuse("computes a value that is too large")
        return super().call_binop(context, operator, left, right)


def _is_huge(operator: str, left: object, right: object) -> bool:
    """Return whether an operation would take too much memory, or too long to be interrupted."""
    match operator, left, right:
        case "**", int(base), int(exponent):
            return base.bit_length() * exponent > _POWER_BITS_MAX
        case ("*", str() | list() as sized, int(count)) | (
            "*",
            int(count),
            str() | list() as sized,
        ):
            return len(sized) * count > SETTINGS_BYTES_MAX
        case _:
            return False


def _printed(value: object) -> str:
    text = _text(value)
    if not isinstance(text, _Lines) and _LINE_BREAK.search(text):
        raise _Misuse("prints a value with a line break or NUL, which needs the filter safe")
    return text


def _text(value: object) -> str:
    if isinstance(value, str):
        return value
    return _to_json(value)


def _to_json(value: object, indent: int = 0) -> str:
    if isinstance(value, Undefined):
        return str(value)  # This raises, except for an ``if`` expression without ``else``.
    try:
        text = json_text(value, indent=indent)
    except TypeError:
        raise _Misuse("prints something that is neither text nor a JSON value") from None
    return _Lines(_UNESCAPED_IN_JSON.sub(lambda found: f"\\u{ord(found[0]):04x}", text))


def _safe(value: object) -> str:
    return _Lines(_text(value))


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
