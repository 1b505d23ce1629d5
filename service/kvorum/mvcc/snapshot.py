"""The state hash, and the serialization of the state into the blocks of a snapshot.

Each block is a MessagePack array that starts with its tag. The first one is the :class:`Head`, and
is preceded by one byte, the format level (:mod:`kvorum.mvcc.format_level`). The blocks of each
table follow in the order of :mod:`kvorum.mvcc.catalog`. A table's module defines them, with
the level that each requires.

Block boundaries depend only on the content, so equal states give equal bytes on every node. The
storage layer must preserve the boundaries and detect corruption.
"""

from collections.abc import Iterator, Sequence
from functools import reduce
from itertools import chain
from operator import itemgetter, or_
from typing import Final

import msgspec
from msgspec.structs import replace

from kvorum.mvcc.catalog import TABLES
from kvorum.mvcc.cluster.member_table import head_entries
from kvorum.mvcc.format_level import FIRST_LEVEL, TEAMS_LEVEL, encode_level
from kvorum.mvcc.hashing import combine
from kvorum.mvcc.head import Head
from kvorum.mvcc.keys.store_table import STORE, compacted_revision_of
from kvorum.mvcc.leases.lease_table import LEASES
from kvorum.mvcc.requests.outcome_table import OUTCOMES
from kvorum.mvcc.space.fullness_tables import FULLNESS
from kvorum.mvcc.table import Frozen, State
from kvorum.mvcc.types import Row
from kvorum.mvcc.users.user_table import USERS

_LEVEL_POSITION: Final = 6
"""The place of the format level among the tables' ``hash_position``."""

_encode = msgspec.msgpack.Encoder().encode
_block_decoder: msgspec.msgpack.Decoder[Row] = msgspec.msgpack.Decoder(
    reduce(or_, (block for table in TABLES for block in table.blocks))
)


def hash_of(state: State) -> int:
    """Return the 64-bit hash that is equal on all nodes that applied the same entries."""
    parts: list[tuple[int, Sequence[int]]]
    parts = [(table.hash_position, table.digests(state)) for table in TABLES]
    if state.level > FIRST_LEVEL:
        parts.append((_LEVEL_POSITION, [state.level]))
    parts.sort(key=itemgetter(0))
    return combine(state.applied_index, *[*digests for _, digests in parts])


def backup_of(state: State) -> State:
    """Reduce a state to what a backup contains. The given state does not change.

    So that older releases can read it, a backup has format level 12 at most. That of a cluster
    below level 12 has the lowest level that its users allow.
    """
    contents = {table: table.for_backup(state) for table in TABLES}
    level = TEAMS_LEVEL if state.level >= TEAMS_LEVEL else state[USERS].least_level
    return replace(state, contents=contents, level=level, is_backup=True)


def decode_block(block: bytes) -> Row:
    """Decode a snapshot block other than the first. Raises ``ValueError`` if it is unreadable."""
    try:
        return _block_decoder.decode(block)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ValueError(f"invalid snapshot block: {error}") from error


def _head_of(state: State) -> Head:
    store, outcomes = state[STORE], state[OUTCOMES]
    return Head(
        applied_index=state.applied_index,
        revision=store.revision,
        compacted_revision=compacted_revision_of(state),
        time_ms=state.time_ms,
        forgotten_index=outcomes.forgotten_index,
        key_count=len(store),
        size_bytes=store.size_bytes,
        outcome_count=len(outcomes),
        lease_count=len(state[LEASES]),
        is_full=state[FULLNESS].is_full,
        state_hash=hash_of(state),
        members=head_entries(state),
    )


class FrozenState:
    """The state at ``applied_index``, which stays readable while the state machine continues.

    Close it promptly: until then, the state machine saves the old value of whatever it changes.
    Each part of it can be read only once. Creating and reading it raise ``StateDamaged`` if the
    data does not match the state hash.
    """

    __slots__ = ("_closed", "_head", "_level", "_tables")

    def __init__(self, state: State) -> None:
        self._level = state.level
        self._head = _head_of(state)
        self._closed = False
        self._tables: list[Frozen] = []
        try:
            for table in TABLES:
                self._tables.append(table.freeze(state))
        except BaseException:
            self.close()
            raise

    def blocks(self) -> Iterator[bytes]:
        """Encode and yield the snapshot's blocks lazily. Discard them all if this raises."""
        encoded_head = encode_level(self._level) + _encode(self._head)
        blocks = chain.from_iterable(chain(table.current, table.past) for table in self._tables)
        for block in chain((encoded_head,), map(_encode, blocks)):
            yield block
            assert not self._closed, "a closed state cannot be read to its end"

    def verify_current(self) -> Iterator[object]:
        """Verify the current data, such as users and records, in block-sized steps."""
        return chain(*[table.current for table in self._tables])

    def verify_past(self) -> Iterator[object]:
        """Verify the outcomes and all histories likewise. This can continue after :meth:`close`."""
        return chain(*[table.past for table in self._tables])

    def close(self) -> None:
        """Release the views of the tables. This is idempotent."""
        self._closed = True
        for table in self._tables:
            table.release()
