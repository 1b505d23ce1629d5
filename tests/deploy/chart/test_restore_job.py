"""The template of the restore command's Job, and the bootstrap values."""

from pathlib import PurePosixPath

import pytest

from kvorum.cli.arguments import parse
from kvorum.restore.in_place.manifest import Source, build_job, new_request
from kvorum.restore.in_place.node_state import NodeState
from kvorum.util.reporting import InvalidOption
from tests.deploy.chart.helm import NAMESPACE, Manifest, Refused, one, render
from tests.deploy.chart.kubernetes import Kubernetes
from tests.deploy.chart.live_releases import differences

REQUEST = new_request("1a2b3c4d", NodeState(cluster_id="old", cluster_uid="uid"), 0)
BACKUPS = {"backup.enabled": True, "backup.persistence.enabled": True}
BOOTSTRAP = {"bootstrap": {"from": "s3://backups", "untilRevision": 9000, "identitySecret": "key"}}


def desired(found: list[Manifest]) -> dict[str, str]:
    return one(found, "ConfigMap", "prod-kvorum-desired")["data"]


def job_for(values: dict[str, object], path: str = "", **source: str) -> Manifest:
    arguments = [f"--from={path}"] if path else ["--undo-to=old"]
    chosen = Source(arguments=arguments, path=PurePosixPath(path) if path else None, **source)
    return build_job(desired(render(values))["restore-job"], REQUEST, chosen)


def pod_of(job: Manifest) -> Manifest:
    return job["spec"]["template"]["spec"]


def claims(job: Manifest) -> list[str]:
    volumes = (each.get("persistentVolumeClaim") for each in pod_of(job)["volumes"])
    return [volume["claimName"] for volume in volumes if volume]


def test_the_job_is_valid_and_names_all_pods() -> None:
    secured = {"tls.mode": "generated", "tls.peers": "required", "auth.enabled": True}
    job = job_for(BACKUPS | secured | {"readReplicas": 2}, "/backups", identity_secret="key")
    arguments = parse(pod_of(job)["containers"][0]["args"], {})

    Kubernetes("1.34").check(job)
    assert (job["metadata"]["name"], job["metadata"]["namespace"]) == (
        "prod-kvorum-restore-1a2b3c4d",
        NAMESPACE,
    )
    assert (arguments.request, arguments.replicas, arguments.read_replicas) == (REQUEST.text, 3, 2)
    assert not pod_of(job)["automountServiceAccountToken"]


def test_the_job_has_the_common_labels_but_no_deployment_tool_takes_it_for_its_own() -> None:
    labels = {"team": "a", "argocd.argoproj.io/instance": "kv"}
    metadata = job_for({"commonLabels": labels, "commonAnnotations": {"id": "kv"}})["metadata"]

    own = {"app.kubernetes.io/name", "app.kubernetes.io/component"}
    assert metadata["labels"].keys() == {"team", *own}
    assert "annotations" not in metadata


def test_only_a_backup_on_a_volume_needs_that_volume() -> None:
    assert claims(job_for(BACKUPS)) == []
    assert claims(job_for(BACKUPS, "/backups/a.snapshot")) == ["prod-kvorum-backup"]
    assert claims(job_for(BACKUPS, "/backups", claim="other")) == ["other"]


@pytest.mark.parametrize(
    ("path", "reason"),
    [
        ("/backups", "has no volume there"),
        ("backups", "has no volume there"),
        ("/var/lib/kvorum/before-restore-1", "runs in another pod"),
    ],
)
def test_a_path_that_the_job_could_not_read_is_rejected(path: str, reason: str) -> None:
    with pytest.raises(InvalidOption, match=reason):
        job_for({}, path)


def test_kubernetes_does_not_expand_a_path() -> None:
    job = job_for(BACKUPS, "/backups/$(POD_NAME)")

    assert "--from=/backups/$$(POD_NAME)" in pod_of(job)["containers"][0]["args"]


def test_only_restore_jobs_may_reach_the_restore_port(default: list[Manifest]) -> None:
    (rule,) = one(default, "NetworkPolicy", "prod-kvorum-restore")["spec"]["ingress"]
    (peer,) = rule["from"]
    labels = job_for({})["spec"]["template"]["metadata"]["labels"]

    assert peer == {"podSelector": {"matchLabels": labels}}


def test_the_job_may_reach_s3_whatever_the_release_backs_up_to(default: list[Manifest]) -> None:
    policy = one(default, "NetworkPolicy", "prod-kvorum-restore-s3")["spec"]
    labels = job_for({})["spec"]["template"]["metadata"]["labels"]

    assert (policy["podSelector"], policy["egress"]) == ({"matchLabels": labels}, [{}])


def sidecar(*ports: int, **fields: object) -> list[Manifest]:
    declared = [{"containerPort": port} for port in ports]
    return [{"name": "side", "image": "side", "ports": declared, **fields}]


@pytest.mark.parametrize(
    ("values", "port"),
    [
        ({"extraContainers": sidecar(18002)}, 8002),
        ({"extraContainers": sidecar(8002, 18002)}, 18003),
        ({"initContainers": sidecar(args=["--listen=:8002"], restartPolicy="Always")}, 18002),
        ({"restorePort": 9000}, 9000),
    ],
)
def test_the_restore_port_gives_way_to_sidecars(values: dict[str, object], port: int) -> None:
    found = render(values)
    (ingress,) = one(found, "NetworkPolicy", "prod-kvorum-restore")["spec"]["ingress"]
    egress = one(found, "NetworkPolicy", "prod-kvorum-jobs")["spec"]["egress"][-1]

    assert desired(found).get("restore-port", "8002") == str(port)
    assert ingress["ports"] == egress["ports"][1:] == [{"port": port, "protocol": "TCP"}]


@pytest.mark.parametrize(("port", "container"), [(8081, "kvorum"), (9000, "side")])
def test_a_restore_port_that_is_in_use_is_rejected(port: int, container: str) -> None:
    with pytest.raises(Refused, match=f"already a port of the container {container}"):
        render({"restorePort": port, "extraContainers": sidecar(9000)})


def test_the_bootstrap_values_can_stay(default: list[Manifest]) -> None:
    found = render(BOOTSTRAP)
    (job,) = (x for x in found if x["kind"] == "Job" and "annotations" not in x["metadata"])
    arguments = parse(pod_of(job)["containers"][0]["args"], {})
    hook = one(found, "Job", "prod-kvorum-post-upgrade")
    waiter = parse(pod_of(hook)["initContainers"][0]["args"], {})

    Kubernetes("1.34").check(job)
    assert (arguments.bootstrap, arguments.until_revision) == (True, 9000)
    assert (waiter.bootstrap, waiter.wait) == (True, True)
    assert "ttlSecondsAfterFinished" not in job["spec"], "Argo CD would report it as missing"
    assert desired(found)["restore-bootstrap"] == "true"
    assert "StatefulSet/prod-kvorum" not in differences(default, found)


def test_the_bootstrap_job_starts_after_its_secrets_were_deleted() -> None:
    found = render(BOOTSTRAP | {"backup.s3.existingSecret": "s3"})
    (job,) = (x for x in found if x["kind"] == "Job" and "annotations" not in x["metadata"])
    secrets = [each["secret"] for each in pod_of(job)["volumes"] if each["name"] == "identity"]
    sources = (each.get("valueFrom", {}) for each in pod_of(job)["containers"][0]["env"])
    secrets += [each["secretKeyRef"] for each in sources if "secretKeyRef" in each]

    assert [each["optional"] for each in secrets] == [True] * 3


@pytest.mark.parametrize(
    ("values", "problem"),
    [
        ({"bootstrap.from": "/backups"}, "Set bootstrap.existingClaim"),
        ({"bootstrap.untilRevision": 1}, "Set bootstrap.from"),
    ],
)
def test_invalid_bootstrap_values_are_rejected(values: dict[str, object], problem: str) -> None:
    with pytest.raises(Refused, match=problem):
        render(values)
