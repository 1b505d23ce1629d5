"""Label matchers for the key-value routes, derived from the OpenAPI document.

A write is an operation on keys whose outcome can be unknown (504). A key-value route is one that
has a write. The other routes on keys scan the history or the whole store, and may be slow.
"""

import json
import re
from collections.abc import Iterable

from tools.generated_files import ROOT

_PATHS = json.loads((ROOT / "api" / "swagger.json").read_text(encoding="utf-8"))["paths"]
_WRITES = [
    (route, method.upper())
    for route, operations in _PATHS.items()
    for method, operation in operations.items()
    if "keys" in operation["tags"] and "504" in operation["responses"]
]


def _one_of(label: str, values: Iterable[str]) -> str:
    return f'{label}=~"{"|".join(sorted(set(values)))}"'


KEYS = _one_of("route", (route for route, _ in _WRITES))
"""The key-value routes, which neither stream nor wait for a lock."""
WRITES = f"{_one_of('method', (method for _, method in _WRITES))}, {KEYS}"
READS = f'method=~"GET|HEAD", {KEYS}'


def with_current_routes(rules: str) -> str:
    """Return the text of the alert rules, with ``KEYS`` in place of every list of routes."""
    return re.sub(r'route=~"[^"]*"', lambda _: KEYS, rules)
