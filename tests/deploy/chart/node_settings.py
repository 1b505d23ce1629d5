"""Loads a node's settings from rendered manifests."""

from tests.deploy.chart.containers import node
from tests.deploy.chart.helm import Manifest, one


def settings(manifests: list[Manifest]) -> dict[str, str]:
    name = node(manifests)["envFrom"][0]["configMapRef"]["name"]
    data = one(manifests, "ConfigMap", name)["data"]
    assert isinstance(data, dict)
    return data
