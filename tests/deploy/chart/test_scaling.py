"""Scaling restarts no pod, because the pod template does not depend on the replica count."""

from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from tests.deploy.chart.fake_kubernetes import kubernetes
from tests.deploy.chart.helm import (
    CHART,
    Manifest,
    Refused,
    manifests,
    notes,
    one,
    pod_templates,
    render,
    template,
)
from tests.deploy.chart.matrix import FILES

FOUNDED = "kvorum/founding-replicas"


def scaling(before: int, after: int) -> set[str]:
    """Return the objects that change with the number of replicas."""
    services = {f"Service/prod-kvorum-{n}-peer" for n in range(*sorted((before, after)))}
    return services | {"StatefulSet/prod-kvorum", "ConfigMap/prod-kvorum-cluster"}


def live(
    values: Mapping[str, object],
    *objects: Manifest,
    files: Sequence[Path] = (),
    chart: Path = CHART,
) -> list[Manifest]:
    """Render like `helm upgrade`, against a fake cluster that contains ``objects``."""
    with kubernetes(*map(_installed, objects)) as url:
        server = ("--dry-run=server", f"--kube-apiserver={url}", "--disable-openapi-validation")
        more = ("--is-upgrade", *server)
        return manifests(template(values, files=files, more=more, chart=chart))


def _installed(manifest: Manifest) -> Manifest:
    """Return the manifest with Helm's ownership annotations added."""
    metadata = manifest["metadata"]
    marks = {
        "meta.helm.sh/release-name": metadata["labels"]["app.kubernetes.io/instance"],
        "meta.helm.sh/release-namespace": metadata["namespace"],
    }
    annotated = metadata | {"annotations": metadata.get("annotations", {}) | marks}
    return manifest | {"metadata": annotated}


def stateful_set(found: list[Manifest]) -> Manifest:
    return one(found, "StatefulSet")


def named(found: list[Manifest]) -> int:
    """Return the number of pods in OTHER_NODES, which must be the lowest ordinals."""
    settings = one(found, "ConfigMap", "prod-kvorum")["data"]["OTHER_NODES"].split(",")
    assert [each.partition(".")[0] for each in settings] == [
        f"prod-kvorum-{ordinal}" for ordinal in range(len(settings))
    ]
    return len(settings)


def founders(found: list[Manifest]) -> int:
    founded = int(stateful_set(found)["metadata"]["annotations"][FOUNDED])
    assert named(found) == founded or (founded == 1 and named(found) == 2)
    return founded


def differences(one_render: list[Manifest], other: list[Manifest]) -> set[str]:
    """Return the kind and name of each object that differs, ignoring hooks."""
    lasting = [
        {(m["kind"], m["metadata"]["name"]): m for m in found if "helm.sh/hook" not in _notes(m)}
        for found in (one_render, other)
    ]
    names = set(lasting[0]) | set(lasting[1])
    return {"/".join(name) for name in names if lasting[0].get(name) != lasting[1].get(name)}


def _notes(manifest: Manifest) -> Mapping[str, str]:
    annotations: Mapping[str, str] = manifest["metadata"].get("annotations", {})
    return annotations


@pytest.mark.parametrize("replicas", [1, 3, 5, 7])
def test_an_install_is_founded_by_all_its_pods(replicas: int) -> None:
    assert founders(render({"replicaCount": replicas})) == replicas


@pytest.mark.parametrize("replicas", [1, 5])
def test_an_upgrade_scales_and_changes_nothing_else(replicas: int) -> None:
    """Helm looks up the initial cluster size in the live StatefulSet."""
    installed = render()
    scaled = live({"replicaCount": replicas}, stateful_set(installed))

    assert founders(scaled) == 3
    assert stateful_set(scaled)["spec"]["replicas"] == replicas
    assert differences(installed, scaled) == scaling(3, replicas)
    without_count = [
        stateful_set(found)["spec"] | {"replicas": None} for found in (installed, scaled)
    ]
    assert without_count[0] == without_count[1]


def test_scaling_twice_keeps_the_founders() -> None:
    to_five = live({"replicaCount": 5}, stateful_set(render()))
    to_seven = live({"replicaCount": 7}, stateful_set(to_five))

    assert founders(to_seven) == 3


@pytest.mark.parametrize("replicas", [3, 5])
def test_a_scaled_up_single_founder_cannot_form_a_second_cluster(replicas: int) -> None:
    """Alone with an empty volume, pod 0 would be a quorum. So would two new pods of three."""
    installed = render({"replicaCount": 1})
    scaled = live({"replicaCount": replicas}, stateful_set(installed))
    again = live({"replicaCount": 1}, stateful_set(scaled))

    assert [named(found) for found in (installed, scaled, again)] == [1, 2, 1]
    assert differences(installed, scaled) == scaling(1, replicas) | {"ConfigMap/prod-kvorum"}
    assert stateful_set(scaled)["spec"]["template"] == stateful_set(installed)["spec"]["template"]
    assert differences(scaled, render({"replicaCount": replicas, "foundingReplicas": 1})) == set()


def test_scaling_everything_that_can_be_switched_on(full: list[Manifest]) -> None:
    """ci/full has five pods and sets three initial members, so it needs no cluster lookup."""
    smaller = render({"replicaCount": 3}, files=[FILES["full"]])

    assert founders(full) == founders(smaller) == 3
    assert differences(full, smaller) == scaling(5, 3)
    assert stateful_set(full)["spec"]["template"] == stateful_set(smaller)["spec"]["template"]


def test_without_a_cluster_and_the_value_the_template_depends_on_the_count() -> None:
    """`helm template` cannot look up `foundingReplicas`, so users must set it."""
    templates = [stateful_set(render({"replicaCount": n}))["spec"]["template"] for n in (3, 5)]

    assert templates[0] != templates[1]


def test_another_release_founds_its_own() -> None:
    other = stateful_set(render(release="other"))

    assert founders(live({"replicaCount": 5}, other)) == 5


def test_a_stateful_set_without_the_founders_annotation_is_ignored() -> None:
    bare = stateful_set(render())
    del bare["metadata"]["annotations"]

    assert founders(live({"replicaCount": 5}, bare)) == 5


def test_the_founding_size_cannot_be_changed() -> None:
    installed = stateful_set(render())

    assert founders(live({"foundingReplicas": 3, "replicaCount": 5}, installed)) == 3
    with pytest.raises(Refused, match="this cluster was created with 3 nodes"):
        live({"foundingReplicas": 5, "replicaCount": 5}, installed)


def claims(count: int) -> list[Manifest]:
    """Return the PVCs that a release of ``count`` nodes leaves behind."""
    labels = {"app.kubernetes.io/instance": "prod"}
    return [
        {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": f"data-prod-kvorum-{n}", "namespace": "data", "labels": labels},
        }
        for n in range(count)
    ]


def test_empty_founders_may_not_outnumber_retained_volumes() -> None:
    """Two empty nodes of three are a majority and could form a second cluster."""
    refused = "of the 3 initial members, only 1 would have a retained PVC"
    with pytest.raises(Refused, match=refused):
        live({}, *claims(1))
    assert founders(live({"replicaCount": 1}, *claims(1))) == 1
    assert founders(live({"foundingReplicas": 1}, *claims(1))) == 1
    assert founders(live({}, *claims(2))) == 3, "one empty node is no majority"
    assert founders(live({}, *claims(3))) == founders(live({}, *claims(5))) == 3
    assert live({"persistence.enabled": False}, *claims(1))


def test_an_install_over_kept_claims_has_to_have_as_many_nodes() -> None:
    """No hook runs on install, so members would not be added or removed."""
    noted = one(render(), "ConfigMap", "prod-kvorum-cluster")
    assert noted["metadata"]["annotations"] == {"helm.sh/resource-policy": "keep"}
    for replicas in (1, 5):
        with pytest.raises(Refused, match=r"a cluster of 3 nodes.*Install with replicaCount=3"):
            live({"replicaCount": replicas}, noted, *claims(5))
        assert live({"replicaCount": replicas}, noted), "the claims were deleted"
        assert live({"replicaCount": replicas}, noted, *claims(5), stateful_set(render()))
    assert live({}, noted, *claims(5)), "those of removed members stay, too"


def test_kept_claims_do_not_stop_a_scale_up() -> None:
    founded_alone = stateful_set(render({"replicaCount": 1}))

    assert founders(live({"replicaCount": 3}, founded_alone, *claims(1))) == 1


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


def test_claims_cannot_be_changed() -> None:
    """Kubernetes would also reject the change, but without saying what to do."""
    installed = stateful_set(render())

    with pytest.raises(Refused, match=r"--cascade=orphan, and upgrade with foundingReplicas=3"):
        live({"persistence.size": "30Gi"}, installed)
    assert live({"persistence.size": "20480Mi"}, installed), "the same, in other words"
    with pytest.raises(Refused, match=r"persistence\.enabled cannot be changed"):
        live({"persistence.enabled": False}, installed)
    toy = stateful_set(render({"persistence.enabled": False}))
    assert live({"persistence.enabled": False}, toy)
    with pytest.raises(Refused, match=r"persistence\.enabled cannot be changed"):
        live({}, toy)


def test_hooks_know_the_new_count(renders: dict[str, list[Manifest]]) -> None:
    jobs = dict(pod_templates(render({"replicaCount": 5, "foundingReplicas": 3})))
    for phase in ("pre-upgrade", "pre-rollback", "post-upgrade"):
        arguments = jobs[f"Job/prod-kvorum-{phase}"]["spec"]["containers"][0]["args"]
        assert arguments[2:4] == ["--replicas", "5"]


def test_notes_warn_if_there_are_fewer_replicas_than_founders() -> None:
    assert "foundingReplicas=5 is greater than replicaCount=3" in notes({"foundingReplicas": 5})
