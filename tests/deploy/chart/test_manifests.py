"""For all tested values, the manifests are valid for Kubernetes and consistent with each other."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any

import pytest
import yaml
from jsonschema_rs import ValidationError

from tests.deploy.chart import foreign
from tests.deploy.chart.helm import (
    CHART,
    Manifest,
    containers,
    helm,
    one,
    pod_templates,
    render,
    template,
)
from tests.deploy.chart.kubernetes import Kubernetes
from tests.deploy.chart.matrix import FILES

LABEL = re.compile(r"([A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?)?")
POD_NAME = "statefulset.kubernetes.io/pod-name"
DNS_LABEL = re.compile(r"[a-z]([-a-z0-9]{0,61}[a-z0-9])?")


@pytest.mark.parametrize("file", ["", *FILES])
def test_helm_lints_without_a_warning(file: str) -> None:
    message = helm("lint", "--strict", str(CHART), *([f"--values={FILES[file]}"] if file else []))

    assert "0 chart(s) failed" in message
    assert "[WARNING]" not in message


@pytest.fixture(scope="module", params=["1.27", "1.37"])
def kubernetes(request: pytest.FixtureRequest) -> Kubernetes:
    """Load the schemas of the oldest supported and the newest available Kubernetes version."""
    return Kubernetes(request.param)


def test_kubernetes_schemas_accept_all(manifests: list[Manifest], kubernetes: Kubernetes) -> None:
    for manifest in manifests:
        if foreign.is_foreign(manifest):
            foreign.check(manifest)
        else:
            kubernetes.check(manifest)


def test_unknown_and_wrong_fields_are_rejected(
    default: list[Manifest], kubernetes: Kubernetes
) -> None:
    """This proves that the schema validation can fail."""
    service = one(default, "Service", "prod-kvorum")
    for wrong in ({"clusterIp": "None"}, {"ports": [{"port": "http"}]}):
        with pytest.raises(ValidationError):
            kubernetes.check(service | {"spec": service["spec"] | wrong})


def test_an_invalid_custom_resource_fails_validation(full: list[Manifest]) -> None:
    """This proves that the custom resource schemas can fail."""
    route = one(full, "HTTPRoute")
    wrong = route | {"spec": route["spec"] | {"parentRef": []}}
    with pytest.raises(ValidationError, match="parentRef"):
        foreign.check(wrong)


def test_an_older_kubernetes_is_rejected() -> None:
    with pytest.raises(Exception, match="kubeVersion"):
        template(more=["--kube-version=1.26.9"])
    assert template(more=["--kube-version=v1.27.4-gke.900"])


def test_resource_names_are_unique_per_kind(manifests: list[Manifest]) -> None:
    names = Counter((each["kind"], each["metadata"]["name"]) for each in manifests)

    assert not [name for name, count in names.items() if count > 1]


def test_names_are_short_enough(manifests: list[Manifest]) -> None:
    """A CronJob's Jobs add eleven characters, and a pod label contains "<set>-<hash>"."""
    longest = {"CronJob": 52, "StatefulSet": 52, "Service": 63, "Job": 63, "Pod": 63}
    for manifest in manifests:
        name = manifest["metadata"]["name"]
        assert len(name) <= longest.get(manifest["kind"], 253), name
        assert manifest["metadata"]["namespace"] in ("data", "monitoring")
        if manifest["kind"] in ("Service", "StatefulSet"):
            assert DNS_LABEL.fullmatch(name)


def test_all_objects_have_valid_standard_labels(manifests: list[Manifest]) -> None:
    pods = [pod["metadata"]["labels"] for _, pod in pod_templates(manifests)]
    for labels in [*pods, *(each["metadata"]["labels"] for each in manifests)]:
        assert labels["app.kubernetes.io/name"] == "kvorum"
        assert "app.kubernetes.io/instance" in labels
        assert all(LABEL.fullmatch(value) for value in labels.values()), labels


def test_labels_of_one_object_win_over_common_ones() -> None:
    """Each label appears once, because Kustomize and Argo CD reject duplicate keys."""
    for switch, labels in (
        ("monitoring.serviceMonitor.enabled", "monitoring.serviceMonitor.labels"),
        ("monitoring.rules.enabled", "monitoring.rules.labels"),
        ("monitoring.dashboards.enabled", "monitoring.dashboards.labels"),
        ("selftest.enabled", "service.labels"),
    ):
        text = template({switch: True, labels: {"team": "b"}, "commonLabels": {"team": "a"}})
        heads = [part.partition("\nspec:")[0] for part in text.split("\n---\n")]
        own = [head for head in heads if "team: b" in head]
        assert own
        assert all("team: a" not in head for head in own)


def test_a_strategy_without_partition_has_none(renders: Mapping[str, list[Manifest]]) -> None:
    """Kubernetes rejects `rollingUpdate` with OnDelete, although its schema allows it."""
    spec = one(renders["pods-deleted-by-hand"], "StatefulSet")["spec"]

    assert spec["updateStrategy"] == {"type": "OnDelete"}


def test_sidecar_injection_can_be_disabled_for_jobs(renders: Mapping[str, list[Manifest]]) -> None:
    for name, pod in pod_templates(renders["jobs-without-a-sidecar"]):
        ends = not name.startswith("StatefulSet/")
        metadata = pod["metadata"]
        assert ("sidecar.istio.io/inject" in metadata["labels"]) == ends, name
        assert ("linkerd.io/inject" in metadata["annotations"]) == ends, name


def test_pod_labels_name_no_version(manifests: list[Manifest]) -> None:
    """Otherwise every new chart version would restart all pods."""
    for _, pod in pod_templates(manifests):
        assert not {"helm.sh/chart", "app.kubernetes.io/version"} & set(pod["metadata"]["labels"])


def _selects(selector: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    if not {"matchLabels", "matchExpressions"} & set(selector):
        return selector.items() <= labels.items()
    listed = all(
        labels.get(rule["key"]) in rule["values"] for rule in selector.get("matchExpressions", [])
    )
    return listed and selector.get("matchLabels", {}).items() <= labels.items()


def test_selectors_mean_the_nodes_and_only_those(manifests: list[Manifest]) -> None:
    pods = dict(pod_templates(manifests))
    nodes = {name for name in pods if name.startswith("StatefulSet/")}
    stateful_set = one(manifests, "StatefulSet")
    selectors = [stateful_set["spec"]["selector"]]
    selectors += [each["spec"]["selector"] for each in manifests if each["kind"] == "Service"]
    selectors += [
        each["spec"]["selector"] for each in manifests if each["kind"] == "PodDisruptionBudget"
    ]
    spread = stateful_set["spec"]["template"]["spec"].get("topologySpreadConstraints", [])
    selectors += [
        each["labelSelector"]
        for each in spread
        if each["topologyKey"] in ("topology.kubernetes.io/zone", "kubernetes.io/hostname")
    ]

    for selector in selectors:
        of_all = {key: value for key, value in selector.items() if key != POD_NAME}
        assert {
            name for name, pod in pods.items() if _selects(of_all, pod["metadata"]["labels"])
        } == nodes


def test_each_voter_has_a_service_under_its_alias(default: list[Manifest]) -> None:
    pattern = one(default, "ConfigMap", "prod-kvorum")["data"]["PEER_ALIAS"]
    for pod in ("prod-kvorum-0", "prod-kvorum-1", "prod-kvorum-2"):
        name, _, domain = pattern.format(pod).partition(".")
        spec = one(default, "Service", name)["spec"]
        assert domain == "data.svc.cluster.local."
        assert spec["selector"][POD_NAME] == pod
        assert spec["publishNotReadyAddresses"], "no pod is ready before they reach each other"
    assert "-peer." not in str(without := render({"peerServices": False}))
    assert POD_NAME not in str(without)


def test_every_pod_has_a_network_policy(manifests: list[Manifest]) -> None:
    policies = [each["spec"] for each in manifests if each["kind"] == "NetworkPolicy"]
    for name, pod in pod_templates(manifests):
        selecting = [
            policy
            for policy in policies
            if _selects(policy["podSelector"], pod["metadata"]["labels"])
        ]
        assert selecting or not policies, name
        assert all("Ingress" in each["policyTypes"] for each in selecting[:1])


def _named_ports(manifest: Manifest) -> Iterator[str]:
    """Yield the container port names that a manifest refers to."""
    match manifest["kind"]:
        case "Service":
            yield from (port["targetPort"] for port in manifest["spec"]["ports"])
        case "StatefulSet":
            container = manifest["spec"]["template"]["spec"]["containers"][0]
            for probe in ("livenessProbe", "readinessProbe"):
                yield container[probe]["httpGet"]["port"]


def test_every_named_port_exists(manifests: list[Manifest]) -> None:
    node = one(manifests, "StatefulSet")["spec"]["template"]["spec"]["containers"][0]
    ports = {port["name"]: port["containerPort"] for port in node["ports"]}

    assert ports | {"etcd": 2379} == {"http": 8081, "grpc-peer": 8001, "etcd": 2379}
    for manifest in manifests:
        assert set(_named_ports(manifest)) <= set(ports), manifest["metadata"]["name"]


def test_network_policies_open_the_container_ports(default: list[Manifest]) -> None:
    policy = one(default, "NetworkPolicy", "prod-kvorum")["spec"]
    container = one(default, "StatefulSet")["spec"]["template"]["spec"]["containers"][0]
    opened = {port["port"] for rule in policy["ingress"] for port in rule["ports"]}
    by_port = {rule["ports"][0]["port"]: rule for rule in policy["ingress"]}

    assert opened == {port["containerPort"] for port in container["ports"]}
    assert list(by_port[8001]) == ["ports", "from"], "nodes only"
    assert "from" not in by_port[8081], "open until clients are named"


def test_allowed_clients_exclude_all_others_except_own_pods(
    renders: dict[str, list[Manifest]],
) -> None:
    policy = one(renders["open-to-named-clients"], "NetworkPolicy", "prod-kvorum")["spec"]
    own, *others = policy["ingress"][1]["from"]

    assert others == [{"ipBlock": {"cidr": "10.0.0.0/8"}}]
    for _, pod in pod_templates(renders["open-to-named-clients"]):
        assert _selects(own["podSelector"], pod["metadata"]["labels"])


def test_ingress_and_route_point_to_the_client_service(full: list[Manifest]) -> None:
    service = one(full, "Service", "prod-kvorum")
    ports = {port["name"]: port["port"] for port in service["spec"]["ports"]}

    path = one(full, "Ingress")["spec"]["rules"][0]["http"]["paths"][0]
    assert path["backend"]["service"] == {"name": "prod-kvorum", "port": {"name": "http"}}
    for rule in one(full, "HTTPRoute")["spec"]["rules"]:
        (backend,) = rule["backendRefs"]
        assert (backend["name"], backend["port"]) == ("prod-kvorum", ports["http"])


def test_a_route_parent_may_be_a_service() -> None:
    """An example is a Service, whose API group is empty."""
    parent = {"group": "", "kind": "Service", "name": "prod-kvorum"}
    found = render({"httpRoute.enabled": True, "httpRoute.parentRefs": [parent]})
    assert one(found, "HTTPRoute")["spec"]["parentRefs"] == [parent]


def test_prometheus_finds_the_headless_service(full: list[Manifest]) -> None:
    """The selector matches only this release, even if Argo CD rewrites the instance label."""
    monitor = one(full, "ServiceMonitor")["spec"]
    marked = {"app.kubernetes.io/instance": "application"}
    found = [
        each["metadata"]["name"]
        for each in [*full, *render(release="other")]
        if each["kind"] == "Service"
        and _selects(monitor["selector"], each["metadata"]["labels"] | marked)
    ]
    headless = one(full, "Service", "prod-kvorum-headless")

    assert found == ["prod-kvorum-headless"]
    assert monitor["endpoints"][0]["port"] in [port["name"] for port in headless["spec"]["ports"]]
    assert headless["metadata"]["labels"][monitor["jobLabel"]] == "prod-kvorum"


@pytest.mark.parametrize(
    ("interval", "timeout"), [("5s", "5s"), ("900ms", "900ms"), ("10s", "10s"), ("1m", "10s")]
)
def test_a_scrape_ends_before_the_next(interval: str, timeout: str) -> None:
    """Prometheus rejects a timeout that is longer than the interval."""
    monitor = "monitoring.serviceMonitor"
    found = render({f"{monitor}.enabled": True, f"{monitor}.interval": interval})
    (endpoint,) = one(found, "ServiceMonitor")["spec"]["endpoints"]
    assert (endpoint["interval"], endpoint["scrapeTimeout"]) == (interval, timeout)


@pytest.mark.parametrize("shared", ["monitoring", "data"])
def test_releases_of_one_name_can_share_a_namespace_for_monitoring(shared: str) -> None:
    values: dict[str, object] = {"auth.enabled": False}
    for part in ("serviceMonitor", "rules", "dashboards"):
        values |= {f"monitoring.{part}.enabled": True, f"monitoring.{part}.namespace": shared}
    names = [
        (each["kind"], each["metadata"]["name"])
        for namespace in ("data", "other")
        for each in yaml.load_all(
            template(values, more=[f"--namespace={namespace}"]), yaml.CSafeLoader
        )
        if each["metadata"]["labels"]["app.kubernetes.io/component"] == "monitoring"
    ]
    assert len(names) == len(set(names)) == 12
    assert (("ServiceMonitor", "prod-kvorum") in names) == (shared == "data"), "its own keeps it"


def test_volumes_and_mounts_agree(manifests: list[Manifest]) -> None:
    for name, pod in pod_templates(manifests):
        volumes = {volume["name"] for volume in pod["spec"].get("volumes", [])}
        if name.startswith("StatefulSet/"):
            claims = one(manifests, "StatefulSet")["spec"].get("volumeClaimTemplates", [])
            volumes |= {claim["metadata"]["name"] for claim in claims}
        mounted = {
            mount["name"]
            for container in containers(pod)
            for mount in container.get("volumeMounts", [])
        }
        assert mounted == volumes, name


def test_every_pod_opts_out_of_python_injection(manifests: list[Manifest]) -> None:
    for name, pod in pod_templates(manifests):
        annotations = pod["metadata"]["annotations"]
        assert annotations["instrumentation.opentelemetry.io/inject-python"] == "false", name


def test_accounts_secrets_and_maps_are_made_or_named_by_the_values(
    manifests: list[Manifest],
) -> None:
    made = {(each["kind"], each["metadata"]["name"]) for each in manifests}
    given = {"default", "data", "backup"}
    for name, pod in pod_templates(manifests):
        account = pod["spec"].get("serviceAccountName", "default")
        assert account in given or ("ServiceAccount", account) in made, name
    node = one(manifests, "StatefulSet")
    settings = node["spec"]["template"]["spec"]["containers"][0]["envFrom"][0]["configMapRef"]
    assert ("ConfigMap", settings["name"]) in made
