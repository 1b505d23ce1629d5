"""A program of threads: ``Client``, with what docs/client.md of b8f27a7 promises of it."""

import os
import threading
from collections.abc import Callable

from opentelemetry.sdk.trace import TracerProvider

from kvorum.client import Client
from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    Compacted,
    Conflict,
    FutureRevision,
    InvalidRequest,
    LeaseNotFound,
    NotFound,
    PreconditionFailed,
    Refused,
    Taken,
    Unavailable,
    ValueMismatch,
)
from kvorum.client.model import (
    BatchResult,
    Change,
    Claim,
    ClaimQueue,
    Event,
    KeyValue,
    LeaseInfo,
    Member,
    Members,
    NodeStatus,
    Observation,
    OpResult,
    Outcome,
    RangeDeleted,
    TxnResult,
    Written,
)
from kvorum.client.txn import delete, delete_range, get, get_range, key, keys, put
from kvorum.errors import KvorumError

ENDPOINT = os.environ["KVORUM_ENDPOINT"]


def refused(kind: type[ClientError], call: Callable[[], object]) -> ClientError:
    """The error that ``call`` ends in."""
    try:
        call()
    except kind as error:
        return error
    raise AssertionError(f"no {kind.__name__}")


def use_keys(client: Client) -> None:
    first = client.put("colour", "green")
    assert isinstance(first, Written)
    assert (first.changed, first.previous) == (True, None)
    written = client.put("colour", {"name": "green"}, previous=True, timeout_s=10)
    assert written.revision == first.revision + 1
    assert written.previous is not None
    assert written.previous.value == "green"
    found = client.get("colour")
    assert isinstance(found, KeyValue)
    assert (found.key, found.value, found.version) == ("colour", {"name": "green"}, 2)
    assert (found.create_revision, found.mod_revision) == (first.revision, written.revision)
    assert (found.is_json, found.lease, found.content_type) == (True, "", "application/json")
    assert client.get("colour", revision=first.revision).value == "green"
    assert client.get("colour", stale=True, timeout_s=5).value == found.value
    assert client.value("colour", revision=first.revision) == "green"
    assert client.value("shape", "unknown") == client.value("shape", default="unknown") == "unknown"
    client.put("logo", b"\x89PNG", content_type="image/png")
    assert (client.value("logo"), client.get("logo").raw) == (b"\x89PNG", b"\x89PNG")
    assert client.delete("logo").changed
    assert not client.delete("logo", missing_ok=True).changed
    assert isinstance(refused(NotFound, lambda: client.get("logo")), KvorumError)
    refused(NotFound, lambda: client.delete("logo"))
    refused(FutureRevision, lambda: client.get("colour", revision=10**9))
    wrong = refused(InvalidRequest, lambda: client.put("x" * 5000, 1))
    assert isinstance(wrong, Refused)
    assert wrong.problem is not None
    assert wrong.status == wrong.problem.status
    assert wrong.detail


def use_conditions(client: Client) -> None:
    found = client.get("colour")
    client.put("colour", "blue", if_revision=found.mod_revision)
    late = refused(
        PreconditionFailed, lambda: client.put("colour", "red", if_revision=found.mod_revision)
    )
    assert isinstance(late, PreconditionFailed)
    assert late.mod_revision == client.get("colour").mod_revision
    refused(PreconditionFailed, lambda: client.put("colour", "red", if_absent=True))
    client.cas("colour", "blue", "red", request_id="cas-1")
    client.cas("colour", "blue", "red", request_id="cas-1")  # the same request again
    assert isinstance(refused(ValueMismatch, lambda: client.cas("colour", "blue", "x")), Conflict)
    outcome = client.outcome("cas-1")
    assert isinstance(outcome, Outcome)
    assert (outcome.found, outcome.success, outcome.revision > 0) == (True, True, True)
    assert not client.outcome("never-sent").found
    client.put("short", 1, ttl_s=60)
    assert client.get("short").lease
    client.delete("short", if_revision=client.get("short").mod_revision)


def use_ranges(client: Client) -> None:
    done = client.batch([put(f"user/{name}", {"logins": 0}) for name in ("ada", "bob", "cy")])
    assert isinstance(done, BatchResult)
    assert done.changed == 3
    items = client.range(prefix="user/")
    assert [item.key for item in items] == ["user/ada", "user/bob", "user/cy"]
    assert items.revision == done.revision
    assert [item.key for item in client.range(prefix="user/", reverse=True, limit=1)] == ["user/cy"]
    assert [item.key for item in client.range(start="user/b", end="user/c", keys_only=True)] == [
        "user/bob"
    ]
    assert client.count(start="user/b", end="user/c") == client.count(prefix="user/b") == 1
    gone = client.delete_range(prefix="user/c")
    assert isinstance(gone, RangeDeleted)
    assert (gone.deleted, gone.more) == (1, False)


def use_transactions(client: Client) -> None:
    client.put("stock/7", 1)
    result = client.txn(
        when=[key("stock/7").value > 0, key("order/1").is_missing],
        then=[put("order/1", {"item": 7}), put("stock/7", 0)],
        otherwise=[get("stock/7")],
    )
    assert isinstance(result, TxnResult)
    assert result
    assert result.succeeded
    result = client.txn(
        when=key("stock/7").value > 0, then=put("order/2", 1), otherwise=get("stock/7")
    )
    (one,) = result.results
    assert isinstance(one, OpResult)
    assert one.item is not None
    assert (result.succeeded, one.item.value) == (False, 0)
    stock = client.get("stock/7")
    result = client.txn(
        when=[
            key("stock/7").exists,
            key("stock/7").version == stock.version,
            key("stock/7").create_revision == stock.create_revision,
            key("stock/7").mod_revision < stock.mod_revision + 1,
            key("stock/7").lease == "",
            key("stock/7").value != 5,
            keys(prefix="order/").version > 0,
        ],
        then=[
            get_range(prefix="order/", limit=1),
            delete_range(prefix="order/"),
            delete("stock/7"),
        ],
    )
    assert result.succeeded
    assert [item.key for item in result.results[0].items] == ["order/1"]
    assert [done.deleted for done in result.results[1:]] == [1, 1]


def use_watches(client: Client) -> None:
    with client.watch(prefix="user/", previous=True) as changes:
        client.put("user/ada", {"logins": 1})
        client.batch([delete("user/bob"), put("user/dan", {"logins": 0})])
        first, second = next(changes), next(changes)
    assert isinstance(first, Change)
    (event,) = first.events
    assert isinstance(event, Event)
    assert event.item is not None
    assert event.previous is not None
    assert (event.item.value, event.previous.value) == ({"logins": 1}, {"logins": 0})
    assert [(event.key, event.is_delete) for event in second.events] == [
        ("user/bob", True),
        ("user/dan", False),
    ]
    with client.watch("user/ada", from_revision=first.revision) as again:
        assert next(again).revision == first.revision
    changes.close()


def use_leases(client: Client) -> None:
    lost: list[object] = []
    with client.lease(10, on_lost=lambda *_: lost.append(1)) as lease:
        client.put("service/web/1", "10.0.0.5:80", lease=lease.id)
        assert client.count(prefix="service/web/") == 1
        assert not lease.lost.is_set()
    assert client.count(prefix="service/web/") == 0
    granted = client.leases.grant(30, lease_id="worker-7")
    assert isinstance(granted, LeaseInfo)
    assert (granted.id, granted.ttl_s) == ("worker-7", 30)
    client.put("worker", 7, lease="worker-7")
    assert client.leases.keep_alive("worker-7").remaining_s > 0
    assert client.leases.show("worker-7", keys=True).keys == ("worker",)
    assert "worker-7" in [lease.id for lease in client.leases.list()]
    assert client.leases.revoke("worker-7") == 1
    refused(LeaseNotFound, lambda: client.leases.keep_alive("worker-7"))
    assert not lost


def use_claims(client: Client) -> None:
    with client.lock("jobs/nightly", ttl_s=10) as lock:
        queue = client.locks.show("jobs/nightly")
        assert isinstance(queue, ClaimQueue)
        assert isinstance(queue.holder, Claim)
        assert (queue.holder.token, queue.holder.lease) == (lock.token, lock.lease_id)
        assert lock.is_held
        assert not lock.lost.is_set()
        assert list(client.locks.names()) == ["jobs/nightly"]
        taken = refused(Taken, lambda: client.lock("jobs/nightly", wait_s=0).acquire())
        assert isinstance(taken, Conflict)
    assert client.locks.show("jobs/nightly").holder is None
    with client.elections.observe("primary") as leaders:
        assert next(leaders).leader is None
        with client.campaign("primary", {"url": "http://10.0.0.5"}, ttl_s=10) as leadership:
            seen = next(leaders)
            assert isinstance(seen, Observation)
            assert seen.leader is not None
            assert seen.leader.value == {"url": "http://10.0.0.5"}
            leadership.proclaim({"since": leadership.token})
            told = next(leaders).leader
            assert told is not None
            assert told.value == {"since": leadership.token}


def use_the_cluster(client: Client) -> None:
    (node,) = client.cluster.status()
    assert isinstance(node, NodeStatus)
    assert (node.is_reachable, node.is_leader, node.store["isFull"]) == (True, True, False)
    assert node.info["role"] == "leader"
    members = client.cluster.members()
    assert isinstance(members, Members)
    (member,) = members.members
    assert isinstance(member, Member)
    assert (member.role, member.is_leader, member.name) == ("voter", True, members.leader_id)
    with client.cluster.snapshot() as backup:
        assert sum(map(len, backup)) > 500
    oldest = client.cluster.compact(keep_revisions=1)
    error = refused(Compacted, lambda: client.get("colour", revision=1))
    assert isinstance(error, Compacted)
    assert error.oldest_revision == oldest


def share_it_among_threads(client: Client) -> None:
    threads = [threading.Thread(target=client.put, args=(f"thread/{n}", n)) for n in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert client.count(prefix="thread/") == 8


def main() -> None:
    with Client(ENDPOINT) as client:
        use_keys(client)
        use_conditions(client)
        use_ranges(client)
        use_transactions(client)
        use_watches(client)
        use_leases(client)
        use_claims(client)
        share_it_among_threads(client)
        use_the_cluster(client)
    refused(ClientClosed, lambda: client.get("colour"))
    with Client([ENDPOINT], timeout_s=5, tracer_provider=TracerProvider()) as traced:
        traced.put("colour", "pink")
    with Client("http://localhost:1", timeout_s=0.3, connect_timeout_s=0.1) as nobody:
        refused(Unavailable, lambda: nobody.put("colour", "pink"))


if __name__ == "__main__":
    main()
