"""A mirror with ``application`` keeps a record, from which new workers start."""

import json
import shlex
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass, make_dataclass
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx
import pytest
from pydantic_settings import BaseSettings

from kvorum.client import (
    AsyncClient,
    Client,
    InvalidRequest,
    PermissionDenied,
    TypeMismatch,
    txn,
)
from kvorum.client.aio import recorder as async_recorder
from kvorum.client.mirrors import mirror_record, recorder_plan
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_record import MirrorRecord, Version
from kvorum.client.mirrors.mirror_report import ValidationReport
from kvorum.client.settings import KvorumSettingsSource
from kvorum.client.sync import recorder as sync_recorder
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import calls
from kvorum.schemas.verdicts import StoredVerdict
from kvorum.util.text import prefix_end
from tests.support.cli.command_line import CommandLine
from tests.support.client.scripted import call, client_of, entered, problem_response
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually, soon

V1 = ("shop", "v1")
type Tune = Callable[[str, object], None]


@dataclass
class Settings:
    rate: int
    note: str = ""


@dataclass
class Job:
    batch: int = 10


@pytest.fixture(autouse=True)
def tune(monkeypatch: pytest.MonkeyPatch) -> Tune:
    """Allow for a busy machine, and return a function that changes a constant of the recorders."""

    def change(name: str, value: object) -> None:
        for module in (sync_recorder, async_recorder) if name == "FLUSH_S" else (recorder_plan,):
            monkeypatch.setattr(module, name, value)

    change("FLUSH_S", 60)
    monkeypatch.setattr("kvorum.client.sync.mirror.INSTANCE_WAIT_S", 60)
    return change


@pytest.fixture
async def client(kind: str, url: str) -> AsyncIterator[Any]:
    async with entered(client_of(kind, url)) as opened:
        yield opened


@pytest.fixture
def other(url: str) -> Iterator[Client]:
    """Yield a client whose writes are not checked, so that it can store invalid settings."""
    with ToolClient(endpoints=url) as opened:
        opened.checks.mode = "skip"
        yield opened


@pytest.fixture
def prefix(other: Client) -> Iterator[str]:
    name = f"{uuid4().hex}@50%/"
    other.put(f"{name}rate", 1)
    yield name
    other.delete_range(prefix="_mirrors/")


def worker(client: Any, prefix: str, **options: Any) -> Any:
    return client.mirror(prefix, **{"type": Settings, "application": V1, **options})


def verdict_on(url: str, prefix: str) -> Any:
    with Client(url) as client:
        read = calls.read_call("test", "/verdicts", calls.reader(dict), (("prefix", prefix),))
        [verdict] = client._executor.run(read)["verdicts"]
    return verdict


# --- Starting from the copy ------------------------------------------------------------------


@pytest.mark.parametrize("fault", ["put", "delete all", "key below a value"])
async def test_new_workers_start_from_the_last_valid_settings(
    client: Any, other: Client, prefix: str, fault: str
) -> None:
    async with entered(worker(client, prefix)) as first:
        other.put(f"{prefix}rate", 2)
        await call(first.catch_up)
    if fault == "delete all":
        revision = other.delete_range(prefix=prefix).revision
    else:
        revision = other.put(prefix + ("rate" if fault == "put" else "rate/x"), "5O").revision
    other.cluster.compact(revision)

    errors, changes = [], []
    callbacks = {"on_error": errors.append, "on_change": changes.append}
    started = await call(worker(client, prefix, **callbacks).start, wait_s=60)
    async with entered(worker(client, prefix, **callbacks)) as in_block:
        for mirror in (started, in_block):
            assert (mirror.current, mirror.is_stale) == (Settings(2), True)
            assert isinstance(mirror.error, TypeMismatch)
        await soon(lambda: len(errors) == 2)
        with pytest.raises(TypeMismatch):
            await call(worker(client, prefix, application=("shop", "v2")).start, wait_s=60)
        other.put(f"{prefix}rate", 3)
        other.delete(f"{prefix}rate/x", missing_ok=True)
        await soon(lambda: len(changes) == 2)
    assert changes == [Settings(3)] * 2


def test_a_copy_larger_than_a_request_survives_a_restore(tmp_path: Path) -> None:
    node, backup = NodeProcess(tmp_path), str(tmp_path / "backup")
    settings = {str(number): "x" * 50_000 for number in range(30)}
    try:
        node.start(VALUE_BYTES_MAX="65536")
        with Client(node.url) as client:
            for name, value in settings.items():
                client.put(f"app/{name}", value)
            worker(client, "app/", type=dict[str, str]).start(wait_s=60).stop()
            client.put("app/0", [], skip_check=True)
        CommandLine(node.url)("snapshot", "save", backup)
        node.stop()
        environ = {**node.environ, "DATA_DIR": str(tmp_path / "restored")}
        env_file = tmp_path / "restored.env"
        env_file.write_text("".join(f"{name}={value}\n" for name, value in environ.items()))
        CommandLine(node.url)("snapshot", "restore", backup, "--env-file", str(env_file))
        node.start(DATA_DIR=environ["DATA_DIR"])
        with Client(node.url) as client, worker(client, "app/", type=dict[str, str]) as mirror:
            assert (mirror.current, mirror.error.key) == (settings, "app/0")
    finally:
        node.close()


@pytest.mark.parametrize("damage", [b"/rat\xff", b""], ids=["not UTF-8", "too short"])
def test_a_damaged_copy_is_ignored(other: Client, prefix: str, damage: bytes) -> None:
    worker(other, prefix).start(wait_s=60).stop()
    [part] = other.range(prefix=MirrorRecord(prefix, V1, Settings).copies)
    other.put(part.key, part.raw.replace(b"/rate", damage))
    other.put(f"{prefix}rate", "many")
    with pytest.raises(TypeMismatch, match="rate"), worker(other, prefix):
        pass


def test_the_copy_replaces_an_older_cache_file(other: Client, prefix: str, tmp_path: Path) -> None:
    worker(other, prefix, cache_file=tmp_path / "cache").start(wait_s=60).stop()
    other.put(f"{prefix}rate", 2)
    worker(other, prefix).start(wait_s=60).stop()
    other.put(f"{prefix}rate", "x")
    assert worker(other, prefix, cache_file=tmp_path / "cache").start(wait_s=60).current.rate == 2


def test_keys_that_are_fixed_during_a_start_are_read_again(
    other: Client, url: str, prefix: str
) -> None:
    other.put(f"{prefix}rate", "x")
    fixes = [2, 3]

    class FixingBeforeTheCopy(httpx.HTTPTransport):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            while fixes and "_mirrors" in str(request.url):
                other.put(f"{prefix}rate", fixes.pop(0))
                worker(other, prefix).start(wait_s=60).stop()
            return super().handle_request(request)

    events = []
    with (
        Client(url, transport=FixingBeforeTheCopy(verify=False)) as client,
        worker(client, prefix, on_change=events.append, on_error=events.append) as mirror,
    ):
        mirror.catch_up()
        assert (mirror.current.rate, events) == (3, [])


async def test_each_type_has_its_own_verdict_and_copy(
    client: Any, other: Client, url: str, prefix: str
) -> None:
    other.put(f"{prefix}batch", 5)
    with worker(other, prefix), worker(other, prefix, type=Job):
        said = CommandLine(url)("put", f"{prefix}bach", "6").err
        assert "bach matches no field (did you mean batch?)" in said
        revision = other.put(f"{prefix}rate", "5O").revision
        groups = other.mirrors(prefix, revision=revision, wait_s=None).groups
        assert {group.type: group.counts for group in groups} == {
            f"{__name__}.Job": {"inForce": 1},
            f"{__name__}.Settings": {"rejects": 1},
        }
        other.put(f"{prefix}batch", "5O")
    for kind, expected in ((Settings, Settings(1)), (Job, Job(5))):
        async with entered(worker(client, prefix, type=kind)) as mirror:
            assert mirror.current == expected


async def test_a_worker_starts_from_the_newest_copy_that_its_type_accepts(
    client: Any, other: Client, prefix: str
) -> None:
    nightly = make_dataclass("Nightly", [("batch", int, 10)], bases=(Settings,))
    weekly = make_dataclass("Weekly", [], bases=(Settings,))
    other.put(f"{prefix}note", "revoked")
    worker(other, prefix, type=nightly).start(wait_s=60).stop()
    other.put(f"{prefix}note", "current")
    worker(other, prefix).start(wait_s=60).stop()
    other.put(f"{prefix}rate", "5O")
    worker(other, prefix, type=Job).start(wait_s=60).stop()  # Its copy has the invalid rate.
    for kind in (nightly, weekly):
        async with entered(worker(client, prefix, type=kind)) as mirror:
            assert (mirror.current.rate, mirror.current.note) == (1, "current")


async def test_a_mirror_waits_for_a_second_prefix_that_cannot_be_read(
    client: Any, other: Client, url: str, prefix: str
) -> None:
    shared = f"shared-{prefix}"
    is_denied = False
    denials = []

    class Denying(httpx.HTTPTransport):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            if not is_denied:
                return super().handle_request(request)
            denials.append(request)
            return problem_response(403, "permission-denied")

    class Layered(BaseSettings):
        rate: int
        db_host: str = "localhost"

        @classmethod
        def settings_customise_sources(cls, settings_cls: Any, **_usual: Any) -> Any:
            own = KvorumSettingsSource(settings_cls, prefix)
            return own, KvorumSettingsSource(settings_cls, shared, reader)

    other.put(f"{shared}db_host", "db-prod")
    with Client(url, transport=Denying(verify=False)) as reader:
        async with entered(worker(client, prefix, type=Layered)) as mirror:
            is_denied = True
            other.put(f"{prefix}rate", 2)
            await soon(lambda: len(denials) > 1)
            assert mirror.current.model_dump() == {"rate": 1, "db_host": "db-prod"}
            assert (mirror.is_stale, mirror.error) == (True, None)
            await soon(lambda: "cannotCheck" in other.mirrors(prefix).groups[0].counts, poll_s=0.05)
            assert (await call(client.put, f"{prefix}rate", 2)).unchecked
            with pytest.raises(PermissionDenied):
                await call(worker(client, prefix, type=Layered).start, wait_s=60)
            is_denied = False
            await soon(lambda: mirror.current.rate == 2)
            assert mirror.current.db_host == "db-prod"
    assert not any(b"db-prod" in item.raw for item in other.range(prefix="_mirrors/"))


async def test_changes_during_a_pause_share_the_copy_that_a_stop_writes(
    client: Any, other: Client, prefix: str, url: str, tune: Tune
) -> None:
    tune("pause_s", lambda _report: 3600)
    async with entered(worker(client, prefix)) as mirror:
        first = other.put(f"{prefix}rate", 2).revision
        await soon(lambda: verdict_on(url, prefix)["revision"] >= first)
        revisions = []
        for rate in (3, 4, 5):
            revisions.append(other.put(f"{prefix}rate", rate).revision)
            await soon(lambda: mirror.revision == revisions[-1])
    assert revisions == [revisions[0], revisions[0] + 1, revisions[0] + 2]
    other.put(f"{prefix}rate", "x")
    async with entered(worker(client, prefix)) as mirror:
        assert mirror.current.rate == 5


def test_late_and_interrupted_writers_do_no_harm(other: Client, prefix: str, url: str) -> None:
    record = MirrorRecord(prefix, V1, Settings)

    def saved(rate: int) -> SavedKeys:
        revision = other.put(f"{prefix}rate", rate).revision
        return SavedKeys(prefix, revision, list(other.range(prefix=prefix)))

    older = saved(1)
    newer = saved(2)
    worker(other, prefix).start(wait_s=60).stop()
    late = sync_recorder.Recorder(other._executor, record, lambda: True, lambda: 1)
    verdict = StoredVerdict(older.revision, 1, older.revision, [], [])
    late.submit(lambda: ValidationReport(verdict, older, Version.of(older)))
    late.stop()
    assert verdict_on(url, prefix)["revision"] >= newer.revision

    newest = saved(3)
    interrupted = record.put_copy(newest, Version.of(newest), 64)[0]
    for when, then in (*record.put_copy(older, Version.of(older), 64), interrupted):
        assert other.txn(when=when, then=then)
    other.put(f"{prefix}rate", "x")
    assert worker(other, prefix).start(wait_s=60).current.rate == 2


# --- Keeping the record ----------------------------------------------------------------------


async def test_many_workers_record_a_change_once(other: Client, url: str, prefix: str) -> None:
    async with AsyncClient(url) as client, AsyncExitStack() as stack:
        workers = [await stack.enter_async_context(worker(client, prefix)) for _ in range(10)]
        for rate in (2, "x", 3):
            other.put(f"{prefix}rate", rate)
            await soon(lambda: verdict_on(url, prefix)["isCurrent"])
            await workers.pop(0).stop()  # The first of them was the writer.
    record = MirrorRecord(prefix, V1, Settings)
    assert other.get(record.verdict_key).version == 4
    assert other.count(prefix=record.copies) == 1


async def test_a_running_worker_renews_and_repairs_the_record(
    client: Any, other: Client, prefix: str, tune: Tune
) -> None:
    for name in ("CHECK_S", "_VERDICT_RENEWAL_S", "_COPY_RENEWAL_S"):
        tune(name, 0.2)
    record = MirrorRecord(prefix, V1, Settings)
    await call(worker(client, prefix).start, wait_s=60)
    for item in other.range(prefix=record.folder):
        left = [other.leases.show(item.lease).remaining_s]

        def is_renewed(lease: str = item.lease, left: list[float] = left) -> bool:
            left.append(other.leases.show(lease).remaining_s)
            return left[-1] > left[-2] + 0.05

        await soon(is_renewed)
    other.delete_range(prefix=record.copies)
    other.put(record.verdict_key, "edited")
    await soon(
        lambda: other.count(prefix=record.copies) and other.value(record.verdict_key) != "edited"
    )


def test_the_record_of_a_retired_release_expires(
    other: Client, prefix: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(mirror_record, "VERDICT_TTL_S", 1)
    monkeypatch.setattr(mirror_record, "COPY_TTL_S", 1)
    folder = MirrorRecord(prefix, V1, Settings).folder
    with other.watch(prefix=folder) as changes:
        worker(other, prefix).start(wait_s=60).stop()
        assert len(next(changes).events) == 2
    eventually("the record expires", lambda: other.count(prefix=folder) == 0)


@pytest.mark.parametrize(("status", "problem"), [(403, "permission-denied"), (507, "full")])
def test_a_record_that_cannot_be_written_is_logged_once(
    url: str, prefix: str, status: int, problem: str, caplog: pytest.LogCaptureFixture
) -> None:
    rejected = []

    class WithoutTransactions(httpx.HTTPTransport):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            if request.url.path != "/txn":
                return super().handle_request(request)
            rejected.append(request)
            return problem_response(status, problem)

    with Client(url, transport=WithoutTransactions(verify=False)) as client:
        mirror = worker(client, prefix).start(wait_s=60)
        for rate in (2, 3):
            client.put(f"{prefix}rate", rate)
            eventually("it tries again", lambda rate=rate: len(rejected) >= rate)
        assert (mirror.current.rate, mirror.is_stale) == (3, False)
    assert caplog.text.count("cannot keep the record of shop v1") == 1


def test_a_write_that_times_out_is_repeated(url: str, prefix: str, tune: Tune) -> None:
    tune("FLUSH_S", 0)
    tune("RETRY_S", 0.1)
    tune("CHECK_S", 3600)
    with Client(url) as client:
        assert not worker(client, prefix).start(wait_s=60).is_stale
        copies = MirrorRecord(prefix, V1, Settings).copies
        eventually("there is a copy", lambda: client.count(prefix=copies))


def test_a_changed_type_replaces_its_releases_verdict(other: Client, url: str, prefix: str) -> None:
    other.put(f"{prefix}later", 1)
    changed = make_dataclass("Settings", [("rate", int), ("later", int)])
    changed.__module__ = __name__
    for kind, warnings in ((Settings, 1), (changed, 0)):
        worker(other, prefix, type=kind).start(wait_s=60).stop()
        assert len(verdict_on(url, prefix)["warnings"]) == warnings


def test_an_unknown_key_is_logged_once(
    other: Client, prefix: str, caplog: pytest.LogCaptureFixture
) -> None:
    with other.mirror(prefix, type=Settings) as mirror:
        for value in (1, 2):
            other.put(f"{prefix}rat", value)
            mirror.catch_up()
    assert caplog.messages == [f"below {prefix!r}, rat matches no field (did you mean rate?)"]


@pytest.mark.parametrize("application", ["v1", ("shop", ""), ("a/b", "v1"), ("shop", 1), ("shop",)])
def test_an_invalid_application_is_rejected(other: Client, application: Any) -> None:
    with pytest.raises(InvalidRequest, match="a name and a release"):
        worker(other, "app/", application=application)


# --- The command line ------------------------------------------------------------------------


def test_each_writing_command_is_checked_and_awaited(other: Client, url: str, prefix: str) -> None:
    cli, key = CommandLine(url), f"{prefix}rate"
    worker(other, prefix).start(wait_s=60)
    in_force = "shop v1: in force on 1 of 1 instance\n"
    assert cli("increment", key).err == in_force
    refusal = "rejects this change: rate is not a valid integer"
    assert refusal in cli("cas", key, "2", "x", code=1).err
    assert "rate is not a valid integer" in cli("cas", key, "2", "x", "--keep-rejected").err
    assert f"{key} is rejected" in cli("put", f"{prefix}note", "a", code=7).err
    body = json.dumps({"then": [{"put": {"key": key, "value": 1}}]}).encode()
    assert cli("txn", "-", stdin=body).err == in_force
    keys = ("--start", prefix[:-2], "--end", prefix_end(prefix[:-2]))
    assert "rate is missing" in cli("del", *keys, code=1).err
    assert "rate is missing" in cli("del", *keys, "--keep-rejected").err
    words = ("import", "-", "--format", "env", "--prefix", prefix, "--type", f"{__name__}:Settings")
    assert "rate is missing" in cli(*words, stdin=b"note=a", code=1).err
    assert cli(*words, stdin=b"rate=1").err == in_force
    assert cli(*words, stdin=b"note=a").err == in_force
    assert not cli("put", f"{prefix[:-1]}-other", "1").err
    assert "_mirrors" not in cli("export", "-").out


def test_the_advice_keeps_valid_changes(other: Client, url: str, prefix: str) -> None:
    cli = CommandLine(url)
    other.put(f"{prefix}note", "revoked")
    worker(other, prefix).start(wait_s=60).stop()
    other.put(f"{prefix}rate", "x")
    other.put(f"{prefix}note", "current")
    with worker(other, prefix) as mirror:
        said = cli("put", f"{prefix}unused", "1", code=7).err
        advice = said.partition(": kvorum ")[2].splitlines()[0]
        cli(*shlex.split(advice))
        assert mirror.current == Settings(1, "current")

        other.cluster.compact(other.put(f"{prefix}rate", "x").revision)
        warning = cli("put", f"{prefix}unused", "2", code=7).err
        assert "rejects" in warning
        assert "rollback" not in warning


def test_a_large_verdict_is_shortened_and_keeps_the_copy(
    other: Client, url: str, prefix: str
) -> None:
    with worker(other, prefix, type=dict[str, int]):
        other.batch([txn.put(f"{prefix}{number:03000}\x1b", "x") for number in range(299)])
        warning = CommandLine(url)("put", f"{prefix}rate", "x", code=7).err
        assert 0 < warning.count("is not a valid integer") <= 20
        eventually("it is recorded", lambda: verdict_on(url, prefix)["isCurrent"])
        verdict = verdict_on(url, prefix)
        assert len(verdict["problems"]) + verdict["omittedProblems"] == 300
        assert "\\u001b" not in json.dumps(verdict)
    assert worker(other, prefix, type=dict[str, int]).start(wait_s=60).current == {"rate": 1}


@pytest.mark.parametrize("name", ["shop", "absent:Settings", "json:Absent", "json:loads"])
def test_a_type_that_cannot_be_loaded_is_a_usage_error(url: str, name: str) -> None:
    words = ("import", "-", "--format", "env", "--prefix", "a/", "--type", name)
    assert "--type" in CommandLine(url)(*words, stdin=b"a=1", code=2).err
