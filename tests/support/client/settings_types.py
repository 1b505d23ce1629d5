"""Settings classes of each kind, and keys for them to read."""

from dataclasses import dataclass, field, make_dataclass
from io import StringIO
from typing import Any, Literal, NotRequired, TypedDict

import attrs
import msgspec
from pydantic import (
    BaseModel,
    create_model,
)
from pydantic_settings import BaseSettings

from kvorum.bulk.readers import Entry, flattened, read_entries
from kvorum.client.model import KeyValue
from kvorum.client.settings import KvorumSettingsSource
from kvorum.client.typed_settings.fields import Fields


def imported(text: str, form: str = "env", *, flatten: bool = False) -> list[KeyValue]:
    entries = [one for one in read_entries(StringIO(text), form) if isinstance(one, Entry)]
    if flatten:
        entries = [part for entry in entries for part in flattened(entry)]
    return [KeyValue(f"app/{entry.key}", entry.raw, 1, 1, 1) for entry in entries]


def value_of(items: list[KeyValue], kind: Any) -> Any:
    checked = Fields("app/", items).check(kind)
    if checked.error is not None:
        raise checked.error
    return checked.value


def from_source(kind: Any, items: list[KeyValue]) -> Any:
    class Reader:
        def range(self, prefix: str) -> list[KeyValue]:
            return [item for item in items if item.key.startswith(prefix)]

    class FromCluster(kind):
        @classmethod
        def settings_customise_sources(cls, settings_cls: Any, **_others: Any) -> Any:
            return (KvorumSettingsSource(settings_cls, "app/", Reader()),)

    return FromCluster()


class Cat(BaseModel):
    kind: Literal["cat"]
    lives: int = 9


class Dog(BaseModel):
    kind: Literal["dog"]
    tricks: list[str] = []


@dataclass
class PlainDatabase:
    host: str
    port: int = 5432


@dataclass
class AsDataclass:
    db: PlainDatabase
    debug: bool = False
    hosts: list[str] = field(default_factory=list)


class AsStruct(msgspec.Struct):
    db: PlainDatabase
    debug: bool = False
    hosts: list[str] = []


@attrs.define
class AsAttrs:
    db: PlainDatabase
    debug: bool = False
    hosts: list[str] = attrs.Factory(list)


class AsTypedDict(TypedDict):
    db: PlainDatabase
    debug: NotRequired[bool]
    hosts: NotRequired[list[str]]


class AsModel(BaseModel):
    db: PlainDatabase
    debug: bool = False
    hosts: list[str] = []


def stored(**texts: str) -> list[KeyValue]:
    """Return keys with these JSON texts, as `kvorum put` stores them."""
    return [KeyValue(f"app/{name}", text.encode(), 1, 1, 1) for name, text in texts.items()]


def read_field(form: str, annotation: Any, text: str) -> Any:
    """Return what a field with this annotation gets from a key, in one kind of settings class."""
    items = stored(x=text)
    if form == "dataclass":
        return value_of(items, make_dataclass("Plain", [("x", annotation)])).x
    if form == "source":
        return from_source(create_model("Source", __base__=BaseSettings, x=annotation), items).x
    model = create_model("Model", x=annotation)
    if form == "model":
        return value_of(items, model).x
    outer = make_dataclass("Outer", [("inner", model)])
    return value_of(stored(inner=f'{{"x": {text}}}'), outer).inner.x


FORMS = ("dataclass", "model", "source", "model in a dataclass")
