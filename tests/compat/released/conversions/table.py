"""What a settings field of each type gets from each stored value.

Each form has one file, with a row for each type and a column for each value. They are a record
of released behaviour, and are never written again.
"""

import csv
import json
from dataclasses import dataclass, field, make_dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import IntEnum, StrEnum
from ipaddress import IPv4Address
from pathlib import Path, PurePosixPath
from typing import Annotated, Any, Literal
from uuid import UUID

import attrs
from pydantic import (
    BeforeValidator,
    Field,
    Json,
    PlainValidator,
    SecretStr,
    StrictInt,
    ValidationError,
    WrapValidator,
    create_model,
)
from pydantic_settings import BaseSettings

from kvorum.client.model import KeyValue
from tests.support.client.settings_types import check, from_source

HERE = Path(__file__).parent
REJECTED = "-"
IGNORED = "(default)"

Table = dict[tuple[str, str], str]
"""The result for each type and value."""


class Version(StrEnum):
    OLD = "1.1"
    NEW = "1.10"


class Level(IntEnum):
    LOW = 1
    HIGH = 7


@dataclass
class Server:
    host: str
    port: int = 80


def split(value: object) -> object:
    return value.split(",") if isinstance(value, str) else value


def name_true(value: object) -> object:
    return "require" if value is True else value


TYPES = {
    "str": str,
    "int": int,
    "float": float,
    "bool": bool,
    "bytes": bytes,
    "Decimal": Decimal,
    "Path": PurePosixPath,
    "UUID": UUID,
    "date": date,
    "datetime": datetime,
    "timedelta": timedelta,
    "StrEnum": Version,
    "IntEnum": Level,
    "Literal['a', '1.10']": Literal["a", "1.10"],
    "Literal[1, '7']": Literal[1, "7"],
    "Any": Any,
    "str | None": str | None,
    "int | None": int | None,
    "int | str": int | str,
    "float | str": float | str,
    "bool | str": bool | str,
    "int | float": int | float,
    "str | list[str]": str | list[str],
    "list[str]": list[str],
    "list[int]": list[int],
    "tuple[str, int]": tuple[str, int],
    "frozenset[int]": frozenset[int],
    "dict[str, str]": dict[str, str],
    "dict[str, Decimal]": dict[str, Decimal],
    "dataclass": Server,
}

PYDANTIC_TYPES = TYPES | {
    "SecretStr": SecretStr,
    "IPv4Address": IPv4Address,
    "int | Decimal": int | Decimal,
    "StrictInt": StrictInt,
    "int above 5 | str": Annotated[int, Field(gt=5)] | str,
    "Json[int]": Json[int],
    "str that coerces numbers": Annotated[str, Field(coerce_numbers_to_str=True)],
    "str, stripped before": Annotated[str, BeforeValidator(str.strip)],
    "str, True named before": Annotated[str, BeforeValidator(name_true)],
    "list[int], split before": Annotated[list[int], BeforeValidator(split)],
}


def seconds(text: str) -> int:
    return int(text.removesuffix("s"))


def split_text(text: str) -> list[str]:
    return text.split(",")


def is_on(text: str) -> bool:
    return text.lower() in ("1", "true", "yes")


TEXT_VALIDATORS = {
    "int, seconds before": Annotated[int, BeforeValidator(seconds)],
    "int | None, seconds before": Annotated[int, BeforeValidator(seconds)] | None,
    "timedelta, seconds before": Annotated[timedelta, BeforeValidator(seconds)],
    "list[int], seconds before each": list[Annotated[int, BeforeValidator(seconds)]],
    "float, stripped before": Annotated[float, BeforeValidator(str.strip)],
    "bool, is_on before": Annotated[bool, BeforeValidator(is_on)],
    "list[str], split_text before": Annotated[list[str], BeforeValidator(split_text)],
    "int, seconds plain": Annotated[int, PlainValidator(seconds)],
    "int, stripped wrap": Annotated[int, WrapValidator(lambda text, then: then(text.strip()))],
}
"""Validators that were written for environment variables, and raise on anything but text."""

CONVERTERS = {
    "str, str.upper": (str, str.upper),
    "int, at most 5": (int, lambda number: min(number, 5)),
    "int, seconds": (int, seconds),
    "bool, is_on": (bool, is_on),
    "list[str], split_text": (list[str], split_text),
    "list[str] | None, split_text": (list[str] | None, split_text),
    "tuple[str, ...], tuple": (tuple[str, ...], tuple),
    "dict[str, str], json.loads": (dict[str, str], json.loads),
    "dataclass, json.loads": (Server, json.loads),
}

RAW = "raw "
VALUES = (
    *("0", "1", "7", "-0", "1.0", "1.10", "1E3", "12345678901234567890", "true", "false", "null"),
    *('""', '"a"', '"7"', '"1.10"', '"yes"', r'"false\n"', '"1,2"', '"YWJj"', '"10.0.0.5"'),
    *('"2027-01-02"', '"2027-01-02T03:04:05Z"', '"PT5M"', '"12345678123456781234567812345678"'),
    *('"[1, 2]"', "[]", "[1.10, 2]", '["a", "7"]', '{"host": 1.10}', '{"HOST": "a", "port": "7"}'),
    *(f"{RAW}7", f"{RAW}a"),
)
"""JSON as ``kvorum put`` stores it, and binary values as etcd's clients store them."""

FORMS = {
    "dataclass": TYPES,
    "model": PYDANTIC_TYPES,
    "model-that-coerces-numbers": TYPES | {"SecretStr": SecretStr},
    "settings-source": PYDANTIC_TYPES,
    "settings-source-with-text-validator": TEXT_VALIDATORS,
    "attrs-with-converter": CONVERTERS,
    "dataclass-without-init": TYPES,
}


def item_of(value: str) -> KeyValue:
    if value.startswith(RAW):
        raw = value.removeprefix(RAW).encode()
        return KeyValue("app/x", raw, 1, 1, 1, content_type="application/octet-stream")
    return KeyValue("app/x", value.encode(), 1, 1, 1)


def shown(value: object) -> str:
    """Format a result in the same way on every version of Python and pydantic."""
    if value is IGNORED:
        return IGNORED
    if isinstance(value, SecretStr):
        return f"SecretStr({value.get_secret_value()!r})"
    if isinstance(value, date | timedelta):
        return f"{type(value).__name__}({value})"
    if isinstance(value, frozenset):
        return f"frozenset({sorted(value)})"
    return repr(value)


def mirrored(kind: type, value: str) -> str:
    checked = check(kind, [item_of(value)])
    return REJECTED if checked.error else shown(checked.value.x)


def constructed(kind: type, value: str) -> str:
    try:
        return shown(from_source(kind, [item_of(value)]).x)
    except ValidationError, TypeError, AttributeError:  # A validator raises the last two.
        return REJECTED


def row_of(form: str, annotation: Any) -> list[str]:
    if form.startswith("settings-source"):
        kind = create_model("Settings", __base__=BaseSettings, x=annotation)
        return [constructed(kind, value) for value in VALUES]
    if form == "dataclass":
        kind = make_dataclass("Settings", [("x", annotation)])
    elif form == "dataclass-without-init":
        kind = make_dataclass("Settings", [("x", annotation, field(default=IGNORED, init=False))])
    elif form == "attrs-with-converter":
        field_type, converter = annotation
        members = {"__annotations__": {"x": field_type}, "x": attrs.field(converter=converter)}
        kind = attrs.define(type("Settings", (), members))
    else:
        config = {"coerce_numbers_to_str": form == "model-that-coerces-numbers"}
        kind = create_model("Settings", __config__=config, x=annotation)
    return [mirrored(kind, value) for value in VALUES]


def results(form: str) -> Table:
    return {
        (name, value): result
        for name, annotation in FORMS[form].items()
        for value, result in zip(VALUES, row_of(form, annotation), strict=True)
    }


class Tabs(csv.excel_tab):
    lineterminator = "\n"
    quoting = csv.QUOTE_NONE
    quotechar = None


def recorded(form: str) -> Table:
    with (HERE / f"{form}.tsv").open(newline="") as file:
        header, *rows = csv.reader(file, Tabs)
    return {
        (name, value): result
        for name, *cells in rows
        for value, result in zip(header[1:], cells, strict=True)
    }
