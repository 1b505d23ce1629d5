"""The chart creates the initial users on the nodes, and its jobs authenticate as those users."""

from base64 import b64decode

from tests.deploy.chart.helm import Manifest, containers, notes, one, pod_templates, render

AUTH_ENABLED: dict[str, object] = {"auth.enabled": True}
SCRAPED: dict[str, object] = {"monitoring.serviceMonitor.enabled": True}
DIRECTORY = "/etc/kvorum/users"


def secret_of(pod: Manifest) -> Manifest:
    (volume,) = [each for each in pod["spec"]["volumes"] if each["name"] == "users"]
    secret: Manifest = volume["secret"]
    return secret


def test_nodes_mount_all_passwords_and_jobs_only_their_own() -> None:
    found = render(AUTH_ENABLED)
    passwords = one(found, "Secret")["data"]
    assert passwords.keys() == {"root", "jobs", "prometheus"}
    assert len({b64decode(each) for each in passwords.values()}) == 3
    assert one(found, "ConfigMap", "prod-kvorum")["data"]["AUTH_SETUP_DIR"] == DIRECTORY
    for name, pod in pod_templates(found):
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
    found = render(AUTH_ENABLED | SCRAPED | {"auth.existingSecret": "mine"})
    (endpoint,) = one(found, "ServiceMonitor")["spec"]["endpoints"]
    assert endpoint["basicAuth"]["password"] == {"name": "mine", "key": "prometheus"}
    username = endpoint["basicAuth"]["username"]
    secret = one(found, "Secret", username["name"])
    assert b64decode(secret["data"][username["key"]]) == b"prometheus"


def test_notes_explain_how_to_log_in() -> None:
    message = notes(AUTH_ENABLED)
    assert "get secret prod-kvorum-users" in message
    assert "curl -u root " in message
    assert "any client that can reach port 8081" not in message
    assert "any client that can reach port 8081" in notes({})
    around = "can bypass authentication"
    assert around in message
    peer_tls: dict[str, object] = {"tls.mode": "generated", "tls.peers": "required"}
    assert around not in notes(AUTH_ENABLED | peer_tls)
