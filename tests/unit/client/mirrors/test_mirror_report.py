"""A mirror's verdict: its valid revision, its size, and the type that it belongs to."""

import json
import sys
from dataclasses import dataclass, field, make_dataclass
from types import ModuleType
from typing import Annotated, Any, Literal, Optional

import msgspec
import pytest

from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_record import MirrorRecord, Version, covers, type_name
from kvorum.client.mirrors.mirror_report import VERDICT_BYTES_MAX, bounded
from kvorum.client.mirrors.mirror_state import MirrorState, typed_state
from kvorum.client.model import KeyValue
from kvorum.schemas.verdicts import RecordName, StoredVerdict, is_record, parse_verdict_key


@dataclass
class Database:
    host: str
    port: int = 5432


@dataclass
class Settings:
    db: Database
    password: str = ""
    low: int = 0
    high: int = 10
    limits: dict[str, int] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if self.low > self.high:
            raise ValueError("low exceeds high")


VALID = {"db/host": "a", "password": "old", "high": 5}


def items_of(values: dict[str, Any]) -> list[KeyValue]:
    return [
        KeyValue(f"app/{name}", json.dumps(value).encode(), 1, 1, 1)
        for name, value in values.items()
        if value is not None
    ]


def state_after(*versions: list[KeyValue], kind: Any = Settings) -> MirrorState[Any]:
    state = typed_state("app/", kind, 5, None, None, application=("shop", "v1"))
    for revision, items in enumerate(versions, start=1):
        state.publish(state.load(items, revision))
    return state


def verdict_after(changes: dict[str, Any]) -> StoredVerdict:
    return state_after(items_of(VALID), items_of(VALID | changes)).report.verdict


@pytest.mark.parametrize(("today", "valid_revision"), [(1, 1), (9, 0)])
def test_no_change_is_blamed_if_the_earlier_settings_fail_too(
    today: int, valid_revision: int
) -> None:
    calendar = [1]

    @dataclass
    class Offer:
        ends: int
        rate: int = 0

        def __post_init__(self) -> None:
            if self.ends < calendar[0] or self.rate < 0:
                raise ValueError("invalid")

    state = state_after(items_of({"ends": 5}), kind=Offer)
    calendar[0] = today
    state.publish(state.load(items_of({"ends": 5, "rate": -1}), 2))
    assert state.report.verdict.valid_revision == valid_revision


def test_a_revision_that_the_cluster_has_lost_is_not_named() -> None:
    state = state_after()
    state.publish(state.load(items_of(VALID), 90))
    state.publish(state.load(items_of(VALID | {"high": "x"}), 5))
    assert state.report.verdict.valid_revision == 0
    assert state.current().high == 5


# --- Starting from a copy --------------------------------------------------------------------


@pytest.mark.parametrize(("time_s", "age"), [(1000.0, "which is 3 d old"), (0.0, "age is unknown")])
def test_a_start_from_a_copy_is_logged_once(
    time_s: float, age: str, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("time.time", lambda: 1000.0 + 3 * 86_400)
    copy = SavedKeys("app/", 1, items_of(VALID), time_s=time_s)
    state = state_after()
    for revision in (2, 3):
        stored = items_of(VALID | {"high": "x", "password": "new", "limits/\x1b": 1})
        state.publish(state.load(stored, revision), [copy])
    [line] = [message for message in caplog.messages if "uses the copy" in message]
    assert age in line
    assert line.endswith(r"changed since: app/high, app/limits/\x1b, app/password")


def test_the_newest_copy_that_the_type_accepts_is_taken() -> None:
    copies = [
        SavedKeys("app/", revision, items_of(VALID | {"high": high}))
        for revision, high in ((1, 1), (3, "x"), (2, 2))
    ]
    state = state_after()
    state.publish(state.load([], 4), copies)
    assert state.current().high == 2


def test_other_keys_of_the_same_age_and_number_are_not_covered() -> None:
    """After a restore, a worker may have stored a copy with keys that the cluster has lost."""
    lost = Version.of(SavedKeys("app/", 90, items_of({"a": 1})))
    assert covers(lost, Version.of(SavedKeys("app/", 10**9, items_of({"a": 1}))))
    assert not covers(lost, Version.of(SavedKeys("app/", 10**9, items_of({"a": 2}))))


# --- The size --------------------------------------------------------------------------------


@pytest.mark.parametrize("bytes_max", [256, 1024, VERDICT_BYTES_MAX])
@pytest.mark.parametrize("name", ["k", "ü\x1b" * 1000])
def test_a_verdict_is_bounded_and_counts_what_it_omits(bytes_max: int, name: str) -> None:
    changes = {f"{folder}/{name}{at}": "x" for folder in ("limits", "other") for at in range(300)}
    verdict = bounded(verdict_after(changes), "app/", bytes_max)
    assert len(msgspec.json.encode(verdict)) <= bytes_max
    assert verdict.problems
    assert len(verdict.problems) + verdict.omitted_problems == 300
    assert len(verdict.warnings) + verdict.omitted_warnings == 300
    assert all(f"{remark.key}{remark.text}".isprintable() for remark in verdict.problems)


def test_the_warning_about_the_newest_key_is_kept() -> None:
    old = items_of(VALID | {f"other/{number}": 1 for number in range(1000)})
    verdict = state_after([*old, KeyValue("app/zzz", b"1", 2, 2, 1)]).report.verdict
    assert verdict.omitted_warnings
    assert verdict.warnings[0].key == "app/zzz"


# --- The type --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        (Settings, f"{__name__}.Settings"),
        (dict, "dict"),
        (dict[str, list[Database]], f"dict[str,list[{__name__}.Database]]"),
        (dict[str, Optional[int]], "dict[str,int|NoneType]"),  # noqa: UP045 - both spellings
        (dict[str, int | None], "dict[str,int|NoneType]"),
        (dict[str, Annotated[int, object()]], "dict[str,int]"),
        (dict[str, Literal["a", 1]], "dict[str,typing.Literal['a',1]]"),
    ],
)
def test_a_type_has_the_same_name_in_every_process(kind: Any, name: str) -> None:
    assert type_name(kind) == name
    key = MirrorRecord("a@b/", ("shop", "v/@1"), kind).verdict_key
    assert is_record(key)
    assert parse_verdict_key(key) == RecordName("a@b/", "shop", "v/@1", name)


def test_long_names_of_types_are_cut_and_stay_distinct() -> None:
    names = {type_name(make_dataclass("A" * 5000 + end, [])) for end in "xy"}
    assert [len(name) for name in names] == [120, 120]


@pytest.mark.parametrize("module", ["__main__", "__mp_main__"])
def test_a_type_in_a_script_is_named_after_it(module: str, monkeypatch: pytest.MonkeyPatch) -> None:
    script = ModuleType(module)
    script.__file__ = "/srv/web.py"
    monkeypatch.setitem(sys.modules, module, script)
    assert type_name(type("Settings", (), {"__module__": module})) == "web.Settings"
