"""A workload in which a minority of the initial voters starts only later, among other faults."""

from msgspec.structs import replace

from kvorum.testing.workloads.base import Workload


class LateStarts(Workload):
    @classmethod
    def configure(cls, options, random):
        return replace(options, nodes=random.choice((4, 5, 5, 5, 7)), homes=0)

    def start(self):
        founders = [machine for machine in self.cluster.machines if machine.tenant.is_founder]
        self._late = founders[len(founders) // 2 + 1 :]
        for machine in self._late:  # The simulation is about to start all machines.
            self.loop.call_soon(lambda machine=machine: machine.crash(power=True))

    def fault_kinds(self):
        return {"late start": self._start_some}

    def _start_some(self):
        for machine in self.random.sample(self._late, self.random.randint(1, len(self._late))):
            if machine.process is None:
                self.cluster.trace.fault("late start", machine.name)
                self.cluster.start(machine)
