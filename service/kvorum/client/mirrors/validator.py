"""The interface through which a mirror validates keys, and the results of a validation. No I/O."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence

from msgspec import Struct

from kvorum.client.errors import ClientError, TypeMismatch
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings.fields import KeysByPrefix
from kvorum.schemas.checks import QUICK_S
from kvorum.schemas.verdicts import Remark

SLOW_S = QUICK_S / 2
"""A validator counts as slow if its last validation took longer."""


class Valid[T](Struct, frozen=True):
    """The value of valid keys. ``other_keys`` are what the validator has read beyond them."""

    value: T
    warnings: Sequence[Remark] = ()
    other_keys: KeysByPrefix = frozendict()


class Invalid(Struct, frozen=True):
    """The keys are invalid. There is at least one problem, and no text contains a value."""

    error: TypeMismatch
    problems: Sequence[Remark]
    warnings: Sequence[Remark] = ()


class Unchecked(Struct, frozen=True):
    """It is unknown whether the keys are valid. ``reason`` says why, and contains no value.

    ``cause`` is the error of a read that the validation needed. A mirror treats it like a failed
    read of its own keys.
    """

    reason: str
    cause: ClientError | None = None

    @classmethod
    def after(cls, error: ClientError) -> Unchecked:
        return cls(f"cannot read the keys of another prefix: {error}", error)


type Result[T] = Valid[T] | Invalid | Unchecked


class Validator[T](ABC):
    """Some keys below a prefix, which can be validated as a ``T``.

    A mirror is given a validator without keys, and copies all others from it. The stored keys and
    the questions of a node have one each, so a question has no effect on the mirror. Each validator
    belongs to one thread, but its copies may be in use at the same time.
    """

    @abstractmethod
    def copy(self) -> Validator[T]:
        """Return a validator with the same keys, which takes time in proportion to their number."""

    @abstractmethod
    def update(self, changes: Mapping[str, KeyValue | None]) -> None:
        """Change the keys. None deletes a key. Earlier results stay as they are."""

    def updated(self, changes: Mapping[str, KeyValue | None]) -> Validator[T]:
        """Return a copy with these changes."""
        other = self.copy()
        other.update(changes)
        return other

    @abstractmethod
    def validate(
        self, *, is_question: bool = False, cached: KeysByPrefix | None = None
    ) -> Result[T]:
        """Validate the keys. This may block.

        Args:
            is_question: The result will not become the mirror's value, and the keys may never be
                stored. So nothing about them may be logged.
            cached: The keys come from a cache file, which also has these keys of other prefixes.
        """

    @property
    @abstractmethod
    def check_s(self) -> float:
        """How long the last validation of this mirror took, not counting remembered results."""
