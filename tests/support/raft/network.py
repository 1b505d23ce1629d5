"""The model network: a single message queue that can be partitioned, delayed and dropped."""

from collections.abc import Callable, Iterable, Sequence

from kvorum.raft.membership import address_of
from kvorum.raft.messages import Message

type Selector = Callable[[Message], bool]


def every(_message: Message) -> bool:
    return True


class Network:
    def __init__(self, numbers: Iterable[int], on_lost: Callable[[Message], None]) -> None:
        self.numbers = list(numbers)  # addresses that exist
        self.queue: list[Message] = []  # In flight, in the order they were sent.
        self.held: list[Message] = []
        self._holding: list[Selector] = []
        self._cut: set[tuple[str, str]] = set()  # addresses
        self._on_lost = on_lost

    def send(self, messages: Sequence[Message]) -> None:
        for message in messages:
            held = any(wanted(message) for wanted in self._holding)
            (self.held if held else self.queue).append(message)

    def take(self, wanted: Selector = every) -> list[Message]:
        """Remove the matching messages from the queue and return them."""
        taken = [message for message in self.queue if wanted(message)]
        self.queue = [message for message in self.queue if not wanted(message)]
        return taken

    def passes(self, message: Message) -> bool:
        """Return whether the message's link is up. This is checked on arrival."""
        return (address_of(message.sender), address_of(message.to)) not in self._cut

    # --- links -----------------------------------------------------------------------

    def cut(self, sender: int, receiver: int) -> None:
        """Drop all further messages from ``sender`` to ``receiver``."""
        self._cut.add((str(sender), str(receiver)))

    def partition(self, *groups: Iterable[int]) -> None:
        """Allow messages only within each group. Nodes in no group are isolated."""
        group_of = {str(n): group for group, numbers in enumerate(groups) for n in numbers}
        everyone = [str(number) for number in self.numbers]
        self._cut = {
            (one, other)
            for one in everyone
            for other in everyone
            if one != other and group_of.get(one, one) != group_of.get(other, other)
        }

    def isolate(self, number: int) -> None:
        for other in self.numbers:
            if other != number:
                self.cut(number, other)
                self.cut(other, number)

    def heal(self) -> None:
        self._cut.clear()

    # --- messages --------------------------------------------------------------------

    def hold(self, wanted: Selector) -> None:
        """Hold matching messages, including those in flight, until ``release``."""
        self._holding.append(wanted)
        self.held += self.take(wanted)

    def release(self) -> None:
        """Stop holding messages, and queue the held ones behind those in flight."""
        self._holding.clear()
        self.queue += self.held
        self.held = []

    def drop(self, wanted: Selector = every) -> list[Message]:
        """Drop the matching messages, including held ones, and return them."""
        lost = [message for message in self.queue + self.held if wanted(message)]
        self.queue = [message for message in self.queue if not wanted(message)]
        self.held = [message for message in self.held if not wanted(message)]
        for message in lost:
            self._on_lost(message)
        return lost

    def duplicate(self, wanted: Selector = every) -> None:
        self.queue += [message for message in self.queue if wanted(message)]
