"""Migrates keys from an etcd server to a kvorum cluster and back, while they are changing."""

import asyncio
import json
import re
import signal
from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest

from kvorum.client import Client
from kvorum.migration.etcd_store import (
    Entry,
    EtcdStore,
    FailoverClient,
    LeaseExpired,
    Mark,
    RevisionCompacted,
    WriteRejected,
)
from kvorum.util.addresses import split_address
from tests.support.cli.command_line import CommandLine, ended
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

KEYS = 1200
PREFIX = "move/"
TTL_S = 3
INTERRUPTED = 130
ROOT_PASSWORD = "the password in kvorum"


class EtcdKeys:
    """Reads and writes the keys under ``PREFIX`` through the JSON gateway."""

    def __init__(self, address: str, *, user: str = "") -> None:
        self._url = f"http://{address}/v3/"
        self._headers: dict[str, str] = {}
        if user:
            token = self.ask("auth/authenticate", name=user, password=f"of {user}")["token"]
            self._headers["Authorization"] = str(token)

    def ask(self, path: str, **fields: object) -> Mapping[str, object]:
        response = httpx.post(
            self._url + path, json=fields, headers=self._headers, timeout=30, verify=NO_TLS
        )
        response.raise_for_status()
        found: Mapping[str, object] = response.json()
        return found

    def change(self, changes: Mapping[str, bytes | None], *, lease: int = 0) -> None:
        """Apply puts and deletions (None) in one transaction."""
        operations: list[object] = []
        for name, value in changes.items():
            key = _base64(f"{PREFIX}{name}".encode())
            if value is None:
                operations.append({"request_delete_range": {"key": key}})
            else:
                put = {"key": key, "value": _base64(value), "lease": lease}
                operations.append({"request_put": put})
        self.ask("kv/txn", success=operations)

    def all(self) -> dict[str, bytes]:
        end = PREFIX[:-1] + chr(ord(PREFIX[-1]) + 1)
        request = {"key": _base64(PREFIX.encode()), "range_end": _base64(end.encode())}
        pairs = self.ask("kv/range", **request).get("kvs", [])
        assert isinstance(pairs, list)
        return {
            b64decode(pair["key"]).decode().removeprefix(PREFIX): b64decode(pair.get("value", ""))
            for pair in pairs
        }


def _base64(raw: bytes) -> str:
    return b64encode(raw).decode()


@contextmanager
def node(directory: Path) -> Iterator[str]:
    """Start a single-node cluster, and yield its REST address."""
    directory.mkdir()
    ours = NodeProcess(directory)
    try:
        ours.start()
        yield f"http://{ours.environ['REST_ADDRESS']}"
    finally:
        ours.close()


def there_and_back(etcd_address: str, endpoint: str) -> None:
    etcd, run = EtcdKeys(etcd_address), CommandLine(endpoint)

    def ours() -> dict[str, bytes]:
        with Client(endpoint) as client:
            items = client.range(prefix=PREFIX)
            return {item.key.removeprefix(PREFIX): item.raw for item in items}

    for first in range(0, KEYS, 100):
        etcd.change({f"{number:04}": b"\xff\0%d" % number for number in range(first, first + 100)})
    etcd.change({"json": b'{"a":1.0}', "text": b"hello", "empty": b""})
    there = ("import", "--from-etcd", etcd_address, "--only", PREFIX)
    with run.started(*there) as process:
        eventually("all keys are copied", lambda: ours() == etcd.all())
        etcd.change({"0001": None, "0002": b"2", "json": b"[1]"})
        etcd.ask("lease/grant", TTL=TTL_S, ID=4711)
        etcd.change({"leased": b"1"}, lease=4711)
        eventually("the leased key is copied", lambda: "leased" in ours())
        eventually("the leased key expires", lambda: "leased" not in ours())
        etcd.change({"last": b"1"})
        eventually("the changes are copied", lambda: ours() == etcd.all())
        process.send_signal(signal.SIGINT)
        code, out, _ = ended(process)
        assert code == INTERRUPTED
        assert out.startswith("every key up to revision ")
    assert run(*there, "--once").out.endswith(" of etcd is in kvorum\n")
    _back(etcd, run, etcd_address)
    assert ours() == etcd.all()


def _back(etcd: EtcdKeys, run: CommandLine, etcd_address: str) -> None:
    run("put", f"{PREFIX}new", "[1, 2]")
    run("del", f"{PREFIX}0003")
    assert "--replace" in run("import", "--from-etcd", etcd_address, "--once", code=1).err
    back = ("export", "--to-etcd", etcd_address, "--prefix", PREFIX)
    assert "--replace" in run(*back, "--once", code=1).err
    assert "0003" in etcd.all(), "the rejected export changed the target"
    with run.started(*back, "--replace") as process:
        eventually("all keys are copied back", lambda: etcd.all().get("new") == b"[1, 2]")
        run("put", f"{PREFIX}newer", "1")
        eventually("the changes are copied", lambda: etcd.all().get("newer") == b"1")
        process.terminate()
        assert ended(process)[0] == 128 + signal.SIGTERM


def _add_users(client: Client) -> None:
    users = client.users
    for role in ("app", "taken", "all"):
        users.roles.add(role)
    users.roles.grant("app", "both", prefix=PREFIX)
    users.roles.grant("app", "read", key="k")
    users.roles.grant("app", "write", start="x")
    users.roles.grant("taken", "read", start="a", end="b")
    users.roles.grant("all", "read", everything=True)
    users.add("root", ROOT_PASSWORD, roles=["root"])
    users.add("ann", "a long password", roles=["app", "kvorum:backup"])
    users.add("robot", roles=["all"])
    users.tokens.create("nightly", user="robot")


def users_move_back(etcd_address: str, endpoint: str, directory: Path) -> None:
    """Export a secured cluster, and use its roles in etcd after following the printed steps."""
    etcd, password = EtcdKeys(etcd_address), directory / "root-password"
    password.write_text(ROOT_PASSWORD)
    etcd.ask("auth/role/add", name="taken")
    etcd.ask("auth/user/add", name="former", password="of former")
    with Client(endpoint) as client:
        _add_users(client)
        client.put(f"{PREFIX}kept", 1)
        assert client.once("job", 1)
        client.users.set_mode("on", root_password=ROOT_PASSWORD)
    run = CommandLine(endpoint)
    run.environ |= {"KVORUM_USER": "root", "KVORUM_PASSWORD_FILE": str(password)}
    back = ("export", "--to-etcd", etcd_address, "--once", "--replace")
    assert "copied only without --prefix" in run(*back, "--prefix", PREFIX).err
    assert "ann" not in str(etcd.ask("auth/user/list"))
    etcd.ask("lease/grant", TTL=600, ID=4713)
    etcd.change({"registered": b"1"}, lease=4713)
    exported = run(*back)
    assert exported.out.startswith("leaving alone "), exported.out
    assert "registered" in etcd.all(), "a key stays if only etcd has its lease"
    etcd.ask("lease/revoke", ID=4713)
    printed = exported.err
    # The announcement appears only if the export needs several transactions.
    announcement = "kvorum: this takes several transactions. No command undoes this.*\n"
    assert re.match(f"({announcement})?kvorum: added ", printed), printed
    left = json.loads(run(*back, "-o", "json").out)["notCopied"]
    patterns = (
        "already has with other permissions: taken$",
        "only etcd has: former",
        "^passwords: .*: ann, root$",
        "kvorum:backup of ann$",
        "^1 API token",
        "^authentication: it is disabled in etcd",
        "^1 key of kvorum's locks",
        r"^revisions: .* --bump-revision \d+ --mark-compacted",
    )
    assert all(re.search(*pair) for pair in zip(patterns, left, strict=True)), left
    for user in ("root", "ann"):
        etcd.ask("auth/user/changepw", name=user, password=f"of {user}")
    etcd.ask("auth/enable")
    try:
        ann = EtcdKeys(etcd_address, user="ann")
        assert ann.all() == {"kept": b"1"}
        ann.ask("kv/range", key=_base64(b"k"))
        ann.ask("kv/put", key=_base64(b"z"))
        for path, key in (("kv/put", b"k"), ("kv/range", b"k2"), ("kv/range", b"z")):
            with pytest.raises(httpx.HTTPStatusError, match="403"):
                ann.ask(path, key=_base64(key))
    finally:
        EtcdKeys(etcd_address, user="root").ask("auth/disable")


@contextmanager
def _secured(address: str) -> Iterator[None]:
    """Enable authentication, with a user ``mover`` who may access only what a migration needs."""
    etcd = EtcdKeys(address)
    etcd.ask("auth/role/add", name="mover")
    for prefix in (PREFIX, "_moves/"):
        keys = {"key": _base64(prefix.encode()), "range_end": _base64(f"{prefix[:-1]}0".encode())}
        etcd.ask("auth/role/grant", name="mover", perm={"permType": "READWRITE", **keys})
    for user in ("root", "mover"):
        etcd.ask("auth/user/add", name=user, password=f"of {user}")
        etcd.ask("auth/user/grant", user=user, role=user)
    etcd.ask("auth/enable")
    try:
        yield
    finally:
        EtcdKeys(address, user="root").ask("auth/disable")


def with_authentication(address: str, endpoint: str, directory: Path) -> None:
    """Migrate in both directions as a user, whose token is revoked while it follows changes."""
    run, file = CommandLine(endpoint), directory / "password"
    file.write_text("of mover\n")
    login = ("--etcd-user", "mover", "--etcd-password-file", str(file), "--replace")
    there = ("import", "--from-etcd", address, "--only", PREFIX)
    EtcdKeys(address).change({"secured": b"1"})
    # The credentials are ignored until authentication is enabled.
    assert run(*there, *login, "--once", "-o", "json").json["notCopied"] == []
    with _secured(address):
        root = EtcdKeys(address, user="root")
        assert "use --etcd-user" in run(*there, "--once", code=1).err
        wrong = run(*there, "--once", "--etcd-user", "mover:wrong", code=1).err
        assert "cannot log in to etcd as mover: etcdserver: authentication failed" in wrong
        assert "permission denied. The user must" in run(*there[:3], *login, code=1).err

        assert "not copied: any users and roles of etcd" in run(*there, *login, "--once").err
        as_root = run(*there, "--once", "--etcd-user", "root:of root")
        assert re.search(r"not copied: 2 users and \d roles? of etcd.*snapshot", as_root.err)

        def revoke_tokens() -> None:
            root.ask("auth/user/changepw", name="mover", password="of mover")

        with run.started(*there, *login) as process:
            assert process.stderr is not None
            assert any("following until Ctrl-C" in line for line in process.stderr)
            revoke_tokens()
            root.ask("lease/grant", TTL=600, ID=4712)
            root.change({"followed": b"2"}, lease=4712)
            eventually("it is copied", lambda: run("get", f"{PREFIX}followed", code=None).code == 0)
        with run.started("export", "--to-etcd", address, "--prefix", PREFIX, *login) as process:
            assert process.stderr is not None
            assert any("following until Ctrl-C" in line for line in process.stderr)
            revoke_tokens()
            run("put", f"{PREFIX}back", "3")
            eventually("it is copied back", lambda: root.all().get("back") == b"3")
        root.ask("lease/revoke", ID=4712)


def refusals(etcd_address: str) -> None:
    """Check that the etcd client raises the specific errors that a migration handles."""
    etcd = EtcdKeys(etcd_address)
    for number in range(4):
        etcd.change({"refusals": b"%d" % number})
    asyncio.run(_check_errors(etcd, FailoverClient([split_address(etcd_address)], 10)))


async def _check_errors(etcd: EtcdKeys, calls: FailoverClient) -> None:
    store, key = EtcdStore(calls, b"", print), f"{PREFIX}refused".encode()
    revision, mark = await store.revision(), Mark(b"_moves/refusals", b"1", 0)
    await asyncio.to_thread(etcd.ask, "kv/compaction", revision=revision - 1)
    with pytest.raises(RevisionCompacted):
        await store.page(revision=revision - 3)
    with pytest.raises(RevisionCompacted):
        await anext(store.changes(revision - 3))
    with pytest.raises(LeaseExpired):
        await store.write([Entry(key, b"1", "00000000000000ff")], mark)
    for size in (1_600_000, 2_500_000):
        with pytest.raises(WriteRejected, match="large"):
            await store.write([Entry(key, b"1" * size)], mark)
    assert await store.write([Entry(key, b"1")], mark._replace(revision=1)) is None
    assert await store.get(key) is None
    await calls.close()
