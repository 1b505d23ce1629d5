"""Values that the chart passes through: pod and Service fields, and extra manifests."""

import pytest

from tests.deploy.chart.helm import (
    Manifest,
    environment,
    node,
    one,
    pod_templates,
    render,
    settings,
)
from tests.deploy.chart.kubernetes import Kubernetes


def test_runtime_class_and_dns_settings_reach_every_pod(full: list[Manifest]) -> None:
    for name, pod in pod_templates(full):
        spec = pod["spec"]
        assert spec["runtimeClassName"] == "gvisor", name
        assert spec["dnsPolicy"] == "ClusterFirst", name
        assert spec["dnsConfig"] == {"options": [{"name": "ndots", "value": "3"}]}, name
        assert spec["hostAliases"] == [{"ip": "10.0.0.7", "hostnames": ["minio.example"]}], name


def test_only_nodes_have_init_containers(full: list[Manifest]) -> None:
    first = {name: pod["spec"].get("initContainers", []) for name, pod in pod_templates(full)}

    assert [each["name"] for each in first.pop("StatefulSet/prod-kvorum")] == [
        "wait-for-authorities"
    ]
    assert not any(first.values())


def test_jobs_can_have_a_ttl_after_finishing(full: list[Manifest], default: list[Manifest]) -> None:
    jobs = [each["spec"] for each in full if each["kind"] == "Job"]
    jobs.append(one(full, "CronJob")["spec"]["jobTemplate"]["spec"])

    assert [job["ttlSecondsAfterFinished"] for job in jobs] == [86400] * 5
    hooks = [each["spec"] for each in default if each["kind"] == "Job"]
    assert {hook["ttlSecondsAfterFinished"] for hook in hooks} == {86400}, "they have unique names"


@pytest.mark.parametrize("near", ["PreferClose", "PreferSameNode"])
def test_traffic_distribution_can_be_set(near: str) -> None:
    services = [
        each for each in render({"service.trafficDistribution": near}) if each["kind"] == "Service"
    ]

    assert {each["spec"].get("trafficDistribution") for each in services} == {near, None}
    kubernetes = Kubernetes("1.37")
    for service in services:
        kubernetes.check(service)


def test_extra_manifests_are_templated() -> None:
    """Extra manifests may be objects, or strings that become YAML only after templating."""
    head = {"apiVersion": "v1", "kind": "Secret"}
    name = '{{ include "kvorum.fullname" . }}-more'
    text = (
        "apiVersion: v1\nkind: Secret\nmetadata: {name: text}\n"
        "{{ if gt (int .Values.replicaCount) 1 }}immutable: true{{ end }}"
    )
    found = render({"extraManifests": [{**head, "metadata": {"name": name}}, text]})

    assert [each for each in found if each["kind"] == "Secret"] == [
        {**head, "metadata": {"name": "prod-kvorum-more"}},
        {**head, "metadata": {"name": "text"}, "immutable": True},
    ]


def test_rest_url_can_refer_to_the_pod_name() -> None:
    url = "https://$(POD_NAME).kv.example/"
    made = render({"config": {"REST_URL": url}})

    assert environment(node(made))["REST_URL"] == url
    assert "REST_URL" not in settings(made), "a ConfigMap knows no pods"


def test_pods_report_their_machine_and_zone_unless_config_sets_them(
    default: list[Manifest],
) -> None:
    variables = environment(node(default))
    assert variables["SELF_MACHINE"] == "$(NODE_NAME)"
    assert "SELF_ZONE" in variables

    overridden = render({"config": {"SELF_MACHINE": "", "SELF_ZONE": ""}})
    assert not {"SELF_MACHINE", "SELF_ZONE"} & environment(node(overridden)).keys()


def test_programs_made_for_etcd_are_served_on_a_port_of_their_own(
    renders: dict[str, list[Manifest]], default: list[Manifest]
) -> None:
    etcd = renders["etcd"]
    services = [one(etcd, "Service", f"prod-kvorum{end}")["spec"] for end in ("", "-headless")]
    assert all("etcd" in {port["name"] for port in service["ports"]} for service in services)
    assert settings(etcd)["ETCD_ADDRESS"] == "0.0.0.0:2379"
    [clients] = [
        rule
        for rule in one(etcd, "NetworkPolicy", "prod-kvorum")["spec"]["ingress"]
        if {"port": 8081, "protocol": "TCP"} in rule["ports"]
    ]
    assert {"port": 2379, "protocol": "TCP"} in clients["ports"]
    assert "2379" not in str(default)
