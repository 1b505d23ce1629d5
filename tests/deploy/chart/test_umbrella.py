"""The chart as a subchart, next to other applications or several times in one release."""

import json
import shutil
from pathlib import Path

import pytest

from tests.deploy.chart.helm import CHART, Refused, manifests, one, template
from tests.deploy.chart.live_releases import live, stateful_set

ONE: dict[str, object] = {"kvb.enabled": False}


@pytest.fixture(scope="module")
def umbrella(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create a parent chart with two kvorum subcharts that can be disabled."""
    chart = tmp_path_factory.mktemp("umbrella")
    shutil.copytree(CHART, chart / "charts" / "kvorum")
    clusters = [
        {"name": "kvorum", "version": ">=0.0.0-0", "alias": alias, "condition": f"{alias}.enabled"}
        for alias in ("kva", "kvb")
    ]
    about = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": clusters}
    (chart / "Chart.yaml").write_text(json.dumps(about))
    return chart


def test_a_cluster_can_be_switched_on_and_off(umbrella: Path) -> None:
    values = ONE | {"kva.enabled": True}
    assert stateful_set(manifests(template(values, chart=umbrella)))


def test_a_parent_chart_can_select_openshift(umbrella: Path, tmp_path: Path) -> None:
    """Helm loses nulls in a parent's values.yaml, so they cannot remove the IDs."""
    parent = shutil.copytree(umbrella, tmp_path / "shop")
    (parent / "values.yaml").write_text("kva: {openshift: true}")
    pod = stateful_set(manifests(template(ONE, chart=parent)))["spec"]["template"]["spec"]
    assert not {"runAsUser", "runAsGroup", "fsGroup"} & pod["securityContext"].keys()


def test_a_release_can_get_a_second_cluster(umbrella: Path) -> None:
    first = stateful_set(live(ONE, chart=umbrella))
    both = live({}, first, chart=umbrella)
    assert one(both, "StatefulSet", "prod-kva") == first
    assert one(both, "StatefulSet", "prod-kvb")


def test_each_cluster_of_a_release_has_its_own_name(umbrella: Path) -> None:
    """Services select pods by this name."""
    name: dict[str, object] = {"kva.nameOverride": "store", "kva.fullnameOverride": "a"}
    first = stateful_set(live(ONE | name, chart=umbrella))
    with pytest.raises(Refused, match=r"nameOverride is store, which the cluster a "):
        live(
            name | {"kvb.nameOverride": "store", "kvb.fullnameOverride": "b"}, first, chart=umbrella
        )
    assert live(name | {"kvb.fullnameOverride": "b"}, first, chart=umbrella)
