"""The state machine of a key range, and its commands.

Keys are integers, and a record is only a version and a size, which is enough to detect lost writes.
Each split or merge increments the range's ``generation``. Commands that change boundaries name the
generation they expect, so a late or duplicate command has no effect.
"""

from enum import StrEnum
from typing import assert_never

import msgspec
from msgspec import Struct, field

Group = int
Key = int
Record = tuple[int, int]
"""A key's version, which only increases, and its size in KiB. Size 0 means deleted."""


class Span(Struct, frozen=True, order=True):
    """The half-open key range ``[start, end)``."""

    start: Key
    end: Key

    def __contains__(self, key: Key) -> bool:
        return self.start <= key < self.end


class Write(Struct, frozen=True, tag="write"):
    """A put, or a delete if the size is 0. It is ignored unless its version is newer."""

    key: Key
    version: int
    size_kib: int


class Split(Struct, frozen=True, tag="split"):
    """A command that moves the keys from ``at`` onwards to the new ``group``."""

    at: Key
    group: Group
    generation: int


class Seal(Struct, frozen=True, tag="seal"):
    """A command that stops a range from serving, so that its left neighbour can absorb it."""

    generation: int


class Absorb(Struct, frozen=True, tag="absorb"):
    """A command that takes over the final contents of the sealed right neighbour."""

    group: Group
    span: Span
    records: dict[Key, Record]
    generation: int


Command = Write | Split | Seal | Absorb


class Outcome(StrEnum):
    DONE = "done"
    ELSEWHERE = "the key belongs to another range"
    REFUSED = "the order was made for another state"


class Range(Struct):
    """The replicated state of one key range."""

    span: Span
    generation: int = 1
    is_sealed: bool = False
    records: dict[Key, Record] = field(default_factory=dict)
    size_kib: int = 0

    def apply(self, command: Command) -> "tuple[Outcome, Range | None]":
        """Apply a command. Return its outcome and, after a split, the new right half."""
        match command:
            case Write():
                return self._write(command), None
            case Split():
                return self._split(command)
            case Seal():
                return self._seal(command), None
            case Absorb():
                return self._absorb(command), None
            case _:
                assert_never(command)

    def _write(self, write: Write) -> Outcome:
        if self.is_sealed or write.key not in self.span:
            return Outcome.ELSEWHERE
        version, size_kib = self.records.get(write.key, (0, 0))
        if write.version > version:
            self.records[write.key] = (write.version, write.size_kib)
            self.size_kib += write.size_kib - size_kib
        return Outcome.DONE

    def _split(self, split: Split) -> "tuple[Outcome, Range | None]":
        is_inside = self.span.start < split.at < self.span.end
        if split.generation != self.generation or self.is_sealed or not is_inside:
            return Outcome.REFUSED, None
        right = Range(Span(split.at, self.span.end), self.generation + 1)
        right.take({key: self.records.pop(key) for key in list(self.records) if key >= split.at})
        self.span = Span(self.span.start, split.at)
        self.size_kib -= right.size_kib
        self.generation += 1
        return Outcome.DONE, right

    def _seal(self, seal: Seal) -> Outcome:
        if seal.generation != self.generation:
            return Outcome.REFUSED
        self.is_sealed = True
        return Outcome.DONE

    def _absorb(self, absorb: Absorb) -> Outcome:
        is_next = absorb.span.start == self.span.end
        if absorb.generation != self.generation or self.is_sealed or not is_next:
            return Outcome.REFUSED
        self.take(absorb.records)
        self.span = Span(self.span.start, absorb.span.end)
        self.generation += 1
        return Outcome.DONE

    def take(self, records: dict[Key, Record]) -> None:
        """Add key records to the range and update its size. The keys must be new to it."""
        self.records.update(records)
        self.size_kib += sum(size_kib for _, size_kib in records.values())


encode = msgspec.msgpack.Encoder().encode
decode_command: msgspec.msgpack.Decoder[Command] = msgspec.msgpack.Decoder(Command)
