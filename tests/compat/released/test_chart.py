"""A released chart can be upgraded with the values that it was installed with."""

from pathlib import Path
from typing import Any

import pytest

from tests.compat.released.kept import COMMITS, unpack_documents
from tests.deploy.chart.helm import CHART, NAMESPACE, Manifest, helm, manifests
from tests.support.sampling import sampled

pytestmark = pytest.mark.deploy

IMMUTABLE = ("podManagementPolicy", "selector", "serviceName", "volumeClaimTemplates")
"""The StatefulSet fields that Kubernetes does not allow an upgrade to change."""
CHARTS = sampled(COMMITS, (COMMITS[0], *COMMITS[-2:]), others=pytest.mark.long)
"""CI upgrades from the first release and the last two."""


@pytest.fixture(scope="module", params=CHARTS, ids=lambda commit: commit.name)
def released(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Unpack the chart of a released version."""
    tree = unpack_documents(request.param, tmp_path_factory.mktemp("chart"))
    return tree / "deploy" / "helm" / "kvorum"


def render(chart: Path, values: Path) -> dict[str, Manifest]:
    """Render a chart. Hooks keep their released names only without a suffix."""
    options = [f"--namespace={NAMESPACE}", f"--values={values}"]
    if "hookSuffix" in (chart / "values.yaml").read_text():
        options.append("--set=hookSuffix=")
    text = helm("template", "prod", str(chart), *options)
    return {f"{one['kind']}/{one['metadata']['name']}": one for one in manifests(text)}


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


def _environment(manifest: Manifest) -> dict[str, Any]:
    """Return the node's environment, whose addresses and names its data directory also stores."""
    (container, *_) = manifest["spec"]["template"]["spec"]["containers"]
    return {each["name"]: each.get("value", each.get("valueFrom")) for each in container["env"]}


def _ports(manifest: Manifest) -> set[tuple[str, int]]:
    return {(port["name"], port["port"]) for port in manifest["spec"]["ports"]}
