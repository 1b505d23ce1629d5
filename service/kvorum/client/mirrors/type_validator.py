"""The validator of a mirror whose value is an instance of a Python type."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple, override

from kvorum.client.coordination.clock import lease_clock
from kvorum.client.errors import ClientError
from kvorum.client.mirrors.validator import SLOW_S, Invalid, Result, Unchecked, Valid, Validator
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings.fields import Fields, KeysByPrefix

REMEMBERED_S = 10.0
"""How long after a question its value is used, if those keys are then stored."""

type _Content = dict[str, tuple[bytes, str]]


@dataclass
class _LastDuration:
    seconds: float = 0.0


class TypeValidator(Validator[Any]):
    """Builds a ``kind`` from the keys, or nested dictionaries if that is None.

    A validation reuses the work of earlier ones, also of those before a copy.
    """

    def __init__(self, fields: Fields, kind: Any, last: _LastDuration | None = None) -> None:
        self._fields = fields
        self._kind = kind
        self._last = last or _LastDuration()

    @override
    def copy(self) -> TypeValidator:
        return TypeValidator(self._fields.copy(self._kind), self._kind, self._last)

    @override
    def update(self, changes: Mapping[str, KeyValue | None]) -> None:
        for key, item in changes.items():
            self._fields.set(key, item)

    @override
    def validate(
        self, *, is_question: bool = False, cached: KeysByPrefix | None = None
    ) -> Result[Any]:
        started_s = lease_clock()
        try:
            checked = self._fields.check(self._kind, cached)
        except ClientError as error:
            return Unchecked.after(error)
        self._last.seconds = lease_clock() - started_s
        if checked.error is not None:
            return Invalid(checked.error, checked.problems, checked.warnings)
        return Valid(checked.value, checked.warnings, checked.other_keys)

    @property
    @override
    def check_s(self) -> float:
        return self._last.seconds


class _Known(NamedTuple):
    content: _Content
    result: Valid[Any]
    until_s: float


@dataclass
class _Memory:
    """The slow validations of the stored keys and of the last question, if they have passed."""

    stored: _Known | None = None
    asked: _Known | None = None


class RememberingValidator(Validator[Any]):
    """Spares a slow validator the work that it has just done.

    The value that a question has built becomes the mirror's value once those keys are stored. And
    the question whether the stored keys are valid has been answered when they arrived. A result
    that depends on another prefix is not remembered, because that prefix is not watched.
    """

    def __init__(
        self, inner: Validator[Any], content: _Content | None = None, memory: _Memory | None = None
    ) -> None:
        self._inner = inner
        self._content = content or {}
        self._memory = memory or _Memory()

    @override
    def copy(self) -> RememberingValidator:
        return RememberingValidator(self._inner.copy(), self._content.copy(), self._memory)

    @override
    def update(self, changes: Mapping[str, KeyValue | None]) -> None:
        for key, item in changes.items():
            if item is None:
                self._content.pop(key, None)
            else:
                self._content[key] = item.raw, item.content_type
        self._inner.update(changes)

    @override
    def validate(
        self, *, is_question: bool = False, cached: KeysByPrefix | None = None
    ) -> Result[Any]:
        memory = self._memory
        if is_question:
            if known := self._recalled(memory.stored) or self._recalled(memory.asked):
                return known
            result = self._inner.validate(is_question=True)
            memory.asked = self._known(result, REMEMBERED_S) or memory.asked
            return result
        if known := self._recalled(memory.asked):
            memory.asked = None  # Reading the same keys again validates them again.
        result = known or self._inner.validate(cached=cached)
        memory.stored = self._known(result, math.inf)
        return result

    @property
    @override
    def check_s(self) -> float:
        return self._inner.check_s

    def _recalled(self, known: _Known | None) -> Valid[Any] | None:
        if known is None or lease_clock() > known.until_s or known.content != self._content:
            return None
        return known.result

    def _known(self, result: Result[Any], lasts_s: float) -> _Known | None:
        if not isinstance(result, Valid) or result.other_keys or self.check_s <= SLOW_S:
            return None
        return _Known(self._content.copy(), result, lease_clock() + lasts_s)
