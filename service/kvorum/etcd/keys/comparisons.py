"""Whether the comparisons of a transaction hold in a state, and what has to stay for that."""

from collections.abc import Generator, Iterable, Sequence

from kvorum.etcd.key_ranges import key_range
from kvorum.etcd.keys.local_state import LocalState
from kvorum.etcd.lease_numbers import lease_number
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Compare, Field, Relation
from kvorum.mvcc.types import Record

_Held = tuple[bool, Sequence[Compare]]


def holds(compare: pb.Compare, record: Record | None) -> bool:
    """Of a key that has this record; None: it does not exist, so its numbers are 0."""
    actual: bytes | int = 0
    operand: bytes | int = 0
    match compare.target:
        case pb.Compare.VALUE:
            if record is None:
                return False  # whatever the relation is
            actual, operand = record.value, compare.value
        case pb.Compare.VERSION:
            actual, operand = record.version if record else 0, compare.version
        case pb.Compare.CREATE:
            actual, operand = record.create_revision if record else 0, compare.create_revision
        case pb.Compare.MOD:
            actual, operand = record.mod_revision if record else 0, compare.mod_revision
        case pb.Compare.LEASE:
            actual, operand = lease_number(record.lease) if record else 0, compare.lease
    return _is_so(compare.result, actual, operand)


def _is_so(relation: int, actual: bytes | int, operand: bytes | int) -> bool:
    """An unknown relation holds."""
    match relation:
        case pb.Compare.EQUAL:
            return actual == operand
        case pb.Compare.NOT_EQUAL:
            return actual != operand
        case pb.Compare.LESS:
            return actual < operand  # type: ignore[operator] # both are of one kind
        case pb.Compare.GREATER:
            return actual > operand  # type: ignore[operator]
    return True


class Comparisons:
    """Made in the state at ``revision``.

    As long as all ``guards`` hold, by the store's own rules, the answers are the same.
    """

    def __init__(self, state: LocalState, revision: int) -> None:
        self._state = state
        self._revision = revision
        self.guards: dict[Compare, None] = {}  # each once, in order

    def all_hold(self, compares: Iterable[pb.Compare]) -> Generator[None, None, bool]:
        guards: list[Compare] = []
        for compare in compares:
            is_so, needed = yield from self._held(compare)
            if not is_so:
                guards = [*needed]  # the others do not matter then
                break
            guards += needed
        else:
            is_so = True
        self.guards |= dict.fromkeys(guards)
        return is_so

    def keep(self, key: bytes, record: Record | None) -> None:
        """What the key holds matters, too."""
        self.guards[_unchanged(key, record)] = None

    def _held(self, compare: pb.Compare) -> Generator[None, None, _Held]:
        if compare.range_end:
            return (yield from self._held_by_range(compare))
        record = self._state.get(compare.key, self._revision)
        return holds(compare, record), (_unchanged(compare.key, record),)

    def _held_by_range(self, compare: pb.Compare) -> Generator[None, None, _Held]:
        """By every key there is; a range without keys counts as a key that does not exist."""
        keys = key_range(compare.key, compare.range_end)
        nothing_came = Compare(
            keys.start, Field.MOD_REVISION, Relation.LESS, self._revision + 1, keys.end or b""
        )
        witness: Compare | None = None
        for items, more in self._state.pages(((keys, self._revision),)):
            for key, record in items:
                if not holds(compare, record):
                    return False, (_unchanged(key, record),)
            if items and witness is None:
                witness = _unchanged(*items[0])
            if more:
                yield
        holds_of_none = holds(compare, None)
        if witness is None or holds_of_none:
            return witness is not None or holds_of_none, (nothing_came,)
        return True, (nothing_came, witness)  # one key has to be left


def _unchanged(key: bytes, record: Record | None) -> Compare:
    """A key's last revision tells all that it holds."""
    revision = 0 if record is None else record.mod_revision
    return Compare(key, Field.MOD_REVISION, Relation.EQUAL, revision)
