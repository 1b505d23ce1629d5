"""The two phases of a rollout: before the pods change, and after."""

import socket
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial

from msgspec import Struct

from kvorum.rollout.loop import Leader, Limits, Plan, Reporter, Rollout
from kvorum.rollout.plan import (
    Ordinals,
    View,
    next_addition,
    next_after,
    next_before,
    next_replica_step,
)
from kvorum.util.addresses import pod_of, split_address
from kvorum.util.reporting import ToolError

NO_HOOKS = (
    "To upgrade anyway, without this check or any membership change, run `helm upgrade "
    "--no-hooks`; see docs/how-to/manage-members.md for the manual steps."
)
AGAIN = "Fix the cause and run the command again; it continues where it stopped."
NO_CLUSTER = (
    "If the first install failed, there is no cluster to upgrade yet: fix the cause, then `helm "
    "uninstall` the release and install it again. If the release also contains other "
    "applications, upgrade it once without kvorum and then with it instead."
)

BEFORE_S, AFTER_S = 60.0, 240.0
"""The default timeouts. They stay below Helm's default of five minutes per hook."""

_UNHEALTHY_S = 10.0
"""How long to wait for an unhealthy voter. It is enough for a restart."""
_UNREACHED_S = 15.0
"""How long to wait for an unavailable cluster. An election takes a second or two."""

_STEADY_S = 2.0


class NodeSet(Struct, frozen=True):
    """The addresses of a StatefulSet's nodes, and how many there should be."""

    ordinals: Ordinals
    replicas: int

    @property
    def addresses(self) -> tuple[str, ...]:
        return tuple(map(self.ordinals.address, range(self.replicas)))


class RolloutOptions(Struct, frozen=True, kw_only=True):
    voters: NodeSet
    readers: NodeSet | None = None
    timeout_s: float | None = None  # None: the phase's default


@dataclass(frozen=True)
class Phases:
    """Runs a phase for the voters, and then for the read replicas. Methods raise ToolError."""

    leader: Leader
    options: RolloutOptions
    progress: Reporter
    pause: Callable[[float], object]

    def before(
        self, *, may_move_lead: bool, force: bool, drain_s: float, is_hook: bool = False
    ) -> None:
        """Prepare the cluster, and return when its pods can be changed.

        ``is_hook`` means that the pods are about to get this release.
        """
        limits = Limits(
            timeout_s=self.options.timeout_s or BEFORE_S,
            wait_s=_UNHEALTHY_S,
            unreached_s=_UNREACHED_S,
            steady_s=_STEADY_S,
            drain_s=drain_s,
            way_out=NO_HOOKS,
            no_cluster=NO_CLUSTER,
        )
        plan = partial(next_before, may_move_lead=may_move_lead, force=force, is_hook=is_hook)
        self._run(plan, limits, removes=True)

    def add_missing_members(self) -> None:
        """Add the members that an unchanged StatefulSet lacks, for example after a restore.

        Their pods are not ready until then, so `helm --wait` would never reach the last hook. That
        hook removes surplus members. An unavailable cluster is no reason to stop an upgrade that
        changes no pod.
        """
        voters = self.options.voters
        unchanged = "the StatefulSet already has these values, so no pod is about to change"
        try:
            members = self.leader.read_members()
        except ToolError as error:
            self.progress.report("done", f"{unchanged}. The members were not checked: {error}")
            return
        if not View(voters.ordinals, voters.replicas, members).missing:
            self.progress.report("done", f"{unchanged}, and no member is missing")
            return
        timeout_s = self.options.timeout_s or BEFORE_S
        limits = Limits(timeout_s, wait_s=timeout_s, unreached_s=timeout_s, way_out=AGAIN)
        self._run(next_addition, limits, removes=False)

    def after(self, *, removes: bool) -> None:
        """Wait until all nodes are voters that have caught up. ``removes`` surplus voters first."""
        timeout_s = self.options.timeout_s or AFTER_S
        limits = Limits(timeout_s, wait_s=timeout_s, unreached_s=timeout_s, way_out=AGAIN)
        self._run(partial(next_after, removes=removes), limits, removes=removes)

    def _run(self, plan: Plan, limits: Limits, *, removes: bool) -> None:
        voters, readers = self.options.voters, self.options.readers
        rollout = partial(
            Rollout, self.leader, limits=limits, progress=self.progress, pause=self.pause
        )
        beside = None if readers is None else readers.ordinals
        rollout(voters.ordinals, voters.replicas, beside=beside).execute_plan(plan, removes=removes)
        if readers is not None:
            second = rollout(
                readers.ordinals, readers.replicas, beside=voters.ordinals, noun="read replicas"
            )
            second.execute_plan(next_replica_step, removes=removes)


class Preparation(Enum):
    """What the chart's hook has to do before the pods change."""

    NOTHING = auto()
    MISSING_MEMBERS = auto()
    EVERYTHING = auto()


def preparation_for(
    voters: NodeSet, exists: Callable[[str], bool], *, is_applied: bool
) -> Preparation:
    """Decide what the chart's first hook does.

    Argo CD runs the hook before the first install too. `kubectl apply` and a repeated upgrade run
    it when the StatefulSet ``is_applied`` already. ``exists`` is called with the address of a pod.
    """
    if exists(voters.ordinals.address(voters.replicas)):
        return Preparation.EVERYTHING  # That pod will be removed, and its member first.
    if not any(map(exists, voters.addresses)):
        return Preparation.NOTHING
    return Preparation.MISSING_MEMBERS if is_applied else Preparation.EVERYTHING


def may_exist(address: str) -> bool:
    """Return False only if DNS responds that there is no such host, and not if it fails."""
    host, port = split_address(address)
    try:  # The dot skips the search domains, whose servers may not respond.
        socket.getaddrinfo(f"{host}." if pod_of(address) else host, port)
    except socket.gaierror as error:
        return error.errno != socket.EAI_NONAME
    return True


def lockout(running: Mapping[str, str], required: Collection[str]) -> str:
    """Say why new pods would reject the running pods or their clients, or return "".

    The chart's templates make the same checks, but only if they are rendered with cluster access.
    ``running`` has the settings that were applied last, and is empty before the first install.
    AUTH_SETUP_DIR is there, but empty, with ``auth.stage=optional``. The new pods may have
    ``required`` "users" of their clients, and the chart's "secret" or "peer-tls" of their peers.
    """
    if not running:
        return ""
    if "users" in required and "AUTH_SETUP_DIR" not in running:
        return (
            "this release is open, and auth.enabled=true, the default, would lock out its clients. "
            "Nothing was changed. To keep it open, set auth.enabled=false. To secure it, first "
            "upgrade with auth.stage=optional,auth.peers=optional. "
            'See "Secure a running release" in the chart\'s README'
        )
    usual = "required" if running.get("PEER_TLS_CERT_FILE") else "off"
    peer_tls = running.get("PEER_TLS_MODE", "").strip().lower() or usual
    if "peer-tls" in required and peer_tls == "off":
        return (
            "the running pods have no peer TLS, so requiring it would disconnect new pods from "
            "them. Nothing was changed. Upgrade with tls.peers=optional, then with "
            "tls.peers=required"
        )
    is_known = running.get("CLUSTER_SECRET_FILE") or peer_tls == "required"
    if "secret" in required and not is_known:
        return (
            "the running pods have no peer secret, so new pods would reject them. Nothing was "
            "changed. Upgrade with auth.peers=optional, then with auth.peers=required"
        )
    return ""
