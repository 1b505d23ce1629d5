"""A release has users and a peer secret by default, which a hook generates in the cluster."""

from base64 import b64decode
from pathlib import Path

import pytest

from kvorum.settings import load_settings
from kvorum.settings.credentials import cluster_secrets
from kvorum.transport.hello import PeerAuthenticator
from tests.deploy.chart.generated import generated_secrets, is_secrets_hook
from tests.deploy.chart.helm import (
    CHART,
    Manifest,
    connected_pods,
    containers,
    expanded,
    node,
    notes,
    one,
    render,
    settings,
    template,
)
from tests.deploy.chart.live_releases import live

SCRAPED: dict[str, object] = {"monitoring.serviceMonitor.enabled": True}
INGRESS = {"ingress.enabled": True, "ingress.hosts": ["kv.example"], "exposeWithoutTls": True}
DIRECTORY = "/etc/kvorum/users"


def secret_of(pod: Manifest) -> Manifest:
    (volume,) = [each for each in pod["spec"]["volumes"] if each["name"] == "users"]
    secret: Manifest = volume["secret"]
    return secret


def test_nodes_mount_all_passwords_and_jobs_only_their_own() -> None:
    found = render()
    passwords = one(generated_secrets(found), "Secret", "prod-kvorum-users")["data"]
    assert passwords.keys() == {"root", "jobs", "prometheus"}
    assert len({b64decode(each) for each in passwords.values()}) == 3
    assert one(found, "ConfigMap", "prod-kvorum")["data"]["AUTH_SETUP_DIR"] == DIRECTORY
    for name, pod in connected_pods(found):
        secret = secret_of(pod)
        assert secret["secretName"] == "prod-kvorum-users"
        (mounted,) = [
            each["mountPath"]
            for each in containers(pod)[0]["volumeMounts"]
            if each["name"] == "users"
        ]
        assert mounted == DIRECTORY
        if "StatefulSet" in name:
            assert "items" not in secret
            continue
        assert [item["key"] for item in secret["items"]] == ["jobs"]
        reported = {entry["name"]: entry.get("value", "") for entry in containers(pod)[0]["env"]}
        assert reported["KVORUM_USER"] == "jobs"
        assert reported["KVORUM_PASSWORD_FILE"] == f"{DIRECTORY}/jobs"


def test_passwords_can_come_from_elsewhere() -> None:
    found = render(SCRAPED | {"auth.existingSecret": "mine"})
    (endpoint,) = one(found, "ServiceMonitor")["spec"]["endpoints"]
    assert endpoint["basicAuth"]["password"] == {"name": "mine", "key": "prometheus"}
    username = endpoint["basicAuth"]["username"]
    secret = one(found, "Secret", username["name"])
    assert b64decode(secret["data"][username["key"]]) == b"prometheus"


def test_notes_explain_how_to_log_in() -> None:
    message = notes()
    assert "password=$(kubectl --namespace data get secret prod-kvorum-users" in message
    assert 'curl -u "root:$password" ' in message
    assert "password" not in notes({"auth.enabled": False})


def test_renderings_without_a_cluster_are_identical_and_contain_no_credentials() -> None:
    files = [CHART / "values-production.yaml"]

    assert template(files=files) == template(files=files)
    assert not [each for each in render(files=files) if each["kind"] == "Secret"]


def test_the_generated_secrets_never_enter_the_release() -> None:
    values = {"tls.mode": "generated"}
    found = live(values, *generated_secrets(render(values)))

    assert not [each for each in found if each["kind"] == "Secret"]


def test_the_hook_runs_first_and_may_read_only_its_own_secrets(default: list[Manifest]) -> None:
    def weight(kind: str, name: str = "prod-kvorum-secrets") -> int:
        return int(one(default, kind, name)["metadata"]["annotations"]["helm.sh/hook-weight"])

    account = max(map(weight, ("ServiceAccount", "Role", "RoleBinding", "NetworkPolicy")))
    assert account < weight("Job") < weight("Job", "prod-kvorum-pre-upgrade")
    secrets = {"apiGroups": [""], "resources": ["secrets"]}
    names = ["prod-kvorum-users", "prod-kvorum-tls", "prod-kvorum-peers"]
    assert one(default, "Role")["rules"] == [
        secrets | {"resourceNames": names, "verbs": ["get"]},
        secrets | {"verbs": ["create"]},
    ]


def test_no_deployment_tool_takes_the_secrets_for_its_own() -> None:
    found = render({"commonLabels": {"team": "a", "argocd.argoproj.io/instance": "kv"}})

    own = {"app.kubernetes.io/name", "app.kubernetes.io/component"}
    labels = [secret["metadata"]["labels"].keys() for secret in generated_secrets(found)]
    assert labels == [{"team", *own}] * 3


@pytest.mark.parametrize(
    "values",
    [
        {"auth.enabled": False},
        {"auth.existingSecret": "mine", "config.CLUSTER_SECRET_FILE": "/etc/mine"},
        {
            "auth.existingSecret": "mine",
            "extraEnv": [{"name": "CLUSTER_SECRET_FILE", "value": "/a"}],
        },
    ],
)
def test_a_release_that_generates_nothing_needs_no_role(values: dict[str, object]) -> None:
    found = render(values | {"tls.peers": "off"})

    assert not [each for each in found if "Role" in each["kind"] or is_secrets_hook(each)]
    assert "kvorum-peers" not in [mount["name"] for mount in node(found)["volumeMounts"]]


@pytest.mark.parametrize(
    ("values", "is_optional"), [({}, False), ({"auth.existingSecret": "a"}, True)]
)
def test_jobs_wait_for_a_generated_password(values: dict[str, object], is_optional: bool) -> None:
    """`kubectl apply` starts all Jobs at once. Argo CD may apply another Secret after the hooks."""
    pods = dict(connected_pods(render(values)))

    assert secret_of(pods["Job/prod-kvorum-pre-upgrade"]).get("optional", False) is is_optional
    assert "optional" not in secret_of(pods["Job/prod-kvorum-post-upgrade"])


@pytest.mark.parametrize(("stage", "is_open"), [("required", False), ("optional", True)])
def test_the_nodes_read_the_peer_secret_of_their_stage(
    tmp_path: Path, stage: str, is_open: bool
) -> None:
    found = render({"auth.peers": stage})
    read = load_settings(None, expanded(found))
    (mount,) = (each for each in node(found)["volumeMounts"] if each["name"] == "kvorum-peers")
    data = one(generated_secrets(found), "Secret", "prod-kvorum-peers")["data"]
    file = tmp_path / read.cluster_secret_file.relative_to(mount["mountPath"])
    file.write_bytes(b64decode(data[file.name]))
    peers = PeerAuthenticator(cluster_secrets(file))

    assert (peers.is_open, read.allow_anonymous) == (is_open, is_open)
    assert [value for _, value in peers.metadata] == b64decode(data["required"]).decode().split()
    assert (read.auth_setup_dir, read.allowed_hosts) == (Path(DIRECTORY), ())


@pytest.mark.parametrize("values", [{"auth.enabled": False}, {"auth.stage": "optional"}])
def test_anonymous_clients_can_use_the_names_of_the_release(values: dict[str, object]) -> None:
    found = render(values | INGRESS)
    read = load_settings(None, expanded(found))

    assert (read.allow_anonymous, read.auth_setup_dir) == (True, None)
    names = {"prod-kvorum", "prod-kvorum.data", "prod-kvorum-read.data.svc", "kv.example"}
    assert names <= set(read.allowed_hosts)
    assert "ALLOW_ANONYMOUS" not in settings(render())


def test_anonymous_clients_can_use_the_names_of_the_pods() -> None:
    values: dict[str, object] = {"auth.enabled": False}
    small, large = render(values), render(values | {"replicaCount": 5, "readReplicas": 1})

    assert set(one(large, "ConfigMap", "prod-kvorum")["data"]["ALLOWED_HOSTS"].split(",")) >= {
        "prod-kvorum-headless",
        "prod-kvorum-headless.data.svc.cluster.local",
        "prod-kvorum-0.prod-kvorum-headless",
        "prod-kvorum-4.prod-kvorum-headless.data.svc",
        "prod-kvorum-read-0.prod-kvorum-read-headless.data",
    }
    before, after = (one(found, "StatefulSet", "prod-kvorum")["spec"] for found in (small, large))
    assert before["template"] == after["template"], "scaling restarts no pod"
