"""Imported settings have the values that the file's own library reads."""

import tomllib
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum, StrEnum
from pathlib import Path
from typing import Annotated, Any, Literal

import msgspec
import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st
from pydantic import (
    AliasChoices,
    AliasPath,
    BaseModel,
    Field,
    Json,
    RootModel,
    SecretStr,
)
from pydantic_settings import BaseSettings, NoDecode

from kvorum.client import TypeMismatch
from tests.support.client.settings_types import (
    FORMS,
    AsAttrs,
    AsDataclass,
    AsModel,
    AsStruct,
    AsTypedDict,
    Cat,
    Dog,
    PlainDatabase,
    check,
    from_source,
    imported,
    read_field,
    stored,
    value_of,
)


class Colour(Enum):
    RED = "r"
    BLUE = "b"


class Pool(BaseModel):
    max_size: int = 1
    tags: set[str] = set()


class Database(BaseModel):
    host: str = "localhost"
    port: int = 5432
    pool: Pool = Pool()


class Settings(BaseSettings, extra="ignore"):
    database_url: str = "sqlite://"
    debug: bool = False
    workers: int | None = 1
    hosts: list[str] = []
    ports: tuple[int, ...] | None = None
    limits: dict[str, int] = {}
    db: Database = Database()
    replicas: list[Database] = []
    pet: Cat | Dog | None = None
    origins: RootModel[list[str]] | None = None
    one_or_many: str | list[str] = ""
    template: str = ""
    secret: SecretStr | None = None
    colour: Colour = Colour.RED
    undecoded: Annotated[list[str] | str, NoDecode] = ""
    parsed: Json[list[int]] | None = None
    pool_size: int = Field(1, alias="poolSize")
    redis: str = Field("", validation_alias=AliasChoices("redis_dsn", "CACHE_URL"))
    first_admin: str = Field("", validation_alias=AliasPath("admins", 0))


NESTED = {"env_nested_delimiter": "__"}


@pytest.mark.parametrize(
    ("text", "config"),
    [
        ("DATABASE_URL=postgres://db\nDebug=yes\nexport WORKERS=08\nUNKNOWN=1\nSECRET=123", {}),
        ('HOSTS=["a", "b"]\nPORTS=[1, "2"]\nLIMITS={"Ann": 1}\nORIGINS=["x"]', {}),
        ('DB={"HOST": "a", "Pool": {"MAX_SIZE": 3}}\nREPLICAS=[{"host": "b"}]', {}),
        ('TEMPLATE={"a": 1}\nONE_OR_MANY=["a"]\nUNDECODED=["a"]', {}),
        ("ONE_OR_MANY=a,b\nCOLOUR=b", {}),
        ('POOLSIZE=8\nCACHE_URL=b\nADMINS=["ann", "bob"]', {}),
        ("CACHE_URL=b\nREDIS_DSN=a\npool_size=8\nREDIS=c", {}),
        ("POOL_SIZE=8\nREDIS=c", {"populate_by_name": True}),
        ("DB__HOST=a", {}),
        ('DB__HOST=a\nDB={"host": "b", "port": 1}\nDB__POOL__TAGS=["x"]\nLIMITS__ANN=2', NESTED),
        ('PET__KIND=dog\nPET__TRICKS=["sit"]\nDB__POOL={"max_size": 2}\nDEBUG__X=1', NESTED),
        ("DB_HOST=a\nLIMITS_PER_DAY=2", {"env_nested_delimiter": "_", "env_nested_max_split": 1}),
        ("APP_WORKERS=2\nDEBUG=1\nAPP_DB__PORT=1\nPOOLSIZE=3", {"env_prefix": "APP_", **NESTED}),
        ("DEBUG=1\nworkers=2\npoolsize=3", {"case_sensitive": True}),
        ("WORKERS=\nHOSTS=\nDB__PORT=", {"env_ignore_empty": True, **NESTED}),
        ("WORKERS=none\nPORTS=none", {"env_parse_none_str": "none"}),
        ("COLOUR=BLUE", {"env_parse_enums": True}),
        ('ONE_OR_MANY=["a"]', {"enable_decoding": False}),
    ],
)
def test_an_env_file_is_read_as_by_pydantic_settings(
    text: str, config: dict[str, Any], tmp_path: Path
) -> None:
    class Configured(Settings, **config):
        pass

    (tmp_path / ".env").write_text(text)
    expected = Configured(_env_file=tmp_path / ".env").model_dump()
    assert value_of(imported(text), Configured).model_dump() == expected
    assert from_source(Configured, imported(text)).model_dump() == expected


def test_a_strict_settings_class_reads_numbers_and_booleans() -> None:
    class Strict(BaseSettings, strict=True):
        workers: int
        debug: bool

    assert from_source(Strict, imported("WORKERS=2\nDEBUG=true")).workers == 2


def test_a_json_field_is_parsed_only_once() -> None:
    assert from_source(Settings, imported("PARSED=[1]")).parsed == [1]


def test_unknown_keys_are_kept_only_if_the_settings_class_allows_them() -> None:
    class Closed(BaseSettings):
        debug: bool = False

    class Open(Closed, extra="allow"):
        pass

    items = imported("DEBUG=1\nLater=2")
    assert value_of(items, Closed).model_dump() == {"debug": True}
    assert from_source(Open, items).model_dump() == {"debug": True, "Later": "2"}


@pytest.mark.parametrize("kind", [AsDataclass, AsStruct, AsAttrs, AsTypedDict, AsModel])
@pytest.mark.parametrize("is_raw", [False, True])
def test_every_kind_of_type_reads_an_env_file(kind: Any, is_raw: bool) -> None:
    items = imported('DB/HOST=1\nDB__PORT=6432\nDEBUG=On\nHOSTS=["a"]')
    if is_raw:
        items = [
            msgspec.structs.replace(
                item, raw=item.value.encode(), content_type="application/octet-stream"
            )
            for item in items
        ]
    assert value_of(items, kind) == kind(db=PlainDatabase("1", 6432), debug=True, hosts=["a"])


LONG = "0.123456789012345678901"


class Version(StrEnum):
    OLD = "1.1"
    NEW = "1.10"


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(
    ("annotation", "text", "expected"),
    [
        *((str, text, text) for text in ("2028", "1.10", "1E3", "-0", LONG, "true", "false")),
        (str | None, "7", "7"),
        (str | None, "null", None),
        (str | list[str], "7", "7"),
        (list[str], '[1.0, true, "a"]', ["1.0", "true", "a"]),
        (tuple[str, ...], "[1, 2]", ("1", "2")),
        (tuple[str, int, Decimal], "[1, 2, 3.0]", ("1", 2, Decimal("3.0"))),
        (dict[str, str], '{"a": 1.50}', {"a": "1.50"}),
        (PlainDatabase, '{"host": 10, "port": 1}', PlainDatabase("10", 1)),
        (Path, "2028", Path("2028")),
        (Version, "1.10", Version.NEW),
        (Literal["1", "2"], "2", "2"),
        # An alternative that takes the value as it is has precedence.
        (Literal["1", 1], "1", 1),
        (str | int, "7", 7),
        (str | int, "7.5", "7.5"),
        (str | float, "7.50", 7.5),
        (str | bool, "true", True),
        (str | bool, "7", "7"),
        *((Decimal, text, Decimal(text)) for text in ("12.50", LONG, "1E+400", "7")),
        (Decimal | None, "12.50", Decimal("12.50")),
        (list[Decimal], "[12.50]", [Decimal("12.50")]),
        (list[Decimal], '"[12.50]"', [Decimal("12.50")]),
        (dict[str, Decimal], f'{{"a": {LONG}}}', {"a": Decimal(LONG)}),
        (float, "12.50", 12.5),
        (timedelta, "1.5", timedelta(seconds=1.5)),
        (Any, '{"a": [1.50, 2, true]}', {"a": [1.5, 2, True]}),
        (list, "[1.50]", [1.5]),
    ],
)
def test_a_number_or_boolean_is_read_as_the_type_of_its_field(
    form: str, annotation: Any, text: str, expected: object
) -> None:
    assert repr(read_field(form, annotation, text)) == repr(expected)


def test_a_union_with_decimal_loses_no_digit() -> None:
    for text, expected in (("7", 7), ("7.00", Decimal("7.00"))):
        assert repr(read_field("model", int | Decimal, text)) == repr(expected)


def test_a_secret_can_consist_of_digits() -> None:
    assert read_field("model", SecretStr, "123456").get_secret_value() == "123456"


@pytest.mark.parametrize("form", ["dataclass", "model"])
@pytest.mark.parametrize(
    ("annotation", "text"), [(str, "null"), (str, "[1]"), (Decimal, "true"), (Version, "1.100")]
)
def test_other_values_remain_invalid(form: str, annotation: Any, text: str) -> None:
    with pytest.raises(TypeMismatch) as caught:
        read_field(form, annotation, text)
    assert caught.value.key == "app/x"


def test_numbers_are_plain_without_a_field() -> None:
    class Open(BaseSettings, extra="allow"):
        pass

    items = stored(x="[1.50, 2]")
    assert repr(value_of(items, None)) == "{'x': [1.5, 2]}"
    assert repr(from_source(Open, items).x) == "[1.5, 2]"


def test_the_exact_name_wins_with_one_warning() -> None:
    checked = check(AsDataclass, imported("DEBUG=1\ndebug=0\nDB/PORT=1\ndb/host=a"))
    assert checked.value == AsDataclass(PlainDatabase("a", 1), debug=False)
    assert checked.warnings == ["DEBUG is ignored, because debug names the same field"]


@pytest.mark.parametrize("kind", [AsDataclass, AsModel])
@pytest.mark.parametrize("name", ["DB__PORT", "DB/PORT", "Hosts"])
def test_an_error_names_the_key_as_it_is_stored(kind: Any, name: str) -> None:
    with pytest.raises(TypeMismatch) as caught:
        value_of(imported(f"DB/HOST=a\n{name}=[oops"), kind)
    assert caught.value.key == f"app/{name}"


def test_names_and_text_are_unchanged_without_a_type() -> None:
    assert value_of(imported("DB__HOST=[1]"), None) == {"DB__HOST": "[1]"}


def test_an_empty_section_can_be_filled_in() -> None:
    items = imported("cache:", "yaml") + imported("cache: {size: 7}", "yaml", flatten=True)
    assert value_of(items, None) == {"cache": {"size": 7}}


SECTIONS = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text("ab/: no"),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.text("aA/.", max_size=3), inner),
    max_leaves=8,
)


@given(st.dictionaries(st.text("aA.", min_size=1, max_size=2), SECTIONS), st.booleans())
def test_yaml_is_read_as_by_pyyaml(settings: dict[str, Any], flatten: bool) -> None:
    text = yaml.safe_dump(settings)
    assert value_of(imported(text, "yaml", flatten=flatten), None) == yaml.safe_load(text)


@pytest.mark.parametrize("flatten", [False, True])
def test_toml_is_read_as_by_tomllib(flatten: bool) -> None:
    class Release(BaseModel):
        day: date
        at: datetime
        routes: dict[str, str]
        servers: list[Database]

    text = """
        day = 2026-01-02
        at = 2026-01-02T03:04:05+01:00
        routes = { "/" = "home", "/api/" = "api" }
        [[servers]]
        pool.max_size = 0x10
    """
    found = value_of(imported(text, "toml", flatten=flatten), Release)
    assert found == Release(**tomllib.loads(text))
