"""Generate the chart README's values table and the ``config`` section of the values schema.

The table comes from the ``# --`` comments in values.yaml, and the schema from the service's
settings model. With --check, nothing is written and outdated files are reported.

Usage: python -m tools.generate_chart_docs [--check]
"""

import json
import re
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

import yaml

from kvorum.settings.model import FIELDS, UNIT, Settings
from tools.generated_files import ROOT, bring_up_to_date

CHART = ROOT / "deploy" / "helm" / "kvorum"
BEGIN, END = "<!-- values: begin -->", "<!-- values: end -->"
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

_KEY = re.compile(r"(?P<indent> *)(?P<key>[A-Za-z0-9_]+):(?: |$)")
_COMMENT = re.compile(r" *# (?P<first>-- )?(?P<text>.*)")

KeyPath = tuple[str, ...]


class Value(NamedTuple):
    """The path and description of a documented chart value."""

    path: KeyPath
    meaning: str


def documented(text: str) -> Iterator[Value]:
    """Yield the values in values.yaml that are preceded by a ``# --`` comment, in order."""
    indents: list[tuple[int, str]] = []
    words: list[str] = []
    for line in text.splitlines():
        if comment := _COMMENT.fullmatch(line):
            if comment["first"]:
                words = [comment["text"]]
            elif words:
                words.append(comment["text"])
            continue
        if key := _KEY.match(line):
            depth = len(key["indent"])
            indents = [outer for outer in indents if outer[0] < depth] + [(depth, key["key"])]
            if words:
                yield Value(tuple(name for _, name in indents), " ".join(words))
        words = []


def default(values: Mapping[str, object], path: KeyPath) -> object:
    """Return the default of the value at ``path``."""
    value: object = values
    for key in path:
        assert isinstance(value, Mapping), f"{'.'.join(path)} is not in the values"
        value = value[key]
    return value


def table(text: str) -> str:
    """Render the documented values as a Markdown table."""
    values = yaml.safe_load(text)
    rows = ["| value | default | meaning |", "|---|---|---|"]
    for path, meaning in documented(text):
        default_json = json.dumps(default(values, path), ensure_ascii=False)
        rows.append(f"| `{'.'.join(path)}` | `{_escape(default_json)}` | {_escape(meaning)} |")
    return "\n".join(rows)


def _escape(cell: str) -> str:
    return cell.replace("|", "\\|")


def readme(current: str, values: str) -> str:
    """Return the README with the table between its two markers replaced."""
    before, begin, rest = current.partition(BEGIN)
    _, end, after = rest.partition(END)
    assert begin, f"{BEGIN} is not in the README"
    assert end, f"{END} is not in the README"
    return f"{before}{BEGIN}\n\n{table(values)}\n\n{END}{after}"


def schema(current: str) -> str:
    """Return the values schema with ``config`` updated from the service's settings."""
    document = json.loads(current)
    document["properties"]["config"]["properties"] = settings_schema()
    return json.dumps(document, indent=2, ensure_ascii=False) + "\n"


_NUMBER = r"([0-9]+\.?[0-9]*|\.[0-9]+) *"
_SIZE = f"^{_NUMBER}([kmgtKMGT][iI]?[bB]?|[bB])$"
_DURATION = f"^({_NUMBER}(ms|s|min|m|h|d|w|y) *)+$"


def settings_schema() -> dict[str, object]:
    """Return the JSON Schema of each variable. Numbers may also be written as strings."""
    return {
        name: {"description": FIELDS[name].description} | _constraints(name, field)
        for name, field in Settings.model_json_schema()["properties"].items()
    }


def _constraints(variable: str, field: Mapping[str, object]) -> dict[str, object]:
    if variable in SET_BY_CHART:
        return {}
    keywords = ("minimum", "maximum", "minLength", "maxLength", "pattern")
    bounds = {name: field[name] for name in keywords if name in field}
    match field:
        case {"enum": [*choices]}:
            return {"enum": [*choices, None]}
        case {"type": "boolean"}:
            return {"enum": [True, False, "true", "false", None]}
        case {"type": "integer"}:
            pattern = "^[0-9]+$"
            if unit := UNIT.search(variable.lower()):
                pattern += "|" + (_SIZE if unit[1] == "bytes" else _DURATION)
            return {"type": ["integer", "string", "null"], **bounds, "pattern": pattern}
        case {"type": "number"}:
            decimal = r"^[0-9]*\.?[0-9]+$"
            return {"type": ["number", "string", "null"], **bounds, "pattern": decimal}
        case _:
            return {"type": ["string", "null"], **bounds}


def render() -> dict[Path, str]:
    """Return the contents of each generated file. The output is deterministic."""
    readme_file = CHART / "README.md"
    schema_file = CHART / "values.schema.json"
    values = (CHART / "values.yaml").read_text(encoding="utf-8")
    return {
        readme_file: readme(readme_file.read_text(encoding="utf-8"), values),
        schema_file: schema(schema_file.read_text(encoding="utf-8")),
    }


if __name__ == "__main__":
    sys.exit(bring_up_to_date(render(), sys.argv[1:]))
