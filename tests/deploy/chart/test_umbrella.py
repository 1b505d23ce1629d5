"""The chart as a subchart, next to other applications or several times in one release."""

import json
import shutil
from pathlib import Path

import pytest

from tests.deploy.chart.fake_kubernetes import AUTHORITIES
from tests.deploy.chart.helm import CHART, Manifest, Refused, manifests, one, render, template
from tests.deploy.chart.test_scaling import claims, live, stateful_set

ONE: dict[str, object] = {"kvb.enabled": False}


@pytest.fixture(scope="module")
def umbrella(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create a parent chart with two kvorum subcharts that can be disabled."""
    chart = tmp_path_factory.mktemp("umbrella")
    shutil.copytree(CHART, chart / "charts" / "kvorum")
    clusters = [
        {"name": "kvorum", "version": "*", "alias": alias, "condition": f"{alias}.enabled"}
        for alias in ("kva", "kvb")
    ]
    about = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": clusters}
    (chart / "Chart.yaml").write_text(json.dumps(about))
    return chart


def hooks(found: list[Manifest]) -> set[str]:
    return {
        each["metadata"]["name"].removeprefix("prod-kvorum-")
        for each in found
        if each["kind"] == "Job"
    }


def test_a_cluster_can_be_switched_on_and_off(umbrella: Path) -> None:
    values = ONE | {"kva.enabled": True}
    assert stateful_set(manifests(template(values, chart=umbrella)))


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


def test_no_hook_asks_a_cluster_that_an_upgrade_adds() -> None:
    """The pre-rollback hook stays, because a later revision may roll back to this one."""
    added = {"pre-rollback", "post-upgrade"}
    assert hooks(live({})) == hooks(live({}, *claims(3))) == added

    everything = added | {"pre-upgrade"}
    assert hooks(live({}, stateful_set(render()))) == everything
    pod = AUTHORITIES | {
        "kind": "Pod",
        "metadata": claims(2)[1]["metadata"] | {"name": "prod-kvorum-1"},
    }
    assert hooks(live({}, pod)) == everything, "without its StatefulSet, which is made anew"
    assert hooks(manifests(template(more=["--is-upgrade"]))) == everything, "nothing can be seen"
