"""Builders for the comparisons and operations of a transaction.

::

    from kvorum.client.txn import delete, get, key, put

    client.txn(
        when=[key("stock/7").value > 0, key("order/1").version == 0],
        then=[put("order/1", {"item": 7}), delete("cart/1")],
        otherwise=[get("stock/7")],
    )

A transaction is atomic and creates at most one revision. Reads see the state before its writes. A
branch must not write the same key twice.
"""

from collections.abc import Iterable, Mapping
from datetime import date, timedelta
from decimal import Context, Decimal
from math import isfinite
from typing import NoReturn, cast

from msgspec import Raw, Struct, field

from kvorum.client.errors import InvalidRequest
from kvorum.client.model import Duration, Leased
from kvorum.client.request import (
    explicit_selector,
    json_text,
    put_fields,
    selector,
    value_fields,
    without_bytes,
)

_PLACES = 400
"""More decimal places than any float has."""


class Comparison(Struct, frozen=True):
    """A condition of a transaction. Build one with :func:`key` or :func:`keys`."""

    fields: Mapping[str, object]

    def __bool__(self) -> NoReturn:
        raise TypeError(
            "a comparison is evaluated by the cluster and has no truth value: pass several as "
            "a list instead of joining them with `and`"
        )


class Subject(Struct, frozen=True, eq=False):
    """A property of a key. Comparing it with a Python operator builds a condition.

    The cluster has no ``<=`` and ``>=``, so they are sent as ``<`` and ``>`` with an adjacent
    operand. The result is exact, unless the stored number has more than 400 decimal places or the
    stored string contains the noncharacter U+10FFFF.
    """

    selected: Mapping[str, str]
    target: str

    def __eq__(self, other: object) -> Comparison:  # type: ignore[override]  # not a bool
        return self._compared("=", other)

    def __ne__(self, other: object) -> Comparison:  # type: ignore[override]  # not a bool
        return self._compared("!=", other)

    def __lt__(self, other: object) -> Comparison:
        return self._compared("<", other)

    def __gt__(self, other: object) -> Comparison:
        return self._compared(">", other)

    def __le__(self, other: float | str) -> Comparison:
        return self._compared("<", self._adjacent(other, 1))

    def __ge__(self, other: float | str) -> Comparison:
        return self._compared(">", self._adjacent(other, -1))

    __hash__ = None  # type: ignore[assignment]  # == does not test equality

    def _adjacent(self, operand: object, step: int) -> object:
        """Return the operand that is just above (``step`` 1) or just below (-1) this one."""
        if isinstance(operand, str) and operand:
            return operand + "\0" if step > 0 else _string_before(operand)
        is_integer = isinstance(operand, int) and not isinstance(operand, bool)
        if is_integer and self.target != "value":
            return cast("int", operand) + step
        if is_integer or (isinstance(operand, float) and isfinite(operand)):
            text = json_text(operand).decode()
            exact = Context(prec=len(text) + 2 * _PLACES)
            return Raw(str(exact.add(Decimal(text), Decimal(f"{step}e-{_PLACES + 1}"))).encode())
        raise InvalidRequest(f"<= and >= need a number or a non-empty string, not {operand!r}")

    def _compared(self, relation: str, operand: object) -> Comparison:
        if relation in "<>" and isinstance(operand, Decimal | date | timedelta):
            raise InvalidRequest(
                f"a {type(operand).__name__} is stored as a string, and would be ordered as text: "
                "store and compare a number instead"
            )
        operand_fields = value_fields(operand)
        operand_fields.pop("contentType", None)
        fields = {**self.selected, "target": self.target, "op": relation, **operand_fields}
        return Comparison(fields)


def _string_before(text: str) -> str:
    last = ord(text[-1])
    if last == 0:
        return text[:-1]
    return text[:-1] + chr(0xD7FF if last == 0xE000 else last - 1) + "\U0010ffff"  # no surrogates


class Subjects(Struct, frozen=True):
    """The comparable properties of a key, or of every key in a range."""

    selected: Mapping[str, str]

    @property
    def value(self) -> Subject:
        """The value, as JSON or bytes. For a missing key, only ``!=`` is true."""
        return Subject(self.selected, "value")

    @property
    def version(self) -> Subject:
        """The number of writes since the key was created; 0 if it does not exist."""
        return Subject(self.selected, "version")

    @property
    def create_revision(self) -> Subject:
        """The revision at which the key was created; 0 if it does not exist."""
        return Subject(self.selected, "createRevision")

    @property
    def mod_revision(self) -> Subject:
        """The revision of the last write to the key; 0 if it does not exist."""
        return Subject(self.selected, "modRevision")

    @property
    def lease(self) -> Subject:
        """The ID of the key's lease; "" if it has none."""
        return Subject(self.selected, "lease")

    @property
    def exists(self) -> Comparison:
        """The condition that the key exists."""
        return Subject(self.selected, "exists") == True  # noqa: E712  # builds a comparison

    @property
    def is_missing(self) -> Comparison:
        """The condition that the key does not exist."""
        return Subject(self.selected, "exists") == False  # noqa: E712  # builds a comparison


def key(name: str) -> Subjects:
    """Select one key for a comparison, as in ``key("stock").value > 0``."""
    return Subjects({"key": without_bytes(name, "key")})


def keys(
    *, prefix: str | None = None, start: str | None = None, end: str | None = None
) -> Subjects:
    """Select a range for a comparison, which must then hold for every existing key in it."""
    return Subjects(selector(prefix=prefix, start=start, end=end))


class Operation(Struct, frozen=True):
    """An operation in a transaction or batch."""

    fields: Mapping[str, object]  # Each kind renames this, and so encodes as the API expects it.


class Write(Operation, frozen=True):
    """An operation that modifies keys."""


class Put(Write, frozen=True):
    """An operation that sets one key. Build one with :func:`put`."""

    fields: Mapping[str, object] = field(name="put")


class Delete(Write, frozen=True):
    """An operation that deletes keys. Build one with :func:`delete` or :func:`delete_range`."""

    fields: Mapping[str, object] = field(name="delete")


class Get(Operation, frozen=True):
    """An operation that reads keys. Build one with :func:`get` or :func:`get_range`."""

    fields: Mapping[str, object] = field(name="get")


_HOW = {
    Comparison: 'compare a property of a key, as in key("stock").value > 0, or use exists and '
    "is_missing as they are",
    Write: "use put, delete or delete_range from kvorum.client.txn",
    Operation: "use put, delete, get or their range forms from kvorum.client.txn",
}


def put(
    key: str,
    value: object,
    *,
    content_type: str = "",
    ttl_s: Duration | None = None,
    lease: Leased | str = "",
) -> Put:
    """Build an operation that sets ``key``. The arguments are those of ``Client.put``."""
    fields = put_fields(value, content_type, ttl_s, lease)
    fields["key"] = key if type(key) is str else without_bytes(key, "key")
    return Put(fields)


def delete(key: str) -> Delete:
    """Build an operation that deletes ``key`` if it exists."""
    return Delete({"key": without_bytes(key, "key")})


def delete_range(
    *,
    prefix: str | None = None,
    start: str | None = None,
    end: str | None = None,
    everything: bool = False,
) -> Delete:
    """Build an operation that deletes all keys with ``prefix``, or from ``start`` to ``end``.

    ``end`` is exclusive. Omit a bound for an open range, or pass ``everything=True`` for all keys.
    An empty string raises ``InvalidRequest``.
    """
    return Delete(explicit_selector(prefix=prefix, start=start, end=end, everything=everything))


def get(key: str) -> Get:
    """Build an operation that reads ``key``. Its result has no item if the key does not exist."""
    return Get({"key": without_bytes(key, "key")})


def get_range(
    *,
    prefix: str | None = None,
    start: str | None = None,
    end: str | None = None,
    limit: int | None = None,
) -> Get:
    """Build an operation that reads up to ``limit`` keys with ``prefix``, or in a range.

    Without a limit, the transaction's ``results`` raise if there are more than 100 keys.
    """
    fields: dict[str, object] = dict(selector(prefix=prefix, start=start, end=end))
    return Get(fields if limit is None else {**fields, "limit": limit})


def many[P: Comparison | Operation](given: P | Iterable[P]) -> tuple[P, ...]:
    """Return one item or an iterable of items as a tuple."""
    if isinstance(given, Iterable):
        return tuple(given)
    return (given,)


def many_of[P: Comparison | Operation](kind: type[P], given: P | Iterable[P]) -> tuple[P, ...]:
    """Like :func:`many`, but raise ``InvalidRequest`` for an item that is not a ``kind``."""
    found = many(given)
    for item in found:
        if not isinstance(item, kind):
            raise InvalidRequest(f"{item!r} is not a valid {kind.__name__.lower()}: {_HOW[kind]}")
    return found
