"""Every way of saving a backup against every way of restoring it.

The chart's CronJob runs `kvorum backup`, and its restore procedure runs `kvorum snapshot restore`
on a file or an S3 object, with the node's settings in the environment.
"""

import asyncio
import gzip
import json
import resource
from base64 import b64decode
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import product
from pathlib import Path
from secrets import token_hex

import httpx
import pytest

from kvorum.client import Client
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.client import connect
from kvorum.restore.load import load_backup
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import SNAPSHOTS
from kvorum.util.addresses import split_address
from tests.compat.etcd.write_snapshot import LONG_PASSWORD, PASSWORDS
from tests.support.backup.packings import PACKINGS
from tests.support.backup.s3_server import TestBucket
from tests.support.cli.command_line import CommandLine
from tests.support.etcd.recorded_snapshots import RECORDED
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

SMALL_LOG = {"WAL_SEGMENT_BYTES": "65536"}
kvorum = CommandLine("")


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path_factory.mktemp("source"))
    node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
    try:
        node.start(**SMALL_LOG)
        assert node.put("precious", "x" * 100_000).status_code == 200
        yield node
    finally:
        node.close()


def by_save(node: NodeProcess, directory: Path) -> bytes:
    CommandLine(node.url)("snapshot", "save", f"{directory}/saved")
    return (directory / "saved").read_bytes()


def by_backup(node: NodeProcess, directory: Path) -> bytes:
    report = CommandLine(node.url)("backup", str(directory), "-o", "json").json
    return Path(report["location"]).read_bytes()


def by_rest(node: NodeProcess, _directory: Path) -> bytes:
    return node.request("GET", "/snapshot").content


def by_client(node: NodeProcess, _directory: Path) -> bytes:
    with Client(node.url) as client, client.cluster.snapshot() as parts:
        return b"".join(parts)


def by_grpc(node: NodeProcess, _directory: Path) -> bytes:
    """Concatenate the stream's chunks, which is all that `etcdctl snapshot save` does."""

    async def download() -> bytes:
        async with connect(*split_address(node.environ["ETCD_ADDRESS"])) as client:
            call, content = client.stream("/etcdserverpb.Maintenance/Snapshot"), b""
            await call.send(b"", last=True)
            while (message := await call.receive()) is not None:
                content += pb.SnapshotResponse.FromString(message).blob
            return content

    return asyncio.run(download())


def by_gateway(node: NodeProcess, _directory: Path) -> bytes:
    url = f"http://{node.environ['ETCD_ADDRESS']}/v3/maintenance/snapshot"
    lines = httpx.post(url, json={}, timeout=30).iter_lines()
    return b"".join(b64decode(json.loads(line)["result"]["blob"]) for line in lines if line)


@pytest.mark.parametrize("save", [by_save, by_backup, by_rest, by_client, by_grpc, by_gateway])
def test_every_backup_restores_from_a_file_and_from_s3(
    source: NodeProcess,
    save: Callable[[NodeProcess, Path], bytes],
    bucket: TestBucket,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    content = save(source, tmp_path)
    pod = {"SELF_ID": "kv-0", "SELF_ADDRESS": "kv-0:8001", "OTHER_NODES": "kv-1:8001,kv-2:8001"}
    for name, value in (pod | SMALL_LOG).items():
        monkeypatch.setenv(name, value)
    for number, (pack, place) in enumerate(product(PACKINGS, (tmp_path, bucket.url))):
        (tmp_path / "file").write_bytes(pack(content))
        bucket.put("file", pack(content))
        monkeypatch.setenv("DATA_DIR", f"{tmp_path}/{number}")
        kvorum("snapshot", "status", f"{place}/file")
        kvorum("snapshot", "restore", f"{place}/file")
        (written,) = (tmp_path / str(number) / SNAPSHOTS).glob("*.snap")
        record = load_backup(OsFileSystem(), written, lambda *_: None).machine.get(b"precious")
        assert record is not None
        assert record.value == b'"%b"' % (b"x" * 100_000)


def test_a_node_that_cannot_write_to_its_disk_gives_a_backup(
    tmp_path_factory: pytest.TempPathFactory, tmp_path: Path
) -> None:
    with closing(NodeProcess(tmp_path_factory.mktemp("full"))) as node:
        node.start(**SMALL_LOG)
        for number in range(20):
            assert node.put(f"key{number}", token_hex(15_000)).status_code == 200
        # A log segment fits in a file of this size, and a snapshot does not.
        resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (200_000, 200_000))
        for words in (("snapshot", "save"), ("backup",)):
            CommandLine(node.url)(*words, str(tmp_path))
        eventually("the fallback is logged", lambda: "so it is held in memory" in node.log)
    saved = [load_backup(OsFileSystem(), file, lambda *_: None) for file in tmp_path.iterdir()]
    assert [backup.machine.get(b"key19") is not None for backup in saved] == [True, True]


def test_three_nodes_start_from_an_etcd_snapshot_with_its_users(
    bucket: TestBucket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    bucket.put("etcd", gzip.compress(RECORDED))
    app = ("app", PASSWORDS["app"])
    with ProcessCluster(tmp_path, **SMALL_LOG) as cluster:
        options: tuple[str, ...] = ()
        for node in cluster.nodes:
            with monkeypatch.context() as patch:
                for name, value in node.environ.items():
                    patch.setenv(name, value)
                run = kvorum("snapshot", "restore", f"{bucket.url}/etcd", "-o", "json", *options)
            options = ("--restore-id", run.json["restoreId"])
        cluster.start_all()
        first, second, third = cluster.nodes
        assert first.request("GET", "/key/json").status_code == 401
        assert first.request("GET", "/key/json", auth=("app", "wrong")).status_code == 401
        assert first.request("GET", "/key/json", auth=("certificate", "")).status_code == 401
        assert first.request("GET", "/key/json", auth=app).json()["value"] == {"a": [1, 2]}
        assert first.request("GET", "/key/empty", auth=app).status_code == 403
        written = first.request("PUT", "/key/app/new", json={"value": 1}, auth=app).json()
        assert written["revision"] == run.json["revision"] + 1
        assert second.request("GET", "/key/empty", auth=("long", LONG_PASSWORD)).is_success

        def users_with_bcrypt() -> set[str]:
            saved = third.request("GET", "/snapshot", auth=("root", PASSWORDS["root"])).content
            (tmp_path / "saved").write_bytes(saved)
            users = load_backup(OsFileSystem(), tmp_path / "saved", lambda *_: None).machine.users
            return {name for name, user in users.users.items() if user.has_bcrypt_hash}

        eventually("the passwords are rehashed", lambda: users_with_bcrypt() == {"long"})
        assert third.request("GET", "/key/json", auth=app).is_success
