"""The interface between the state machine and each of its replicated tables.

A :class:`Table` has no data itself. It is the key under which a :class:`State` holds the table's
*contents*, and it implements everything that must treat all replicated data alike: the state hash,
the quota, snapshots, backups, scrubs, restores and erasure. Those go through the catalog, and name
no table.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import batched
from typing import Annotated, Any, ClassVar, Final, Protocol, cast

from msgspec import Meta, Struct

from kvorum.errors import StateDamaged
from kvorum.mvcc.head import Head
from kvorum.mvcc.types import Row

BLOCK_BYTES: Final = 256 << 10
"""The approximate size of the keys and values in a block. One large value can exceed it."""
BLOCK_ITEMS: Final = 512
"""The most items in a block, so that a block of small items takes no longer to process."""

Count = Annotated[int, Meta(ge=0)]
Contents = dict["Table[Any]", Any]
AdmitBudget = Callable[[int, str], None]
"""Takes a growth in bytes and a message, and raises ``CommandRejected`` if there is no room."""


class State(Struct, kw_only=True):
    """The contents of all tables after the entry ``applied_index``, or during the next one."""

    contents: Contents
    level: int
    applied_index: int
    time_ms: int
    is_backup: bool = False
    """Whether the tables are reduced to what a backup contains."""

    def __getitem__[T](self, table: Table[T]) -> T:
        return cast("T", self.contents[table])

    def __setitem__[T](self, table: Table[T], contents: T) -> None:
        self.contents[table] = contents

    @property
    def size_bytes(self) -> int:
        """The bytes that all tables count toward the quota."""
        return sum(table.size_bytes(self) for table in self.contents)


def _release_nothing() -> None:
    pass


class Frozen(Struct, frozen=True):
    """A point-in-time view of a table, as the blocks that a snapshot stores.

    Saving a table encodes its blocks, and verifying it only reads them. Each iterable is read once,
    and raises ``StateDamaged`` at its end if the data no longer has its hash.
    """

    current: Iterable[Row] = ()
    """The blocks that can be read only until ``release`` is called."""
    past: Iterable[Row] = ()
    """The blocks that follow them, which stay readable. A scrub takes its time with these."""
    release: Callable[[], None] = _release_nothing


class Loader(Protocol):
    """Fills a table from a snapshot. Both methods raise ``ValueError`` for inconsistent data."""

    def add(self, block: Any) -> None: ...

    def finish(self) -> None: ...


class EachBlock:
    """The loader of a table that needs no check after its last block."""

    def __init__(self, add: Callable[[Any], None]) -> None:
        self._add = add

    def add(self, block: Any) -> None:
        self._add(block)

    def finish(self) -> None:
        pass


class Table[T](ABC):
    """One kind of replicated data, whose contents have the type ``T``."""

    blocks: ClassVar[Mapping[type[Row], int]] = {}
    """The types of its snapshot blocks, each with the format level that it requires."""
    commands: ClassVar[Sequence[type[Row]]] = ()
    """The types of the commands that :meth:`execute` applies."""
    hash_position: ClassVar[int] = 100
    """Its place in the state hash. Tables with this default follow in the catalog's order."""

    @abstractmethod
    def create(self) -> T:
        """Return empty contents."""

    @abstractmethod
    def digests(self, state: State) -> Sequence[int]:
        """Return its parts of the state hash. A new table has none while it is empty."""

    def size_bytes(self, state: State) -> int:
        """Return the bytes that it counts toward the quota."""
        return 0

    @abstractmethod
    def freeze(self, state: State) -> Frozen:
        """Return a view that later entries do not affect. This must not copy a large table."""

    @abstractmethod
    def load(self, state: State, head: Head) -> Loader:
        """Start to fill its empty contents. The tables before it have started already."""

    @abstractmethod
    def forget(self, state: State, key: bytes) -> None:
        """Erase the past values of a key, so that no read, snapshot or backup has them.

        Every table must say how, even if only that it stores no values.
        """

    def for_backup(self, state: State) -> T:
        """Return the contents that a backup has, without changing the present ones."""
        return state[self]

    def for_new_cluster(self, state: State) -> T:
        """Return the contents with which a restored cluster starts, at the store's new revision."""
        return self.for_backup(state)

    def execute(self, state: State, command: Any, admit_budget: AdmitBudget) -> int:
        """Apply one of its ``commands``, and return the outcome's ``changed``.

        To reject the command, raise ``CommandRejected`` before any change.
        """
        raise NotImplementedError

    def upgrade(self, state: State, former_level: int) -> None:  # noqa: B027 - optional
        """Adapt the contents to ``state.level``, which a log entry has just raised."""

    def due_ms(self, state: State) -> int | None:
        """Return the log time at which :meth:`run_due` has work, or None for never.

        The state machine asks again only after a table's command or due work.
        """
        return None

    def run_due(self, state: State) -> None:  # noqa: B027 - optional
        """Do a bounded amount of the work that is due, such as expiry, at the end of an entry."""

    def drain(self, state: State) -> Iterator[None]:
        """Discard large contents in small steps, yielding after each."""
        return iter(())


def require_intact(is_intact: bool, part: str) -> None:
    """Raise ``StateDamaged`` unless the hash that was recomputed from a part's data is right.

    The state hash is updated incrementally (:mod:`kvorum.mvcc.hashing`), so it describes the data
    as it was written, and recomputing it detects memory that has changed since.
    """
    if not is_intact:
        raise StateDamaged(part)


def packed[Item](items: Iterable[tuple[Item, int]]) -> Iterator[list[Item]]:
    """Group (item, size) pairs into lists of items that each fill one snapshot block."""
    block: list[Item] = []
    remaining_bytes = BLOCK_BYTES
    for item, size_bytes in items:
        block.append(item)
        remaining_bytes -= size_bytes
        if remaining_bytes <= 0 or len(block) == BLOCK_ITEMS:
            yield block
            block, remaining_bytes = [], BLOCK_BYTES
    if block:
        yield block


def in_blocks[Item](items: Iterable[Item]) -> Iterator[tuple[Item, ...]]:
    """Group small items into the contents of snapshot blocks."""
    return batched(items, BLOCK_ITEMS, strict=False)
