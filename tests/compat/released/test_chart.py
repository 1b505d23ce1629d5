"""The last release's chart can be upgraded with the values that it was installed with."""

import shutil
from base64 import b64encode
from pathlib import Path
from typing import Any

import pytest

from tests.compat.released.kept import unpack_documents
from tests.deploy.chart.helm import (
    CHART,
    NAMESPACE,
    Manifest,
    helm,
    manifests,
    one,
    template,
)
from tests.deploy.chart.live_releases import live

pytestmark = pytest.mark.deploy

IMMUTABLE = ("podManagementPolicy", "selector", "serviceName", "volumeClaimTemplates")
"""The StatefulSet fields that Kubernetes does not allow an upgrade to change."""


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> Path:
    tree = unpack_documents(tmp_path_factory.mktemp("chart"))
    return tree / "deploy" / "helm" / "kvorum"


def render(chart: Path, values: Path) -> dict[str, Manifest]:
    """Render a chart. Hooks keep their released names only without a suffix."""
    options = [f"--namespace={NAMESPACE}", f"--values={values}", "--set=hookSuffix="]
    text = helm("template", "prod", str(chart), *options)
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in manifests(text)}


@pytest.mark.parametrize("name", ["even", "full", "single", "volume-backup"])
def test_an_upgrade_finds_everything_where_it_was(released: Path, name: str) -> None:
    values = released / "ci" / f"{name}-values.yaml"
    then, now = render(released, values), render(CHART, values)
    own = {kind for kind, each in then.items() if each["metadata"]["namespace"] == NAMESPACE}
    assert own <= now.keys(), "what is in a namespace for monitoring may be recreated"
    for kind, manifest in then.items():
        spec: Any = manifest.get("spec", {})
        if kind.startswith("StatefulSet/"):
            for field in IMMUTABLE:
                assert now[kind]["spec"].get(field) == spec.get(field), field
            assert _environment(manifest).items() <= _environment(now[kind]).items()
        if kind.startswith("Service/"):
            assert now[kind]["spec"]["selector"] == spec["selector"]
            assert _ports(manifest) <= _ports(now[kind])


@pytest.fixture(scope="module")
def reusing(released: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the chart with the old defaults, which `helm upgrade --reuse-values` gives it."""
    chart = shutil.copytree(CHART, tmp_path_factory.mktemp("reusing") / "kvorum")
    shutil.copy(released / "values.yaml", chart)
    return chart


def running(released: Path, values: dict[str, object]) -> Manifest:
    """Return the settings of an installed release."""
    return one(manifests(template(values, chart=released)), "ConfigMap", "prod-kvorum")


@pytest.mark.parametrize("values", [{}, {"auth.enabled": False}, {"tls.mode": "generated"}])
def test_a_release_is_upgraded_in_one_step(
    released: Path, reusing: Path, values: dict[str, object]
) -> None:
    settings = running(released, values)
    reused, reset = (live(values, settings, chart=chart) for chart in (reusing, CHART))

    assert one(reused, "ConfigMap", "prod-kvorum") == one(reset, "ConfigMap", "prod-kvorum")


def test_the_secrets_that_chart_0_14_rendered_are_kept(released: Path, reusing: Path) -> None:
    """Helm owns them through all upgrades, and cannot roll back from a revision without them."""
    values = {"tls.mode": "generated", "tls.peers": "required"}
    names = ("prod-kvorum-users", "prod-kvorum-tls")
    upgraded = live(values, *map(_owned_secret, names), chart=released)
    settings = one(upgraded, "ConfigMap", "prod-kvorum")
    secrets = [one(upgraded, "Secret", name) for name in names]

    for chart in (reusing, CHART):
        found = live(values, settings, *secrets, chart=chart)
        for name in names:
            kept, first = one(found, "Secret", name), _owned_secret(name)
            assert (kept["type"], kept["data"]) == (first["type"], first["data"])
            assert kept["metadata"]["annotations"] == {"helm.sh/resource-policy": "keep"}
            assert f"'secretName': '{name}'" in str(one(found, "StatefulSet"))


def _owned_secret(name: str) -> Manifest:
    labels = {"app.kubernetes.io/instance": "prod"}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": NAMESPACE, "labels": labels},
        "type": "Opaque",
        "data": {"root": b64encode(name.encode()).decode()},
    }


def _environment(manifest: Manifest) -> dict[str, Any]:
    """Return the node's environment, whose addresses and names its data directory also stores."""
    (container, *_) = manifest["spec"]["template"]["spec"]["containers"]
    return {each["name"]: each.get("value", each.get("valueFrom")) for each in container["env"]}


def _ports(manifest: Manifest) -> set[tuple[str, int]]:
    return {(port["name"], port["port"]) for port in manifest["spec"]["ports"]}
