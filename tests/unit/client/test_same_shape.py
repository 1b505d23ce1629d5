"""The sync and async clients have the same methods and parameters."""

import inspect
import re
from typing import Any

import pytest

from kvorum.client import AsyncClient, Client
from tools.generate_client import CLIENT, MODULES, derived

INTERNAL = {"run", "open", "follow", "each", "adopt", "disown", "finish", "run_or_undo", "settled"}
"""Methods for the client's own components, which are not part of its public API."""


def public(kind: type) -> set[str]:
    return {name for name in dir(kind) if not name.startswith("_")}


def test_same_names_and_parameters() -> None:
    """The objects that the clients return are generated, and need no such check."""
    assert public(Client) == public(AsyncClient)
    for name in public(Client) - INTERNAL | {"__init__"}:
        ours, theirs = (inspect.getattr_static(kind, name) for kind in (Client, AsyncClient))
        assert type(ours) is type(theirs), name
        if inspect.isfunction(ours):
            assert parameters(ours) == parameters(theirs), name
            derived_doc = re.sub(r"\b(async|await) ", "", theirs.__doc__ or "")
            assert (ours.__doc__ or "") == derived_doc or name in ("__init__", "close"), name


def parameters(function: Any) -> list[tuple[str, Any, Any]]:
    found = inspect.signature(function).parameters.values()
    return [(one.name, one.kind, one.default) for one in found]


@pytest.mark.parametrize("module", MODULES)
def test_what_is_derived_is_up_to_date(module: str) -> None:
    path = CLIENT / "sync" / f"{module}.py"
    assert path.read_text(encoding="utf-8") == derived(module), "run `make generate`"
