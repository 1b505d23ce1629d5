"""Derive from the settings model what the Helm chart needs to check a node's settings.

A JSON schema cannot compare ``10Mi`` with a maximum, and does not see ``extraEnv``. The schema
therefore checks only the names and YAML types in ``config``, and the range of plain numbers.
``templates/_settings.tpl`` checks the text that a node would get, with the rules from this module.
Patterns must be valid in Go.
"""

from collections.abc import Mapping
from typing import Any

from kvorum.settings import model
from kvorum.settings.load import KEPT_IF_EMPTY, UNPARSED
from kvorum.settings.model import FIELDS, UNIT, Settings
from kvorum.util.sizes import UNITS_MS, parse_size

type Rule = dict[str, Any]
"""The checks of one setting. All keys are optional.

========================  ==========================================================================
pattern, excluded         the text must match the first, and must not match the second
expected                  what the patterns ask for, in words
isList                    the patterns apply to each item of a comma-separated list
kind                      for a whole number: count, bytes, ms or s
minimum, maximum          the range of that number
default                   the default, which conflicts between settings depend on
falseMeans                the text for YAML's false, which is also how YAML reads an unquoted off
isKeptIfEmpty             an empty value does not count as unset
isOptional                a node starts with an invalid value, and ignores it
========================  ==========================================================================
"""

SET_BY_CHART = (
    "SELF_ID",
    "RESTORE_REQUEST_FILE",
    "RESTORE_PORT",
    "SELF_ADDRESS",
    "OTHER_NODES",
    "REST_ADDRESS",
    "LISTEN_ADDRESS",
    "DATA_DIR",
    "READ_REPLICA",
)
"""Variables that the chart sets.

The schema accepts them so that the chart can explain the error.
"""

# --- Text that a function validates ----------------------------------------------------------

_LABEL = "[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?"
_HOST = rf"{_LABEL}(\.{_LABEL})*\.?"
_IPV6 = r"\[[0-9a-f]{0,4}(:[0-9a-f]{0,4}){2,8}(\.[0-9]+){0,3}(%[^\]]+)?\]"
_PORT = "([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])"
_ADDRESS = rf"(?i)^\s*({_HOST}|{_IPV6}):{_PORT}\s*$"
_URL_HOST = rf"https?://([^/?#]*@)?({_IPV6}|[^/?#:@\[\]]+)"
_ALIAS_LABEL = r"([a-z0-9_]|\{\})(([a-z0-9_-]|\{\}){0,61}([a-z0-9_]|\{\}))?"

_FORMS: list[tuple[object, Rule]] = [
    (model.OptionalAddress, {"pattern": _ADDRESS, "expected": "a host and a port"}),
    (
        model.OptionalPeerAddress,
        {
            "pattern": _ADDRESS,
            "excluded": r"^\s*(0\.0\.0\.0|\[[0:]+\]):",
            "expected": "a host that others can reach, and a port",
        },
    ),
    (
        model.AliasPattern,
        {
            "pattern": rf"(?i)^{_ALIAS_LABEL}(\.{_ALIAS_LABEL})*\.{{0,2}}$",
            "excluded": "^[^{]*$",
            "expected": "a host name that contains {}",
        },
    ),
    (
        model.OptionalUrl,
        {
            "pattern": rf"(?i)^\s*{_URL_HOST}(:[^/?#@]*)?(/[^?#]*)?\??#?\s*$",
            "expected": "an http:// or https:// URL without a query",
        },
    ),
    (model.HttpsUrl, {"pattern": r"^https://[^\s/@]+(/\S*)?$", "expected": "an https:// URL"}),
    (
        model.HostNames,
        {
            "isList": True,
            "pattern": rf"(?i)^(\*|{_HOST}\.?)$",
            "expected": "a comma-separated list of host names without ports, or *",
        },
    ),
    (
        model.Origins,
        {
            "isList": True,
            "pattern": rf"(?i)^{_URL_HOST}(:0*{_PORT}?)?/*\??(#.*)?$",
            "expected": "a comma-separated list of origins such as https://kv.example",
        },
    ),
]
"""The patterns that stand in for the model's validators. None rejects what its validator takes."""

_PATH: Rule = {
    "excluded": UNPARSED.pattern,
    "expected": "a path without quotes, a comment or surrounding spaces",
}
_TRUE = "true|t|yes|y|on|1"
_FALSE = "false|f|no|n|off|0"
"""The words that pydantic reads as booleans, in any case."""

# --- Rules -----------------------------------------------------------------------------------


def rules() -> dict[str, object]:
    """Return the contents of the chart's ``files/settings.json``."""
    size_units = [""]
    for prefix in "kmgt":
        size_units += [prefix, f"{prefix}i"]
    settings = {}
    for name, field in _fields().items():
        if name not in SET_BY_CHART:
            settings[name] = _rule(name, field)
    return {
        "comment": "Generated from the settings model by `make generate`. Do not edit.",
        "truePattern": f"(?i)^({_TRUE})$",
        "unitsBytes": {unit: parse_size(f"1{unit}b") for unit in size_units},
        "unitsMs": UNITS_MS,
        "settings": settings,
    }


def _fields() -> dict[str, Mapping[str, Any]]:
    return dict(Settings.model_json_schema()["properties"])


def _rule(name: str, field: Mapping[str, Any]) -> Rule:
    rule = _form(name, field)
    if name.startswith("OTEL_"):
        rule["isOptional"] = True
    elif name in KEPT_IF_EMPTY and "minLength" in field:
        rule["isKeptIfEmpty"] = True
    return rule


def _form(name: str, field: Mapping[str, Any]) -> Rule:
    match field:
        case {"enum": [*choices]}:
            return _choice(name, choices)
        case {"type": "boolean"}:
            pattern = f"(?i)^({_TRUE}|{_FALSE})$"
            return {"pattern": pattern, "expected": "true or false", "falseMeans": "false"}
        case {"type": "integer"}:
            unit = UNIT.search(name.lower())
            bounds = {key: field[key] for key in ("minimum", "maximum", "default")}
            return {"kind": unit[1] if unit else "count", **bounds}
        case {"type": "number"}:
            pattern = r"(?i)^\s*\+?([0-9][0-9_]*\.?[0-9]*|\.[0-9]+)(e[+-]?[0-9]+)?\s*$"
            return {"pattern": pattern, "expected": "a number that is not negative"}
    return _text(name, field)


def _text(name: str, field: Mapping[str, Any]) -> Rule:
    declared = Settings.__annotations__[name.lower()]
    match field:
        case {"pattern": pattern}:
            return {"pattern": pattern, "expected": f"a match of {pattern}"}
        case {"maxLength": length}:
            pattern = f"(?s)^.{{0,{length}}}$"
            return {"pattern": pattern, "expected": f"at most {length} characters long"}
        case {"minLength": 1}:
            expected = "at least one character long"
            return {"excluded": "^$", "expected": expected, "default": field["default"]}
    if declared == model.OptionalPath or name == "AUDIT_LOG":
        return dict(_PATH)
    for annotation, form in _FORMS:
        if declared == annotation:
            return dict(form)
    assert declared is str or name.startswith("OTEL_"), f"add the validator of {name} to _FORMS"
    return {}


def _choice(name: str, choices: list[str]) -> Rule:
    words = "|".join([*choices, "warn"] if name == "LOG_LEVEL" else choices)
    rule: Rule = {"pattern": f"(?i)^({words})$", "expected": f"one of {', '.join(choices)}"}
    if "off" in choices:
        rule["falseMeans"] = "off"
    return rule


# --- The values schema -----------------------------------------------------------------------


def config_schema() -> dict[str, object]:
    """Return the JSON Schema of each variable in ``config``."""
    return {
        name: {"description": FIELDS[name].description} | _constraints(name, field)
        for name, field in _fields().items()
    }


def _constraints(name: str, field: Mapping[str, Any]) -> dict[str, object]:
    if name in SET_BY_CHART:
        return {}
    match field:
        case {"enum": [*choices]}:
            booleans = ["boolean"] if "off" in choices else []
            return {"type": ["string", *booleans, "null"], "examples": choices}
        case {"type": "boolean"}:
            return {"type": ["boolean", "integer", "string", "null"]}
        case {"type": "integer" | "number" as number, "minimum": low, "maximum": high}:
            return {"type": [number, "string", "null"], "minimum": low, "maximum": high}
    if Settings.__annotations__[name.lower()] is str and not name.startswith("OTEL_"):
        return {"type": ["string", "integer", "null"]}  # A zone, for example, may be named 1.
    return {"type": ["string", "null"]}
