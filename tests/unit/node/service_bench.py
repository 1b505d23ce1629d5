"""A service with its node, over a core that only holds a log."""

from collections.abc import Sequence

from prometheus_client import CollectorRegistry

from kvorum.mvcc.commands import Command, decode_batch
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.member import Member, Ports
from kvorum.node.ports import Origin
from kvorum.raft.membership import Membership
from kvorum.raft.messages import ReadState
from kvorum.raft.types import Entry, HardState, Index, Term
from kvorum.telemetry.metrics.all_metrics import MemberMetrics
from tests.support.node.fakes import OTHER, SELF, STAMP, THIRD, Bench, ManualLog, RecordingPeers
from tests.support.node.memory_snapshots import MemorySnapshots

NAMES: dict[str, str] = {SELF: "Node-1", OTHER: "Node-2"}


class ServiceBench(Bench):
    """A service with its node, over a core that only holds a log."""

    def __init__(self, entries: Sequence[Entry] = (), commit: int = 0, applied: int = 0) -> None:
        super().__init__()
        member = Member(
            self.options,
            Origin(
                Membership((SELF, OTHER, THIRD)),
                StateMachine(),
                HardState(Term(1), None, Index(commit)),
                entries,
            ),
            Ports(
                log=ManualLog(),
                snapshots=MemorySnapshots(),
                peers=RecordingPeers(),
                clock=self.clock,
                random_ticks=lambda _low, high: high,
                name_of=lambda member: NAMES.get(member, member),
            ),
            MemberMetrics(CollectorRegistry()),
        )
        self.core, self.machine, self.restrictions = (
            member.context.core,
            member.machine,
            member.restrictions,
        )
        self.proposals, self.reads = member.driver.proposals, member.driver.reads
        self.leadership = member.leadership
        self.leadership.report(OTHER)
        for each in entries[:applied]:
            self.apply(each)
        self.service, self.auth = member.service, member.auth

    def apply(self, each: Entry) -> None:
        if each.data:
            self.proposals.on_applied(each, self.machine.apply(each.index, each.data))
        else:
            self.machine.apply_noop(each.index)

    def proposed(self) -> list[Command]:
        return [
            command
            for _, data in self.proposals.take_batches(STAMP)
            for command in decode_batch(data)[1]
        ]

    def confirm_reads(self, index: int) -> None:
        ticket = self.reads.take_ticket()
        assert ticket is not None
        self.reads.on_read_state(ReadState(ticket, Index(index)))
        self.reads.serve(Index(self.machine.applied_index))
