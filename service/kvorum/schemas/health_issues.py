"""The rules that turn the observed state of a cluster into health issues for operators.

A node applies them for ``GET /cluster/status``, which ``kvorum status`` and the console show.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from enum import StrEnum
from itertools import combinations
from typing import Final, Literal, Self

from msgspec import Struct
from msgspec.structs import force_setattr

from kvorum.schemas.member_status import MemberStatusItem, MemberStoreItem
from kvorum.schemas.space import LOWER_A_BUDGET, advice_for_space, is_relieved
from kvorum.util.shell import in_backticks, positional
from kvorum.util.sizes import duration_text, size_text

LAG_MAX: Final = 64
"""A member that is more entries behind than this is lagging. /readyz uses the same limit."""
NEARLY_FULL_MIN: Final = 0.8
DISK_LOW: Final = 0.15
_DISK_FULL = 0.05
"""The free shares of a disk at which the alert KvorumDiskSpaceLow warns, and becomes critical."""

type Severity = Literal["critical", "warning", "notice"]
"""An issue is critical if clients are affected, or would be by the next failure.

A notice describes a past or coming event, and the cluster can be healthy despite it.
"""
NOTICES_MAX: Final = 5
SHORT_LIFETIME_S: Final = 12 * 3600
"""A credential with a shorter lifetime is usually meant to expire, so it raises no alert."""


class IssueKind(StrEnum):
    """The machine-readable type of a health issue."""

    UNREACHABLE = "unreachable", "warning", "member-down"
    NO_LEADER = "no-leader", "critical", "no-leader"
    NEEDS_RECOVERY = "needs-recovery", "critical", "quarantined"
    LOST_WRITES = "lost-writes", "critical", "quarantined"
    SEVERAL_CLUSTERS = "several-clusters", "critical", "many-leaders"
    FULL = "full", "critical", "store-quota"
    NEARLY_FULL = "nearly-full", "warning", "store-quota"
    NOT_SERVING = "not-serving", "warning", "not-serving"
    MISMATCH = "state-mismatch", "critical", "state-mismatch"
    DUPLICATE = "duplicate-member", "critical", "duplicate-member"
    SILENT = "silent", "warning", "member-down"
    CUT_OFF = "cut-off", "warning", "cut-off"
    BROKEN_LINK = "broken-link", "warning", "cut-off"
    DISK_STALLED = "disk-stalled", "warning", "slow-disk"
    DISK_FULL = "disk-full", "critical", "disk-space"
    DISK_NEARLY_FULL = "disk-nearly-full", "warning", "disk-space"
    LAGGING = "lagging", "warning", "lagging-follower"
    NO_MARGIN = "no-margin", "critical", "member-down"
    PLACEMENT = "placement", "warning", "placement"
    VERSIONS = "versions-differ", "warning", "version-skew"
    OPEN_PEERS = "open-peers", "warning", "open-peers"
    NEAR_LIMIT = "near-limit", "warning", "shared-limit"
    MEMORY_FULL = "memory-full", "critical", "memory"
    MEMORY_NEARLY_FULL = "memory-nearly-full", "warning", "memory"
    SHORT_HISTORY = "short-history", "warning", "short-history"
    REPAIRED = "repaired", "notice", "quarantined"
    RESTORED = "restored", "notice", "restored"
    CREDENTIAL_EXPIRES = "credential-expires", "notice", "credentials"
    LARGE_BUDGETS = "large-budgets", "notice", "store-quota"
    PREFIX_QUOTA = "prefix-quota", "notice", "prefix-quota"
    OLD_LOG = "old-log", "notice", "quarantined"

    severity: Severity
    runbook: str

    def __new__(cls, value: str, severity: Severity = "warning", runbook: str = "") -> Self:
        kind = str.__new__(cls, value)
        kind._value_, kind.severity, kind.runbook = value, severity, runbook
        return kind


class HealthIssue(Struct, frozen=True):
    """A health issue. ``member`` names the member that it concerns, or is "" for the cluster.

    An :class:`IssueKind` determines the severity and the runbook's path. An issue that was decoded
    from a response brings its own, because it may be of a kind from a newer release.
    """

    kind: str
    text: str
    member: str = ""
    severity: str = ""
    runbook: str = ""

    def __post_init__(self) -> None:
        if isinstance(self.kind, IssueKind):
            force_setattr(self, "severity", self.kind.severity)
            force_setattr(self, "runbook", f"docs/runbooks/{self.kind.runbook}.md")


LIMIT_KINDS: Final = (IssueKind.NEAR_LIMIT, IssueKind.MEMORY_FULL, IssueKind.MEMORY_NEARLY_FULL)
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
    CUT_OFF = "cut off"
    DISK_STALLED = "disk stalled"
    UNREACHABLE = "unreachable"
    NOT_SERVING = "not serving"
    UNKNOWN = "-"


HEALTHY: Final = (Health.OK, Health.LAGGING)


def health_of(member: MemberStatusItem) -> Health:
    if member.refusal:
        return Health.NOT_SERVING
    if member.is_cut_off:
        return Health.CUT_OFF
    if not member.answers:
        return Health.SILENT
    if member.is_disk_stalled:
        return Health.DISK_STALLED
    return Health.LAGGING if (member.lag or 0) > LAG_MAX else Health.OK


def worst_first(found: Iterable[HealthIssue]) -> list[HealthIssue]:
    """Sort critical issues first, and otherwise keep their order."""
    return sorted(found, key=lambda issue: issue.severity != "critical")


def check_cluster(
    members: Sequence[MemberStatusItem], *, has_leader: bool, margin: int | None = None
) -> Iterator[HealthIssue]:
    """Yield the health issues that follow from the status of the members.

    ``margin`` is how many voters can fail. Without it, all links are assumed to work.
    """
    voters = [member for member in members if member.role == "voter"]
    if not has_leader:
        yield _no_leader(voters)
    yield from check_stores([member.store for member in members if member.store is not None])
    yield from check_members(members)
    yield from check_links(members)
    yield from check_margin(voters, margin)
    yield from check_placement(voters, margin)


def _no_leader(voters: Sequence[MemberStatusItem]) -> HealthIssue:
    """Say that writes fail only if the voters that are out of sight cannot be a majority."""
    unseen = sum(not (voter.answers or voter.refusal) for voter in voters)
    if voters and unseen <= len(voters) // 2:
        text = "no leader is known: writes fail until a majority of the voters is healthy"
    else:
        text = (
            "no leader is known, and most voters do not respond. This node cannot tell whether "
            "they are down or have a leader without it, so check them"
        )
    return HealthIssue(IssueKind.NO_LEADER, text)


def check_releases(releases: Collection[str]) -> Iterator[HealthIssue]:
    if len(set(releases)) > 1:
        text = (
            f"nodes run different releases: {', '.join(sorted(set(releases), key=_release_order))}"
        )
        yield HealthIssue(IssueKind.VERSIONS, text)


def _release_order(release: str) -> tuple[list[int], bool, str]:
    """Order versions by their numbers, with a development build before its release."""
    numbers, _, suffix = release.partition("-")
    return [int(number) for number in re.findall(r"[0-9]+", numbers)], not suffix, release


def check_duplicates(members: Iterable[str]) -> Iterator[HealthIssue]:
    for member in members:
        text = f"two processes run as {member}, from copies of one data directory: stop the copy"
        yield HealthIssue(IssueKind.DUPLICATE, text, member)


def check_peers(are_open: Collection[str]) -> Iterator[HealthIssue]:
    """Report members that enforce client authentication but do not authenticate peers."""
    if are_open:
        text = (
            f"{', '.join(sorted(are_open))}: the open peer port bypasses authentication; "
            "set PEER_TLS_MODE=required, or a CLUSTER_SECRET_FILE without a '-' line"
        )
        yield HealthIssue(IssueKind.OPEN_PEERS, text)


def check_limits(member: str, issues: Iterable[LimitIssue]) -> Iterator[HealthIssue]:
    """Report a member's limits. A kind from a newer release counts as ``NEAR_LIMIT``."""
    for issue in issues:
        kind = IssueKind(issue.kind) if issue.kind in LIMIT_KINDS else IssueKind.NEAR_LIMIT
        yield HealthIssue(kind, f"{member}: {issue.describe()}", member)


def _fill(store: MemberStoreItem) -> float:
    return store.size_bytes / store.quota_bytes if store.quota_bytes else 0.0


def check_stores(stores: Collection[MemberStoreItem]) -> Iterator[HealthIssue]:
    """Yield a health issue if the fullest member's store has reached or is near its quota."""
    if not stores:
        return
    store = max(stores, key=lambda candidate: (candidate.is_full, _fill(candidate)))
    used = f"{size_text(store.size_bytes)} of {size_text(store.quota_bytes)}"
    if largest := max(candidate.largest for candidate in stores):
        used += f", the most by {largest}"
    reserved_bytes = store.reserved_bytes
    if store.is_full and (
        not store.quota_bytes or is_relieved(store.size_bytes, store.quota_bytes)
    ):
        text = (
            f"the store is marked full ({used}): either the NOSPACE alarm was raised (clear it "
            "with `etcdctl alarm disarm`), or the leader has a smaller QUOTA_BYTES"
        )
        yield HealthIssue(IssueKind.FULL, text)
    elif store.is_full:
        usual = "delete keys, or raise QUOTA_BYTES on all nodes"
        advice = advice_for_space(usual, reserved_bytes, store.quota_bytes)
        yield HealthIssue(IssueKind.FULL, f"the store is full ({used}): {advice}")
    elif _fill(store) > NEARLY_FULL_MIN:
        if reserved_bytes:
            used += f", of which retention budgets reserve {size_text(reserved_bytes)}"
        yield HealthIssue(IssueKind.NEARLY_FULL, f"the store is nearly full: {used}")


def check_budgets(store: MemberStoreItem | None) -> Iterator[HealthIssue]:
    """Yield a notice if retention budgets reserve more than half of a store's quota."""
    if store and (text := large_budgets_warning(store.reserved_bytes, store.quota_bytes)):
        yield HealthIssue(IssueKind.LARGE_BUDGETS, text)


def old_log_notice(member: str) -> HealthIssue:
    """Describe a single voter that has dropped its log, and has no peer to get the writes from."""
    text = (
        f"{member} dropped its log when it started, because the log ends before the snapshot. If "
        "it was an old copy, as below a missing mount, the writes after the snapshot are missing. "
        "Check at once that the log's disk is mounted, and see docs/runbooks/quarantined.md"
    )
    return HealthIssue(IssueKind.OLD_LOG, text, member)


def stopped_serving(member: str, why: str) -> HealthIssue:
    return HealthIssue(IssueKind.NOT_SERVING, f"{member} stopped serving: {why}", member)


def check_members(members: Iterable[MemberStatusItem]) -> Iterator[HealthIssue]:
    for member in members:
        name = member.name or member.id
        match health_of(member):
            case Health.NOT_SERVING:
                yield stopped_serving(name, member.refusal or "")
            case Health.SILENT:
                yield HealthIssue(IssueKind.SILENT, f"{name} is not responding to its peers", name)
            case Health.CUT_OFF:
                text = f"{name} has no contact with the leader, so it rejects requests"
                yield HealthIssue(IssueKind.CUT_OFF, text, name)
            case Health.DISK_STALLED:
                yield HealthIssue(IssueKind.DISK_STALLED, f"the disk of {name} is stalled", name)
            case Health.LAGGING:
                yield HealthIssue(IssueKind.LAGGING, f"{name} is {member.lag} entries behind", name)
        if member.mismatches:
            yield HealthIssue(
                IssueKind.MISMATCH, f"{name} found that nodes hold different data", name
            )
        free_bytes, size_bytes = member.disk_free_bytes, member.disk_size_bytes
        if free_bytes is not None and size_bytes and free_bytes < DISK_LOW * size_bytes:
            kind = (
                IssueKind.DISK_FULL
                if free_bytes < _DISK_FULL * size_bytes
                else IssueKind.DISK_NEARLY_FULL
            )
            free = f"{size_text(free_bytes)} of {size_text(size_bytes)} free"
            yield HealthIssue(kind, f"{name} is running out of disk space or inodes: {free}", name)


def check_links(members: Sequence[MemberStatusItem]) -> Iterator[HealthIssue]:
    """Name each pair of running voters that cannot connect in one direction or in both."""
    for member, other in combinations(members, 2):
        first, second = member.name or member.id, other.name or other.id
        is_out, is_back = other.id in member.unreachable, member.id in other.unreachable
        if is_out and is_back:
            yield HealthIssue(
                IssueKind.BROKEN_LINK, f"{first} and {second} cannot connect to each other"
            )
        elif is_out:
            yield HealthIssue(IssueKind.BROKEN_LINK, f"{first} cannot connect to {second}")
        elif is_back:
            yield HealthIssue(IssueKind.BROKEN_LINK, f"{second} cannot connect to {first}")


def check_margin(
    voters: Sequence[MemberStatusItem], margin: int | None = None
) -> Iterator[HealthIssue]:
    """Report if one more failure would lose the quorum, or if stalled disks already have."""
    if len(voters) < 2:
        return
    states = [health_of(voter) for voter in voters]
    healthy, needed = sum(state in HEALTHY for state in states), len(voters) // 2 + 1
    text = f"{healthy} of {len(voters)} voters are healthy"
    running = [voter for voter in voters if voter.answers or voter.is_cut_off]
    if sum(not voter.is_disk_stalled for voter in running) >= needed:
        if margin is not None and margin > 0:
            return
        if any(voter.unreachable for voter in voters):
            text += ", and not all links work: one more failure could stop the cluster"
            yield HealthIssue(IssueKind.NO_MARGIN, text)
        elif margin is not None or healthy <= needed:
            yield HealthIssue(
                IssueKind.NO_MARGIN, f"{text}: one more failure would stop the cluster"
            )
    elif Health.DISK_STALLED in states:  # It still responds, so the leader does not step down.
        yield HealthIssue(IssueKind.NO_MARGIN, f"{text}: no write can be committed")


def check_placement(
    voters: Sequence[MemberStatusItem], margin: int | None = None
) -> Iterator[HealthIssue]:
    """Report each machine or zone that holds more healthy voters than the cluster can lose.

    A lone voter is left to :func:`check_margin`, and a zone is left out if all its voters are on
    one machine.
    """
    healthy = [voter for voter in voters if health_of(voter) in HEALTHY]
    spare = len(healthy) - (len(voters) // 2 + 1) if margin is None else margin
    if spare < 0:
        return
    verb = "could" if any(voter.unreachable for voter in voters) else "would"
    reported = []
    for domain in ("machine", "zone"):
        groups = defaultdict[str, list[str]](list)
        for voter in healthy:
            if place := getattr(voter, domain):
                groups[place].append(voter.name or voter.id)
        for place, names in groups.items():
            if len(names) > max(spare, 1) and names not in reported:
                reported.append(names)
                text = (
                    f"losing {domain} {place} {verb} stop the cluster: it runs {', '.join(names)}"
                )
                yield HealthIssue(IssueKind.PLACEMENT, text)


# --- The quota that retention budgets reserve ------------------------------------------------


def large_budgets_warning(reserved_bytes: int, quota_bytes: int) -> str:
    """Return a warning if the budgets exceed half of the quota, or else ""."""
    if not 0 < quota_bytes < 2 * reserved_bytes:
        return ""
    left_bytes = max(quota_bytes - reserved_bytes, 0)
    return (
        f"retention budgets reserve {size_text(reserved_bytes)}, more than half of the quota of "
        f"{size_text(quota_bytes)}, which leaves {size_text(left_bytes)} for keys: "
        f"{LOWER_A_BUDGET}, or raise QUOTA_BYTES on all nodes"
    )


# --- Credentials in use that are about to expire ---------------------------------------------


class Credential(StrEnum):
    """The types of credentials whose expiry is monitored."""

    TOKEN = "token"
    PREVIOUS_SECRET = "previous-secret"
    CERTIFICATE = "certificate"


class ExpiringCredential(Struct, frozen=True, rename="camel"):
    """A credential that expires in ``left_s``. ``id`` and ``name`` are those of a token.

    It is sent as JSON. ``kind`` is a :class:`Credential`, or a type from a newer release.
    """

    kind: str
    user: str
    left_s: float
    lifetime_s: float
    id: str = ""
    name: str = ""

    @property
    def is_short_lived(self) -> bool:
        return self.lifetime_s < SHORT_LIFETIME_S

    @property
    def priority(self) -> tuple[bool, float]:
        """A sort key that keeps short-lived credentials from displacing the others."""
        return self.is_short_lived, self.left_s

    def describe(self, *, names_token: bool = True) -> str:
        """Say what expires, when, and what to do."""
        user, left = f"user {self.user!r}", duration_text(self.left_s)
        token = f"the token {self.name!r} of {user}" if names_token else f"a token of {user}"
        if self.kind == Credential.CERTIFICATE:
            return f"a client certificate of {user} is in use and expires in {left}: renew it"
        if self.kind == Credential.PREVIOUS_SECRET:
            return (
                f"the previous secret of {token} is still in use and expires in {left}: give its "
                "clients the new secret"
            )
        limits = ["--lasts", "90d", "--overlap", "1d"]
        command = in_backticks("kvorum", "token", "rotate", *positional(self.id, limits))
        advice = (
            f"run {command}, and give its clients the new secret" if names_token else "rotate it"
        )
        return f"{token} is in use and expires in {left}: {advice}"


def check_credentials(
    reported: Iterable[ExpiringCredential], may_view: Callable[[str], bool]
) -> Iterator[HealthIssue]:
    """Yield a notice for each of the most urgent credentials, which several members may report.

    ``may_view`` returns whether the caller may list a user's tokens.
    """
    distinct: dict[tuple[str, str, str], ExpiringCredential] = {}
    for credential in sorted(reported, key=lambda credential: credential.priority):
        distinct.setdefault((credential.kind, credential.user, credential.id), credential)
    texts = [found.describe(names_token=may_view(found.user)) for found in distinct.values()]
    for text in dict.fromkeys(texts[:NOTICES_MAX]):
        yield HealthIssue(IssueKind.CREDENTIAL_EXPIRES, text)
    if len(texts) > NOTICES_MAX:
        text = "more credentials are about to expire: see `kvorum token list` and the nodes' logs"
        yield HealthIssue(IssueKind.CREDENTIAL_EXPIRES, text)
