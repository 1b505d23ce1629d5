"""A mirror's update prepares only the entries that have changed, and gives the same result."""

import cProfile
import gc
import pstats
import random
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Annotated, Any

import attrs
import msgspec
import pytest
from pydantic import BaseModel, RootModel, field_validator, model_validator
from pydantic_settings import BaseSettings, SettingsConfigDict

from kvorum.client.mirrors.mirror_state import MirrorState, typed_state
from kvorum.client.model import Change, Event, KeyValue
from kvorum.client.typed_settings.fields import Fields
from kvorum.client.typed_settings.matching import Matched

seen: list[str] = []
"""What the validators below were given, in order."""


@dataclass(frozen=True)
class Frozen:
    a: int = 0
    b: tuple[str, ...] = ()


class FrozenStruct(msgspec.Struct, frozen=True):
    a: int = 0


@dataclass
class Mutable:
    a: int = 0


@dataclass(frozen=True)
class Hooked:
    a: int = 0

    def __post_init__(self) -> None:
        seen.append(repr(self))


@dataclass(frozen=True)
class Constructed:
    a: int

    def __init__(self, a: int = 0) -> None:
        seen.append(repr(a))
        object.__setattr__(self, "a", a)


@dataclass
class Section:
    t: dict[str, list[int] | int] = field(default_factory=dict)


@dataclass
class Plain:
    t: dict[str, int] = field(default_factory=dict)
    u: Section | None = None
    a: int = 0

    def __post_init__(self) -> None:
        seen.append(repr(self))
        if self.t.pop("b", 0) == 2:
            raise ValueError(f"not with {self.t}")


def _converted(value: Any) -> Any:
    seen.append(repr(value))
    return value


@attrs.define
class Converted:
    t: dict[str, int] = attrs.field(factory=dict, converter=_converted)


class Entry(BaseModel):
    a: str = ""

    @field_validator("a", mode="before")
    @classmethod
    def record(cls, value: Any) -> Any:
        return _converted(value)


class Model(BaseModel):
    t: dict[str, str] = {}
    u: dict[str, Entry] = {}

    @model_validator(mode="before")
    @classmethod
    def record(cls, values: Any) -> Any:
        seen.append(repr(values))
        spoil(values.get("u"), keeps_type=True)
        return values


class Settings(BaseSettings):
    model_config = SettingsConfigDict(env_parse_none_str="x", env_ignore_empty=True)
    t: dict[str, int | None] = {}
    u: dict[str, dict[str, Decimal]] = {}


type Tree = dict[str, Tree | int]

KINDS = (
    *(None, dict, Tree, Plain, Converted, Model, Settings, RootModel[dict[str, str]]),
    *(dict[str, each] for each in (str, int, Any, Frozen, FrozenStruct, Mutable, Hooked)),
    *(dict[str, each] for each in (Constructed, Entry, dict[str, int], dict[str, Frozen])),
    Mapping[str, Decimal | None],
    Annotated[dict[str, int], msgspec.Meta(max_length=2)],
)
NAMES = ("t", "t", "u", "u", "a", "a", "b", "c", "T", "t__a")
VALUES = (*[b"1", b"2", b'"3"'] * 5, b"1.10", b'"x"', b'""', b"null", b"[1]", b'{"a":5}', b"{}")


def stored(name: str, raw: bytes) -> KeyValue:
    return KeyValue(f"app/{name}", raw, 1, 1, 1)


def spoil(value: Any, *, keeps_type: bool = False) -> None:
    """Modify all that is mutable in a value, as an application might."""
    if isinstance(value, dict | list):
        for member in list(value.values() if isinstance(value, dict) else value):
            spoil(member)
        if not keeps_type:
            value.clear()
    elif isinstance(value, Mutable | Section | Plain | Converted | BaseModel):
        for name in {"t", "u", "root"} & set(dir(value)):
            spoil(getattr(value, name))
        if isinstance(value, Mutable):
            value.a = -1


def outcome(fields: Fields, kind: Any) -> tuple[Any, tuple[object, ...]]:
    """Return the value, and all that the application can observe, including the order of names."""
    seen.clear()
    checked = fields.check(kind)
    remarks = checked.problems, checked.warnings
    return checked.value, (repr(checked.value), str(checked.error), *remarks, *seen)


@pytest.mark.parametrize("kind", KINDS, ids=str)
def test_an_update_gives_what_a_new_mirror_would(kind: Any) -> None:
    valid = 0
    for seed in range(12):
        chosen = random.Random(seed)
        depths = ((1,), (2,), (2,), (3,), (2, 3), (1, 2, 3))[seed % 6]
        fields, items = Fields("app/").copy(kind), dict[str, KeyValue]()
        held: list[tuple[Any, Any]] = []
        for _ in range(15):
            is_in_place = chosen.random() < 0.5
            updated, now = fields if is_in_place else fields.copy(kind), dict(items)
            for _ in range(chosen.randint(1, 2)):
                name = "/".join(chosen.choices(NAMES, k=chosen.choice(depths)))
                if now and chosen.random() < 0.6:
                    name = chosen.choice(sorted(now))
                if name in now and chosen.random() < 0.4:
                    updated.set(now.pop(name).key, None)
                else:
                    now[name] = stored(name, chosen.choice(VALUES))
                    updated.set(now[name].key, now[name])
            value, observed = outcome(updated, kind)
            assert observed == outcome(Fields("app/", now.values()), kind)[1], (seed, now)
            is_valid = observed[1] == "None"
            valid += is_valid and bool(now)
            if kind is not None and chosen.random() < 0.5:
                spoil(value)
            held.append((value, repr(deepcopy(value))))
            if is_in_place or is_valid or chosen.random() < 0.3:  # A mirror may discard a copy.
                fields, items = updated, now
        assert all(repr(value) == text for value, text in held)
    assert valid >= 10


def calls_of_an_update(kind: Any, pattern: str, count: int, name: str, raw: bytes | None) -> int:
    """Return how many functions a mirror of ``count`` keys calls to apply its first change."""
    state: MirrorState[Any] = typed_state("app/", kind, 15, None, Any)  # It has no cache file.
    items = [stored(pattern.format(number), b'"1"') for number in range(count)]
    state.publish(state.load(items, 1))
    profile = cProfile.Profile()
    item, before = stored(pattern.format(name), raw or b""), state.value
    profile.runcall(state.apply, [Change(3, (Event(item.key, item if raw else None),))])
    assert (state.error, state.revision) == (None, 3)
    assert state.value != before
    return pstats.Stats(profile).total_calls


@pytest.mark.parametrize(("name", "raw"), [("5", b'"2"'), ("5a", b'"2"'), ("5", None)])
@pytest.mark.parametrize(
    ("kind", "pattern"),
    [
        (None, "{}"),
        (dict[str, str], "{}"),
        (dict[str, Frozen], "{}/a"),
        (dict[str, FrozenStruct], "{}/a"),
        (Plain, "t/{}"),
        (Plain, "u/t/{}"),
        (Settings, "t/{}"),
    ],
    ids=str,
)
def test_the_work_of_an_update_does_not_grow_with_the_keys(
    kind: Any, pattern: str, name: str, raw: bytes | None
) -> None:
    few, many = (calls_of_an_update(kind, pattern, count, name, raw) for count in (10, 500))
    assert many <= few + 50


def test_entries_with_warnings_are_matched_once_per_update(monkeypatch: pytest.MonkeyPatch) -> None:
    kind = dict[str, Frozen]
    fields = Fields("app/", [stored(f"{number}/typo", b"1") for number in range(20)]).copy(kind)
    warnings = fields.check(kind).warnings
    monkeypatch.delattr(Matched, "without_warnings")
    assert len(warnings) == 20
    assert fields.copy(kind).check(kind).warnings == warnings


class Unresolved(msgspec.Struct, frozen=True):
    a: "Missing"  # noqa: F821, UP037 - only a type checker would import it


@dataclass(frozen=True)
class WithUnresolved:
    a: int
    unused: Unresolved | None = None


def test_an_unused_field_may_have_an_unreadable_type() -> None:
    kind = dict[str, WithUnresolved]
    fields = Fields("app/", [stored("t/a", b"1")])
    assert fields.copy(kind).check(kind).value == {"t": WithUnresolved(1)}


def test_a_validation_is_freed_although_nodes_are_not_tracked() -> None:
    def count() -> int:
        gc.collect()
        return sum(type(each) is Matched for each in gc.get_objects())

    before = count()
    assert Fields("app/", [stored("t/a", b"1")]).copy(Plain).check(Plain).value.t == {"a": 1}
    assert count() == before
