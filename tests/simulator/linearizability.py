"""A linearizability checker for histories of concurrent operations.

A history is linearizable (Herlihy and Wing) if each operation can be assigned an instant between
its call and its response such that running them in that order gives the observed results. An open
operation, which has no response, may take effect at any time after its call, or never.

The search is Wing and Gong's, with Lowe's two improvements (*Testing for linearizability*, 2017):
configurations are memoized, and operations are linearized only when a response requires it.
Read-only operations are linearized as early as possible.

Crashes leave many open operations, so two more rules prune the search. Of two configurations with
the same state, the one that used a subset of the other's open operations dominates, and the other
is dropped. Of several indistinguishable open operations, the earliest is used first.

Keys are independent and are checked separately.
"""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from enum import StrEnum
from typing import assert_never

from msgspec import Struct
from msgspec.structs import replace

CONFIGURATIONS_MAX = 1_000_000
"""The search limit, above which :class:`TooConcurrent` is raised. Ample for dozens of clients."""


class Kind(StrEnum):
    GET = "get"
    PUT = "put"
    CAS = "cas"
    DELETE = "delete"


class Answer(StrEnum):
    """The result of an operation, other than a value returned by a get."""

    OK = "ok"
    MISSING = "missing"  # The key does not exist.
    MISMATCH = "mismatch"  # A cas found a different value.
    FULL = "full"  # Rejected by the storage quota, so definitely not applied.
    UNKNOWN = "unknown"  # No response; may take effect at any time after the call.


class Operation(Struct, frozen=True):
    """One call, as observed by the client that made it.

    ``args`` is empty for get and delete, the new value for put, and the expected and new values for
    cas. ``result`` is the value that a get returned, or an :class:`Answer`. ``start`` and ``end``
    come from one clock, in any unit; ``end`` is None if there was no response. ``revision`` is the
    store revision in the response, if any; :func:`check` ignores it.

    Operations that were definitely not applied must be left out of a history.
    """

    client: str
    key: str
    kind: Kind
    args: tuple[bytes, ...]
    result: bytes | Answer
    start: float
    end: float | None
    revision: int | None = None

    @property
    def is_open(self) -> bool:
        """Whether the outcome is unknown."""
        return self.end is None or self.result is Answer.UNKNOWN

    @property
    def only_looked(self) -> bool:
        """Whether the result shows that the operation changed nothing."""
        return self.kind is Kind.GET or self.result in (Answer.MISSING, Answer.MISMATCH)

    def __str__(self) -> str:
        args = ", ".join(
            (self.key, *(arg.decode("utf-8", "backslashreplace") for arg in self.args))
        )
        end = "…" if self.is_open or self.end is None else f"{self.end:.6f}"
        return (
            f"[{self.start:.6f}, {end}] {self.client}: {self.kind}({args}) → {_shown(self.result)}"
        )


class Impossible(Exception):
    """The operation cannot produce its observed result in this state."""


type Model = Callable[[Hashable, Operation], Hashable]
"""A function ``f(state, operation)`` that returns the next state or raises :class:`Impossible`.

For an open operation, it must raise :class:`Impossible` if the operation would have no effect. It
may compare arguments and results only for equality.
"""

_NEVER_READ = b"(a value that nobody read)"


def register(state: Hashable, operation: Operation) -> Hashable:
    """Apply an operation to a register, whose state is a key's value or None if it is absent."""
    kind, args, result = operation.kind, operation.args, operation.result
    match kind:
        case Kind.GET:
            after, response = state, Answer.MISSING if state is None else state
        case Kind.PUT:
            after, response = args[0], Answer.OK
        case Kind.CAS:
            after, response = _compare_and_set(state, *args)
        case Kind.DELETE:
            after, response = None, Answer.MISSING if state is None else Answer.OK
        case _:
            assert_never(kind)
    if operation.is_open:
        if after == state:
            raise Impossible
    elif response != result:
        raise Impossible
    return after


def _compare_and_set(state: Hashable, expected: bytes, new: bytes) -> tuple[Hashable, Answer]:
    if state is None:
        return state, Answer.MISSING
    return (new, Answer.OK) if state == expected else (state, Answer.MISMATCH)


class Violation(Struct, frozen=True):
    """Evidence that no order of the operations on ``key`` explains the result of ``operation``.

    ``states`` lists the values that the key could have had, ``others`` the concurrent operations,
    and ``earlier`` the most recently completed ones, oldest first.
    """

    key: str
    operation: Operation
    states: tuple[Hashable, ...]
    others: tuple[Operation, ...]
    earlier: tuple[Operation, ...]

    def __str__(self) -> str:
        states = ", ".join(map(_shown, self.states))
        lines = [
            f"not linearizable: {self.operation}",
            f"  when it was called or later, {self.key!r} was one of: {states}",
            "  completed earlier:",
            *(f"    {operation}" for operation in self.earlier),
            "  in flight or without a response:",
            *(f"    {operation}" for operation in self.others),
        ]
        return "\n".join(lines)


class TooConcurrent(Exception):
    """The history has too many concurrent operations to search."""


def check(
    history: Iterable[Operation], model: Model = register, initial: Hashable = None
) -> Violation | None:
    """Return the first linearizability violation in a history, or None if there is none.

    Operations with equal timestamps count as concurrent. Raises :class:`TooConcurrent`.
    """
    by_key: defaultdict[str, list[Operation]] = defaultdict(list)
    for operation in history:
        by_key[operation.key].append(operation)
    for operations in by_key.values():
        violation = _Search(operations, model, initial).run()
        if violation is not None:
            return violation
    return None


_EARLIER_SHOWN = 12
type _Place = tuple[Hashable, int]
"""A model state, and a bit set of the in-flight operations that are already linearized."""


class _Configurations:
    """For each search position, the minimal sets of open operations that were used to reach it."""

    def __init__(self) -> None:
        self.spent: dict[_Place, list[int]] = {}
        self.count = 0

    def add(self, place: _Place, spent: int) -> bool:
        """Add a search state, unless it was already reached with a subset of ``spent``.

        ``spent`` is the bit set of operations with unknown outcomes that were assumed to have taken
        effect. Return whether the state was added.
        """
        others = self.spent.setdefault(place, [])
        if any(other & spent == other for other in others):
            return False
        kept = [other for other in others if other & spent != spent]
        self.count += 1 + len(kept) - len(others)
        self.spent[place] = [*kept, spent]
        if self.count > CONFIGURATIONS_MAX:
            raise TooConcurrent(f"over {CONFIGURATIONS_MAX} configurations of one key")
        return True

    def __iter__(self) -> Iterator[tuple[_Place, int]]:
        for place, sets in self.spent.items():
            for spent in sets:
                yield place, spent


class _Search:
    """The search over one key's calls and responses, in time order."""

    def __init__(self, operations: Sequence[Operation], model: Model, initial: Hashable) -> None:
        self._operations = operations
        self._model = model
        self._configurations = _Configurations()
        self._configurations.add((initial, 0), 0)
        self._read = _values_read(operations)
        # In-flight operations that will get a response, keyed by their bit.
        self._reading: dict[int, Operation] = {}
        self._changing: dict[int, Operation] = {}
        # Open operations and their bits. Those in one list are indistinguishable.
        self._open: defaultdict[tuple[Kind, tuple[bytes, ...]], list[tuple[int, Operation]]]
        self._open = defaultdict(list)
        self._earlier: list[Operation] = []

    def run(self) -> Violation | None:
        for operation, bit, is_call in _events(self._operations):
            if is_call:
                self._call(operation, bit)
                continue
            explained = self._explain(bit)
            if not explained.count:
                return self._violation(operation, bit)
            self._configurations = explained
            del (self._reading if operation.only_looked else self._changing)[bit]
            self._earlier.append(operation)
        return None

    def _call(self, operation: Operation, bit: int) -> None:
        if not operation.is_open:
            (self._reading if operation.only_looked else self._changing)[bit] = operation
        elif operation.kind is not Kind.GET:
            args = tuple(arg if arg in self._read else _NEVER_READ for arg in operation.args)
            self._open[operation.kind, args].append((bit, replace(operation, args=args)))

    def _explain(self, bit: int) -> _Configurations:
        """Return all search states in which the operation identified by ``bit`` has taken effect.

        The bit is cleared in them, so that it can be reused.
        """
        explained, seen = _Configurations(), _Configurations()
        todo = [(self._with_reads(place), spent) for place, spent in self._configurations]
        while todo:
            following: list[tuple[_Place, int]] = []
            for (state, placed), spent in todo:
                if placed & bit:
                    explained.add((state, placed & ~bit), spent)
                    continue
                for step, now_spent in self._steps(state, placed, spent):
                    place = self._with_reads(step)
                    if seen.add(place, now_spent):
                        following.append((place, now_spent))
            todo = following
        return explained

    def _with_reads(self, place: _Place) -> _Place:
        """Return the search state with all pending reads that match its value marked as done.

        Reads change nothing, so linearizing them later would allow no additional orders.
        """
        state, placed = place
        for bit, operation in self._reading.items():
            if not placed & bit and _after(self._model, state, operation) is not None:
                placed |= bit
        return state, placed

    def _steps(self, state: Hashable, placed: int, spent: int) -> Iterator[tuple[_Place, int]]:
        for bit, operation in self._changing.items():
            if not placed & bit:
                after = _after(self._model, state, operation)
                if after is not None:
                    yield (after[0], placed | bit), spent
        for alike in self._open.values():
            bit, operation = next(((b, o) for b, o in alike if not spent & b), alike[-1])
            after = None if spent & bit else _after(self._model, state, operation)
            if after is not None:
                yield (after[0], placed), spent | bit

    def _violation(self, operation: Operation, bit: int) -> Violation:
        states = dict.fromkeys(state for (state, _), _ in self._configurations)
        completed = {**self._changing, **self._reading}
        others = [other for number, other in completed.items() if number != bit]
        others += [other for alike in self._open.values() for _, other in alike]
        return Violation(
            operation.key,
            operation,
            tuple(states),
            tuple(others),
            tuple(self._earlier[-_EARLIER_SHOWN:]),
        )


def _values_read(operations: Iterable[Operation]) -> frozenset[bytes]:
    """Return the values that are observable: returned by a get or expected by a cas."""
    found = {o.result for o in operations if isinstance(o.result, bytes)}
    expected = {o.args[0] for o in operations if o.kind is Kind.CAS}
    return frozenset(found | expected)


def _after(model: Model, state: Hashable, operation: Operation) -> tuple[Hashable] | None:
    """Apply an operation to the model. Return ``(new_state,)``, or None if its result is wrong."""
    try:
        return (model(state, operation),)
    except Impossible:
        return None


def _events(operations: Sequence[Operation]) -> Iterator[tuple[Operation, int, bool]]:
    """Yield each operation's call and response in time order, as ``(operation, bit, is_call)``.

    Calls come first on ties. ``bit`` identifies the operation in bit sets.

    The bits of completed operations are reused to keep the bit sets small.
    """
    moments: list[tuple[float, int, int]] = []
    for number, operation in enumerate(operations):
        moments.append((operation.start, 0, number))
        if not operation.is_open and operation.end is not None:
            moments.append((operation.end, 1, number))
    free: list[int] = []
    bits: dict[int, int] = {}
    open_bits = 0
    for _, is_response, number in sorted(moments):
        operation = operations[number]
        if is_response:
            bit = bits.pop(number)
            yield operation, bit, False
            free.append(bit)
        elif operation.is_open:
            yield operation, 1 << open_bits, True
            open_bits += 1
        else:
            bits[number] = free.pop() if free else 1 << len(bits)
            yield operation, bits[number], True


def _shown(value: object) -> str:
    if value is None:
        return "no such key"
    return value.decode("utf-8", "backslashreplace") if isinstance(value, bytes) else str(value)
