"""Every rendered pod is restricted, and node pods are configured as Kubernetes requires."""

import json
import re
from typing import Any

import pytest

from tests.deploy.chart.helm import (
    Manifest,
    containers,
    environment,
    node,
    one,
    pod_templates,
    render,
)
from tests.deploy.chart.matrix import FILES

IDS = ("runAsUser", "runAsGroup", "fsGroup")


def test_every_pod_is_restricted(manifests: list[Manifest]) -> None:
    """Pods meet the restricted Pod Security Standard, with a read-only root.

    Only the hook that creates the Secrets has an API token.
    """
    for name, pod in pod_templates(manifests):
        spec = pod["spec"]
        security = spec["securityContext"]
        assert security["runAsNonRoot"] is True, name
        assert security["seccompProfile"] == {"type": "RuntimeDefault"}, name
        assert spec["automountServiceAccountToken"] is name.endswith("-secrets"), name
        assert spec["enableServiceLinks"] is False, name
        assert not {"hostNetwork", "hostPID", "hostIPC"} & set(spec), name
        for container in containers(pod):
            _is_restricted(container)
        kinds = {kind for volume in spec.get("volumes", ()) for kind in volume if kind != "name"}
        assert kinds <= {"emptyDir", "configMap", "secret", "projected", "persistentVolumeClaim"}, (
            name
        )


def _is_restricted(container: dict[str, Any]) -> None:
    assert container["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }, container["name"]
    assert not any("hostPort" in port for port in container.get("ports", []))


def test_every_pod_has_the_image_user_and_group(default: list[Manifest]) -> None:
    for _, pod in pod_templates(default):
        security = pod["spec"]["securityContext"]
        assert [security[name] for name in IDS] == [10001] * 3


@pytest.mark.parametrize(
    "values",
    [{"openshift": True}, {f"podSecurityContext.{name}": None for name in IDS}],
    ids=["switch", "nulls"],
)
def test_openshift_assigns_the_ids_of_every_pod(values: dict[str, object]) -> None:
    found = render(values | {"bootstrap.from": "/backups"}, files=[FILES["volume-backup"]])
    restore_job = json.loads(one(found, "ConfigMap", "store-desired")["data"]["restore-job"])

    for name, pod in pod_templates([*found, restore_job]):
        assert pod["spec"]["securityContext"] == {
            "runAsNonRoot": True,
            "fsGroupChangePolicy": "OnRootMismatch",
            "seccompProfile": {"type": "RuntimeDefault"},
        }, name


def test_only_tmp_and_the_data_can_be_written(manifests: list[Manifest]) -> None:
    for name, pod in pod_templates(manifests):
        node = name.startswith("StatefulSet/") or "-bootstrap-" in name  # with a scratch volume
        writable = {"/tmp", "/var/lib/kvorum" if node else "/backups"}
        for mount in pod["spec"]["containers"][0].get("volumeMounts", ()):
            assert mount.get("readOnly") or mount["mountPath"] in writable, name


def test_every_container_has_resource_requests_and_a_memory_limit(default: list[Manifest]) -> None:
    for name, pod in pod_templates(default):
        for container in containers(pod):
            assert {"cpu", "memory"} <= set(container["resources"]["requests"]), name
            assert set(container["resources"]["limits"]) == {"memory"}, name


def test_a_node_is_named_by_its_pod(default: list[Manifest]) -> None:
    variables = environment(node(default))

    assert variables["SELF_ID"] == "$(POD_NAME)"
    assert variables["POD_NAME"] == {"fieldRef": {"fieldPath": "metadata.name"}}
    address = "$(POD_NAME).prod-kvorum-headless.$(POD_NAMESPACE).svc.cluster.local:8001"
    assert variables["SELF_ADDRESS"] == address
    assert one(default, "StatefulSet")["spec"]["serviceName"] == "prod-kvorum-headless"


def test_references_between_variables_come_after_what_they_name(manifests: list[Manifest]) -> None:
    """Kubernetes expands $(NAME) only from variables that are defined earlier."""
    for _, pod in pod_templates(manifests):
        for container in containers(pod):
            known: set[str] = set()
            for entry in container.get("env", []):
                assert set(re.findall(r"\$\((\w+)\)", entry.get("value", ""))) <= known
                known.add(entry["name"])


def test_the_founders_are_named_as_they_name_themselves(default: list[Manifest]) -> None:
    pattern = environment(node(default))["SELF_ADDRESS"].replace("$(POD_NAMESPACE)", "data")
    settings = one(default, "ConfigMap", "prod-kvorum")["data"]
    own = [pattern.replace("$(POD_NAME)", f"prod-kvorum-{ordinal}") for ordinal in range(3)]

    assert settings["OTHER_NODES"].split(",") == own


def test_probes_have_the_right_paths_and_timeouts(manifests: list[Manifest]) -> None:
    container = node(manifests)
    startup, liveness, readiness = (
        container[name] for name in ("startupProbe", "livenessProbe", "readinessProbe")
    )

    assert startup["timeoutSeconds"] * startup["failureThreshold"] >= 300
    assert liveness["httpGet"]["path"] == "/livez"
    assert liveness["periodSeconds"] * liveness["failureThreshold"] >= 60
    path, _, wait_ms = readiness["httpGet"]["path"].partition("?startWaitMs=")
    assert path == "/readyz"
    assert int(wait_ms) < readiness["timeoutSeconds"] * 1000


@pytest.mark.parametrize(
    ("startup", "expected"),
    [
        ({"failureThreshold": 900}, (60, 15)),
        ({"periodSeconds": 10, "failureThreshold": 7}, (60, 2)),
        ({"failureThreshold": 20}, (20, 1)),
        ({"timeoutSeconds": 150}, (150, 2)),
        ({"timeoutSeconds": 900}, (300, 1)),
    ],
)
def test_a_start_may_take_as_long_as_the_values_say(
    startup: dict[str, int], expected: tuple[int, int]
) -> None:
    probe = node(render({"probes": {"startup": startup}}))["startupProbe"]
    assert (probe["timeoutSeconds"], probe["failureThreshold"]) == expected


def test_the_grace_period_covers_pre_stop_and_the_drain(manifests: list[Manifest]) -> None:
    """After preStop, the node needs a few seconds to transfer leadership and drain."""
    spec = one(manifests, "StatefulSet")["spec"]["template"]["spec"]
    (program, seconds) = spec["containers"][0]["lifecycle"]["preStop"]["exec"]["command"]

    assert program == "sleep"
    assert spec["terminationGracePeriodSeconds"] >= int(seconds) + 10


def test_updates_go_one_at_a_time_and_starts_all_at_once(default: list[Manifest]) -> None:
    spec = one(default, "StatefulSet")["spec"]

    assert spec["podManagementPolicy"] == "Parallel"
    assert spec["updateStrategy"] == {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}
    assert spec["minReadySeconds"] > 0
    retention = spec["persistentVolumeClaimRetentionPolicy"]
    assert retention == {"whenDeleted": "Retain", "whenScaled": "Retain"}


def test_volume_claim_templates_contain_no_chart_version(manifests: list[Manifest]) -> None:
    """A StatefulSet's volumeClaimTemplates are immutable."""
    for claim in one(manifests, "StatefulSet")["spec"].get("volumeClaimTemplates", []):
        message = str(claim)
        assert "helm.sh" not in message
        assert "version" not in message.replace("'apiVersion': 'v1'", "")


@pytest.mark.parametrize(
    ("file", "secret"), [("full", "prod-kvorum-tls"), ("volume-backup", "store-tls")]
)
def test_certificates_are_mounted_read_only(
    renders: dict[str, list[Manifest]], file: str, secret: str
) -> None:
    spec = one(renders[file], "StatefulSet")["spec"]["template"]["spec"]
    (mount,) = [m for m in spec["containers"][0]["volumeMounts"] if m["name"] == "tls"]
    (volume,) = [v for v in spec["volumes"] if v["name"] == "tls"]

    assert mount == {"name": "tls", "mountPath": "/etc/kvorum/tls", "readOnly": True}
    assert volume["secret"]["secretName"] == secret


def test_a_certificate_names_pods_and_services(full: list[Manifest]) -> None:
    names = one(full, "Certificate")["spec"]["dnsNames"]

    assert "*.prod-kvorum-headless.data.svc.k8s.example" in names
    assert "prod-kvorum.data.svc" in names
    assert "kvorum.example" in names


def test_traces_say_where_they_come_from(full: list[Manifest]) -> None:
    variables = environment(node(full))["OTEL_RESOURCE_ATTRIBUTES"]
    attributes = dict(pair.split("=") for pair in variables.split(","))

    assert attributes == {
        "k8s.namespace.name": "$(POD_NAMESPACE)",
        "k8s.pod.name": "$(POD_NAME)",
        "k8s.node.name": "$(NODE_NAME)",
        "k8s.statefulset.name": "prod-kvorum",
        "k8s.container.name": "kvorum",
        "deployment.environment.name": "production",
    }
