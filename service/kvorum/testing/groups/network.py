"""A simulated network that batches a turn's messages between two nodes into one frame.

It counts both messages and frames. A node sends its snapshots one at a time, limited by its
bandwidth.
"""

from collections import defaultdict
from random import Random
from typing import Final

from msgspec import Struct

from kvorum.raft.messages import Message
from kvorum.raft.types import Index, Term
from kvorum.testing.groups.ranges import Group

TURN_MS: Final = 10
"""The length of a simulation step, which is also the minimum network and fsync latency."""


class Rest(Struct, frozen=True):
    """A leader's notice that the group is quiescing: heartbeats stop until there is new work."""

    term: Term
    commit: Index


class Parcel(Struct, frozen=True):
    """A message, tagged with its group and sending node."""

    group: Group
    sender: str
    message: Message | Rest


class Frame(Struct, frozen=True):
    """A batch of messages between two nodes. An empty frame is a node heartbeat."""

    sender: str
    parcels: tuple[Parcel, ...]


class Counts(Struct, frozen=True):
    messages: int = 0
    frames: int = 0


class Network:
    def __init__(self, random: Random, *, loss: float, delay_turns_max: int) -> None:
        self._random = random
        self._loss = loss
        self._delay_turns_max = delay_turns_max
        self._due: defaultdict[int, list[tuple[str, Frame]]] = defaultdict(list)
        self._messages = 0
        self._frames = 0

    @property
    def counts(self) -> Counts:
        return Counts(self._messages, self._frames)

    def send(self, to: str, frame: Frame, turn: int, *, takes_turns: int = 0) -> None:
        """Schedule a frame for delivery in a later turn, or drop it at random."""
        self._frames += 1
        self._messages += len(frame.parcels) or 1
        if self._loss and self._random.random() < self._loss:
            return
        delay = 1 if self._delay_turns_max == 1 else self._random.randint(1, self._delay_turns_max)
        self._due[turn + takes_turns + delay].append((to, frame))

    def arrived(self, turn: int) -> dict[str, list[Frame]]:
        """Remove and return the frames that are due in this turn, grouped by receiver."""
        found: defaultdict[str, list[Frame]] = defaultdict(list)
        for to, frame in self._due.pop(turn, ()):
            found[to].append(frame)
        return found
