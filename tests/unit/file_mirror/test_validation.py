"""What a check's results prove, and which registrations are left out."""

import json
import math
import random
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any, override

import pytest

from kvorum.bulk.settings_types.json_schema import Schema
from kvorum.client.mirrors.validator import Invalid, Result, Unchecked, Valid
from kvorum.client.model import KeyValue
from kvorum.file_mirror import recent_checks, rendering, validation
from kvorum.file_mirror.rendering import Renderer
from kvorum.file_mirror.templates import Template
from kvorum.file_mirror.validation import GaveWay, Judge
from kvorum.schemas.checks import CHECK_S
from kvorum.util.timed_commands import Finished
from tests.support.wait import eventually


class Bench:
    """A validator whose check rejects "bad", unless ``script`` has its next exit codes."""

    def __init__(self, schema: Schema | None = None, form: Template | str = "json") -> None:
        self.script: list[int | None] = []
        self.rejects: Callable[[bytes], bool] = lambda content: b"bad" in content
        self.runs = 0
        self.items: list[KeyValue] = []
        self.judge = Judge(Renderer("app/", form, schema), self._check)

    def _check(self, content: bytes, limit_s: float, is_cancelled: Callable[[], bool]) -> Finished:
        self.runs += 1
        code = self.script.pop(0) if self.script else int(self.rejects(content))
        return Finished(code, "failed", content.decode())

    def validate(self, mode: object, lease: str = "7", **servers: object) -> Result[bytes]:
        self.items = items_of(mode, lease, servers)
        return self.judge.validate(self.items)

    def ask(self, mode: object, **servers: object) -> Result[bytes]:
        return self.judge.answer(items_of(mode, "7", servers))


def items_of(mode: object, lease: str, servers: dict[str, object]) -> list[KeyValue]:
    items = [KeyValue("app/mode", json.dumps(mode).encode(), 1, 1, 1)]
    for name, value in servers.items():
        items.append(KeyValue(f"app/servers/{name}", json.dumps(value).encode(), 1, 1, 1, lease))
    return items


def outcome(checked: Result[bytes]) -> str:
    return {Valid: "accepted", Invalid: "rejected", Unchecked: "unchecked"}[type(checked)]


def servers_of(checked: Result[bytes]) -> dict[str, Any]:
    return json.loads(checked.value).get("servers", {})


def left_out(checked: Result[bytes]) -> set[str]:
    return {warning.key.removeprefix("app/servers/") for warning in checked.warnings}


def schema_of(folder: Path, **properties: Any) -> Schema:
    (path := folder / "schema.json").write_text(json.dumps({"properties": properties}))
    return Schema(path)


@pytest.fixture
def bench() -> Bench:
    bench = Bench()
    assert outcome(bench.validate("first")) == "accepted"
    return bench


@pytest.mark.parametrize(
    ("codes", "expected"),
    [
        ([0], "accepted"),
        ([1, 0, 0], "accepted"),
        ([1, 0, 1], "rejected"),
        ([1, 1], "unchecked"),
        ([None], "unchecked"),
        ([1, 0, None], "unchecked"),
    ],
)
def test_only_a_repeated_failure_of_a_working_check_rejects(
    bench: Bench, codes: list[int | None], expected: str
) -> None:
    bench.script = codes
    assert outcome(bench.validate("off")) == expected
    assert bench.script == []


def test_a_check_that_has_never_passed_rejects_nothing() -> None:
    assert outcome(Bench().validate("bad")) == "unchecked"


def test_the_last_valid_content_needs_no_check(bench: Bench) -> None:
    bench.script = [1]
    assert outcome(bench.validate("first")) == "accepted"


def test_the_output_is_only_in_the_log(bench: Bench, caplog: pytest.LogCaptureFixture) -> None:
    checked = bench.validate("bad-hunter2")
    assert "hunter2" not in f"{checked.error}{checked.problems}"
    assert "hunter2" in caplog.text


def test_a_question_leaves_no_trace(bench: Bench, caplog: pytest.LogCaptureFixture) -> None:
    refusal = bench.ask("bad-hunter2")
    assert (outcome(refusal), "log" in str(refusal)) == ("rejected", False)
    bench.script = [None]
    assert outcome(bench.ask("hunter2")) == "unchecked"
    assert left_out(bench.ask("second", a="bad-hunter2")) == {"a"}
    assert (caplog.text, bench.judge.retry_s) == ("", math.inf)
    runs = bench.runs
    assert outcome(bench.validate("first")) == "accepted"
    assert bench.runs == runs, "the last valid content is still the same"


@pytest.mark.parametrize(("mode", "expected"), [("good", "accepted"), ("bad", "rejected")])
def test_a_stored_change_reuses_the_result_of_its_question_once(
    bench: Bench, mode: str, expected: str
) -> None:
    assert outcome(bench.ask(mode)) == expected
    runs = bench.runs
    assert (outcome(bench.validate(mode)), bench.runs) == (expected, runs)
    bench.validate("first")
    runs = bench.runs
    bench.validate(mode)
    assert bench.runs > runs


def test_a_refused_write_can_succeed_once_its_cause_is_gone(bench: Bench) -> None:
    assert outcome(bench.ask("bad")) == "rejected"
    bench.rejects = lambda _content: False
    assert outcome(bench.ask("bad")) == "accepted"
    assert outcome(bench.validate("bad")) == "accepted"


def test_the_result_of_a_question_expires(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recent_checks, "FRESH_S", 0)
    bench.ask("second")
    bench.rejects = lambda content: b"second" in content
    assert outcome(bench.validate("second")) == "rejected"


@pytest.mark.parametrize("needs_a_server", [False, True])
def test_exactly_the_invalid_registrations_are_left_out(needs_a_server: bool) -> None:
    chance = random.Random(1)
    bench = Bench()
    bench.rejects = lambda text: b"bad" in text or (needs_a_server and b"good" not in text)
    servers = {}
    for _ in range(60):
        for name in chance.sample("abcdefgh", 3):
            servers[name] = chance.choice(["good", "bad", None])
        present = {"z": "good"} | {name: value for name, value in servers.items() if value}
        checked = bench.validate(chance.randrange(3), **present)
        assert servers_of(checked) == {n: value for n, value in present.items() if value == "good"}
        assert left_out(checked) == {name for name, value in present.items() if value == "bad"}


@pytest.mark.parametrize("allows_empty", [False, True])
def test_of_registrations_that_exclude_each_other_a_new_mirror_keeps_the_older(
    tmp_path: Path, allows_empty: bool
) -> None:
    (path := tmp_path / "t.j2").write_text("{{ settings.values() | sort | join(' ') }}")
    judge = Judge(Renderer("app/", Template(path), allows_empty=allows_empty), None)
    written = [("a", b'"3"', 9), ("b", b"1", 5), ("c", b"2", 6)]
    result = judge.validate(
        KeyValue(f"app/{name}", raw, revision, revision, 1, "7") for name, raw, revision in written
    )
    assert (result.value, [warning.key for warning in result.warnings]) == (b"1 2", ["app/a"])


def test_a_key_with_its_own_ttl_is_a_setting(bench: Bench) -> None:
    assert outcome(bench.validate("first", lease="ttl-1", a="bad")) == "rejected"


def test_a_chance_failure_leaves_no_registration_out(bench: Bench) -> None:
    bench.script = [1, 1]
    assert servers_of(bench.validate("first", a="good")) == {"a": "good"}


def test_a_broken_check_leaves_no_registration_out(bench: Bench) -> None:
    bench.rejects = lambda _content: True
    assert outcome(bench.validate("first", a="good")) == "unchecked"


@pytest.mark.parametrize(
    ("codes", "expected"), [([1] * 9, "unchecked"), ([1], "accepted"), ([1, 0, 1], "rejected")]
)
def test_a_registration_that_the_template_rejects_proves_no_failure_of_the_check(
    tmp_path: Path, codes: list[int | None], expected: str
) -> None:
    (path := tmp_path / "t.j2").write_text(
        "{{ settings.mode }} {{ settings.servers.values()|join }}"
    )
    bench = Bench(form=Template(path))
    servers = {"a": "good", "b": "two\nlines"}
    assert left_out(bench.validate("first", **servers)) == {"b"}
    bench.script = codes.copy()
    checked = bench.ask("second", **servers)
    assert outcome(checked) == expected
    assert "line break" not in str(getattr(checked, "problems", ""))


def test_a_setting_that_breaks_valid_registrations_is_rejected(bench: Bench) -> None:
    bench.validate("first", a="good")
    bench.rejects = lambda content: b"tls" in content and b"good" in content
    assert outcome(bench.validate("tls", a="good")) == "rejected"


def test_a_typo_is_not_blamed_on_registrations_that_have_arrived_since(bench: Bench) -> None:
    bench.validate("first", a="good")
    bench.rejects = lambda content: b"typo" in content and b"good" in content
    assert outcome(bench.validate("typo", b="good", c="good")) == "rejected"


def test_an_error_in_a_validation_ends_nothing_and_shows_no_value(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail_for_secrets(value: object, **options: Any) -> str:
        if "hunter2" in str(value):
            raise KeyError(value)
        return json.dumps(value)

    monkeypatch.setattr(rendering, "json_text", fail_for_secrets)
    checked = bench.validate("hunter2")
    assert (outcome(checked), "hunter2" in str(checked)) == ("unchecked", False)
    assert servers_of(bench.validate("second", a="hunter2", b="good")) == {"b": "good"}


def test_a_registration_that_has_become_invalid_freezes_nothing(bench: Bench) -> None:
    bench.validate("first", a="gone", b="good")
    bench.rejects = lambda content: b"gone" in content
    checked = bench.validate("second", a="gone", b="good")
    assert (servers_of(checked), left_out(checked)) == ({"b": "good"}, {"a"})


def test_registrations_that_a_schema_names_need_no_search(tmp_path: Path) -> None:
    bench = Bench(schema_of(tmp_path, servers={"additionalProperties": {"type": "integer"}}))
    checked = bench.validate("first", good=1, **{f"s{number}": "x" for number in range(100)})
    assert (servers_of(checked), len(checked.warnings), bench.runs) == ({"good": 1}, 100, 1)


def test_a_runaway_pattern_is_interrupted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    bench = Bench(schema_of(tmp_path, mode={"pattern": r"^(?=a)(a+)+\1$"}))
    assert outcome(bench.validate("aa")) == "accepted"
    monkeypatch.setattr(validation, "VALIDATION_CPU_S", 0.1)
    monkeypatch.setattr("kvorum.bulk.settings_types.schema_process.VALIDATION_CPU_S", 0.1)
    [problem] = bench.validate("a" * 80 + "!").problems
    assert problem.text == "validation takes more than 0.1 s"


class Slow(Bench):
    """Its check takes ``run_s`` on a virtual clock, which only the main thread's runs advance.

    ``beside`` is the exit code of a run in another thread.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch, run_s: float, beside: int | None) -> None:
        super().__init__()
        self.run_s, self.beside = run_s, beside
        self.now_s = 0.0
        self.overlaps = 0
        monkeypatch.setattr(validation, "monotonic", lambda: self.now_s)
        self.validate("first")
        self.now_s = 0.0

    @override
    def _check(self, content: bytes, limit_s: float, is_cancelled: Callable[[], bool]) -> Finished:
        if threading.current_thread() is threading.main_thread():
            self.now_s += self.run_s
            return super()._check(content, limit_s, is_cancelled)
        assert b"first" in content
        self.overlaps += 1
        return Finished(self.beside, "failed")


@pytest.mark.parametrize("run_s", [0.1, 0.5, 0.7, 0.9])
def test_a_typo_is_refused_while_its_writer_waits(
    monkeypatch: pytest.MonkeyPatch, run_s: float
) -> None:
    bench = Slow(monkeypatch, run_s, beside=0)
    assert outcome(bench.ask("bad")) == "rejected"
    assert bench.now_s < CHECK_S


@pytest.mark.parametrize(
    ("codes", "beside", "expected"),
    [
        pytest.param([1, 1, 1], 1, "unchecked", id="broken"),
        pytest.param([1, 0, 0, 0], 0, "accepted", id="fails once"),
        pytest.param([1, 1, 0, 0], 1, "accepted", id="fails for a while"),
        pytest.param([1, 1, 0, 1], 1, "rejected", id="a typo, and a check that takes a lock"),
        pytest.param([1, 1, 0, 1], None, "rejected", id="a typo, and no second process"),
        pytest.param([1, 0, 0, 1], 0, "rejected", id="a typo, and one temporary file for all runs"),
    ],
)
def test_unless_overlapping_runs_prove_a_typo_they_are_repeated_in_turn(
    monkeypatch: pytest.MonkeyPatch, codes: list[int | None], beside: int | None, expected: str
) -> None:
    bench = Slow(monkeypatch, 0.7, beside)
    bench.script = codes.copy()
    assert (outcome(bench.ask("second")), bench.script) == (expected, [])


@pytest.mark.parametrize(("run_s", "is_stored"), [(0.3, False), (3, False), (0.7, True)])
def test_runs_overlap_only_if_a_writer_needs_it(
    monkeypatch: pytest.MonkeyPatch, run_s: float, is_stored: bool
) -> None:
    bench = Slow(monkeypatch, run_s, beside=0)
    checked = bench.validate("bad") if is_stored else bench.ask("bad")
    assert (outcome(checked), bench.overlaps) == ("rejected", 0)


def test_an_interruption_ends_both_overlapping_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    now_s, codes = [0.0], [0, 1]
    is_running, has_ended = threading.Event(), threading.Event()

    def check(_content: bytes, _limit_s: float, is_cancelled: Callable[[], bool]) -> Finished:
        if threading.current_thread() is not threading.main_thread():
            is_running.set()
            eventually("the second run is cancelled", is_cancelled)
            has_ended.set()
            return Finished(None, "was cancelled")
        now_s[0] += 0.7
        if codes:
            return Finished(codes.pop(0), "failed")
        assert is_running.wait(30)
        raise KeyboardInterrupt

    monkeypatch.setattr(validation, "monotonic", lambda: now_s[0])
    judge = Judge(Renderer("app/", "json"), check)
    judge.validate(items_of("first", "", {}))
    with pytest.raises(KeyboardInterrupt):
        judge.answer(items_of("second", "", {}))
    assert has_ended.is_set()


class Hanging(Bench):
    """Its check takes ``slow_s``, on a virtual clock, if the content has ``word``."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__()
        self.word = b"hangs"
        self.slow_s = 1000.0
        self.now_s = 0.0
        monkeypatch.setattr(validation, "monotonic", lambda: self.now_s)
        self.validate("first", a="good")

    @override
    def _check(self, content: bytes, limit_s: float, is_cancelled: Callable[[], bool]) -> Finished:
        if self.word in content:
            end_s = self.now_s + min(self.slow_s, limit_s)
            while self.now_s < end_s:
                if is_cancelled():
                    return Finished(None, "was cancelled")
                self.now_s = min(self.now_s + 0.25, end_s)
            if self.slow_s > limit_s:
                return Finished(None, "did not finish")
        return super()._check(content, limit_s, is_cancelled)

    def retry(self, times: int) -> Result[bytes]:
        """Wait for the next retries, and validate the last keys again."""
        for _ in range(times):
            if self.judge.retry_s < math.inf:
                self.now_s = max(self.now_s, self.judge.retry_s)
                self.judge.retry(self.items)
        return self.judge.validate(self.items)


def test_registrations_that_hang_the_check_freeze_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = Hanging(monkeypatch)
    hanging = {f"h{number}": "hangs" for number in range(20)}
    assert outcome(bench.validate("second", **hanging, c="good", d="bad")) == "accepted"
    assert bench.now_s == 2
    checked = bench.retry(times=25)
    assert (servers_of(checked), left_out(checked)) == ({"c": "good"}, {"d", *hanging})


@pytest.mark.parametrize("value", ["hangs", "bad"])
def test_a_suspended_registration_delays_no_change(
    monkeypatch: pytest.MonkeyPatch, value: str
) -> None:
    bench = Hanging(monkeypatch)
    bench.validate("first", a="good", b=value)
    bench.now_s, bench.runs = 10_000, 0
    assert left_out(bench.validate("second", a="good", b=value)) == {"b"}
    assert (bench.now_s, bench.runs) == (10_000, 1)
    bench.word = b"nothing"
    bench.rejects = lambda _content: False
    assert servers_of(bench.retry(times=1)) == {"a": "good", "b": value}


def test_a_retry_gives_way_and_is_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = Hanging(monkeypatch)
    bench.validate("first", b="hangs")
    with pytest.raises(GaveWay), bench.judge.giving_way(lambda: True):
        bench.judge.retry(bench.items)
    bench.slow_s = 0.5
    assert servers_of(bench.retry(times=1)) == {"b": "hangs"}


def test_only_an_unusually_slow_question_gives_way(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = Hanging(monkeypatch)
    with bench.judge.giving_way(lambda: True):
        with pytest.raises(GaveWay):
            bench.ask("hangs", a="good")
        assert bench.now_s == 1
        bench.slow_s = 0.75
        assert outcome(bench.ask("hangs", a="good")) == "accepted"
    assert bench.judge.check_s == 0.75


def test_a_slow_registration_gets_the_full_time_in_the_end(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = Hanging(monkeypatch)
    bench.slow_s = 29
    assert left_out(bench.validate("first", b="hangs")) == {"b"}
    assert servers_of(bench.retry(times=5)) == {"b": "hangs"}
    fresh = Hanging(monkeypatch)
    fresh.slow_s = 29
    assert servers_of(fresh.judge.validate(bench.items, is_final=True)) == {"b": "hangs"}


def test_a_retry_ignores_other_invalid_registrations(tmp_path: Path) -> None:
    bench = Bench(schema_of(tmp_path, servers={"additionalProperties": {"type": "string"}}))
    bench.validate("first")
    assert left_out(bench.validate("first", a=[], b="bad")) == {"a", "b"}
    bench.rejects = lambda _content: False
    assert bench.judge.retry(bench.items)


def test_a_suspension_ends_with_its_registration(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = Hanging(monkeypatch)
    bench.validate("first", b="hangs")
    bench.validate("first")
    bench.retry(times=1)
    assert bench.judge.retry_s == math.inf


@pytest.mark.parametrize("word", [b"{", b"second"])
def test_a_check_that_hangs_anyway_blames_no_registration(
    monkeypatch: pytest.MonkeyPatch, word: bytes
) -> None:
    bench = Hanging(monkeypatch)
    bench.word = word
    assert outcome(bench.validate("second", a="good", b="good", c="good")) == "unchecked"
    assert bench.now_s <= 31


def test_a_chance_timeout_leaves_no_registration_out(bench: Bench) -> None:
    bench.script = [None]
    assert servers_of(bench.validate("first", a="good")) == {"a": "good"}
