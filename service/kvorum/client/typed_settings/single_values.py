"""One JSON value as a type, for ``value``, ``update`` and the check that ``put`` makes. No I/O."""

from typing import Any, NamedTuple

from kvorum.client.interruptions import raise_interruption
from kvorum.client.rejections import dotted
from kvorum.client.typed_settings import exact_json
from kvorum.client.typed_settings.construction import IS_UNDEFINED, build
from kvorum.client.typed_settings.matching import Matched
from kvorum.client.typed_settings.readings import Invalid
from kvorum.client.typed_settings.shapes import Context
from kvorum.client.typed_settings.wording import Wording


class Problem(NamedTuple):
    """Why a value does not match its type. ``reason`` continues a sentence about the field."""

    reason: str
    field: str = ""
    shown_field: str = ""
    """The path without those names that are part of the value."""

    @property
    def is_undefined(self) -> bool:
        """Whether an annotation names a type that only a type checker imports."""
        return self.reason.startswith(IS_UNDEFINED)


def from_json(text: bytes, kind: Any) -> tuple[Any, Problem | None]:
    """Return the value or its problem. An exception could carry the value in its context."""
    try:
        data = exact_json.loads(text.decode())
    except ValueError, RecursionError:
        return None, Problem("is not text" if kind is str else "is not valid JSON")
    try:
        return _built(Matched(data, kind, Context(is_one_key=True)))
    except RecursionError:
        return None, Problem("is nested too deeply")
    except NameError as error:  # msgspec resolves all annotations of a Struct.
        raise_interruption(error)
        return None, Problem(f"{IS_UNDEFINED}: import {error.name}")


def _built(matched: Matched) -> tuple[Any, Problem | None]:
    try:
        return build(matched.root, matched.shape), None
    except Invalid as invalid:
        rejection = invalid.rejections[0]
    [(shown, remark)] = Wording("", (), matched).problems([rejection], "")
    return None, Problem(remark.text.removeprefix(f"{shown} "), dotted(rejection.path), shown)
