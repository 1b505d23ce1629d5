"""Finds the node's container and its environment in rendered manifests."""

from typing import Any

from tests.deploy.chart.helm import Manifest, one


def node(manifests: list[Manifest]) -> dict[str, Any]:
    container = one(manifests, "StatefulSet")["spec"]["template"]["spec"]["containers"][0]
    assert isinstance(container, dict)
    return container


def environment(container: dict[str, Any]) -> dict[str, Any]:
    return {entry["name"]: entry.get("value", entry.get("valueFrom")) for entry in container["env"]}
