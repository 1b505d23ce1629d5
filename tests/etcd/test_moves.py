"""Migrations against kvorum's own etcd API. ``make etcd`` runs them against etcd."""

import signal
from base64 import b64decode, b64encode
from pathlib import Path

from tests.etcd import moves, servers
from tests.support.command_line import CommandLine, ended
from tests.support.nodes import NodeProcess
from tests.support.ports import free_port
from tests.support.wait import eventually


def test_keys_move_there_and_back(tmp_path: Path) -> None:
    with servers.kvorum(tmp_path) as address, moves.node(tmp_path / "moved") as endpoint:
        moves.there_and_back(address, endpoint)
        moves.refusals(address)


def test_migrations_log_in(tmp_path: Path) -> None:
    with servers.kvorum(tmp_path) as address, moves.node(tmp_path / "moved") as endpoint:
        moves.with_authentication(address, endpoint, tmp_path)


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
                assert "copied 1 key of etcd" in process.stderr.readline()
                old.stop()
                assert "cannot be reached" in process.stderr.readline()
                old.start(ETCD_ADDRESS=address)
                etcd.change({"a": None, "b": b"2"})
                left = ["move/b"]
                eventually(
                    "the import has resumed",
                    lambda: run("ls", "move/", "--keys-only").lines == left,
                )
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


def test_keys_that_are_not_utf8_are_left_out(tmp_path: Path) -> None:
    """They are not confused with their escaped spellings, nor deleted from the target."""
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
            ran = run(*to_etcd, "--once", code=1)
            assert ran.out.endswith(f" of kvorum is in etcd, except for {len(NAMELESS)} keys\n")
            assert "kvorum: move/\\x900000: the key is not UTF-8\n" in ran.err
            copied = {b"move/a": b"1", "move/\u00e9".encode(): b"1"}
            assert raw_keys(target) == copied | {NAMELESS[0]: b"2"}

            with run.started(*to_etcd) as process:
                assert process.stderr is not None
                while "copied" not in process.stderr.readline():
                    pass
                put_raw(source, b"3", NAMELESS[0], b"move/\x92", b"move/\\x93")
                source.ask("kv/deleterange", key=_text(NAMELESS[0]))
                put_raw(source, b"3", b"move/\x93", b"move/last")
                source.ask("kv/deleterange", key=_text(b"move/\x93"))
                put_raw(source, b"4", b"move/last")
                eventually(
                    "the changes are copied", lambda: raw_keys(target).get(b"move/last") == b"4"
                )
                process.send_signal(signal.SIGINT)
                assert f"except for {len(NAMELESS)} keys" in ended(process)[1]
            followed = copied | {b"move/\\x93": b"3", b"move/last": b"4"}
            assert raw_keys(target) == followed | {NAMELESS[0]: b"2"}

            from_etcd = ("import", "--from-etcd", new_address, "--only", "move/", "--once")
            assert "--replace" in run(*from_etcd, code=1).err
            put_raw(target, b"5", b"move/a")
            ran = run(*from_etcd, "--replace", code=1)
            assert ran.out.endswith(f", except for {len(NAMELESS) + 1} keys\n")
            assert raw_keys(source).keys() - {*NAMELESS, b"move/\x92"} == followed.keys()
            assert raw_keys(source)[b"move/a"] == b"5"
        finally:
            old.close()
