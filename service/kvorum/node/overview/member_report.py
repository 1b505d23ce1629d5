"""What a member tells of itself, to whoever looks after the cluster."""

from collections.abc import Callable
from typing import Protocol

from msgspec import Struct

from kvorum.mvcc.commands import Mode
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.health.fence import Fence
from kvorum.node.health.stall_detector import StallDetector
from kvorum.node.health.state_comparison import StateComparison
from kvorum.node.options import NodeOptions
from kvorum.node.overview.role_history import RoleChange, RoleHistory
from kvorum.node.ports import Clock, HostSample
from kvorum.raft.core import Core


class FollowerReport(Struct, frozen=True, gc=False, rename="camel"):
    """What only a leader knows of another member: since when it is silent, and what it lacks."""

    member: str
    silent_ms: int
    answers: bool
    lag: int


class StoreReport(Struct, frozen=True, gc=False, rename="camel"):
    """How much a member's store holds; ``quota_bytes`` 0: there is no bound."""

    keys: int
    size_bytes: int
    quota_bytes: int
    is_full: bool


class MemberReport(Struct, frozen=True, kw_only=True, rename="camel"):
    """Where it stands. Between members it travels as JSON: later ones may have more fields.

    ``lag``: entries that it knows to be decided and has yet to apply. ``refusal``: why it stopped
    serving, "" if it serves. ``mismatches``: how often it found the states of nodes to differ
    since all voters agreed.
    ``has_open_peers``: clients must authenticate, but the peer port is open to anyone.
    ``allows_anonymous``: a client CA is set, but clients without a certificate have full access.
    ``is_disk_stalled``: a write to its log takes longer than an election timeout. What its machine
    does not tell is None. ``followers`` is empty unless it leads.
    """

    state: str
    term: int
    commit_index: int
    last_applied: int
    last_index: int
    lag: int
    up_ms: int
    recent: tuple[RoleChange, ...] = ()
    followers: tuple[FollowerReport, ...] = ()
    store: StoreReport | None = None
    refusal: str = ""
    mismatches: int = 0
    release: str = ""
    url: str = ""
    sync_ms: float | None = None
    memory_bytes: int | None = None
    disk_free_bytes: int | None = None
    has_open_peers: bool = False
    is_disk_stalled: bool = False
    allows_anonymous: bool = False


class Parts(Protocol):
    """Those of a :class:`~kvorum.node.member.Member` that know the answers."""

    options: NodeOptions
    core: Core
    machine: StateMachine
    fence: Fence
    stall: StallDetector
    state_check: StateComparison


class OwnReport:
    """Makes this node's report; each costs some look-ups in its machine."""

    def __init__(
        self, member: Parts, roles: RoleHistory, clock: Clock, host: Callable[[], HostSample]
    ) -> None:
        self._member = member
        self._roles = roles
        self._clock = clock
        self._host = host
        self._began_s = clock.monotonic_s()

    def make(self) -> MemberReport:
        """As it is now."""
        member, host = self._member, self._host()
        state = member.core.state
        applied, committed = member.machine.applied_index, state.log.commit
        options = member.options
        is_secured = options.requires_client_certificate or member.machine.users.mode is Mode.ON
        return MemberReport(
            state=state.role,
            term=state.term,
            commit_index=committed,
            last_applied=applied,
            last_index=state.log.last_index,
            lag=max(0, max(state.leader_commit, committed) - applied),
            up_ms=round((self._clock.monotonic_s() - self._began_s) * 1000),
            recent=self._roles.recent(),
            followers=self._followers(),
            store=self._store(),
            refusal=member.fence.reason or "",
            mismatches=member.state_check.mismatches,
            release=host.release,
            url=host.url,
            sync_ms=host.sync_ms,
            memory_bytes=host.memory_bytes,
            disk_free_bytes=host.disk_free_bytes,
            has_open_peers=options.has_open_peers and is_secured,
            allows_anonymous=options.has_client_ca and not is_secured,
            is_disk_stalled=member.stall.is_disk_stalled,
        )

    def _followers(self) -> tuple[FollowerReport, ...]:
        state, options = self._member.core.state, self._member.options
        return tuple(
            FollowerReport(
                follower,
                round(progress.silent_ticks * options.tick_s * 1000),
                progress.is_active(options.election_ticks_max),
                progress.lag,
            )
            for follower, progress in state.progress.items()
        )

    def _store(self) -> StoreReport:
        machine, quota_bytes = self._member.machine, self._member.options.quota_bytes
        return StoreReport(machine.key_count, machine.size_bytes, quota_bytes, machine.is_full)
