"""`GET /cluster/status`, as far as these commands look at it."""

from msgspec import Struct

from kvorum.client.errors import ClientError
from kvorum.client.request import Answer, Call, decoded
from kvorum.health_issues import Kind


class MemberStore(Struct, rename="camel"):
    keys: int
    size_bytes: int
    quota_bytes: int
    is_full: bool


class MemberStatus(Struct, rename="camel"):
    """One member; None is what it does not say now."""

    id: str
    name: str
    address: str
    role: str
    state: str
    answers: bool
    lag: int | None
    term: int | None
    commit_index: int | None
    last_applied: int | None
    last_index: int | None
    up_ms: int | None
    release: str | None
    refusal: str | None
    mismatches: int | None
    store: MemberStore | None
    is_disk_stalled: bool | None = None


class ToldFinding(Struct):
    kind: str
    text: str


class ClusterStatus(Struct, rename="camel"):
    is_leader: bool
    leader_id: str
    node_id: str
    cluster_id: str
    is_joint: bool
    store: dict[str, object]
    members: tuple[MemberStatus, ...]
    findings: tuple[ToldFinding, ...] = ()

    @property
    def open_peers(self) -> str:
        """What only nodes can know: whether their own ports are open."""
        return next((each.text for each in self.findings if each.kind == Kind.OPEN_PEERS), "")


def status_call() -> Call[ClusterStatus | None]:
    """None: the release is too old for it."""

    def read(answer: Answer) -> ClusterStatus | None:
        return decoded(answer, ClusterStatus)

    def forgive(error: ClientError) -> None:
        if error.status != 404:
            raise error

    return Call("status", "GET", "/cluster/status", read, prefers_leader=False, forgive=forgive)
