"""One sequence of accidents, with writes between them, and the invariants that must hold.

1. No automatic action destroys the last copy of an acknowledged write. No node exits, and none
   sets its data aside unless that is unreadable or a copy.
2. If a majority is running with intact data, the cluster serves.
3. If ``kvorum status`` exits with 0, the cluster has every write that any node has.
4. Otherwise, following its advice brings the cluster back with every such write.
5. Unless the histories have forked, it also keeps the revision, the users and the leases.

A node has a write if it is in its memory, in its data directory, or on one of its volumes that is
not mounted. A directory that a mount hides counts while its node runs. A write is back only if
every node of the resulting cluster serves it. Raft's own invariants are checked too
(``raft_checks``).

The checks know what each accident has done, and never ask a node what it has concluded.
"""

import asyncio
from enum import StrEnum

from kvorum.node.consensus.snapshots import RETRY_S
from kvorum.raft.membership import majority
from tests.faults.accidents.continuity import newest_state, require_continued
from tests.faults.accidents.machine import (
    Machine,
    keys_behind_unreadable_logs,
    keys_in_directory,
    keys_of,
)
from tests.faults.accidents.operator import Operator, is_clean, keys_on_disk, status
from tests.faults.accidents.site import DEFAULT_SETUP, POLL_S, SETUPS, Site
from tests.simulator.checks import require
from tests.simulator.sim_boot import WAL
from tests.simulator.sim_clock import LoopClock
from tests.simulator.trace import Trace
from tests.simulator.virtual_time import VirtualTimeLoop

KEEPS_THE_LAST_COPY = "no automatic action destroys the last copy of a write"
KEEPS_ITS_DATA = "a node neither exits, nor sets data aside that is of use"
SERVES_AGAIN = "a majority with intact data serves"
REPORTS_LOST_WRITES = "lost writes are reported"
ADVICE_WORKS = "the advice of `kvorum status` brings back every write"

WRITES_PER_STEP = 3
QUIET_S = 3.0
"""A cluster in which nothing has changed for this long is waiting for something."""
WAIT_S_MAX = 20.0
ACTIONS_MAX = 10
DEADLINE_S = 1000.0
_HARMLESS = frozenset({"start", "put back", "stop the copy"})
_REPLACES_DATA = frozenset({"recover", "restore"})


class Outcome(StrEnum):
    """How a sequence ends. The values of the last three are headings in the manual."""

    RECOVERED = "recovered"
    OPERATOR = "waited for an operator"
    NO_COPY_LEFT = "No copy is left"
    EVIDENCE_COMPACTED = "The evidence is compacted"
    LOG_UNREADABLE = "The log is unreadable"


UNDETECTABLE = (Outcome.NO_COPY_LEFT, Outcome.EVIDENCE_COMPACTED, Outcome.LOG_UNREADABLE)


class Trial:
    """A site in its own event loop. No loop runs between calls, so the process can then fork."""

    def __init__(self, setup=DEFAULT_SETUP, *, write=None):
        self._loop = VirtualTimeLoop()
        self._unretrieved = []  # the exceptions of tasks that nothing has awaited
        self._loop.set_exception_handler(self._on_loop_error)
        self._trace = Trace(LoopClock(self._loop), write)
        self.setup = setup
        self.sequence = ()
        self.site = None
        self._expected = set()  # the writes that no accident has destroyed
        self._seen = set()  # the writes that were acknowledged when that was last updated
        self._compacted_away = set()  # the writes that a cluster lacked when it compacted its log
        self._set_aside = set()  # the writes that only a node without a readable log had
        self._run(self._set_up())

    def _run(self, work):
        with self._trace.with_logs():
            result = self._loop.run_until_complete(_within_deadline(work))
        if self._unretrieved:
            raise self._unretrieved[0]
        return result

    def _on_loop_error(self, _loop, context):
        if isinstance(error := context.get("exception"), BaseException):
            if "handle" in context:
                raise error
            self._unretrieved.append(error)  # A destructor reports it, so raising has no effect.

    async def _set_up(self):
        self.site = Site(self._trace, SETUPS[self.setup])
        await self.site.set_up()

    def take(self, step):
        """Let a step happen, write, and wait. Raises ``InvariantBroken``."""
        self.sequence += (step,)
        self._run(self._take(step))

    def finish(self):
        """Let the cluster and then an operator recover. Return the ``Outcome``."""
        return self._run(self._finish())

    def close(self):
        self._loop.set_exception_handler(lambda _loop, _context: None)
        with self._trace.with_logs():
            self._loop.run_until_complete(self._close())
        self._loop.close()

    async def _close(self):
        self.site.close()
        while tasks := asyncio.all_tasks() - {asyncio.current_task()}:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    # --- Steps ---

    async def _take(self, step):
        site = self.site
        alone = [(machine, machine.process) for machine in site.serving() if _leads_alone(machine)]
        await step.happen(site)
        for machine, process in alone:
            if machine.process is not process:
                self._on_restart_of_sole_voter(machine)
        if step.kind == "compact":
            for machine in site.serving():
                self._compacted_away |= site.acknowledged - keys_of(machine.node.machine)
        self._expected, self._seen = self._held(site.acknowledged), set(site.acknowledged)
        if step.stage:
            return
        await self._settle(WRITES_PER_STEP)
        self._check_copies(KEEPS_THE_LAST_COPY)
        await self._check_serves()

    def _on_restart_of_sole_voter(self, machine):
        """Only its process knew that an image had served alone. The others have compacted."""
        machine.is_suspect = True
        others = [self._held_by(other) for other in self.site.machines if other is not machine]
        self._compacted_away |= self._held_by(machine).difference(*others)

    async def _settle(self, writes=0):
        """Write whenever a node leads, and wait until the cluster is healthy or has gone quiet."""
        site, state, quiet_s = self.site, None, 0.0
        for _ in range(round(WAIT_S_MAX / POLL_S)):
            before, state = state, self.signature()
            quiet_s = quiet_s + POLL_S if state == before else 0.0
            if writes and site.start_writes():
                writes, quiet_s = writes - 1, 0.0
            is_intact = all(map(Machine.is_intact, site.machines)) and not site.clones
            is_unharmed = is_intact and site.is_healthy()
            if quiet_s >= (1.0 if is_unharmed else QUIET_S):
                break
            await site.sleep(POLL_S)
        for machine in site.serving():
            machine.is_suspect = False

    def signature(self):
        """Describe the state of each machine, as far as later accidents may depend on it."""
        site = self.site
        return tuple(_describe(machine) for machine in (*site.machines, *site.clones))

    # --- Invariants ---

    def _held(self, writes):
        """Return those writes that a node has. Disks are read only if memory lacks some."""
        machines = self.site.machines
        missing = writes.difference(*map(_keys_in_memory, machines))
        for machine in machines:
            if missing:
                missing -= keys_on_disk(machine)
        return writes - missing

    def _held_by(self, machine):
        return self.site.acknowledged & (_keys_in_memory(machine) | keys_on_disk(machine))

    def _check_copies(self, rule, rescued=frozenset()):
        site = self.site
        for machine in site.machines:
            require(
                not (machine.has_exited or machine.replaced_in_error), KEEPS_ITS_DATA, machine.name
            )
        self._expected |= site.acknowledged - self._seen
        self._seen = set(site.acknowledged)
        lost = self._expected - self._held(self._expected) - rescued
        if lost:
            self._set_aside |= lost & set().union(*map(keys_behind_unreadable_logs, site.machines))
        require(lost <= self._compacted_away | self._set_aside, rule, sorted(lost))
        self._expected -= lost

    async def _check_serves(self):
        site = self.site
        running = [each for each in site.machines if each.is_intact()]
        if any(map(self._hides_fork, site.machines)):
            return  # To every node, the others look like old copies.
        if len(site.serving()) >= majority(len(site.machines)):
            return
        running = [each for each in running if not self._looks_like_old_copy(each, running)]
        held = [self._in_history_of(machine) for machine in running]
        # Nodes whose histories have forked are no majority, however intact each of them is.
        intact = max((sum(other <= keys for other in held) for keys in held), default=0)
        if intact >= majority(len(site.machines)):
            needed = majority(len(site.machines))
            serves = await site.wait_for(lambda: len(site.serving()) >= needed, WAIT_S_MAX)
            require(serves, SERVES_AGAIN, *(machine.name for machine in running))

    def _in_history_of(self, machine):
        """Return a running node's cluster id and writes, without those on volumes that it lacks."""
        keys = _keys_in_memory(machine) | keys_in_directory(machine.fs)
        writes = (self.site.acknowledged & keys) | self._rehearsed_by(machine)
        return {machine.node.member.options.cluster_id, *writes}

    def _rehearsed_by(self, machine):
        return self.site.rehearsed & keys_of(machine.node.machine)

    def _hides_fork(self, machine):
        """Return whether a node runs on a rehearsal's disk, and has compacted its first entries."""
        if machine.node is None or not self._rehearsed_by(machine):
            return False
        return machine.node.core.state.log.first_index > self.site.rehearsal_index

    def _looks_like_old_copy(self, machine, peers):
        """Return whether a peer with another history has compacted beyond this node's whole log."""
        end = machine.node.core.state.log.last_index
        return any(
            end < peer.node.core.state.log.first_index - 1
            and not self._in_history_of(machine) <= self._in_history_of(peer)
            for peer in peers
        )

    async def _finish(self):
        operator = Operator(self.site)
        if self.sequence[-1].stage:
            await self._settle(WRITES_PER_STEP)
        newest = newest_state(self.site)
        await self._follow_advice(operator)
        if self._mount_unnoticed_volumes(operator):
            await self._settle()
            await self._follow_advice(operator)
        if newest is not None:
            require_continued(newest, self.site, operator.actions)
        await operator.import_lost_writes()
        await self.site.wait_for(lambda: operator.rescued <= self._served(), QUIET_S)
        return self._outcome(operator)

    async def _follow_advice(self, operator):
        for _ in range(ACTIONS_MAX):
            overview = await self._status_when_settled()
            self._check_copies(
                ADVICE_WORKS if operator.actions else KEEPS_THE_LAST_COPY, operator.rescued
            )
            if is_clean(overview):
                return
            await self._act(operator, overview)
            await self._settle()
            if set(operator.actions) <= _HARMLESS:
                await self._check_serves()
        require(False, ADVICE_WORKS, operator.actions, *(each.text for each in overview.issues))

    def _mount_unnoticed_volumes(self, operator):
        """Mount the volumes with writes that no node could know of. Return whether there were any.

        That excuses no advice that has replaced data before it asked for the volumes.
        """
        missing = self._expected - self._served() - operator.rescued
        if not missing or not _REPLACES_DATA.isdisjoint(operator.actions):
            return False
        machines = [machine for machine in self.site.machines if machine.lacks_volume()]
        for machine in machines:
            self._trace.tell("accident", "a volume is mounted at last", machine.name)
            machine.make_accessible()
        return bool(machines)

    async def _status_when_settled(self):
        overview = await status(self.site)
        for issue in overview.issues:
            self._trace.tell("status", issue.text)
        return overview

    async def _act(self, operator, overview):
        """Follow the advice. If there is none yet, the cluster must get on by itself.

        That may need a snapshot, which a node retries only after ``RETRY_S``.
        """
        for _ in range(round((RETRY_S + WAIT_S_MAX) / 2)):
            if is_clean(overview) or await operator.act(overview):
                return
            await self.site.sleep(2)
            overview = await self._status_when_settled()
        require(False, ADVICE_WORKS, operator.actions, *(each.text for each in overview.issues))

    def _served(self):
        return set.intersection(*(keys_of(each.node.machine) for each in self.site.machines))

    def _outcome(self, operator):
        site, served = self.site, self._served()
        missing = self._expected.union(operator.restored or ()) - served
        rule = ADVICE_WORKS if operator.actions else REPORTS_LOST_WRITES
        require(not missing, rule, operator.actions, sorted(missing))
        lost = site.acknowledged - served
        if lost & self._set_aside:
            return Outcome.LOG_UNREADABLE
        if lost and {"rescue", *_REPLACES_DATA}.isdisjoint(operator.actions):
            is_compacted = lost & self._compacted_away
            return Outcome.EVIDENCE_COMPACTED if is_compacted else Outcome.NO_COPY_LEFT
        return Outcome.OPERATOR if operator.actions else Outcome.RECOVERED


async def _within_deadline(work):
    """Fail instead of waiting forever, as for a call to a process that has been killed."""
    task = asyncio.ensure_future(work)
    await asyncio.wait([task], timeout=DEADLINE_S)  # Cancelling such a call would not end it.
    require(task.done(), "the sequence ends")
    return task.result()


def _keys_in_memory(machine):
    """Return the keys that a backup would have. Entries that are not applied are only on disk."""
    if machine.node is None or machine.has_damaged_memory():
        return set()
    return keys_of(machine.node.machine)


def _leads_alone(machine):
    return machine.node.is_leader and len(machine.node.member.raft.membership.voters) == 1


def _describe(machine):
    node = machine.node
    disk = (
        machine.fs.exists(WAL),
        machine.has_snapshot(),
        machine.lacks_volume(),
        machine.disk.is_denied,
        machine.is_suspect,
    )
    if node is None:
        return disk
    member = node.member
    return (
        *disk,
        node.id != machine.name,
        node.is_leader,
        node.service.is_ready()[0],
        str(member.restrictions.cause),
        member.integrity.quarantine.wants_repair,
        len(member.raft.membership.learners),
    )


def play(setup, sequence, *, write=None):
    """Run one sequence, and return its ``Outcome``. Raises ``InvariantBroken``."""
    trial = Trial(setup, write=write)
    try:
        for step in sequence:
            require(step.applies(trial.site), "the step applies", step)
            trial.take(step)
        return trial.finish()
    finally:
        trial.close()
