"""Migrations against kvorum's own etcd API. ``make etcd`` runs them against etcd."""

import asyncio
import signal
from base64 import b64decode, b64encode
from itertools import chain
from pathlib import Path

from kvorum.client import AsyncClient, Client
from kvorum.migration.kvorum_store import KvorumStore
from tests.compat.etcd import moves, servers
from tests.support.cli.command_line import CommandLine, ended
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually


def test_keys_migrate_in_both_directions(tmp_path: Path) -> None:
    with servers.kvorum(tmp_path) as address, moves.node(tmp_path / "moved") as endpoint:
        moves.there_and_back(address, endpoint)
        moves.refusals(address)


def test_migrations_log_in(tmp_path: Path) -> None:
    with servers.kvorum(tmp_path) as address, moves.node(tmp_path / "moved") as endpoint:
        moves.with_authentication(address, endpoint, tmp_path)


def test_an_export_copies_users_and_lists_what_it_left(tmp_path: Path) -> None:
    with servers.kvorum(tmp_path) as address, moves.node(tmp_path / "moved") as endpoint:
        moves.users_move_back(address, endpoint, tmp_path)


def test_import_resumes_after_etcd_restarts(tmp_path: Path) -> None:
    address = f"localhost:{free_port()}"
    etcd, old = moves.EtcdKeys(address), NodeProcess(tmp_path)
    with moves.node(tmp_path / "moved") as endpoint:
        run = CommandLine(endpoint)
        endpoints = f"localhost:{free_port()},http://{address}"
        try:
            old.start(ETCD_ADDRESS=address)
            etcd.change({"a": b"1"})
            itself = CommandLine(f"http://{old.environ['REST_ADDRESS']}")
            refused = itself("import", "--from-etcd", address, "--replace", code=1)
            assert "same cluster" in refused.err
            with run.started("import", "--from-etcd", endpoints) as process:
                assert process.stderr is not None
                assert any("copied 1 key of etcd" in line for line in process.stderr)
                old.stop()
                assert "cannot be reached" in process.stderr.readline()
                old.start(ETCD_ADDRESS=address)
                etcd.change({"a": None, "b": b"2"})
                left = ["move/b"]
                eventually(
                    "the import has resumed",
                    lambda: run("ls", "move/", "--keys-only").lines == left,
                )
            with Client(endpoint) as client, client.watch(prefix="move/", from_revision=1) as watch:
                copied, followed = next(watch), next(watch)
                assert followed.changeset == 0, "a file mirror would wait for the end of the import"
            run("revert", str(copied.revision))
            assert run("ls", "move/", "--keys-only").lines == []
        finally:
            old.close()


NAMELESS = [b"move/\x90%04d" % number for number in range(2100)]
"""More than two pages of keys that are not UTF-8."""


def put_raw(etcd: moves.EtcdKeys, value: bytes, *keys: bytes) -> None:
    for first in range(0, len(keys), 100):
        puts = [
            {"request_put": {"key": _text(key), "value": _text(value)}}
            for key in keys[first : first + 100]
        ]
        etcd.ask("kv/txn", success=puts)


def raw_keys(etcd: moves.EtcdKeys) -> dict[bytes, bytes]:
    pairs = etcd.ask("kv/range", key=_text(b"move/"), range_end=_text(b"move0")).get("kvs", [])
    assert isinstance(pairs, list)
    return {b64decode(pair["key"]): b64decode(pair.get("value", "")) for pair in pairs}


def _text(raw: bytes) -> str:
    return b64encode(raw).decode()


def test_keys_that_are_not_utf8_move_only_to_etcd(tmp_path: Path) -> None:
    """They are not confused with their escaped spellings."""
    address = f"localhost:{free_port()}"
    old, source = NodeProcess(tmp_path), moves.EtcdKeys(address)
    (tmp_path / "new").mkdir()
    with servers.kvorum(tmp_path / "new") as new_address:
        target = moves.EtcdKeys(new_address)
        to_etcd = ("export", "--to-etcd", new_address, "--prefix", "move/", "--replace")
        try:
            old.start(ETCD_ADDRESS=address)
            run = CommandLine(f"http://{old.environ['REST_ADDRESS']}")
            put_raw(source, b"1", *NAMELESS, b"move/a", "move/\u00e9".encode())
            put_raw(target, b"2", NAMELESS[0], b"move/\x91", b"move/b")
            assert " is in etcd; deleted 2 keys " in run(*to_etcd, "--once").out
            assert raw_keys(target) == raw_keys(source)

            with run.started(*to_etcd) as process:
                assert process.stderr is not None
                assert "following until Ctrl-C" in process.stderr.readline()
                twins = [(b"move/%c" % byte, b"move/\\x%x" % byte) for byte in range(0x93, 0x97)]
                put_raw(source, b"3", b"move/" + b"\xff" * 900, *chain(*twins))
                for key in (NAMELESS[0], twins[0][0], twins[1][1]):
                    source.ask("kv/deleterange", key=_text(key))
                put_raw(source, b"4", twins[2][0], twins[3][1], b"move/last")
                eventually("the changes are copied", lambda: b"move/last" in raw_keys(target))
                process.send_signal(signal.SIGINT)
                assert "except" not in ended(process)[1]
            assert raw_keys(target) == raw_keys(source)
            assert asyncio.run(_read(old.url, NAMELESS[7], NAMELESS[0])) == [b"1", None]

            from_etcd = ("import", "--from-etcd", new_address, "--only", "move/", "--once")
            assert "--replace" in run(*from_etcd, code=1).err
            put_raw(target, b"5", b"move/a", b"move/\x91")
            ran = run(*from_etcd, "--replace", code=1)
            assert ran.out.endswith(", except for 1 key\n")
            assert "kvorum: move/\\x91: the key is not UTF-8\n" in ran.err
            assert raw_keys(source)[b"move/a"] == b"5"
        finally:
            old.close()


async def _read(endpoint: str, *keys: bytes) -> list[bytes | None]:
    """Read keys as a migration does after their lease has expired."""
    async with AsyncClient(endpoint) as client:
        found = [await KvorumStore(client, "").get(key) for key in keys]
    return [entry and entry.value for entry in found]
