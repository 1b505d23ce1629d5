"""The keys below a prefix as settings, for ``mirror`` and ``KvorumSettingsSource``. No I/O."""

import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

from kvorum.client.errors import ClientError, TypeMismatch
from kvorum.client.model import MISSING, KeyValue
from kvorum.client.rejections import FieldPath, Rejection, dotted
from kvorum.client.typed_settings.construction import build
from kvorum.client.typed_settings.key_tree import KeyPath, Stored, nest, parse
from kvorum.client.typed_settings.matching import Matched
from kvorum.client.typed_settings.readings import Invalid
from kvorum.client.typed_settings.shapes import Context, Shape
from kvorum.client.typed_settings.tables import Tables
from kvorum.client.typed_settings.type_hints import has_own_constructor
from kvorum.client.typed_settings.wording import Wording
from kvorum.schemas.verdicts import Remark
from kvorum.util.text import printable

_LISTED_MAX = 10
"""The number of problems that one message lists."""


class RangeReader(Protocol):
    """A client, as far as a source needs one."""

    def range(self, *, prefix: str) -> Iterable[KeyValue]: ...


type KeysByPrefix = Mapping[str, list[KeyValue]]


class Checked(NamedTuple):
    """The result of a validation. With ``problems``, there is an ``error`` instead of a value."""

    value: Any
    error: TypeMismatch | None
    problems: list[Remark]
    warnings: list[Remark]
    other_keys: KeysByPrefix = frozendict()
    """What the type's sources have read beyond the keys under validation."""
    unknown: Mapping[FieldPath, Remark] = frozendict()
    """The warnings about names that match no field, by their public path in the keys."""
    overridden: Sequence[Remark] = ()
    """The warnings about names whose field gets its value from another name."""


@dataclass
class Validation:
    """A validation in progress. A ``KvorumSettingsSource`` takes its ``fields`` from here."""

    fields: Fields
    kind: Any
    cached: KeysByPrefix | None = None
    """If the keys come from a cache file and stand in for unread ones, that file's other keys."""
    arguments: dict[str, Any] = field(default_factory=dict)
    """The values from which ``kind`` is being built."""
    has_own_source: bool = False
    """Whether ``kind`` has a source for exactly the prefix of ``fields``."""
    unread_prefixes: set[str] = field(default_factory=set)
    """The prefixes of the sources that were given ``arguments`` instead of their own keys."""
    reads: dict[tuple[str, object], list[KeyValue] | ClientError] = field(default_factory=dict)
    """The result for each other prefix and client, so that further attempts make no request."""

    @property
    def read_error(self) -> ClientError | None:
        return next((read for read in self.reads.values() if isinstance(read, ClientError)), None)

    @property
    def other_keys(self) -> KeysByPrefix:
        """The keys of each other prefix, unless its reads differ, as those of two clusters do."""
        found: dict[str, list[KeyValue]] = {}
        ambiguous = set()
        for (prefix, _client), read in self.reads.items():
            if isinstance(read, ClientError) or found.setdefault(prefix, read) != read:
                ambiguous.add(prefix)
        return {prefix: items for prefix, items in found.items() if prefix not in ambiguous}

    @contextmanager
    def running(self) -> Iterator[None]:
        """Make this the current validation while the application's code runs."""
        outer = current_validation()
        _thread.validation = self
        try:
            yield
        finally:
            _thread.validation = outer

    def construct(self, values: dict[str, Any]) -> Any:
        """Create the model from these field values.

        A ``BaseSettings`` class also reads its other sources, such as the environment, meanwhile.
        """
        self.arguments = values
        had_own_source = self.has_own_source
        try:
            return self.kind(**values)
        except ClientError:
            if had_own_source or not self.has_own_source:
                raise
            # A source that precedes the class's own one has read late. This time it raises in its
            # constructor, where the class may catch the error. No validator has run yet.
            return self.kind(**values)


_thread = threading.local()  # Not a ContextVar, which a task that a validator starts would inherit.


def current_validation() -> Validation | None:
    """Return the validation that has called the running code, if any."""
    return getattr(_thread, "validation", None)


def summary(remarks: list[Remark]) -> str:
    """Join the texts of the first remarks, and count the rest."""
    texts = [remark.text for remark in remarks[:_LISTED_MAX]]
    if len(remarks) > _LISTED_MAX:
        texts.append(f"and {len(remarks) - _LISTED_MAX} more")
    return "; ".join(texts)


class Fields:
    """The keys below a prefix as nested fields. A prefix that ends in a word gets a "/" added.

    While they are validated, a source without a client reads other prefixes from ``cluster``.
    """

    def __init__(
        self, prefix: str, items: Iterable[KeyValue] = (), cluster: RangeReader | None = None
    ) -> None:
        self.cluster = cluster
        self.prefix = f"{prefix}/" if prefix[-1:].isalnum() else prefix
        self._values: dict[KeyPath, Stored] = {}
        self._tables: Tables | None = None
        self._shape: Shape | None = None  # That of the tables' type, once it has accepted values.
        for item in items:
            self.set(item.key, item)

    def set(self, key: str, item: KeyValue | None) -> None:
        """Record a key's value or deletion. Keys that end in "/" (Consul's folders) are skipped."""
        path = tuple(key[len(self.prefix) :].split("/"))
        if item is None or not path[-1]:
            self._values.pop(path, None)
        else:
            self._values[path] = parse(item)
        if self._tables is not None:
            self._tables.changed[path] = None

    def copy(self, kind: Any) -> Fields:
        """Return a copy for changes. Its checks as ``kind`` reuse the work of earlier copies."""
        other = Fields(self.prefix, cluster=self.cluster)
        other._values = self._values.copy()
        if self._tables is not None and self._tables.kind is kind:
            other._tables = self._tables.copy()
            other._shape = self._shape
        else:
            other._tables = Tables(self.prefix, kind, self._values)
        return other

    def check(self, kind: Any, cached: KeysByPrefix | None = None) -> Checked:
        """Build a ``kind``, or nested dictionaries if that is None, and report what is wrong.

        Raises the ``ClientError`` of a source that could not read another prefix, because it is
        then unknown whether these keys are valid.
        """
        validation = Validation(self, kind, cached)
        checked = self._check(validation)
        if checked.error is not None and validation.read_error is not None:
            raise validation.read_error
        return checked

    def _check(self, validation: Validation) -> Checked:
        try:
            if validation.kind is None:
                return Checked(self._nested(None), None, [], [])
            return self._validate(validation)
        except TypeMismatch as mismatch:
            error = mismatch
        except Exception as other:  # noqa: BLE001 - no type or value may stop a mirror
            is_of_type = isinstance(other, TypeError | NameError)  # Others may quote a value.
            reason = repr(other) if is_of_type else type(other).__name__
            detail = f"the keys below {self.prefix!r} cannot be validated: {reason}"
            error = TypeMismatch(printable(detail), key=self.prefix)
        return Checked(MISSING, error, [Remark(error.key, error.detail)], [])

    def below(self, prefix: str, others: Iterable[KeyValue] = ()) -> Fields:
        """Return the keys below another prefix: these, and the ``others`` beyond their prefix."""
        part = Fields(prefix, (item for item in others if not item.key.startswith(self.prefix)))
        for path, stored in self._values.items():
            key = self.prefix + "/".join(path)
            if key.startswith(part.prefix):
                part._values[tuple(key.removeprefix(part.prefix).split("/"))] = stored
        return part

    def for_source(self, kind: Any) -> tuple[dict[str, Any], list[Remark]]:
        """Return the values for a settings source, and their conflicts. Raises ``TypeMismatch``."""
        from kvorum.client.typed_settings.models import source_values  # noqa: PLC0415 - pydantic is optional

        context = Context(is_lax=False, has_one_attempt=True)
        matched = Matched(nest(self.prefix, self._values, is_exact=True), kind, context)
        conflicts = Wording(self.prefix, self._values, matched).conflicts()
        return source_values(matched.root, matched.shape), list(conflicts)

    def _validate(self, validation: Validation) -> Checked:
        kind = validation.kind
        # pydantic would call such a constructor too, but then run "after" validators twice.
        is_called = has_own_constructor(kind)
        is_reused = self._tables is not None and self._tables.kind is kind
        shape = self._shape if is_reused else None
        matched = Matched(self._nested(kind), kind, Context(is_lax=not is_called), shape)
        value = MISSING
        rejections: list[Rejection] = []
        try:
            with validation.running():
                construct = validation.construct if is_called else None
                value = build(matched.root, matched.shape, construct)
        except Invalid as invalid:
            rejections = invalid.rejections
        wording = Wording(self.prefix, self._values, matched)
        unknown = dict(wording.unknown())
        overridden = list(wording.conflicts())
        warnings = [*overridden, *unknown.values()]
        for prefix in sorted(validation.unread_prefixes):
            text = f"the source for {prefix!r} is skipped, because it is not below {self.prefix!r}"
            warnings.append(Remark(self.prefix, text))
        if not rejections:
            if is_reused:
                self._shape = matched.shape
            return Checked(value, None, [], warnings, validation.other_keys, unknown, overridden)
        name = printable(kind.__name__ if isinstance(kind, type) else str(kind))
        worded = list(wording.problems(rejections, name))
        problems = [problem for _field, problem in worded]
        key = problems[0].key
        detail = f"key {key!r} does not match {name}: {summary(problems)}"
        error = TypeMismatch(detail, key=key, field=dotted(rejections[0].path))
        vars(error)["field"] = worded[0][0]
        return Checked(
            MISSING, error, problems, warnings, validation.other_keys, unknown, overridden
        )

    def _nested(self, kind: Any) -> Any:
        """Nest the keys by their paths. Converted entries are reused if they belong to ``kind``."""
        if self._tables is not None and self._tables.kind is kind:
            return self._tables.nest(self._values)
        return nest(self.prefix, self._values, is_exact=kind is not None)
