"""`kvorum import --schema`, against a real node and without one."""

import json
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.cli.command_line import CommandLine

SCHEMA = {
    "required": ["rate"],
    "properties": {
        "rate": {"type": "integer"},
        "servers": {"additionalProperties": {"pattern": r"^[\d.]+:\d+$"}},
    },
}


@dataclass
class Job:
    rate: int = 100
    batch: int = 10


@pytest.fixture
def command(tmp_path: Path, own: str) -> tuple[str, ...]:
    schema = tmp_path / "schema.json"
    schema.write_text(json.dumps(SCHEMA), encoding="utf-8")
    return "import", "-", "--format", "env", "--prefix", own, "--schema", str(schema)


@pytest.mark.parametrize("options", [(), ("--dry-run",), ("--replace",), ("--replace", "--merge")])
def test_an_invalid_file_writes_nothing(kvorum, command, own, options) -> None:
    error = kvorum(*command, *options, redirected=b"name=shop\nrate=hunter2", code=1).err
    assert "would be invalid: rate does not match the schema's rule type" in error
    assert "hunter2" not in error
    assert kvorum("ls", own, "--keys-only").out == ""
    kvorum(*command, *options, redirected=b"name=shop\nrate=5")


def test_the_stored_keys_count_unless_they_are_replaced(kvorum, command, own) -> None:
    assert "rate is missing" in kvorum(*command, stdin=b"name=a", code=1).err
    kvorum("put", f"{own}rate", "5")
    kvorum(*command, stdin=b"name=a")
    assert "rate is missing" in kvorum(*command, "--replace", redirected=b"name=b", code=1).err


def test_an_invalid_registration_is_only_a_warning(kvorum, command, own) -> None:
    lease = kvorum("lease", "grant", "1h", "-o", "raw").out.strip()
    kvorum("put", f"{own}servers/a", "nowhere", "--lease", lease)
    assert "with a lease: servers/a does not match" in kvorum(*command, stdin=b"rate=5").err
    kvorum("put", f"{own}servers/b", "nowhere", "--ttl", "1h")  # This is a setting.
    assert "invalid: servers/b does not match" in kvorum(*command, stdin=b"rate=5", code=1).err


@pytest.mark.parametrize("options", [(), ("--replace",)])
def test_a_dry_run_needs_no_cluster(nobody: CommandLine, command, options) -> None:
    words = (*command, *options, "--dry-run")
    assert "\nnot compared with the cluster: " in nobody(*words, redirected=b"rate=1").out
    error = nobody(*words, redirected=b"rate=x", code=1).err
    assert "only the file was validated" in error
    assert "would be invalid" in error


def test_each_schema_and_type_can_reject_the_file(kvorum, command, tmp_path) -> None:
    other = tmp_path / "other.yaml"
    other.write_text("properties: {rate: {type: integer, maximum: 9}}", encoding="utf-8")
    words = (*command, "--schema", str(other), "--type", f"{__name__}:Job")
    error = kvorum(*words, stdin=b"rate=10", code=1).err
    assert f"invalid: {other}: rate does not match the schema's rule maximum: 9" in error
    assert "batch is not a valid integer" in kvorum(*words, stdin=b"rate=1\nbatch=x", code=1).err
    kvorum(*words, stdin=b"rate=1\nbatch=1")


def test_invalid_usage(nobody: CommandLine, command) -> None:
    *_, schema = command
    file = "import", "-", "--format", "env", "--dry-run"
    assert "require a folder" in nobody(*file, "--schema", schema, code=2).err
    assert "as app/" in nobody(*file, "--schema", schema, "--only", "app", code=2).err
    assert "cannot use the schema" in nobody(*command, "--schema", "/nowhere", code=2).err
    from_etcd = "import", "--from-etcd", "localhost:1", "--schema", schema
    assert "--schema requires a FILE" in nobody(*from_etcd, code=2).err
