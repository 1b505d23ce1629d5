"""The sync and async clients have the same methods and parameters."""

import inspect
import re
from typing import Any

from kvorum.client import AsyncClient, Client
from tools.generate_client import CLIENT


def public(kind: object) -> set[str]:
    return {name for name in dir(kind) if not name.startswith("_")}


def test_same_names_and_parameters() -> None:
    """The objects that the clients return are generated, and need no such check."""
    assert public(Client) == public(AsyncClient)
    for name in public(Client) | {"__init__"}:
        ours, theirs = (inspect.getattr_static(kind, name) for kind in (Client, AsyncClient))
        assert type(ours) is type(theirs), name
        if inspect.isfunction(ours):
            assert parameters(ours) == parameters(theirs), name
            derived_doc = re.sub(r"\b(async|await) ", "", theirs.__doc__ or "")
            assert (ours.__doc__ or "") == derived_doc or name in ("__init__", "close"), name


def test_completion_shows_only_documented_names() -> None:
    reference = (CLIENT.parents[2] / "docs/reference/python-api.md").read_text(encoding="utf-8")
    attributes = {"leases", "locks", "elections", "cluster", "users", "retention"}
    for kind in (Client, AsyncClient):
        client = kind()
        assert public(client) == public(kind) | attributes
        assert public(kind) <= set(re.findall(r"^(?:def |- `)(\w+)", reference, re.MULTILINE))


def parameters(function: Any) -> list[tuple[str, Any, Any]]:
    found = inspect.signature(function).parameters.values()
    return [(one.name, one.kind, one.default) for one in found]
