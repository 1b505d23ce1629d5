"""Annotations that must be resolved before keys can be matched to them."""

from __future__ import annotations

from dataclasses import InitVar, dataclass, field, make_dataclass
from typing import TYPE_CHECKING, Any, ClassVar

import attrs
import pydantic
import pytest
from pydantic_settings import BaseSettings

from kvorum.client.settings import KvorumSettingsSource
from tests.support.client.scripted import make_client
from tests.support.client.settings_types import (
    PlainDatabase,
    check,
    imported,
    node_with,
    stored,
    value_of,
)

if TYPE_CHECKING:
    import ssl
    from ssl import SSLContext

# --- A model that is defined below its parent ------------------------------------------------


class Model(pydantic.BaseModel):
    db: Database


class Settings(BaseSettings):
    db: Database | None = None


@pydantic.dataclasses.dataclass
class PydanticDataclass:
    db: Database


class Root(pydantic.RootModel):
    root: dict[str, Database]


class Inner(pydantic.BaseModel):
    db: Database


class Database(pydantic.BaseModel):
    host: str = "localhost"


@pytest.mark.parametrize("kind", [Model, Settings, PydanticDataclass, Root])
def test_a_model_that_is_defined_later_gets_its_keys(kind: Any) -> None:
    assert "Database(host='a')" in repr(value_of(imported("db/HOST=a"), kind))


def test_a_nested_model_is_resolved_too() -> None:
    outer = pydantic.create_model("Outer", inner=Inner)
    assert value_of(imported("INNER/DB/HOST=a"), outer).inner.db.host == "a"


def test_a_model_that_was_incomplete_is_read_again(monkeypatch: pytest.MonkeyPatch) -> None:
    kind = pydantic.create_model("Early", __module__=__name__, db="NotYetDefined")
    assert check(kind, imported("DB/HOST=a")).error
    monkeypatch.setitem(globals(), "NotYetDefined", Database)
    assert value_of(imported("DB/HOST=a"), kind).db.host == "a"


def test_a_source_leaves_a_class_with_local_types_usable() -> None:
    def local_settings() -> Any:
        @dataclass
        class Pool:
            size: int

        @dataclass
        class Local:
            pool: Pool

        class LocalSettings(BaseSettings):
            db: Local

            @classmethod
            def settings_customise_sources(cls, settings_cls: Any, **_others: Any) -> Any:
                return (KvorumSettingsSource(settings_cls, "app/", client),)

        return LocalSettings, Pool

    with make_client("sync", node_with(imported("db/pool/size=2"))) as client:
        kind, pool = local_settings()
        assert kind().db.pool == pool(2)


# --- Generic aliases -------------------------------------------------------------------------

type Named[T] = dict[str, T]
type Same[T] = T
type Swapped[T, U] = tuple[U, T]
type Nested[T] = list[Named[T]] | None


@attrs.frozen
class Server:
    host: str = attrs.field(converter=str.lower)


type OrServer[T] = T | Server


@pytest.mark.parametrize(
    ("aliased", "plain"),
    [
        (Named[Server], dict[str, Server]),
        (Named[str], dict[str, str]),
        (Same[Server], Server),
        (Swapped[Server, int], tuple[int, Server]),
        (Nested[Server], list[dict[str, Server]] | None),
        (OrServer[int], int | Server),
    ],
)
def test_an_alias_reads_keys_like_the_type_that_it_stands_for(aliased: Any, plain: Any) -> None:
    server = '{"HOST": "A"}'
    kinds = [make_dataclass("Settings", [("x", annotation)]) for annotation in (aliased, plain)]
    for text in (server, f'{{"a": {server}}}', f'["1", {server}]', f'[{{"a": {server}}}]', '"a"'):
        first, second = (check(kind, stored(x=text)) for kind in kinds)
        assert (repr(first.value), first.problems) == (repr(second.value), second.problems)


# --- Names that only a type checker imports --------------------------------------------------


@dataclass
class Secure:
    db: PlainDatabase
    contexts: ClassVar[dict[str, SSLContext]] = {}
    computed: SSLContext | None = field(default=None, init=False)
    given: ssl.SSLContext | None = None


@dataclass
class SecureChild(Secure):
    seed: InitVar[SSLContext | None] = None


@attrs.define
class SecureAttrs:
    db: PlainDatabase
    contexts: ClassVar[dict[str, SSLContext]] = {}
    given: ssl.SSLContext | None = None


@pytest.mark.parametrize("kind", [Secure, SecureChild, SecureAttrs])
def test_an_undefined_type_matters_only_to_a_key_for_its_field(kind: Any) -> None:
    items = imported("DB/HOST=a\ncontexts=1")
    assert value_of(items, kind) == kind(PlainDatabase("a"))
    [problem] = check(kind, [*items, *stored(given="1")]).problems
    assert problem == "given has a type that is not defined at run time: import ssl"
