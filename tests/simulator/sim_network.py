"""A simulated network that drops, delays, duplicates and reorders messages, and partitions.

Messages are passed by reference and never corrupted. Nodes are identified by address, because a
machine keeps its address when its member gets a new ID.
"""

from asyncio import AbstractEventLoop
from collections.abc import Callable, Collection, Sequence
from contextvars import copy_context
from random import Random
from typing import Protocol

from msgspec import Struct

from kvorum.raft.messages import Message
from kvorum.raft.types import NodeId
from tests.simulator.trace import Trace
from tests.simulator.virtual_time import Gate


class NetworkOptions(Struct, frozen=True, kw_only=True):
    """Network behaviour. Probabilities apply to each batch of messages between two nodes."""

    delay_s: tuple[float, float] = (0.0002, 0.004)
    slow: float = 0.0  # The probability of an extra delay of up to ``slow_s``.
    slow_s: float = 0.5
    loss: float = 0.0
    repeat: float = 0.0
    overtakes: bool = False  # Whether batches may be reordered.


class Place(Protocol):
    """A network endpoint, which belongs to one run of a node's process."""

    @property
    def address(self) -> str: ...
    @property
    def member_id(self) -> NodeId: ...
    @property
    def gate(self) -> Gate: ...

    def close(self) -> None: ...


class SimulatedNetwork[P: Place]:
    """The network between nodes. ``heard`` observes every batch sent, even if it is lost."""

    def __init__(
        self,
        loop: AbstractEventLoop,
        random: Random,
        options: NetworkOptions,
        trace: Trace,
        heard: Callable[[Sequence[Message]], None],
    ) -> None:
        self._loop = loop
        self._random = random
        self._trace = trace
        self.note = heard
        self._places: dict[str, P] = {}
        self._arrivals_s: dict[tuple[str, str], float] = {}
        self._cut: set[tuple[str, str]] = set()
        self._lossy: dict[tuple[str, str], float] = {}
        self._context = copy_context()
        self.options = options
        self.moved: dict[str, str] = {}
        """The address at which each moved machine listens, instead of its name."""

    # --- Nodes ---

    def join(self, address: str, place: P) -> None:
        self._places[address] = place

    def leave(self, address: str) -> None:
        place = self._places.pop(address, None)
        if place is not None:
            place.close()

    def resolve(self, address: str) -> str | None:
        """Return the name of the machine that listens at a dialled address, if any."""
        name = next((name for name, at in self.moved.items() if at == address), address)
        return name if self.moved.get(name, name) == address else None

    # --- Faults ---

    def cut(self, senders: Collection[str], receivers: Collection[str]) -> None:
        """Drop all messages from ``senders`` to ``receivers`` until the network is healed."""
        self._cut.update((s, r) for s in senders for r in receivers if s != r)

    def divide(self, some: Collection[str], others: Collection[str]) -> None:
        """Partition two groups from each other in both directions."""
        self.cut(some, others)
        self.cut(others, some)

    def lose(self, sender: str, receiver: str, chance: float) -> None:
        """Drop messages from ``sender`` to ``receiver`` with at least this probability."""
        self._lossy[sender, receiver] = chance

    def heal(self) -> None:
        """Remove all partitions and lossy links. ``options`` still apply."""
        self._cut.clear()
        self._lossy.clear()

    # --- Delivery ---

    def dial(
        self,
        caller: str,
        address: str,
        reach: Callable[[P], None],
        lost: Callable[[], None] = lambda: None,
    ) -> None:
        """Call ``reach`` with the endpoint at ``address`` after a delay, if it is reachable.

        If the network loses the call, ``lost`` is called at once.
        """
        if self._is_lost(caller, address):
            lost()
            return
        delay_s = self._random.uniform(*self.options.delay_s)
        self._at(self._loop.time() + delay_s, self._reach, address, reach)

    def _reach(self, address: str, reach: Callable[[P], None]) -> None:
        place = self._places.get(address)
        if place is not None:
            reach(place)

    def tell_refused(self, address: str, peer: NodeId, why: str) -> None:
        if self._trace.is_on:
            self._trace.tell(address, "cannot talk to", peer, why)

    def carry(
        self, sender: P, to: P, batch: Sequence[Message], deliver: Callable[[], None]
    ) -> None:
        """Send a batch. If it arrives, ``deliver`` runs inside the process of ``to``."""
        link = (sender.address, to.address)
        if self._is_lost(*link):
            if self._trace.is_on:
                self._trace.tell(sender.address, "lost", *batch)
            return
        self._schedule(link, to, batch, deliver)
        if self._random.random() < self.options.repeat:
            self._trace.fault("repeat", *link)
            self._schedule(link, to, batch, deliver)

    def _is_lost(self, sender: str, to: str) -> bool:
        if (sender, to) in self._cut:
            return True
        chance = max(self.options.loss, self._lossy.get((sender, to), 0.0))
        if chance and self._random.random() < chance:
            self._trace.fault("loss", sender, to)
            return True
        return False

    def _schedule(
        self, link: tuple[str, str], to: P, batch: Sequence[Message], deliver: Callable[[], None]
    ) -> None:
        random, options = self._random, self.options
        at_s = self._loop.time() + random.uniform(*options.delay_s)
        if options.slow and random.random() < options.slow:
            self._trace.fault("delay", *link)
            at_s += random.random() * options.slow_s
        if not options.overtakes:
            at_s = max(at_s, self._arrivals_s.get(link, 0.0) + 1e-6)
            self._arrivals_s[link] = at_s
        self._at(at_s, self._arrive, to, batch, deliver)

    def _arrive(self, to: P, batch: Sequence[Message], deliver: Callable[[], None]) -> None:
        if self._places.get(to.address) is not to:
            return  # The receiving process has exited.
        if self._trace.is_on:
            self._trace.tell(to.address, "hears", *batch)
        to.gate.call_soon(deliver)

    def _at(self, at_s: float, do: Callable[..., None], *args: object) -> None:
        """Schedule a network event outside the context of any node."""
        self._loop.call_at(at_s, do, *args, context=self._context)
