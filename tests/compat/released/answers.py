"""Query everything that a node stores."""

from typing import Any

from tests.support.processes.nodes import NodeProcess


def answers(node: NodeProcess) -> dict[str, Any]:
    """Query everything that the node stores, in the layout of ``expected.json.xz``."""
    return {
        "command": ask(node, "/command/release-1"),
        "histories": histories(node),
        "info": ask(node, "/cluster/info"),
        "keys": list(all_keys(node).values()),
        "leases": ask(node, "/leases"),
        "locks": ask(node, "/locks/job"),
        "members": ask(node, "/cluster/members"),
    }


def histories(node: NodeProcess) -> dict[str, Any]:
    """Return each declaration with its changes, and the store's changes, without their ages."""

    def changes(prefix: str) -> list[Any]:
        items = ask(node, f"/history/changes?prefix={prefix}&limit=1000")["items"]
        omitted = ("age", "unchanged")  # The records of level 10 are older than that field.
        return [
            {name: item[name] for name in item if not name.startswith(omitted)} for item in items
        ]

    declared = ask(node, "/retention")["items"]
    prefixes = ["", *(each["prefix"] for each in declared)]
    if ask(node, "/keys?prefix=team-")["items"]:  # Only their folders' histories have these.
        prefixes += ["team-a/", "team-b/"]
    return {
        "retention": [
            {name: item[name] for name in item if name != "isShort"} for item in declared
        ],
        "changes": {prefix: changes(prefix) for prefix in prefixes},
    }


def ask(node: NodeProcess, path: str) -> Any:
    response = node.request("GET", path)
    assert response.status_code == 200, response.text
    return response.json()


def all_keys(node: NodeProcess) -> dict[str, Any]:
    """Return all items by key."""
    page = ask(node, "/keys?limit=100")
    items = page["items"]
    while page["more"]:
        page = ask(node, f"/keys?cursor={page['cursor']}")
        items += page["items"]
    return {item["key"]: item for item in items}


def level(node: NodeProcess) -> int:
    """Return the node's current format level."""
    found: int = ask(node, "/cluster/info")["store"]["formatLevel"]
    return found
