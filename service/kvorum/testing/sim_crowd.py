"""Construction of all clients of a simulated cluster."""

import asyncio
from collections.abc import Sequence
from random import Random

from kvorum.mvcc.types import prefix_range, single_key
from kvorum.node.watches.feed import Selector
from kvorum.testing.history import History
from kvorum.testing.sim_backups import Saver
from kvorum.testing.sim_clients import Client, ClientOptions, Line, Machine
from kvorum.testing.sim_contenders import Contender
from kvorum.testing.sim_coordination import EVERYTHING, Coordinator
from kvorum.testing.sim_newcomers import Newcomer
from kvorum.testing.sim_users import USER, Guest, Warden
from kvorum.testing.sim_watchers import Watcher
from kvorum.testing.told import Told
from kvorum.testing.trace import Trace
from kvorum.testing.visits import Visits


class Crowd:
    """A factory for simulated clients. Most of them record their responses in ``told``."""

    def __init__(
        self,
        machines: Sequence[Machine],
        options: ClientOptions,
        homes: int,
        random: Random,
        trace: Trace,
    ) -> None:
        """Create a factory for the simulated clients that send requests to ``machines``.

        Each of the first ``homes`` machines gets a dedicated watcher.
        """
        self.told = Told()
        self.visits = Visits(USER)
        self._machines = machines
        self._options = options
        self._homes = homes
        self._random = random
        self._trace = trace
        self._line = Line(asyncio.get_running_loop(), random, options)

    def clients(self, history: History) -> list[Client]:
        return [
            Client(
                f"c{number}",
                self._machines,
                self._line,
                self._options,
                history,
                random=self._random,
                trace=self._trace,
            )
            for number in range(1, self._options.clients + 1)
        ]

    def coordinators(self) -> list[Coordinator]:
        return [
            Coordinator(
                f"d{number}",
                self._machines,
                self._line,
                self._options,
                self.told,
                random=self._random,
                trace=self._trace,
            )
            for number in range(1, self._options.coordinators + 1)
        ]

    def contenders(self) -> list[Contender]:
        """Create the simulated clients that compete for a lock or, every third one, an election."""
        return [
            Contender(
                f"e{number}",
                self._machines,
                self._line,
                self.told,
                wants="prize",
                leads=number % 3 == 0,
                random=self._random,
                trace=self._trace,
            )
            for number in range(1, self._options.contenders + 1)
        ]

    def users(self) -> list[Warden | Guest]:
        """Create simulated clients that share a user, and an admin who revokes its access."""
        if not self._options.guests:
            return []
        warden = Warden(
            self._machines, self._line, self.visits, random=self._random, trace=self._trace
        )
        guests = [
            Guest(
                f"g{number}",
                self._machines,
                self._line,
                warden,
                visits=self.visits,
                told=self.told,
                random=self._random,
            )
            for number in range(1, self._options.guests + 1)
        ]
        return [warden, *guests]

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
        return [
            Watcher(
                f"w{number}",
                selector,
                self._machines,
                home=home,
                session_s=8.0 if home is None else 60.0,
                random=self._random,
                trace=self._trace,
            )
            for number, (selector, home) in enumerate(wanted, 1)
        ]
