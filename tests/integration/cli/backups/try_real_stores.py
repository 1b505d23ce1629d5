"""Backups in plain, versioned and encrypted buckets of real servers: `make object-stores`."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import pytest
from minio.sseconfig import Rule, SSEConfig
from minio.versioningconfig import VersioningConfig

from kvorum.backup.s3 import PART_BYTES
from kvorum.client import Client
from tests.integration.cli.backups.conftest import PATIENT
from tests.support.backup.following import await_revision, exported, following, offline
from tests.support.backup.real_stores import KMS_KEY, RealStore, running_minio, running_seaweedfs
from tests.support.backup.s3_server import ACCESS_KEY, SECRET_KEY
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess

BUCKETS = [
    ("minio", "plain"),
    ("minio", "versioned"),
    ("minio", "sse-s3"),
    ("minio", "sse-kms"),
    ("seaweedfs", "plain"),
    ("seaweedfs", "versioned"),
    ("seaweedfs", "sse-s3"),
]
ENCRYPTION = {"sse-s3": Rule.new_sse_s3_rule(), "sse-kms": Rule.new_sse_kms_rule(KMS_KEY)}


@pytest.fixture(scope="module")
def minio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealStore]:
    with running_minio(tmp_path_factory.mktemp("minio")) as store:
        yield store


@pytest.fixture(scope="module")
def seaweedfs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealStore]:
    with running_seaweedfs(tmp_path_factory.mktemp("seaweedfs")) as store:
        yield store


@pytest.fixture(params=BUCKETS, ids="-".join)
def target(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """Create a bucket, point the environment at its server, and return a path in it."""
    server, kind = request.param
    store: RealStore = request.getfixturevalue(server)
    bucket = f"backups-{uuid4().hex[:8]}"
    store.client.make_bucket(bucket)
    if kind == "versioned":
        store.client.set_bucket_versioning(bucket, VersioningConfig("Enabled"))
    if kind in ENCRYPTION:
        store.client.set_bucket_encryption(bucket, SSEConfig(ENCRYPTION[kind]))
    for name in ("AWS_SESSION_TOKEN", "AWS_REGION", "AWS_DEFAULT_REGION"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("S3_ENDPOINT", store.endpoint)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", ACCESS_KEY)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
    return f"s3://{bucket}/production/kvorum"


def test_backups_that_are_not_read_back_are_kept_and_intact(
    kvorum: CommandLine, large: CommandLine, target: str
) -> None:
    for command_line in (kvorum, large):
        report = command_line("backup", target, "--no-read-back", "-o", "json").json
        assert (report["sizeBytes"] > PART_BYTES) == (command_line is large)
        assert report["warnings"] == []
        status = offline("snapshot", "status", report["location"], "-o", "json").json
        assert status["revision"] == report["revision"]


def test_nightly_backups_are_found_and_expire(kvorum: CommandLine, target: str) -> None:
    assert "object not found" in offline("snapshot", "status", target, code=1).err
    first, second, third = (
        kvorum("backup", target, "--keep", "1", "-o", "json").json for _ in range(3)
    )
    assert (second["removed"], third["removed"]) == ([first["name"]], [second["name"]])
    assert "object not found" in offline("snapshot", "status", first["location"], code=1).err
    for path in (target, f"{target}/"):
        assert f"Newest: {third['location']}\n" in offline("snapshot", "status", path, code=1).err
    assert exported(third["location"], "--prefix", "k") == {"k0": 0, "k1": 1, "k2": 2}


def test_a_continuous_backup_resumes_and_is_restored(target: str, tmp_path: Path) -> None:
    revisions = {}
    with closing(NodeProcess(tmp_path)) as node:
        node.start(**PATIENT)
        endpoint = f"http://{node.environ['REST_ADDRESS']}"
        for colours in (("red", "green"), ("blue", "black")):
            with Client(endpoint) as client, following(tmp_path / "log", endpoint, target) as run:
                await_revision(target, 0)
                for colour in colours:
                    revisions[colour] = client.put("colour", colour).revision
                    await_revision(target, revisions[colour])
                run.stop()

    assert "verified: every file was read" in offline("snapshot", "status", f"{target}/").out
    for colour, revision in revisions.items():
        assert exported(target, "--until-revision", str(revision))["colour"] == colour
    offline("snapshot", "restore", target, "--data-dir", str(tmp_path / "restored"))
    assert exported(tmp_path / "restored")["colour"] == "black"
