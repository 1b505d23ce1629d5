"""Read replicas run the same pods as voters, with their own names and Service."""

from tests.deploy.chart import foreign
from tests.deploy.chart.helm import Manifest, one, pod_templates, render
from tests.deploy.chart.kubernetes import Kubernetes
from tests.deploy.chart.live_releases import differences
from tests.deploy.chart.matrix import FILES

FULL = [FILES["full"]]
NAME, VOTERS = "prod-kvorum-read", "prod-kvorum"
ADDRESSES = f"{NAME}-{{}}.{NAME}-headless.data.svc.cluster.local:8001"


def _selects(selector: Manifest, pod: Manifest) -> bool:
    labels = pod["metadata"]["labels"]
    return all(labels.get(name) == value for name, value in selector.items())


def _environment(pod: Manifest) -> dict[str, str]:
    variables = pod["spec"]["containers"][0]["env"]
    return {each["name"]: each["value"] for each in variables if "value" in each}


def _rollout(found: list[Manifest], name: str) -> list[str]:
    job = one(found, "Job", f"prod-kvorum-{name}")
    arguments: list[str] = job["spec"]["template"]["spec"]["containers"][0]["args"]
    return arguments


def test_kubernetes_accepts_them_with_everything_switched_on() -> None:
    found, kubernetes = render({"readReplicas": 2}, files=FULL), Kubernetes("1.37")
    for manifest in found:
        if not foreign.is_foreign(manifest):
            kubernetes.check(manifest)
    names = [(each["kind"], each["metadata"]["name"]) for each in found]
    assert len(set(names)) == len(names)


def test_read_replica_pods_differ_from_voters_only_in_their_role() -> None:
    pods = dict(pod_templates(render({"readReplicas": 2})))
    reader, voter = pods[f"StatefulSet/{NAME}"], pods[f"StatefulSet/{VOTERS}"]
    own = _environment(reader)
    assert own.pop("READ_REPLICA") == "true"
    assert own["SELF_ADDRESS"].startswith(f"$(POD_NAME).{NAME}-headless.")
    assert f"k8s.statefulset.name={NAME}," in own["OTEL_RESOURCE_ATTRIBUTES"]
    assert own.keys() == _environment(voter).keys()
    for pod in (reader, voter):
        pod["spec"]["containers"][0]["env"] = []
        pod["spec"]["topologySpreadConstraints"] = []
    assert reader["spec"] == voter["spec"]


def test_each_service_leads_to_its_own_pods() -> None:
    found = render({"readReplicas": 2})
    pods = dict(pod_templates(found))
    for name, other in ((NAME, VOTERS), (VOTERS, NAME)):
        for service in (name, f"{name}-headless"):
            selector = one(found, "Service", service)["spec"]["selector"]
            assert _selects(selector, pods[f"StatefulSet/{name}"])
            assert not _selects(selector, pods[f"StatefulSet/{other}"])
    headless = one(found, "StatefulSet", NAME)["spec"]["serviceName"]
    assert one(found, "Service", headless)["spec"]["clusterIP"] == "None"


def test_the_network_lets_nodes_of_both_kinds_talk() -> None:
    found = render({"readReplicas": 1, "networkPolicy.enabled": True})
    for name in (VOTERS, f"{VOTERS}-jobs"):
        message = str(one(found, "NetworkPolicy", name)["spec"])
        assert message.count("['node', 'read-replica']") == message.count("'node'")
        assert "'node'" in message


def test_voters_are_left_alone() -> None:
    """Adding or removing read replicas restarts no voter."""
    changed = differences(render(), render({"readReplicas": 3}))
    assert changed == {
        f"StatefulSet/{NAME}",
        f"Service/{NAME}",
        f"Service/{NAME}-headless",
        f"PodDisruptionBudget/{NAME}",
        f"ConfigMap/{VOTERS}-desired",
        f"NetworkPolicy/{VOTERS}",
        f"NetworkPolicy/{VOTERS}-jobs",
        f"NetworkPolicy/{VOTERS}-restore",
    }


def test_hooks_get_the_number_of_read_replicas() -> None:
    found = render({"readReplicas": 2})
    for job in ("pre-upgrade", "post-upgrade", "pre-rollback"):
        arguments = _rollout(found, job)
        at = arguments.index("--read-replicas")
        assert arguments[at : at + 4] == ["--read-replicas", "2", "--read-members", ADDRESSES]
