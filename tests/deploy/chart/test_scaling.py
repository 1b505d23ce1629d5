"""Scaling restarts no pod, because the pod template does not depend on the replica count."""

import pytest

from tests.deploy.chart.helm import (
    Manifest,
    Refused,
    one,
    pod_templates,
    render,
)
from tests.deploy.chart.live_releases import differences, live, stateful_set
from tests.deploy.chart.objects import claims


def scaling(before: int, after: int) -> set[str]:
    """Return the objects that change with the number of replicas."""
    services = {f"Service/prod-kvorum-{n}-peer" for n in range(*sorted((before, after)))}
    maps = {f"ConfigMap/prod-kvorum{suffix}" for suffix in ("", "-cluster", "-desired")}
    return services | maps | {"StatefulSet/prod-kvorum"}


def named(found: list[Manifest]) -> int:
    """Return the number of pods in OTHER_NODES, which must be the lowest ordinals."""
    settings = one(found, "ConfigMap", "prod-kvorum")["data"]["OTHER_NODES"].split(",")
    assert [each.partition(".")[0] for each in settings] == [
        f"prod-kvorum-{ordinal}" for ordinal in range(len(settings))
    ]
    return len(settings)


@pytest.mark.parametrize(("before", "after"), [(1, 3), (3, 7), (5, 3)])
def test_scaling_restarts_no_pod_without_cluster_access(before: int, after: int) -> None:
    old, new = (render({"replicaCount": count}) for count in (before, after))

    assert (named(old), named(new)) == (before, after)
    assert one(new, "ConfigMap", "prod-kvorum")["data"]["WAIT_FOR_ALL_NODES"] == "true"
    assert differences(old, new) == scaling(before, after)
    assert stateful_set(old)["spec"]["template"] == stateful_set(new)["spec"]["template"]


def test_an_install_over_retained_pvcs_needs_the_same_replica_count() -> None:
    """No hook runs on install, so members would not be added or removed."""
    noted = one(render(), "ConfigMap", "prod-kvorum-cluster")
    assert noted["metadata"]["annotations"] == {"helm.sh/resource-policy": "keep"}
    for replicas in (1, 5):
        with pytest.raises(Refused, match=r"a cluster of 3 nodes.*Install with replicaCount=3"):
            live({"replicaCount": replicas}, noted, *claims(5))
        assert live({"replicaCount": replicas}, noted), "the claims were deleted"
        assert live({"replicaCount": replicas}, noted, *claims(5), stateful_set(render()))
    assert live({}, noted, *claims(5)), "those of removed members stay, too"


def test_retained_pvcs_do_not_block_a_scale_up() -> None:
    founded_alone = stateful_set(render({"replicaCount": 1}))

    assert named(live({"replicaCount": 3}, founded_alone, *claims(1))) == 3


def test_the_name_cannot_be_changed() -> None:
    """Helm would delete the cluster and install an empty one."""
    installed = stateful_set(render())

    with pytest.raises(Refused, match=r"runs the cluster prod-kvorum, and renaming it to store"):
        live({"fullnameOverride": "store"}, installed)
    assert live({"fullnameOverride": "prod-kvorum"}, installed)
    assert live({"fullnameOverride": "store"}, stateful_set(render(release="other")))


def test_the_domain_cannot_be_changed() -> None:
    """SELF_ADDRESS is part of a member's ID, so a node does not start with a different one."""
    installed = stateful_set(render())

    with pytest.raises(
        Refused, match=r"clusterDomain would change the member addresses to .*\.k8s\.example:8001"
    ):
        live({"clusterDomain": "k8s.example"}, installed)


def test_persistence_settings_cannot_be_changed() -> None:
    """Kubernetes would also reject the change, but without saying what to do."""
    installed = stateful_set(render())

    with pytest.raises(Refused, match=r"--cascade=orphan, and upgrade again"):
        live({"persistence.size": "30Gi"}, installed)
    assert live({"persistence.size": "20480Mi"}, installed), "the same, in other words"
    with pytest.raises(Refused, match=r"persistence\.enabled cannot be changed"):
        live({"persistence.enabled": False}, installed)
    toy = stateful_set(render({"persistence.enabled": False}))
    assert live({"persistence.enabled": False}, toy)
    with pytest.raises(Refused, match=r"persistence\.enabled cannot be changed"):
        live({}, toy)


def test_hooks_know_the_new_count(renders: dict[str, list[Manifest]]) -> None:
    jobs = dict(pod_templates(render({"replicaCount": 5})))
    for phase in ("pre-upgrade", "pre-rollback", "post-upgrade"):
        arguments = jobs[f"Job/prod-kvorum-{phase}"]["spec"]["containers"][0]["args"]
        assert arguments[2:4] == ["--replicas", "5"]
