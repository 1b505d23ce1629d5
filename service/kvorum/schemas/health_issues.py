"""The rules that turn the observed state of a cluster into health issues for operators.

``GET /cluster/status`` and ``kvorum status`` apply the same rules, each to what it can observe.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from enum import StrEnum
from typing import Final, Literal, Self

from msgspec import Struct

from kvorum.util.sizes import size_text

LAG_MAX: Final = 64
"""A member that is more entries behind than this is lagging. /readyz uses the same limit."""
_NEARLY_FULL = 0.8
_FULL_MIN = 0.9
"""A store at or below this fraction of its quota is not full because of its own size."""

ANONYMOUS_ACCESS: Final = (
    "TLS_CLIENT_CA_FILE is set, but clients without a certificate can read and write all keys; "
    "set TLS_CLIENT_CERT_REQUIRED=true, or run kvorum auth enable"
)

Severity = Literal["critical", "warning"]
"""An issue is critical if clients are affected, or would be by the next failure."""


class Kind(StrEnum):
    """The machine-readable type of a health issue."""

    UNREACHABLE = "unreachable", "warning", "member-down"
    NO_LEADER = "no-leader", "critical", "no-leader"
    SEVERAL_CLUSTERS = "several-clusters", "critical", "many-leaders"
    FULL = "full", "critical", "store-quota"
    NEARLY_FULL = "nearly-full", "warning", "store-quota"
    NOT_SERVING = "not-serving", "warning", "not-serving"
    MISMATCH = "state-mismatch", "critical", "state-mismatch"
    DUPLICATE = "duplicate-member", "critical", "duplicate-member"
    SILENT = "silent", "warning", "member-down"
    DISK_STALLED = "disk-stalled", "warning", "slow-disk"
    LAGGING = "lagging", "warning", "lagging-follower"
    NO_MARGIN = "no-margin", "critical", "member-down"
    PLACEMENT = "placement", "warning", "placement"
    VERSIONS = "versions-differ", "warning", "version-skew"
    OPEN_PEERS = "open-peers", "warning", "open-peers"
    ANONYMOUS_ACCESS = "anonymous-access", "warning", "anonymous-access"
    NEAR_LIMIT = "near-limit", "warning", "shared-limit"
    MEMORY_FULL = "memory-full", "critical", "memory"
    MEMORY_NEARLY_FULL = "memory-nearly-full", "warning", "memory"

    severity: Severity
    runbook: str

    def __new__(cls, value: str, severity: Severity = "warning", runbook: str = "") -> Self:
        kind = str.__new__(cls, value)
        kind._value_, kind.severity, kind.runbook = value, severity, runbook
        return kind


class HealthIssue(Struct, frozen=True):
    """A health issue. ``runbook`` is the path of the documentation page that says what to do."""

    kind: Kind
    text: str

    @property
    def severity(self) -> Severity:
        return self.kind.severity

    @property
    def runbook(self) -> str:
        return f"docs/runbooks/{self.kind.runbook}.md"


LIMIT_KINDS: Final = (Kind.NEAR_LIMIT, Kind.MEMORY_FULL, Kind.MEMORY_NEARLY_FULL)
_SHOWN_KEY_BYTES: Final = 200


class LimitIssue(Struct, frozen=True):
    """A limit that one member has nearly reached, and the key or prefix that uses most of it.

    Members exchange it as JSON. The key is separate, because not every caller may see it.
    """

    kind: str
    text: str
    key: bytes | None = None
    prefix: bytes | None = None

    def describe(self) -> str:
        name = self.prefix if self.key is None else self.key
        if name is None:
            return self.text
        shown = name[:_SHOWN_KEY_BYTES].decode("utf-8", "backslashreplace")
        return f"{self.text}, mostly for the {'prefix' if self.key is None else 'key'} {shown!r}"


class Health(StrEnum):
    """The health of one member, as shown in the status table."""

    OK = "ok"
    LAGGING = "lagging"
    SILENT = "silent"
    DISK_STALLED = "disk stalled"
    UNREACHABLE = "unreachable"
    NOT_SERVING = "not serving"
    UNKNOWN = "-"


_STORES_NOTHING = (Health.SILENT, Health.DISK_STALLED, Health.UNREACHABLE)


class MemberHealth(Struct, frozen=True, kw_only=True):
    """The observed state of a member or an endpoint.

    ``why`` explains why it is unreachable or not serving. ``mismatches`` counts the state checks in
    which it found a difference, since all voters last agreed. ``machine`` and ``zone`` are "" if
    they are unknown.
    """

    name: str
    health: Health
    is_voter: bool = True
    lag: int | None = None
    why: str = ""
    mismatches: int = 0
    machine: str = ""
    zone: str = ""

    @property
    def is_healthy_voter(self) -> bool:
        return self.is_voter and self.health in (Health.OK, Health.LAGGING)


class StoreUsage(Struct, frozen=True):
    """The size and quota of one member's store. ``quota_bytes`` is 0 if there is no quota."""

    size_bytes: int = 0
    quota_bytes: int = 0
    is_full: bool = False

    @property
    def share(self) -> float:
        return self.size_bytes / self.quota_bytes if self.quota_bytes else 0.0


def worst_first(found: Iterable[HealthIssue]) -> list[HealthIssue]:
    """Sort critical issues first, and otherwise keep their order."""
    return sorted(found, key=lambda each: each.severity != "critical")


def check_leadership(*, has_leader: bool) -> Iterator[HealthIssue]:
    if not has_leader:
        text = "no leader is known: writes fail until a majority of the voters is running"
        yield HealthIssue(Kind.NO_LEADER, text)


def check_releases(releases: Collection[str]) -> Iterator[HealthIssue]:
    if len(set(releases)) > 1:
        text = f"nodes run different releases: {', '.join(sorted(set(releases)))}"
        yield HealthIssue(Kind.VERSIONS, text)


def check_duplicates(members: Iterable[str]) -> Iterator[HealthIssue]:
    for member in members:
        text = f"two processes run as {member}, from copies of one data directory: stop the copy"
        yield HealthIssue(Kind.DUPLICATE, text)


def check_peers(are_open: Collection[str]) -> Iterator[HealthIssue]:
    """Report members that enforce client authentication but do not authenticate peers."""
    if are_open:
        text = (
            f"{', '.join(sorted(are_open))}: the open peer port bypasses authentication; "
            "set PEER_TLS_MODE=required, or a CLUSTER_SECRET_FILE without a '-' line"
        )
        yield HealthIssue(Kind.OPEN_PEERS, text)


def check_anonymous_access(members: Collection[str]) -> Iterator[HealthIssue]:
    """Report members that have a client CA but also serve clients without a certificate."""
    if members:
        text = f"{', '.join(sorted(members))}: {ANONYMOUS_ACCESS}"
        yield HealthIssue(Kind.ANONYMOUS_ACCESS, text)


def check_limits(member: str, issues: Iterable[LimitIssue]) -> Iterator[HealthIssue]:
    """Report a member's limits. A kind from a newer release counts as ``NEAR_LIMIT``."""
    for issue in issues:
        kind = Kind(issue.kind) if issue.kind in LIMIT_KINDS else Kind.NEAR_LIMIT
        yield HealthIssue(kind, f"{member}: {issue.describe()}")


def check_stores(stores: Collection[StoreUsage]) -> Iterator[HealthIssue]:
    """Yield a health issue if the fullest member's store has reached or is near its quota."""
    store = max(stores, key=lambda each: (each.is_full, each.share), default=StoreUsage())
    used = f"{size_text(store.size_bytes)} of {size_text(store.quota_bytes)}"
    if store.is_full and store.share <= _FULL_MIN:
        text = (
            f"the store is marked full ({used}): either the NOSPACE alarm was raised (clear it "
            "with `etcdctl alarm disarm`), or the leader has a smaller QUOTA_BYTES"
        )
        yield HealthIssue(Kind.FULL, text)
    elif store.is_full:
        text = f"the store is full ({used}): delete keys, or raise QUOTA_BYTES on all nodes"
        yield HealthIssue(Kind.FULL, text)
    elif store.share > _NEARLY_FULL:
        yield HealthIssue(Kind.NEARLY_FULL, f"the store is nearly full: {used}")


def check_members(seen: Sequence[MemberHealth]) -> Iterator[HealthIssue]:
    for each in seen:
        match each.health:
            case Health.UNREACHABLE:
                yield HealthIssue(Kind.UNREACHABLE, f"{each.name} is unreachable: {each.why}")
            case Health.NOT_SERVING:
                why = each.why or "see its log"
                yield HealthIssue(Kind.NOT_SERVING, f"{each.name} stopped serving: {why}")
            case Health.SILENT:
                yield HealthIssue(Kind.SILENT, f"{each.name} is not responding to its peers")
            case Health.DISK_STALLED:
                yield HealthIssue(Kind.DISK_STALLED, f"the disk of {each.name} is stalled")
            case Health.LAGGING:
                yield HealthIssue(Kind.LAGGING, f"{each.name} is {each.lag} entries behind")
        if each.mismatches:
            yield HealthIssue(Kind.MISMATCH, f"{each.name} found that nodes hold different data")


def check_margin(seen: Sequence[MemberHealth]) -> Iterator[HealthIssue]:
    """Report if one more failure would lose the quorum, or if stalled disks already have."""
    voters, healthy = margin(seen)
    if voters < 2 or any(each.health is Health.UNKNOWN for each in seen):
        return
    needed, text = voters // 2 + 1, f"{healthy} of {voters} voters are healthy"
    idle = [each.health for each in seen if each.is_voter and each.health in _STORES_NOTHING]
    if voters - len(idle) >= needed:
        if healthy <= needed:
            yield HealthIssue(Kind.NO_MARGIN, f"{text}: one more failure would stop the cluster")
    elif Health.DISK_STALLED in idle:  # It still responds, so the leader does not step down.
        yield HealthIssue(Kind.NO_MARGIN, f"{text}: no write can be committed")


def check_placement(seen: Sequence[MemberHealth]) -> Iterator[HealthIssue]:
    """Report each machine or zone that holds more healthy voters than the cluster can lose.

    A lone voter is left to :func:`check_margin`, and a zone is left out if all its voters are on
    one machine.
    """
    voters, healthy = margin(seen)
    spare = healthy - (voters // 2 + 1)
    if spare < 0:
        return
    reported = []
    for domain in ("machine", "zone"):
        groups = defaultdict[str, list[str]](list)
        for each in seen:
            if each.is_healthy_voter and (place := getattr(each, domain)):
                groups[place].append(each.name)
        for place, names in groups.items():
            if len(names) > max(spare, 1) and names not in reported:
                reported.append(names)
                text = f"losing {domain} {place} would stop the cluster: it runs {', '.join(names)}"
                yield HealthIssue(Kind.PLACEMENT, text)


def margin(seen: Sequence[MemberHealth]) -> tuple[int, int]:
    """Return the number of voters, and how many of them are healthy."""
    return sum(each.is_voter for each in seen), sum(each.is_healthy_voter for each in seen)
