"""The last release's chart can be upgraded with the values that it was installed with."""

import shutil
from pathlib import Path
from typing import Any

import pytest

from tests.compat.released.kept import unpack_documents
from tests.deploy.chart.helm import (
    CHART,
    NAMESPACE,
    Manifest,
    Refused,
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


def running(released: Path, values: dict[str, object]) -> list[Manifest]:
    """Return the settings and the Secrets of an installed release."""
    found = manifests(template(values | {"allowOfflineSecrets": True}, chart=released))
    return [one(found, "ConfigMap", "prod-kvorum"), *(x for x in found if x["kind"] == "Secret")]


def test_a_secured_release_is_upgraded_in_one_step(released: Path, reusing: Path) -> None:
    values = {"auth.enabled": True, "tls.mode": "generated", "tls.peers": "required"}
    objects = running(released, values)
    reused, reset = (live(values, *objects, chart=chart) for chart in (reusing, CHART))

    assert reused == reset
    for secret in objects[1:]:
        kept = one(reset, "Secret", secret["metadata"]["name"])  # Helm 3 needs it to roll back.
        assert (kept["type"], kept["data"]) == (secret["type"], secret["data"])
        assert kept["metadata"]["annotations"] == {"helm.sh/resource-policy": "keep"}
        assert f"'secretName': '{secret['metadata']['name']}'" in str(one(reset, "StatefulSet"))


def test_a_release_with_an_open_peer_port_gets_its_secret_in_two_steps(released: Path) -> None:
    objects = running(released, {"auth.enabled": True})

    with pytest.raises(Refused, match=r"Upgrade with auth\.peers=optional"):
        live({}, *objects)
    assert live({}, one(live({"auth.peers": "optional"}, *objects), "ConfigMap", "prod-kvorum"))


def test_an_open_release_is_upgraded_only_after_a_choice(released: Path, reusing: Path) -> None:
    objects = running(released, {})

    for chart, values in ((CHART, {}), (reusing, {}), (reusing, {"auth.stage": "optional"})):
        with pytest.raises(Refused, match=r"To keep it open, set auth\.enabled=false"):
            live(values, *objects, chart=chart)
    chosen = one(live({"auth.enabled": False}, *objects), "ConfigMap", "prod-kvorum")
    assert live({}, chosen, chart=reusing)
    assert live({"auth.stage": "optional", "auth.peers": "optional"}, *objects)


def test_the_pods_of_the_release_find_the_file_that_they_require(released: Path) -> None:
    found = render(CHART, released / "ci" / "single-values.yaml")

    assert found["ConfigMap/prod-kvorum-desired"]["data"]["restore"] == ""


def _environment(manifest: Manifest) -> dict[str, Any]:
    """Return the node's environment, whose addresses and names its data directory also stores."""
    (container, *_) = manifest["spec"]["template"]["spec"]["containers"]
    return {each["name"]: each.get("value", each.get("valueFrom")) for each in container["env"]}


def _ports(manifest: Manifest) -> set[tuple[str, int]]:
    return {(port["name"], port["port"]) for port in manifest["spec"]["ports"]}
