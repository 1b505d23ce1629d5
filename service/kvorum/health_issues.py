"""What somebody should do something about: how a cluster looks, in sentences.

Nodes and the command line judge by the same rules, each by what it knows.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from types import MappingProxyType
from typing import Final, Literal

from msgspec import Struct

from kvorum.sizes import size_text

LAG_MAX: Final = 64
"""Entries that a member may be behind; the same number makes it unready (/readyz)."""
_NEARLY_FULL = 0.8
_FULL_MIN = 0.9
"""Of its quota: a store that holds no more is not full by that."""

ANONYMOUS_ACCESS: Final = (
    "TLS_CLIENT_CA_FILE is set, but clients without a certificate can read and write all keys; "
    "set TLS_CLIENT_CERT_REQUIRED=true, or run kvorum auth enable"
)

Severity = Literal["critical", "warning"]
"""critical: clients are affected, or the next failure affects them."""


class Kind(StrEnum):
    """Of findings, for programs."""

    UNREACHABLE = "unreachable"
    NO_LEADER = "no-leader"
    SEVERAL_CLUSTERS = "several-clusters"
    FULL = "full"
    NEARLY_FULL = "nearly-full"
    NOT_SERVING = "not-serving"
    MISMATCH = "state-mismatch"
    SILENT = "silent"
    DISK_STALLED = "disk-stalled"
    LAGGING = "lagging"
    NO_MARGIN = "no-margin"
    VERSIONS = "versions-differ"
    OPEN_PEERS = "open-peers"
    ANONYMOUS_ACCESS = "anonymous-access"


_ABOUT: Final[Mapping[Kind, tuple[Severity, str]]] = MappingProxyType(
    {
        Kind.UNREACHABLE: ("warning", "member-down"),
        Kind.NO_LEADER: ("critical", "no-leader"),
        Kind.SEVERAL_CLUSTERS: ("critical", "many-leaders"),
        Kind.FULL: ("critical", "store-quota"),
        Kind.NEARLY_FULL: ("warning", "store-quota"),
        Kind.NOT_SERVING: ("warning", "not-serving"),
        Kind.MISMATCH: ("critical", "state-mismatch"),
        Kind.SILENT: ("warning", "member-down"),
        Kind.DISK_STALLED: ("warning", "slow-disk"),
        Kind.LAGGING: ("warning", "lagging-follower"),
        Kind.NO_MARGIN: ("critical", "member-down"),
        Kind.VERSIONS: ("warning", "version-skew"),
        Kind.OPEN_PEERS: ("warning", "open-peers"),
        Kind.ANONYMOUS_ACCESS: ("warning", "anonymous-access"),
    }
)


class Finding(Struct, frozen=True):
    """``runbook`` is a file of the documentation that says what to do."""

    kind: Kind
    text: str

    @property
    def severity(self) -> Severity:
        return _ABOUT[self.kind][0]

    @property
    def runbook(self) -> str:
        return f"docs/runbooks/{_ABOUT[self.kind][1]}.md"


class Health(StrEnum):
    """Of one member, in one word."""

    OK = "ok"
    LAGGING = "lagging"
    SILENT = "silent"
    DISK_STALLED = "disk stalled"
    UNREACHABLE = "unreachable"
    NOT_SERVING = "not serving"
    UNKNOWN = "-"


_STORES_NOTHING = (Health.SILENT, Health.DISK_STALLED, Health.UNREACHABLE)


class Seen(Struct, frozen=True, kw_only=True):
    """A member, or an endpoint, as somebody sees it.

    ``why`` it is unreachable; ``mismatches``: how often it found the states of nodes to differ
    since all voters agreed.
    """

    name: str
    health: Health
    is_voter: bool = True
    lag: int | None = None
    why: str = ""
    mismatches: int = 0


class Fullness(Struct, frozen=True):
    """Of one member's store; without a quota that is 0."""

    size_bytes: int = 0
    quota_bytes: int = 0
    is_full: bool = False

    @property
    def share(self) -> float:
        return self.size_bytes / self.quota_bytes if self.quota_bytes else 0.0


def worst_first(found: Iterable[Finding]) -> list[Finding]:
    """Otherwise in the order in which they were found."""
    return sorted(found, key=lambda each: each.severity != "critical")


def of_leadership(*, has_leader: bool) -> Iterator[Finding]:
    if not has_leader:
        told = "no leader is known: nothing can be decided until a majority of the voters runs"
        yield Finding(Kind.NO_LEADER, told)


def of_releases(releases: Collection[str]) -> Iterator[Finding]:
    if len(set(releases)) > 1:
        told = f"nodes run different releases: {', '.join(sorted(set(releases)))}"
        yield Finding(Kind.VERSIONS, told)


def of_peers(are_open: Collection[str]) -> Iterator[Finding]:
    """Report members whose clients must authenticate while their peer port is open."""
    if are_open:
        told = (
            f"{', '.join(sorted(are_open))}: the open peer port bypasses authentication; "
            "set PEER_TLS_MODE=required, or a CLUSTER_SECRET_FILE without a line -"
        )
        yield Finding(Kind.OPEN_PEERS, told)


def of_anonymous_access(members: Collection[str]) -> Iterator[Finding]:
    """Report members that have a client CA but also serve clients without a certificate."""
    if members:
        yield Finding(Kind.ANONYMOUS_ACCESS, f"{', '.join(sorted(members))}: {ANONYMOUS_ACCESS}")


def of_stores(stores: Collection[Fullness]) -> Iterator[Finding]:
    """Of the fullest: every node counts for itself, and may have a quota of its own."""
    store = max(stores, key=lambda each: (each.is_full, each.share), default=Fullness())
    used = f"{size_text(store.size_bytes)} of {size_text(store.quota_bytes)}"
    if store.is_full and store.share <= _FULL_MIN:
        told = (
            f"the store counts as full ({used}): somebody raised the alarm NOSPACE, which "
            "`etcdctl alarm disarm` ends, or the leader has a smaller QUOTA_BYTES"
        )
        yield Finding(Kind.FULL, told)
    elif store.is_full:
        told = f"the store is full ({used}): delete keys, or raise QUOTA_BYTES on all nodes"
        yield Finding(Kind.FULL, told)
    elif store.share > _NEARLY_FULL:
        yield Finding(Kind.NEARLY_FULL, f"the store is nearly full: {used}")


def of_members(seen: Sequence[Seen]) -> Iterator[Finding]:
    for each in seen:
        match each.health:
            case Health.UNREACHABLE:
                yield Finding(Kind.UNREACHABLE, f"{each.name} is unreachable: {each.why}")
            case Health.NOT_SERVING:
                why = each.why or "its log says why"
                yield Finding(Kind.NOT_SERVING, f"{each.name} stopped serving: {why}")
            case Health.SILENT:
                yield Finding(Kind.SILENT, f"{each.name} does not answer the other nodes")
            case Health.DISK_STALLED:
                yield Finding(Kind.DISK_STALLED, f"the disk of {each.name} does not answer")
            case Health.LAGGING:
                yield Finding(Kind.LAGGING, f"{each.name} is {each.lag} entries behind")
            case _:
                pass
        if each.mismatches:
            yield Finding(Kind.MISMATCH, f"{each.name} found that nodes hold different data")


def of_margin(seen: Sequence[Seen]) -> Iterator[Finding]:
    """Of voters that are known to be well, how many may still fail."""
    voters, well = margin(seen)
    if voters < 2 or any(each.health is Health.UNKNOWN for each in seen):
        return
    needed, told = voters // 2 + 1, f"{well} of {voters} voters are well"
    idle = [each.health for each in seen if each.is_voter and each.health in _STORES_NOTHING]
    if voters - len(idle) >= needed:
        if well <= needed:
            yield Finding(Kind.NO_MARGIN, f"{told}: one more failure would stop the cluster")
    elif Health.DISK_STALLED in idle:  # it still hears the leader, which goes on leading
        yield Finding(Kind.NO_MARGIN, f"{told}: no write can be committed")


def margin(seen: Sequence[Seen]) -> tuple[int, int]:
    """How many voters there are, and how many of them are well."""
    voters = [each for each in seen if each.is_voter]
    well = sum(each.health in (Health.OK, Health.LAGGING) for each in voters)
    return len(voters), well
