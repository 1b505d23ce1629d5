"""Construction of all clients of a simulated cluster."""

import asyncio
from collections.abc import Sequence
from functools import partial
from random import Random

from msgspec.structs import replace

from kvorum.mvcc.types import prefix_range, single_key
from kvorum.node.kv.watches.feed import Selector
from tests.simulator.history import History
from tests.simulator.sim_backups import Saver
from tests.simulator.sim_clients import Client, ClientOptions, Line, Machine
from tests.simulator.sim_contenders import Contender
from tests.simulator.sim_coordination import EVERYTHING, Coordinator
from tests.simulator.sim_newcomers import Newcomer
from tests.simulator.sim_users import USER, Guest, Warden
from tests.simulator.sim_watchers import Watcher
from tests.simulator.told import Told
from tests.simulator.trace import Trace
from tests.simulator.visits import Visits


class Crowd:
    """A factory for simulated clients. Most of them record their responses in ``told``.

    Each of the first ``homes`` machines gets a dedicated watcher.
    """

    def __init__(
        self,
        machines: Sequence[Machine],
        options: ClientOptions,
        homes: int,
        random: Random,
        trace: Trace,
    ) -> None:
        self.told = Told()
        self.visits = Visits(USER)
        self._machines = machines
        self._options = options
        self._homes = homes
        self._random = random
        self._trace = trace
        self._line = Line(asyncio.get_running_loop(), random, options)

    def clients(self, history: History) -> list[Client]:
        shared = self._machines, self._line, self._options, history
        return [
            Client(f"c{number}", *shared, random=self._random, trace=self._trace)
            for number in range(1, self._options.clients + 1)
        ]

    def coordinators(self) -> list[Coordinator]:
        shared = self._machines, self._line, self._options, self.told
        return [
            Coordinator(f"d{number}", *shared, random=self._random, trace=self._trace)
            for number in range(1, self._options.coordinators + 1)
        ]

    def contenders(self) -> list[Contender]:
        """Create the simulated clients that compete for a lock or, every third one, an election."""
        make = partial(Contender, wants="prize", random=self._random, trace=self._trace)
        return [
            make(f"e{number}", self._machines, self._line, self.told, leads=number % 3 == 0)
            for number in range(1, self._options.contenders + 1)
        ]

    def users(self) -> list[Warden | Guest]:
        """Create simulated clients that share a user, and an admin who revokes its access."""
        if not self._options.guests:
            return []
        # A late grant of access would end a ban without the admin knowing.
        punctual = replace(self._options, late=0.0)
        machines, line = self._machines, Line(asyncio.get_running_loop(), self._random, punctual)
        warden = Warden(machines, line, self.visits, random=self._random, trace=self._trace)
        make = partial(Guest, visits=self.visits, told=self.told, random=self._random)
        numbers = range(1, self._options.guests + 1)
        return [warden, *(make(f"g{number}", machines, line, warden) for number in numbers)]

    def newcomers(self) -> list[Newcomer]:
        return [
            Newcomer(f"f{number}", self._machines, self._line, self.told, self._random)
            for number in (1, 2)
        ]

    def saver(self) -> Saver:
        return Saver(self._machines, self._line, self._random)

    def watchers(self) -> list[Watcher]:
        """Create watchers of prefixes, single keys and event types, some tied to one machine."""
        everything = Selector(prefix_range(b""))
        wanted: list[tuple[Selector, Machine | None]] = [
            (Selector(EVERYTHING), None),
            (everything, None),
            *((everything, machine) for machine in self._machines[: self._homes]),
            (Selector(single_key(b"k0"), deletes=False), self._machines[0]),
            (Selector(prefix_range(b"_locks/"), puts=False), None),
        ]
        make = partial(Watcher, machines=self._machines, random=self._random, trace=self._trace)
        return [
            make(f"w{number}", selector, home=home, session_s=8.0 if home is None else 60.0)
            for number, (selector, home) in enumerate(wanted, 1)
        ]
