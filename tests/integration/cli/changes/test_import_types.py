"""`kvorum import` with several types, against a real node."""

from dataclasses import dataclass
from typing import Any

import pytest
from pydantic_settings import BaseSettings

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.settings_types.validating import validate_each
from kvorum.client.settings import KvorumSettingsSource
from kvorum.util.reporting import ToolError
from tests.support.cli.command_line import CommandLine


@dataclass
class Web:
    rate: int = 100


@dataclass
class Job:
    batch: int = 10


WEB = f"{__name__}:Web"
JOB = f"{__name__}:Job"


def command(prefix: str) -> tuple[str, ...]:
    return ("import", "-", "--format", "env", "--prefix", prefix, "--type", WEB, "--type", JOB)


@pytest.mark.parametrize(
    ("text", "rejecting"),
    [(b"rate=x\nbatch=1", [WEB]), (b"rate=1\nbatch=x", [JOB]), (b"rate=x\nbatch=x", [WEB, JOB])],
)
def test_each_type_can_reject_the_file(
    kvorum: CommandLine, own: str, text: bytes, rejecting: list[str]
) -> None:
    error = kvorum(*command(own), stdin=text, code=1).err
    assert [name for name in (WEB, JOB) if f"{name}: " in error] == rejecting
    kvorum("get", f"{own}rate", code=3)


@pytest.mark.parametrize("options", [(), ("--dry-run",), ("--replace",)])
def test_a_key_of_no_type_fails_the_import(
    kvorum: CommandLine, own: str, options: tuple[str, ...]
) -> None:
    assert not kvorum(*command(own), stdin=b"rate=1\nbatch=1").err
    error = kvorum(*command(own), *options, redirected=b"rate=2\nbach=2", code=1).err
    assert "invalid: bach matches no field (did you mean batch?)\n" in error
    assert [kvorum("get", own + name).out.strip('"\n') for name in ("rate", "batch")] == ["1", "1"]


def test_a_key_that_another_name_overrides_fails_the_import(kvorum: CommandLine, own: str) -> None:
    kvorum("put", f"{own}rate", "100")
    assert "RATE is ignored" in kvorum(*command(own), stdin=b"RATE=10", code=1).err
    kvorum("get", f"{own}RATE", code=3)


@pytest.mark.parametrize("options", [(), ("--replace",)])
def test_a_dry_run_needs_no_cluster(nobody: CommandLine, options: tuple[str, ...]) -> None:
    words = (*command("app/"), *options, "--dry-run")
    assert "\nnot compared with the cluster: " in nobody(*words, redirected=b"rate=1").out
    error = nobody(*words, redirected=b"rate=x", code=1).err
    assert "only the file was validated" in error
    assert "would be invalid" in error
    nobody(*words, "--exit-code", redirected=b"rate=1", code=5)


@pytest.mark.parametrize("name", ["KVORUM_ENDPOINT", "KVORUM_USER", "KVORUM_TOKEN_FILE"])
def test_a_dry_run_accepts_the_empty_secrets_of_a_fork(kvorum: CommandLine, name: str) -> None:
    fork = CommandLine("")
    fork.environ = kvorum.environ | {name: ""}
    words = (*command("app/"), "--replace", "--dry-run")
    out = fork(*words, redirected=b"rate=1").out
    assert f"\nnot compared with the cluster: {name} is empty" in out
    assert "would be invalid" in fork(*words, redirected=b"rate=x", code=1).err
    for needs_cluster in ((*words, "--exit-code"), command("app/")):
        with pytest.raises(SystemExit, match="2"):
            fork(*needs_cluster, redirected=b"rate=1")


def test_a_stored_key_of_no_type_gets_a_warning(kvorum: CommandLine, own: str) -> None:
    kvorum("put", f"{own}currency", "EUR")
    assert kvorum(*command(own), stdin=b"rate=1").err == "kvorum: currency matches no field\n"


def test_the_members_of_a_document_are_matched_with_each_type() -> None:
    @dataclass
    class Nested:
        web: Web

    entries = [Entry(1, "app/web", b'{"rate": 1, "zzz": 2}')]
    with pytest.raises(ToolError, match=r"invalid: web/<member 2> matches no field$"):
        validate_each({"Job": Job, "Nested": Nested}, "app/", [], entries)


def test_the_advice_for_a_doubled_prefix_repeats_no_option(kvorum: CommandLine, own: str) -> None:
    words = ("import", "-", "--format", "json", "--only", f"{own}a/", f"--prefix={own}")
    error = kvorum(*words, stdin=b'{"%sa/b": 1}' % own.encode(), code=1).err
    assert error.endswith(f"run: kvorum import - --format json --only {own}a/\n")


@pytest.mark.parametrize("options", [(), ("--dry-run",), ("--replace", "--dry-run")])
def test_a_second_source_reads_from_the_cluster_of_the_command(
    kvorum: CommandLine, own: str, options: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    class Two(BaseSettings):
        rate: int
        db_host: str

        @classmethod
        def settings_customise_sources(cls, settings_cls: Any, **_usual: Any) -> Any:
            prefixes = (f"{own}app/", f"{own}shared/")
            return tuple(KvorumSettingsSource(settings_cls, prefix) for prefix in prefixes)

    def from_env() -> None:
        pytest.fail("the source ignores the connection options of the command")

    monkeypatch.setitem(globals(), "Two", Two)
    monkeypatch.setattr("kvorum.client.Client.from_env", from_env)
    kvorum("put", f"{own}shared/db_host", "db-prod")
    words = ("import", "-", "--format", "env", "--prefix", f"{own}app/", *options)
    assert not kvorum(*words, "--type", f"{__name__}:Two", redirected=b"rate=1").err
