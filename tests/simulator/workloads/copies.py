"""Faults that start a member from a copy of its disk: as a clone, or in place of the original.

Each is injected only outside the window that cannot be detected. The checks are that a copy never
connects to a peer, and so never follows a leader, votes or acknowledges.
"""

import asyncio
from collections.abc import Callable, Mapping

from msgspec import Struct

from kvorum.mvcc.types import MemberProgress, Position
from kvorum.node.transport_view import Assignment
from kvorum.raft.types import NodeId
from kvorum.transport.hello import Hello
from kvorum.transport.options import TransportOptions
from tests.simulator.checks import Invariants, require
from tests.simulator.memory_fs import MemoryFileSystem
from tests.simulator.sim_boot import durable_on
from tests.simulator.sim_cluster import SimulatedCluster
from tests.simulator.sim_faults import Action
from tests.simulator.sim_node import NodeProcess, RunningNode, SimulatedMachine
from tests.simulator.sim_transport import Link, SimulatedTransport
from tests.simulator.workloads.base import Workload

_CLONES_MAX = 2


class Image(Struct, frozen=True):
    """A copy of a member's disk, and how far its log reaches."""

    machine: SimulatedMachine
    member: NodeId
    uid: str
    fs: MemoryFileSystem
    position: Position

    def is_exposed_by(self, records: tuple[MemberProgress, ...]) -> bool:
        return any(r.uid == self.uid and not self.position.covers(r.position) for r in records)


def take_image(machine: SimulatedMachine) -> Image | None:
    """Copy the disk of a running, undamaged node as a volume snapshot would.

    Return None if the copy could be of a sole voter, which needs no peer and so meets no evidence.
    """
    node = machine.node
    if node is None or machine.is_damaged or not node.durable.last_index:
        return None
    state = node.core.state
    if state.membership.voters == (node.id,) or state.memberships.latest_index > state.log.stable:
        return None
    options = node.member.options
    found = durable_on(machine.disk, options.cluster_id)
    position = Position(max(found.hard_state.term, found.base.term), found.last_index)
    return Image(machine, node.id, options.uid, machine.disk.durable(), position)


class Clone(SimulatedMachine):
    """A machine at another address that runs on a copy of a member's disk. No peer dials it."""

    def __init__(self, cluster: SimulatedCluster, image: Image) -> None:
        super().__init__(
            image.machine.tenant,
            image.machine.options,
            network=cluster.network,
            invariants=Invariants(),
            random=cluster.random,
            trace=cluster.trace,
            restart=lambda _: None,
        )
        self.name = f"{self.name}-clone"
        self.disk.fs, self.is_damaged = image.fs, True
        self.image = image
        self.has_connected = False
        self.failure: BaseException | None = None

    def switch_on(self) -> None:
        def ended(process: NodeProcess, task: asyncio.Task[None]) -> None:
            if not task.cancelled() and self.process is process:
                self.failure = task.exception()

        self.start(ended)

    def new_transport(
        self,
        options: TransportOptions,
        process: NodeProcess,
        _assigned: Callable[[Assignment], None],
    ) -> SimulatedTransport:
        transport = _CloneTransport(options, self._network, process.gate, self.clock, _ignore)
        transport.address, transport.clone = self.name, self
        return transport

    def check(self) -> None:
        if self.failure is not None:
            raise self.failure
        require(not self.has_connected, "a clone never counts as its member", self.image.member)


def _ignore(_assignment: Assignment) -> None:
    """Keep a clone from taking a new member ID, which would make it a machine of the cluster."""


class _CloneTransport(SimulatedTransport):
    """A transport that reaches only the peers that can tell the clone from the original."""

    clone: Clone

    def _call(self, hello: Hello, link: Link, attempt: int, callee: SimulatedTransport) -> None:
        def arrive() -> None:
            records = callee.own_node.integrity.progress.known_progress(hello.member)
            if callee.linked_to(hello.member) or self.clone.image.is_exposed_by(records):
                callee.answer(hello, self, link, attempt)

        callee.gate.call_soon(arrive)

    def _opened(self) -> None:
        self.clone.has_connected = True


def roll_back(cluster: SimulatedCluster, image: Image) -> None:
    """Stop a machine and replace its disk with the image. Its member counts as lost."""
    machine = image.machine
    cluster.trace.fault("old disk image", machine.name, image.position)
    machine.crash(power=True)
    machine.restore_disk(image.fs)


def check_stays_out(image: Image) -> None:
    """Require that a node that runs on the image has neither followed a leader nor voted."""
    node = image.machine.node
    if node is None or (node.id, node.member.options.uid) != (image.member, image.uid):
        return
    has_taken_part = node.member.leadership.last_contact_s() is not None
    has_voted = node.core.state.term > image.position.term
    require(not (has_taken_part or has_voted), "an old disk image stays out", node.id)


class Copies(Workload):
    def start(self) -> None:
        self._images: dict[str, Image] = {}
        self._restored: list[Image] = []
        self._clones: list[Clone] = []
        self.add_client(self._take_image, pause_s=1.0)
        self.add_client(self._check, pause_s=0.05, is_observer=True)

    def fault_kinds(self) -> Mapping[str, Action]:
        return {"clone": self._clone, "old disk image": self._roll_back}

    async def _take_image(self) -> None:
        if (image := take_image(self.faults.machine())) is not None:
            self._images[image.machine.name] = image

    async def _check(self) -> None:
        for image in self._restored:
            check_stays_out(image)
        for clone in self._clones:
            clone.check()

    def _clone(self) -> None:
        running = [clone.image.machine for clone in self._clones if clone.process is not None]
        machine = self.faults.machine()
        if machine in running or len(running) >= _CLONES_MAX:
            return
        if (image := take_image(machine)) is None:
            return
        self.cluster.trace.fault("clone", machine.name)
        clone = Clone(self.cluster, image)
        self._clones.append(clone)
        clone.switch_on()

        def switch_off() -> None:
            node = clone.node
            self.counts["quarantined clones"] += bool(
                node and node.member.restrictions.is_quarantined
            )
            clone.crash(power=True)

        self.faults.later(switch_off)

    def _roll_back(self) -> None:
        detectable = filter(self._is_detectable, self._images.values())
        image = next(
            (
                candidate
                for candidate in detectable
                if self.operator.may_lose_disk(candidate.machine)
            ),
            None,
        )
        if image is None:
            return
        del self._images[image.machine.name]
        self._restored.append(image)
        self.counts["old disk images"] += 1
        roll_back(self.cluster, image)
        self.faults.later(lambda: self.cluster.start(image.machine))

    def _is_detectable(self, image: Image) -> bool:
        """Return whether every other member has durable records of progress beyond the image."""
        node, members = image.machine.node, self.cluster.membership.members
        if node is None or (node.id, node.member.options.uid) != (image.member, image.uid):
            return False
        informed = {node.id for node in self.cluster.running if _has_recorded(node, image)}
        return image.member in members and informed >= set(members) - {image.member}

    def close(self) -> None:
        for clone in self._clones:
            clone.bury()


def _has_recorded(node: RunningNode, image: Image) -> bool:
    is_durable = node.machine.applied_index <= node.core.state.log.stable
    return is_durable and image.is_exposed_by(node.machine.progress_of(image.member))
