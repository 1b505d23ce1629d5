"""Flipped bits in each part of a node's memory. No hash is updated, as with faulty hardware."""

from collections.abc import Callable, Mapping
from typing import Final
from zlib import crc32

from msgspec.structs import replace

from kvorum.mvcc.keys.store import MASK
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Event, Record
from kvorum.raft.log import RaftLog


def flipped(data: bytes) -> bytes:
    return data[:-1] + bytes((data[-1] ^ 1,))


def _record(machine: StateMachine, key: bytes) -> Record:
    record = machine.get(key)
    assert record is not None, "the key exists"
    return record


def _set_record(machine: StateMachine, key: bytes, **changes: object) -> None:
    machine._store._shards[crc32(key) & MASK][key] = replace(_record(machine, key), **changes)


def flip_value(machine: StateMachine, key: bytes) -> None:
    _set_record(machine, key, value=flipped(_record(machine, key).value))


def flip_version(machine: StateMachine, key: bytes) -> None:
    _set_record(machine, key, version=_record(machine, key).version ^ 4)


def flip_key(machine: StateMachine, key: bytes) -> None:
    chunks = machine._store._keys._chunks
    chunks[:] = [
        tuple(flipped(stored) if stored == key else stored for stored in chunk) for chunk in chunks
    ]


def flip_past_value(machine: StateMachine, key: bytes) -> None:
    """Damage the value that the key had before its last write, which must be in the history."""
    revision = _record(machine, key).mod_revision
    segment = machine._store._history._segment_of(revision)
    event = segment.entries[revision - segment.start]
    assert isinstance(event, Event), "the revision changed one key"
    assert event.previous is not None, "the key was overwritten"
    previous = replace(event.previous, value=flipped(event.previous.value))
    segment.entries = list(segment.entries)
    segment.entries[revision - segment.start] = replace(event, previous=previous)


def flip_lease(machine: StateMachine, key: bytes) -> None:
    lease = machine.lease(_record(machine, key).lease)
    assert lease is not None, "the key has a lease"
    lease.ttl_ms ^= 1


def flip_outcome(machine: StateMachine, _key: bytes) -> None:
    outcomes = machine._outcomes._segments[-1].outcomes
    outcomes[-1] = replace(outcomes[-1], revision=outcomes[-1].revision ^ 1)


def flip_member(machine: StateMachine, _key: bytes) -> None:
    members = machine._members.introductions
    member = max(members)
    members[member] = replace(members[member], name=flipped(members[member].name.encode()).decode())


def flip_user(machine: StateMachine, _key: bytes) -> None:
    users = machine.users.users
    name = max(users)
    users[name] = replace(users[name], generation=users[name].generation ^ 1)


def flip_entry(log: RaftLog) -> int:
    """Damage the newest log entry that has data, and return its index."""
    place = max(place for place, entry in enumerate(log._entries) if entry.data)
    log._entries[place] = replace(log._entries[place], data=flipped(log._entries[place].data))
    return log.first_index + place


FLIPS: Final[Mapping[str, Callable[[StateMachine, bytes], None]]] = {
    "value": flip_value,
    "version": flip_version,
    "key": flip_key,
    "past value": flip_past_value,
    "lease": flip_lease,
    "outcome": flip_outcome,
    "member": flip_member,
    "user": flip_user,
}
"""The flips in a state machine. Each takes a key that was overwritten and has a lease."""
