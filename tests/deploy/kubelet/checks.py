"""The checks. Each starts without a release, and yields lines that report what it found."""

import os
import re
import subprocess
from datetime import datetime
from pathlib import Path

import yaml

from kvorum.mvcc.format_level import NEWEST_LEVEL
from tests.deploy.kubelet import release
from tests.deploy.kubelet.cluster import TIMEOUT_S, load_image, wait_for, write
from tests.deploy.kubelet.host import OLD_FORMAT_TAG, REPOSITORY, TAG
from tests.deploy.kubelet.release import (
    CHART,
    NODES,
    QUICK,
    VALUES,
    WAIT,
    Client,
    documented,
    documented_function,
    get,
    helm,
    helm_error,
    kubectl,
    shell,
)

RESUME_LIMIT_S = 3.0
UNREADY_LIMIT_S = 10.0
"""A few readiness probes, and far less than a wait for the DNS cache."""


def dns(_cluster):
    """Measure the outage when pods get new IP addresses while CoreDNS caches the old ones."""
    release.install({})
    # A second Service that ignores readiness shows how much of the pause is Kubernetes' own.
    selector = get("service", "kvorum")["spec"]["selector"]
    spec = {"selector": selector, "ports": [{"port": 8081}], "publishNotReadyAddresses": True}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "any"}, "spec": spec}
    kubectl("create", f"--filename={write('service.json', service)}")
    client, eager_client = Client(), Client("eager", service="any")

    old = _container_starts()
    with client.writing(), eager_client.writing():
        # The worst case: every pod's record is cached, as when clients use the pods' names.
        names = [f"kvorum-{number}.kvorum-headless.kvorum.svc" for number in range(3)]
        # CoreDNS also caches that a name did not exist before its pod started.
        lookup = f"getent ahostsv4 {' '.join(names)} >/dev/null && echo found; true"
        wait_for("all DNS records", lambda: kubectl("exec", "kvorum-0", "--", "sh", "-c", lookup))
        kubectl("delete", "pods", NODES, "--wait=false")
        # Not by polling with kubectl, which would take CPU time from the starting nodes.
        wait_for("new containers", lambda: len(_container_starts() - old) == 3)
        _, quorum_start, last_start = sorted(start for start, _ in _container_starts() - old)
        wait_for("a write", lambda: client.acknowledged[-1][1] > last_start)
    kubectl("wait", "pods", NODES, "--for=condition=Ready", f"--timeout={TIMEOUT_S}s")
    release.save_diagnostics("dns-replaced")
    stopped, resumed = client.longest_pause()
    replaced_unready_s = _longest_unready_s()
    yield (
        f"all pods replaced: writes resumed {resumed - last_start:.1f} s after the last container "
        f"started (limit {RESUME_LIMIT_S:g} s); without waiting for readiness, after "
        f"{eager_client.longest_pause()[1] - last_start:.1f} s"
    )
    yield (
        f"total pause {resumed - stopped:.1f} s; it ended {resumed - quorum_start:.1f} s after the "
        f"second container started; pods unready for up to {replaced_unready_s:.0f} s"
    )

    since = release.now()
    with client.writing():
        kubectl("rollout", "restart", "statefulset/kvorum")
        release.wait_for_rollout()
    pause_start, pause_end = client.longest_pause(since)
    rolling_unready_s = _longest_unready_s()
    yield (
        f"rolling restart: pods unready for up to {rolling_unready_s:.0f} s (limit "
        f"{UNREADY_LIMIT_S:g} s); longest pause {pause_end - pause_start:.1f} s"
    )

    client.verify()
    yield f"all {len(client.acknowledged)} acknowledged writes are stored"
    assert resumed - last_start <= RESUME_LIMIT_S, "writes resumed too late"
    assert max(replaced_unready_s, rolling_unready_s) <= UNREADY_LIMIT_S, "a pod was ready too late"


def _container_starts():
    """Return the start time and PID of each node from /proc; Kubernetes only has whole seconds."""
    starts = set()
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if (process / "cmdline").read_bytes() == b"/usr/bin/tini\0--\0kvorum\0serve\0":
                ticks = int((process / "stat").read_text().split()[21])
                starts.add((ticks / os.sysconf("SC_CLK_TCK"), process.name))
        except (FileNotFoundError, ProcessLookupError):
            continue
    return starts


def _longest_unready_s():
    def unready_s(status):
        started = status["containerStatuses"][0]["state"]["running"]["startedAt"]
        (ready,) = (c["lastTransitionTime"] for c in status["conditions"] if c["type"] == "Ready")
        return (datetime.fromisoformat(ready) - datetime.fromisoformat(started)).total_seconds()

    return max(unready_s(pod["status"]) for pod in release.pods().values())


def restore(_cluster):
    """Run the documented restore on a release with a read replica, then upgrade it."""
    backup = {"enabled": True, "persistence": {"enabled": True}}
    release.install(QUICK | {"readReplicas": 1, "backup": backup})
    client = Client()
    wait_for("a write", client.try_write)
    cluster_id = client.read("/cluster/status")["clusterId"]
    kubectl("create", "job", "backup", "--from=cronjob/kvorum-backup")
    kubectl("wait", "job/backup", "--for=condition=complete", f"--timeout={TIMEOUT_S}s")
    file = re.findall(r"kvorum-[\w-]+\.snapshot", kubectl("logs", "job/backup"))[0]

    functions = documented_function("on_volume") + documented_function("delete_claims_but")
    shell(documented('"whenDeleted": "Retain"'), documented("kvorum --replicas 0"))
    wait_for("the pods to stop", lambda: "kvorum-" not in kubectl("get", "pods", "--output=name"))
    shell(functions, documented("delete_claims_but '0|1|2'"))
    _, first, _, others = documented("file=/backups/").splitlines()
    output = shell(functions, f"file=/backups/{file}", first)
    restore_id = re.search(r"--restore-id (\S+)", output)
    assert restore_id, output
    shell(functions, f"file=/backups/{file} id={restore_id[1]}", others)
    kubectl("delete", "pod", "on-volume-0", "on-volume-1", "on-volume-2")
    kubectl("scale", "statefulset", "kvorum", "--replicas=3")
    release.wait_for_rollout()
    shell(documented("kvorum-read --replicas 4").replace("--replicas 4", "--replicas 1"))
    release.wait_for_rollout("kvorum-read")
    assert client.read("/cluster/status")["clusterId"] != cluster_id, "nothing was restored"
    client.verify()
    yield "restored three voters and a read replica"

    release.upgrade(*WAIT)
    yield "the next helm upgrade succeeded"


def secrets(_cluster):
    """Check that generated Secrets are never replaced."""
    release.set_values(QUICK)
    error = helm_error("template", "kvorum", CHART, *VALUES)
    assert "kvorum-tls" in error, error
    assert "kvorum-users" in error, error
    helm("template", "kvorum", CHART, *VALUES, "--set=allowOfflineSecrets=true")
    yield "helm template fails unless allowOfflineSecrets is set"

    helm("install", "kvorum", CHART, "--create-namespace", *VALUES)
    installed = release.secret_data()
    release.upgrade("--no-hooks")
    assert release.secret_data() == installed, "helm upgrade replaced a Secret"
    rendered = yaml.safe_load_all(helm("template", "kvorum", CHART, *VALUES, "--dry-run=server"))
    found = {m["metadata"]["name"]: m["data"] for m in rendered if m and m["kind"] == "Secret"}
    assert found == installed, "helm template --dry-run=server generated a Secret"
    yield "helm install generates them; helm upgrade and --dry-run=server keep them"


def scale(_cluster):
    """Run the documented scaling procedure that uses `helm template | kubectl apply`."""
    release.set_values(QUICK)
    kubectl("create", "namespace", "kvorum")
    shell(documented("apply() {"))
    release.wait_for_rollout()
    client = Client()
    wait_for("a write", client.try_write)
    installed = release.secret_data()
    functions = documented_function("apply") + documented_function("rollout")
    for replicas in (5, 3):
        shell(functions, re.sub(r"\b5\b", str(replicas), documented("apply --set replicaCount")))
        release.wait_for_rollout()
        roles = [member["role"] for member in client.read("/cluster/members")["members"]]
        assert roles == ["voter"] * replicas, roles
        yield f"scaled to {replicas} voters"
    assert release.secret_data() == installed, "an apply replaced a Secret"
    client.verify()


def rollback(cluster):
    """Check a rollback to a release with an older format, and one past a broken pod."""
    load_image(f"{REPOSITORY}:{OLD_FORMAT_TAG}")
    release.install(QUICK | {"image": {"repository": REPOSITORY, "tag": OLD_FORMAT_TAG}})
    client = Client()

    def format_level():
        return client.read("/cluster/info")["store"]["formatLevel"]

    assert format_level() == NEWEST_LEVEL - 1
    release.upgrade(f"--set=image.tag={TAG}", *WAIT)
    wait_for("the new format", lambda: format_level() == NEWEST_LEVEL)
    before = release.pod_uids()
    error = helm_error("rollback", "kvorum", "1", *WAIT)
    assert f"the cluster uses format version {NEWEST_LEVEL}" in error, error
    assert release.pod_uids() == before, "the rejected rollback replaced a pod"
    helm("rollback", "kvorum", "2")  # clears the state pending-rollback
    yield f"the hook rejected a rollback from format {NEWEST_LEVEL} to {NEWEST_LEVEL - 1}"

    cluster.restart_controllers("MaxUnavailableStatefulSet=true")
    try:
        _roll_back_a_broken_pod()
    finally:
        cluster.restart_controllers()
    wait_for("a write", client.try_write)
    yield "with MaxUnavailableStatefulSet, a rollback completes once the broken pod is deleted"


def _roll_back_a_broken_pod():
    def broken_uid():
        pod = release.pods().get("kvorum-2")
        return (
            pod
            and pod["spec"]["containers"][0]["image"].endswith(":missing")
            and pod["metadata"]["uid"]
        )

    def is_rolled_back():
        stateful_set = get("statefulset", "kvorum")
        image = stateful_set["spec"]["template"]["spec"]["containers"][0]["image"]
        observed = stateful_set["status"]["observedGeneration"]
        return image.endswith(f":{TAG}") and observed == stateful_set["metadata"]["generation"]

    release.upgrade("--no-hooks", "--set=image.tag=missing,image.pullPolicy=Never")
    uid = wait_for("the broken pod", broken_uid)
    command = ["helm", "--namespace=kvorum", "rollback", "kvorum", "2", *WAIT]
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with subprocess.Popen(command, **output) as rolling_back:
        wait_for("the controller to process the rollback", is_rolled_back)
        metadata = get("pod", "kvorum-2")["metadata"]
        is_stuck = metadata["uid"] == uid and "deletionTimestamp" not in metadata
        assert is_stuck, (
            "Kubernetes replaced the broken pod: docs/how-to/kubernetes.md is out of date"
        )
        shell(documented("delete pod kvorum-2"))
        log, _ = rolling_back.communicate()
    assert rolling_back.returncode == 0, log


CHECKS = {check.__name__: check for check in (dns, secrets, scale, restore, rollback)}
