"""The readings of a stored value, in the order in which its field tries them. No I/O.

``kvorum put`` stores ``2028`` as a number even for a ``str`` field, an env file has only text, and
a pipe adds a line break to ``false``. So:

- A number or a boolean is read as itself, and then as written. A ``Decimal`` gets all digits.
- Text is read as itself, and then without its line break. Unless pydantic does it, text is first
  parsed for a field that takes a number or a boolean, and no string.
- In the value of one key, a strict type of pydantic gets only what is stored.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from decimal import Decimal
from math import isinf
from typing import Any, Literal

from msgspec import Raw, json

from kvorum.client.rejections import Rejection
from kvorum.client.typed_settings.exact_json import Number, text_of
from kvorum.client.typed_settings.matching import Node
from kvorum.client.typed_settings.shapes import Form, Shape

BOOLEANS = dict.fromkeys(("1", "t", "true", "y", "yes", "on"), True)
BOOLEANS |= dict.fromkeys(("0", "f", "false", "n", "no", "off"), False)


class Invalid(Exception):
    """The parts of a value that have no accepted reading. Their paths are relative to the value."""

    def __init__(self, rejections: list[Rejection]) -> None:
        self.rejections = rejections

    def below(self, name: str | int) -> list[Rejection]:
        return [each._replace(path=(name, *each.path)) for each in self.rejections]


def readings_of(value: Any, shape: Shape) -> list[Any]:
    """Return the readings of a scalar."""
    if type(value) is str:
        return [value] if shape.is_strict else _of_text(value, shape)
    if type(value) in (Number, int, bool):
        return _of_number(value, shape)
    return [value]


def _of_number(stored: Number | int, shape: Shape) -> list[Any]:
    text = text_of(stored)
    number = stored.value if isinstance(stored, Number) else stored
    has_own_type = float in shape.origins or type(number) in shape.origins or type(number) is bool
    exact = Decimal(text) if Decimal in shape.origins and not has_own_type else number
    if shape.is_strict:
        return [exact]
    if shape.is_untyped:
        return [number, text]
    if shape.is_text and (shape.coerces_numbers or not shape.is_model):
        return [text]
    if shape.context.has_one_attempt and (shape.is_text or shape.is_collection):
        return [text]  # Its validators are written for the environment, which has only text.
    if isinstance(number, float) and isinf(number) and Decimal not in shape.origins:
        return [text]  # It is out of range, and must not become infinite.
    return [exact, text]


def _of_text(text: str, shape: Shape) -> list[Any]:
    line = text.rstrip("\r\n")
    if shape.is_collection and shape.context.has_one_attempt:
        return [line]
    texts = [text] if line == text else [text, line]
    config = shape.context.config
    pydantic_parses = config is not None and (shape.context.is_lax or not config.get("strict"))
    if pydantic_parses or shape.is_untyped or str in shape.origins:
        return texts
    for number in (int, float):
        if number in shape.origins:
            with suppress(ValueError):
                return [number(line), *texts]
    if bool in shape.origins and line.lower() in BOOLEANS:
        return [BOOLEANS[line.lower()], *texts]
    return texts


def current_reading(node: Node, shape: Shape) -> Any:
    """Return new nested values, in which each scalar has its chosen reading."""
    if node.prepared is not None and shape.is_model:
        return node.prepared()
    if node.members is None:
        is_own = type(node.value) is shape.own_type and not node.reading
        return node.value if is_own else readings_of(node.value, shape)[node.reading]
    shape_of = member_shapes(node, shape)
    if isinstance(node.members, list):
        return [current_reading(each, shape_of(at)) for at, each in enumerate(node.members)]
    return {name: current_reading(each, shape_of(name)) for name, each in node.members.items()}


def as_stored(node: Node) -> Any:
    """Return new nested values, in which each scalar is as ``json.loads`` returns it."""
    if isinstance(node.members, dict):
        return {name: as_stored(member) for name, member in node.members.items()}
    if isinstance(node.members, list):
        return list(map(as_stored, node.members))
    return node.value.value if isinstance(node.value, Number) else node.value


def as_json(node: Node) -> bytes:
    """Return a value as it was stored, apart from white space and the names that were matched."""
    return json.encode(_with_digits(node))


def _with_digits(node: Node) -> Any:
    if isinstance(node.members, dict):
        return {name: _with_digits(member) for name, member in node.members.items()}
    if isinstance(node.members, list):
        return list(map(_with_digits, node.members))
    return Raw(node.value.text) if isinstance(node.value, Number) else node.value


def members_of(node: Node, shape: Shape) -> Iterator[tuple[Any, Node, Shape]]:
    """Yield the name or index, the value and the shape of each member."""
    members, shape_of = node.members or (), member_shapes(node, shape)
    for step, member in members.items() if isinstance(members, dict) else enumerate(members):
        yield step, member, shape_of(step)


def member_shapes(node: Node, shape: Shape) -> Callable[[Any], Shape]:
    """Return a function that gives the shape of a member for its name or index."""
    if not isinstance(node.members, dict):
        return shape.item
    if shape.form is None:
        return lambda _name: shape.values
    shapes = form_for(node.members, shape.form).shapes
    return lambda name: shapes.get(name) or shape.anything


def form_for(members: dict[str, Node], form: Form) -> Form:
    """Return the one class of a union whose tags the members have, or else the whole union."""
    if len(form.classes) == 1:
        return form
    fitting = [each for each in form.alternatives if _has_tags(members, each)]
    return fitting[0] if len(fitting) == 1 else form


def _has_tags(members: dict[str, Node], form: Form) -> bool:
    for name in members.keys() & form.shapes.keys():
        shape = form.shapes[name]
        if shape.origins == [Literal]:
            constants = shape.variants[0].arguments
            if not any(each in constants for each in readings_of(members[name].value, shape)):
                return False
    return True
