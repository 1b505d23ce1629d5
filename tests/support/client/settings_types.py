"""Settings classes of each kind, keys for them, and a client that reads those from a mock node."""

import asyncio
import logging
import sys
from base64 import b64encode
from collections.abc import AsyncIterator
from dataclasses import dataclass, field, make_dataclass
from io import BytesIO, TextIOWrapper
from logging.handlers import BufferingHandler
from typing import Any, Literal, NamedTuple, NotRequired, TypedDict

import attrs
import httpx
import msgspec
from pydantic import (
    BaseModel,
    create_model,
)
from pydantic_settings import BaseSettings

from kvorum.bulk.formats.source import Source, SourceOptions
from kvorum.bulk.settings_types.validating import validate_each
from kvorum.client import TypeMismatch
from kvorum.client.model import KeyValue
from kvorum.client.settings import KvorumSettingsSource
from tests.support.client.scripted import EVENT_STREAM, Handler, key_page, make_client


def imported(text: str, form: str = "env", *, flatten: bool = False) -> list[KeyValue]:
    stdin = TextIOWrapper(BytesIO(text.encode()), "utf-8")
    entries = Source("-", SourceOptions(form=form, flatten=flatten), stdin).entries()
    return [KeyValue(f"app/{entry.key}", entry.raw, 1, 1, 1) for entry in entries]


class _Silence(httpx.AsyncByteStream):
    async def __aiter__(self) -> AsyncIterator[bytes]:
        await asyncio.Event().wait()
        yield b""


def node_with(items: list[KeyValue]) -> Handler:
    """Return the handler of a node that has these keys, and never reports a change."""

    def respond(request: httpx.Request) -> httpx.Response:
        if request.url.path == "/watch":
            return httpx.Response(200, headers=EVENT_STREAM, stream=_Silence())
        found = [
            {
                "key": item.key,
                "valueBase64": b64encode(item.raw).decode(),
                "contentType": item.content_type,
            }
            for item in items
            if item.key.startswith(request.url.params["prefix"])
        ]
        return key_page(found, revision=1)

    return respond


class Mirrored(NamedTuple):
    """What an application sees when it starts a mirror."""

    value: Any
    error: TypeMismatch | None
    warnings: list[str]

    @property
    def problems(self) -> list[str]:
        """The reasons that the error lists."""
        return str(self.error).split(": ", 1)[-1].split("; ") if self.error else []


async def mirrored(kind: Any, items: list[KeyValue]) -> Mirrored:
    """Start a mirror of these keys below ``app/``."""
    value = error = None
    log = BufferingHandler(capacity=sys.maxsize)
    logger = logging.getLogger("kvorum.client")
    logger.addHandler(log)
    try:
        client = make_client("async", node_with(items))
        async with client, client.mirror("app/", type=kind) as mirror:
            value = mirror.current
    except TypeMismatch as mismatch:
        error = mismatch
    finally:
        logger.removeHandler(log)
    lines = (record.getMessage().partition("below 'app/', ") for record in log.buffer)
    return Mirrored(value, error, [text for start, _, text in lines if text and not start])


def check(kind: Any, items: list[KeyValue]) -> Mirrored:
    return asyncio.run(mirrored(kind, items))


def value_of(items: list[KeyValue], kind: Any) -> Any:
    checked = check(kind, items)
    if checked.error is not None:
        raise checked.error
    return checked.value


def import_warnings(kind: Any, items: list[KeyValue]) -> list[str]:
    """Validate keys as ``import --type`` does."""
    return validate_each({kind.__name__: kind}, "app/", items, [])


def from_source(kind: Any, items: list[KeyValue]) -> Any:
    class FromCluster(kind):
        @classmethod
        def settings_customise_sources(cls, settings_cls: Any, **_others: Any) -> Any:
            return (KvorumSettingsSource(settings_cls, "app/", client),)

    with make_client("sync", node_with(items)) as client:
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
