"""Write a data set for ``test_data.py`` with the program of this checkout.

``python -m tests.compat.released.write_data tests/compat/released/NAME`` records the data of a
single-node cluster at the newest format level, and the node's last responses.
"""

import io
import json
import os
import re
import subprocess
import sys
import tarfile
from base64 import b64encode
from contextlib import suppress
from pathlib import Path
from secrets import token_hex
from signal import SIGKILL
from tempfile import TemporaryDirectory
from urllib.parse import quote

import bcrypt
import grpc
import httpx

from kvorum.client import Client
from kvorum.client.errors import PreconditionFailed
from kvorum.client.txn import delete, key, put
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import AddUser
from kvorum.mvcc.format_level import NEWEST_LEVEL
from tests.compat.released import lasting_log
from tests.compat.released.answers import answers, level
from tests.compat.released.kept import compress
from tests.compat.released.users_in_log import FIRST, LATER, change_users
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

ADDRESS = "localhost:8001"  # a member's address is part of its log
ADMIN = ("admin", "secret")
DAY_S = 86400
SMALL = {"WAL_SEGMENT_BYTES": "65536", "SNAPSHOT_ENTRIES": "30", "SNAPSHOT_KEEP_ENTRIES": "10"}
"""Settings that produce snapshots and a log after them."""


def use(client: Client) -> None:
    """Store some of every kind of data. Add new kinds here."""
    for number in range(40):
        client.put(f"plain/{number % 20:02}", {"i": number, "t": "ключ" * (number % 5)})
    client.put("raw/logo", b"GIF89a\x00\xff\n", content_type="image/gif")
    client.put("odd/☃ a/b", None)
    client.cas("plain/01", {"i": 21, "t": "ключ"}, "swapped")
    client.delete_range(prefix="plain/1")
    client.leases.grant(DAY_S, lease_id="day")
    client.put("leased/a", 1, lease="day")
    client.txn(when=key("t/a").is_missing, then=[put("t/a", 1), put("t/b", 2)])
    client.batch([put("t/c", 3), delete("t/b")])
    client.put("idem", 1, request_id="release-1")
    with suppress(PreconditionFailed):  # Only the stored outcome matters.
        client.put("idem", 2, if_absent=True, request_id="refused-1")


def use_format_8(node: NodeProcess, name: str) -> None:
    """Store an increment and an etcd transaction with every kind of operation."""
    for key_, status in ((f"{name}/counter", 200), ("raw/logo", 409)):
        headers = {"Idempotency-Key": f"{name}-{status}"}
        response = node.request("POST", f"/increment/{key_}?by=-7", headers=headers)
        assert response.status_code == status, response.text
    counter, twice, value = (
        b64encode(text.encode()).decode() for text in (f"{name}/counter", f"{name}/twice", "-7")
    )
    nested = {
        "compare": [{"key": counter, "target": "VALUE", "value": value}],
        "success": [{"request_put": {"key": counter, "ignore_value": True, "ignore_lease": True}}],
    }
    operations = [
        {"request_txn": {"success": [{"request_put": {"key": twice, "value": value}}]}},
        {"request_txn": nested},
        {"request_range": {"key": counter, "revision": "20"}},
        {"request_txn": {"success": [{"request_delete_range": {"key": twice}}]}},
    ]
    txn = {"compare": [{"key": counter, "target": "LEASE", "lease": "0"}], "success": operations}
    url = f"http://{node.environ['ETCD_ADDRESS']}/v3/kv/txn"
    response = httpx.post(url, json=txn, timeout=10)
    assert response.json().get("succeeded"), response.text


def use_format_9(node: NodeProcess, name: str, leases: tuple[int, int]) -> None:
    """Store a counter with a TTL, a renewal of several leases, and records of progress."""
    response = node.request("POST", f"/increment/{name}/expiring?ttlSeconds={DAY_S}")
    assert response.is_success, response.text
    url = f"http://{node.environ['ETCD_ADDRESS']}/v3/lease"
    for number in leases:
        httpx.post(f"{url}/grant", json={"ID": number, "TTL": DAY_S}, timeout=10).raise_for_status()
    renewals = [pb.LeaseKeepAliveRequest(ID=number).SerializeToString() for number in leases]
    with grpc.insecure_channel(node.environ["ETCD_ADDRESS"]) as channel:
        keep_alive = channel.stream_stream("/etcdserverpb.Lease/LeaseKeepAlive")
        # Requests that arrive during the first renewal share the next one.
        assert len(list(keep_alive(iter(renewals * 5), timeout=10))) == 10
    record_progress(node, name)


def use_format_10(node: NodeProcess, name: str) -> None:
    """Store declarations, and retained changes by a user and by an anonymous client."""
    for prefix, bytes_max in (("kept", 1 << 20), ("short", 1024), ("removed", 1024)):
        path, body = f"/retention?prefix={name}-{prefix}/", {"bytesMax": bytes_max}
        node.request("PUT", path, json=body, auth=ADMIN).raise_for_status()
    for number in range(3):
        for key_ in (f"{name}-kept/a", f"{name}-short/a", f"{name}-short/b"):
            auth = ADMIN if number % 2 else None
            node.request(
                "PUT", f"/key/{key_}", json={"value": number}, auth=auth
            ).raise_for_status()
    node.request("DELETE", f"/retention?prefix={name}-removed/", auth=ADMIN).raise_for_status()


def use_format_11(node: NodeProcess, name: str) -> None:
    """Store changesets with messages, inside a retained prefix and beyond it."""
    for keys in (("-kept/b", "-kept/c"), ("-kept/d", "/outside")):
        headers = {"X-Kvorum-Message": quote(f"ключ {keys[0]}")}
        for key_ in keys:
            response = node.request("PUT", f"/key/{name}{key_}", json={"value": 1}, headers=headers)
            headers["X-Kvorum-Changeset"] = response.headers["Kvorum-Changeset"]
            node.put("between", 1)


def use_folder_histories(node: NodeProcess) -> int:
    """Store changesets that only their folders' histories have. Return a revision after them."""
    with Client(node.url) as client:
        deploy = client.changeset("ключ 🚀")
        client.batch([put("team-a/rate", 1), put("team-b/rate", 1)], changeset=deploy)
        client.put("flat", 1, changeset=deploy)
        client.put("team-b/rate", 2, changeset=deploy)
        client.delete("team-a/rate")
        revision = client.put("team-a/later", 1).revision
        client.put("team-a/later", 2)
    compact_as_etcd(node, revision)
    return revision


def compact_as_etcd(node: NodeProcess, revision: int) -> None:
    """Compact only the shared history."""
    url = f"http://{node.environ['ETCD_ADDRESS']}/v3/kv/compaction"
    httpx.post(
        url, json={"revision": revision}, headers=etcd_login(node), timeout=10
    ).raise_for_status()


def use_quotas(node: NodeProcess, name: str) -> None:
    """Store quotas, one of them beside a retained history, and a write that one has rejected."""
    for prefix in ("kept/", "limited/", "limited/inner/", "removed/"):
        path = f"/quotas?prefix={name}-{prefix}"
        body = {"bytesMax": 1 << 20 if prefix == "kept/" else 1024}
        node.request("PUT", path, json=body, auth=ADMIN).raise_for_status()
    node.request("DELETE", f"/quotas?prefix={name}-removed/", auth=ADMIN).raise_for_status()
    for value, status in (("fits", 200), ("x" * 1024, 507)):
        response = node.request("PUT", f"/key/{name}-limited/inner/a", json={"value": value})
        assert response.status_code == status, response.text
    for number, status in enumerate((200, 200, 507)):  # The quota limits the prefix's locks too.
        path = f"/key/_locks/{name}-limited%252F{number}:once"
        response = node.request("PUT", path, json={"value": "x" * 200}, auth=ADMIN)
        assert response.status_code == status, response.text


def use_reverts(node: NodeProcess, name: str) -> None:
    """Store ended leases, a revived TTL, and the pins of a finished and an unfinished revert."""
    with Client(node.url) as client:
        client.leases.grant(1, lease_id=f"{name}-expired")
        client.put(f"{name}-kept/leased", 1, lease=f"{name}-expired")
        for ending in ("revived", "ended"):
            client.put(f"{name}-kept/{ending}", 1, ttl_s=DAY_S)
        client.delete(f"{name}-kept/ended")
        client.revert(client.delete(f"{name}-kept/revived").revision)
        for is_finished in (True, False):
            large = [put(f"{name}/pinned/{each}", "x" * 300_000) for each in "ab"]  # two pages
            number = client.batch(large).revision
            if is_finished:
                client.revert(number)
            else:
                node.request("POST", f"/changesets/{number}/revert").raise_for_status()
        client.delete_range(prefix=f"{name}/pinned/")
        eventually("the lease expires", lambda: client.value(f"{name}-kept/leased", None) is None)


def use_owners(node: NodeProcess, name: str) -> None:
    """Store a lease that a user has granted, with a key."""
    with Client(node.url, user=ADMIN[0], password=ADMIN[1]) as client:
        lease = client.leases.grant(DAY_S, lease_id=f"{name}-owned").id
        client.put(f"{name}/owned", 1, lease=lease)
        assert client.leases.show(lease).owner == ADMIN[0]


def record_progress(node: NodeProcess, name: str) -> None:
    """Add a read replica for a while, because a node without peers records no progress."""
    directory, address = node.directory / name, f"localhost:{free_port()}"
    directory.mkdir()
    own = {"SELF_ID": name, "SELF_ADDRESS": address, "REST_ADDRESS": f"localhost:{free_port()}"}
    own["CLUSTER_SECRET_FILE"] = node.environ["CLUSTER_SECRET_FILE"]
    replica = NodeProcess(directory, own | {"OTHER_NODES": ADDRESS, "READ_REPLICA": "true"})

    def is_recorded() -> bool:
        log = node.request("GET", "/cluster/log", auth=ADMIN).text
        return re.search(rf'"{address}#\w+":\s*{{\s*"term"', log) is not None

    try:
        replica.start()
        eventually("its progress is recorded", is_recorded)
    finally:
        replica.close()
    with Client(node.url, user=ADMIN[0], password=ADMIN[1]) as client:
        client.cluster.remove(name)


def raise_alarm(address: str) -> None:
    """Raise the NOSPACE alarm and clear it again, because it blocks puts."""
    for action in ("ACTIVATE", "DEACTIVATE"):
        alarm = {"action": action, "memberID": "7", "alarm": "NOSPACE"}
        response = httpx.post(f"http://{address}/v3/maintenance/alarm", json=alarm, timeout=10)
        assert response.json()["alarms"], response.text


def etcd_login(node: NodeProcess) -> dict[str, str]:
    """Return the headers with which a request to the etcd gateway is the administrator's."""
    login = node.request("POST", "/auth/login", json={"user": ADMIN[0], "password": ADMIN[1]})
    return {"Authorization": login.raise_for_status().json()["token"]}


def move(node: NodeProcess, *addresses: str, headers: dict[str, str] | None = None) -> None:
    """Change the member's peer address to each of ``addresses`` in turn."""
    url = f"http://{node.environ['ETCD_ADDRESS']}/v3/cluster/member"
    [member] = httpx.post(f"{url}/list", timeout=10).json()["members"]
    for address in addresses:
        update = {"ID": member["ID"], "peerURLs": [f"http://{address}"]}
        httpx.post(f"{url}/update", json=update, headers=headers, timeout=10).raise_for_status()


def rehash(node: NodeProcess) -> None:
    """Log in as a user with a bcrypt hash, which the node then replaces through the log."""
    node.request("GET", "/key/first", auth=("rehashed", "secret"))
    eventually(
        "it is rehashed",
        lambda: "RehashPassword" in node.request("GET", "/cluster/log", auth=ADMIN).text,
    )


def is_advertised(node: NodeProcess) -> bool:
    return '"advertise"' in node.request("GET", "/cluster/log").text


def save_backup_and_export(node: NodeProcess, endpoint: str, directory: Path) -> None:
    password = node.directory / "password"
    password.write_text(ADMIN[1])
    environ = os.environ | {"KVORUM_USER": ADMIN[0], "KVORUM_PASSWORD_FILE": str(password)}
    for words in (("snapshot", "save", "backup.snapshot"), ("export", "export.jsonl")):
        command = (sys.executable, "-m", "kvorum.cli.main", *words, "--endpoint", endpoint)
        subprocess.run(command, cwd=node.directory, env=environ, check=True)
        file = node.directory / words[-1]
        compress(directory / f"{file.name}.xz", file.read_bytes())


def archive_of(data_dir: Path) -> bytes:
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        archive.add(data_dir, "data/Node-1")
    return content.getvalue()


def write(node: NodeProcess, directory: Path) -> None:
    """Run the workload on the node and write the data set. The node is killed at the end."""
    data_dir = Path(node.environ["DATA_DIR"])
    node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
    node.start(**SMALL)
    eventually("the newest level is in force", lambda: level(node) == NEWEST_LEVEL)
    node.put("first", 1)
    eventually("the client address is in the log", lambda: is_advertised(node))
    move(node, "localhost:8002")  # The snapshots record this.
    node.stop(SIGKILL)
    from_etcd = bcrypt.hashpw(b"secret", bcrypt.gensalt(4, b"2a")).decode()
    users = AddUser("bcrypt", from_etcd), AddUser("admin", from_etcd, ("root",))
    change_users(data_dir, (*FIRST, *users, AddUser("rehashed", from_etcd)))
    node.start(**SMALL)
    endpoint = f"http://{node.environ['REST_ADDRESS']}"
    with Client(endpoint) as client:
        compacted = use_folder_histories(node)
        use(client)
        use_format_8(node, "snapshot")
        use_format_9(node, "snapshot", (1, 2))
        use_format_10(node, "snapshot")
        use_format_11(node, "snapshot")
        use_reverts(node, "snapshot")
        use_quotas(node, "snapshot")
        use_owners(node, "snapshot")
        for number in range(30):  # Make a snapshot follow.
            client.put("filler", number)
        locked = node.request("POST", "/locks/job", json={"ttlSeconds": DAY_S})
        assert locked.json()["held"], locked.text
    node.stop(SIGKILL)
    change_users(data_dir, LATER)
    node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"  # Advertised after the last snapshot.
    node.start(**SMALL)
    with Client(endpoint) as client:
        for number in range(5):
            client.put(f"after/{number}", number)
    rehash(node)
    use_format_8(node, "log")
    use_format_9(node, "log", (3, 4))
    use_format_10(node, "log")
    use_format_11(node, "log")
    use_reverts(node, "log")
    use_quotas(node, "log")
    use_owners(node, "log")
    compact_as_etcd(node, compacted + 1)
    raise_alarm(node.environ["ETCD_ADDRESS"])
    move(node, "localhost:8003", ADDRESS, headers=etcd_login(node))
    save_backup_and_export(node, endpoint, directory)
    reported = json.dumps(answers(node), ensure_ascii=False, sort_keys=True)
    compress(directory / "expected.json.xz", reported.encode())
    node.stop(SIGKILL)
    compress(directory / "data.tar.xz", archive_of(data_dir))
    compress(directory / "lasting-log.json.xz", json.dumps(lasting_log.record()).encode())


def main(directory: Path) -> None:
    directory.mkdir(exist_ok=True)
    with TemporaryDirectory() as place:
        node = NodeProcess(Path(place))
        node.environ["SELF_ADDRESS"] = ADDRESS
        secret = Path(place, "secret")  # A replica needs it to join a cluster that has users.
        secret.write_text(token_hex())
        node.environ["CLUSTER_SECRET_FILE"] = str(secret)
        try:
            write(node, directory)
        finally:
            node.close()
    for file in sorted(directory.glob("*.xz")):
        print(f"{file}: {file.stat().st_size} bytes")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
