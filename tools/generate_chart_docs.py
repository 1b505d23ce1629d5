"""Generate the chart README's values table, and the chart's checks of node settings.

The table comes from the ``# --`` comments in values.yaml. The ``config`` section of the values
schema and files/settings.json come from the service's settings model. With --check, nothing is
written and outdated files are reported.

Usage: python -m tools.generate_chart_docs [--check]
"""

import json
import re
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

import yaml

from tools.chart_settings import config_schema, rules
from tools.generated_files import ROOT, bring_up_to_date

CHART = ROOT / "deploy" / "helm" / "kvorum"
BEGIN, END = "<!-- values: begin -->", "<!-- values: end -->"

_KEY = re.compile(r"(?P<indent> *)(?P<key>[A-Za-z0-9_]+):(?: |$)")
_COMMENT = re.compile(r" *# (?P<first>-- )?(?P<text>.*)")

type KeyPath = tuple[str, ...]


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
    document["properties"]["config"]["properties"] = config_schema()
    return json.dumps(document, indent=2, ensure_ascii=False) + "\n"


def render() -> dict[Path, str]:
    """Return the contents of each generated file. The output is deterministic."""
    readme_file = CHART / "README.md"
    schema_file = CHART / "values.schema.json"
    values = (CHART / "values.yaml").read_text(encoding="utf-8")
    return {
        readme_file: readme(readme_file.read_text(encoding="utf-8"), values),
        schema_file: schema(schema_file.read_text(encoding="utf-8")),
        CHART / "files" / "settings.json": json.dumps(rules(), indent=2) + "\n",
    }


if __name__ == "__main__":
    sys.exit(bring_up_to_date(render(), sys.argv[1:]))
