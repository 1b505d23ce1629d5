"""A client stays with its cluster, follows a restore, and dates the attempts of its writes."""

from collections.abc import AsyncIterator

import httpx
import pytest

from kvorum.client import Client, InvalidRequest, OutcomeUnknown, Unavailable, WrongCluster
from kvorum.client.wire.cluster_tag import KnownCluster
from tests.support.client.scripted import (
    AnyClient,
    call,
    entered,
    first_of,
    make_client,
    ok,
    problem_response,
    written,
)

pytestmark = pytest.mark.usefixtures("virtual_clock")

A, B = "http://a:1", "http://b:2"


@pytest.mark.parametrize(
    ("known", "seen", "at_first_endpoint", "at_another"),
    [
        ("x:u", "x:u", "follow", "follow"),
        ("x", "x:u", "follow", "follow"),  # upgraded
        ("x:u", "x", "wait", "wait"),
        ("x:u", "none", "wait", "wait"),
        ("x:u", "x:v", "skip", "skip"),  # created again
        ("x:u", "y:v", "skip", "skip"),
        ("x:u", "y", "skip", "skip"),
        ("x", "y", "skip", "skip"),
        ("x", "y:v", "skip", "skip"),
        ("x:u", "y:u", "follow", "follow"),  # restored or recovered
        ("x:u", "y:x", "follow", "follow"),  # restored from a backup without a UID
        ("x", "y:x", "follow", "follow"),
        ("x:u", "y:u.1", "follow", "skip"),  # restored at other addresses
        ("x:u", "y:x.1", "follow", "skip"),
        ("y:u.1", "x:u", "follow", "skip"),
        ("y:u.1", "z:u.2", "follow", "skip"),
        ("y:u.1", "z:u.1", "follow", "follow"),
        ("x:u", "", "follow", "skip"),  # another service
        ("x", "", "follow", "follow"),
        ("", "x:u", "follow", "follow"),
    ],
)
def test_decision_about_a_tag(
    known: str, seen: str, at_first_endpoint: str, at_another: str
) -> None:
    for endpoint, expected in ((A, at_first_endpoint), (B, at_another)):
        cluster = KnownCluster()
        assert cluster.observe(A, known) is None
        mismatch = cluster.observe(endpoint, seen)
        assert expected == ("follow" if not mismatch else "skip" if mismatch.is_foreign else "wait")
        assert cluster.tag == (known if mismatch else seen or known)


def test_backups_from_before_and_after_an_upgrade_can_be_restored_in_turn() -> None:
    cluster = KnownCluster()
    assert [cluster.observe(A, tag) for tag in ("x:u", "y:x", "z:u")] == [None] * 3


def test_a_node_without_data_does_not_decide_the_cluster() -> None:
    cluster = KnownCluster()
    assert cluster.observe(A, "none") is None
    assert cluster.observe(B, "x:u") is None
    assert cluster.tag == "x:u"


def test_an_invalid_pin_is_rejected() -> None:
    with pytest.raises(InvalidRequest, match="clusterUid"):
        Client(cluster_uid="x:u")


class Nodes:
    """Nodes by host name, which check requests as real ones do. A tag of "" is an old release."""

    def __init__(self, **tags: str) -> None:
        self.tags = tags
        self.forgotten_index = 0
        self.loses_responses = 0
        self.served: list[tuple[str, str]] = []
        self.indexes: list[str] = []

    def __call__(self, request: httpx.Request) -> httpx.Response:
        tag = self.tags.get(request.url.host)
        if tag is None:
            raise httpx.ConnectError("refused")
        response = self._respond(request, tag)
        if tag:
            response.headers["kvorum-cluster"] = tag
        return response

    def _respond(self, request: httpx.Request, tag: str) -> httpx.Response:
        if tag and request.headers.get("x-kvorum-cluster", tag) != tag:
            return problem_response(421, "wrong-cluster")
        if request.url.path == "/livez":
            return ok()
        if request.url.path == "/watch":
            self.served.append((request.url.host, "watch"))
            return httpx.Response(200, headers={"content-type": "text/event-stream"})
        self.indexes.append(request.headers["x-kvorum-after-index"])
        if int(self.indexes[-1]) < self.forgotten_index:
            response = problem_response(412, "attempt-too-old")
            response.headers["kvorum-index"] = str(self.forgotten_index + 10)
            return response
        self.served.append((request.url.host, request.url.path.removeprefix("/key/")))
        if self.loses_responses:
            self.loses_responses -= 1
            self.on_loss()
            raise httpx.ReadError("reset")
        return written()

    def on_loss(self) -> None:
        """Do nothing; a test replaces this."""


@pytest.fixture
def nodes() -> Nodes:
    return Nodes(a="x:u", b="y:v")


@pytest.fixture
async def client(kind: str, nodes: Nodes) -> AsyncIterator[AnyClient]:
    async with entered(make_client(kind, nodes, f"{A},{B}")) as opened:
        yield opened


@pytest.mark.parametrize(("own", "other"), [("x:u", "y:v"), ("x:u", ""), ("x", "y")])
async def test_another_cluster_gets_no_write_and_one_warning(
    client: AnyClient, nodes: Nodes, caplog: pytest.LogCaptureFixture, own: str, other: str
) -> None:
    nodes.tags = {"a": own, "b": other}
    await call(client.put, "first", 1)
    del nodes.tags["a"]
    with pytest.raises(Unavailable, match="Nothing was applied") as raised:
        await call(client.put, "second", 1, timeout_s=0.3)
    assert type(raised.value) is Unavailable
    nodes.tags["a"] = own
    await call(client.put, "third", 1)
    assert nodes.served == [("a", "first"), ("a", "third")]
    assert [B in message and "Skipping" in message for message in caplog.messages] == [True]


async def test_a_watch_ends_if_only_other_clusters_remain(client: AnyClient, nodes: Nodes) -> None:
    async with entered(client.watch("k")) as watch:
        nodes.tags["a"] = "x:new"
        with pytest.raises(WrongCluster, match="created again"):
            await first_of(watch)
    assert nodes.served == [("a", "watch")]


async def test_a_pin_protects_the_first_write(kind: str, nodes: Nodes) -> None:
    async with entered(make_client(kind, nodes, f"{A},{B}", cluster_uid="v")) as client:
        await call(client.put, "k", 1)
    assert nodes.served == [("b", "k")]


async def test_a_write_follows_a_restore_and_forgets_the_old_index(
    client: AnyClient, nodes: Nodes
) -> None:
    nodes.forgotten_index = 90
    await call(client.put, "first", 1)
    nodes.tags["a"], nodes.forgotten_index = "z:u", 0
    await call(client.put, "second", 1)
    assert nodes.served == [("a", "first"), ("a", "second")]
    assert nodes.indexes == ["0", "100", "0"]


async def test_a_write_in_doubt_does_not_follow_a_restore(client: AnyClient, nodes: Nodes) -> None:
    await call(client.put, "first", 1)
    nodes.loses_responses, nodes.on_loss = 1, lambda: nodes.tags.update(a="z:u")
    with pytest.raises(OutcomeUnknown):
        await call(client.put, "second", 1, timeout_s=0.3)
    assert nodes.served == [("a", "first"), ("a", "second")]


async def test_the_index_changes_only_after_a_rejection(client: AnyClient, nodes: Nodes) -> None:
    nodes.forgotten_index = 5
    await call(client.put, "first", 1)
    nodes.loses_responses = 1
    await call(client.put, "second", 1)
    assert nodes.indexes == ["0", "15", "15", "15"]
