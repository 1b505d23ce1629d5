"""The checks. Each starts without a release, and yields lines that report what it found."""

import json
from contextlib import contextmanager
from datetime import datetime

import pyrage
import yaml

from kvorum.mvcc.format_level import NEWEST_LEVEL
from tests.deploy.kind.real import cluster
from tests.deploy.kind.real.cluster import attempt, get, kubectl, run_documented, wait_for
from tests.deploy.kind.real.release import (
    CHART,
    NODES,
    TIMEOUT,
    VALUES,
    AppliedRelease,
    Release,
    Shop,
    are_restore_jobs_done,
    helm,
    helm_error,
    kvorum,
    pod_uids,
    pods,
    secret_data,
    wait_for_rollout,
    wait_until_healthy,
)

RESUME_LIMIT_S = 4.0
"""Three seconds, plus one because Kubernetes rounds a container's start time down."""
UNREADY_LIMIT_S = 10.0
"""A few readiness probes, and far less than a wait for the DNS cache."""

# --- From one values file -------------------------------------------------------------


def with_helm(image):
    """Install, log in, restore and replace a machine with Helm."""
    release = Release(image)
    yield from _operate(release, image)
    helm("test", "kvorum", TIMEOUT)
    yield "helm test passed"


def with_kubectl(image):
    """Do the same with `helm template | kubectl apply`, and scale."""
    release = AppliedRelease(image)
    shop = yield from _operate(release, image)
    for replicas in (5, 3):
        release.upgrade(replicaCount=replicas)
        status = wait_until_healthy()
        assert status["voters"] == len(status["nodes"]) == replicas, status
        yield f"scaled to {replicas} voters; {shop.verify()}"


def _install_with_backups(release):
    """Install with a continuous backup, and return its private key."""
    key = pyrage.x25519.Identity.generate()
    backup = {"enabled": True, "follow": {"enabled": True}, "persistence": {"enabled": True}}
    release.install(backup=backup | {"encryptTo": [str(key.to_public())]})
    wait_until_healthy()
    return key


def _operate(release, image):
    key = _install_with_backups(release)
    secrets = secret_data()
    yield "installed with production values"

    shop = Shop(image)
    shop.wait_for_writes()
    assert shop.kvorum("whoami", "--output=raw") == "shop"
    denied = attempt("kubectl", "-n", "shop", "exec", "load", "--", "kvorum", "put", "other", "1")
    assert "may not" in denied.stderr, denied
    yield "the application logged in with its service account, and is limited to its prefix"

    yield from _undo_a_delete(release, shop, key)
    kubectl("delete", "secret", "kvorum-key")
    yield from _replace_the_leaders_machine(shop)

    release.upgrade()
    assert secret_data() == secrets, "an upgrade replaced a Secret"
    yield f"synced the same values again; {shop.verify()}"
    return shop


def _undo_a_delete(release, shop, key, **more):
    kubectl("rollout", "status", "deployment/kvorum-backup", TIMEOUT)
    shop.wait_for_writes()
    deleted = shop.kvorum("del", "--prefix", "shop/load/", "--output=json")
    revision = json.loads(deleted)["revision"]
    assert shop.missing(shop.writes()[:1]), "nothing was deleted"
    _wait_for_backup(shop)

    kubectl("create", "secret", "generic", "kvorum-key", f"--from-literal=key.txt={key}")
    last = shop.writes()[-1]
    restore = {"from": "/backups", "untilRevision": revision - 1, "identitySecret": "kvorum-key"}
    restore["replaces"] = wait_until_healthy()["restoreReplaces"]
    release.upgrade(restore=restore | more)
    earlier = shop.writes()
    shop.wait_for_writes()

    # The restore discards exactly the writes from the delete until the new cluster started.
    kept = [each for each in earlier if each.time_s <= last.time_s and each.revision < revision]
    discarded = shop.missing(earlier)
    assert last in discarded, "a write after the restored point is still there"
    assert discarded == earlier[len(kept) : len(kept) + len(discarded)], "other writes were lost"
    shop.discarded = {each.key for each in discarded}
    start_s, end_s = shop.longest_pause(last)
    yield (
        f"one upgrade restored {len(kept)} deleted keys, and discarded the {len(discarded)} writes "
        f"after the restored point; longest pause {end_s - start_s:.1f} s; {shop.verify()}"
    )

    _wait_for_backup(shop)
    yield "backups resumed"


def _wait_for_backup(shop):
    """Wait until the continuous backup reports that it has the writes acknowledged so far."""
    time_s = shop.writes()[-1].time_s

    def is_stored():
        command = ("kvorum", "get", "_backups/continuous", "--output=raw")
        done = attempt("kubectl", "--namespace=kvorum", "exec", "kvorum-0", "--", *command)
        return done.returncode == 0 and json.loads(done.stdout)["time"] > time_s

    wait_for("the backup", is_stored)


def _replace_the_leaders_machine(shop):
    leader = wait_until_healthy()["leaderId"]
    machine = pods()[leader]["spec"]["nodeName"]
    node = get("node", machine)
    volume = get("pv", get("pvc", f"data-{leader}")["spec"]["volumeName"])["spec"]
    last = shop.writes()[-1]
    cluster.power_off(machine)
    yield f"lost {machine} with the leader {leader}; {shop.verify()}"

    run_documented("kubectl delete node", {"worker-2": machine})
    wait_for("the pod's release", lambda: _machines().get(leader) == "")
    cluster.add_replacement(node, (volume.get("hostPath") or volume["local"])["path"])
    run_documented("delete pvc data-kvorum-1", {"kvorum-1": leader})
    wait_for_rollout()
    assert wait_until_healthy()["votersWell"] == 3
    assert len(set(_machines().values())) == 3, _machines()
    start_s, end_s = shop.longest_pause(last)
    yield f"replaced the machine; longest pause {end_s - start_s:.1f} s; {shop.verify()}"


def _machines():
    return {name: pod["spec"].get("nodeName", "") for name, pod in pods().items()}


# --- Restarts, Secrets and rollbacks --------------------------------------------------


def dns(image):
    """Measure the outage when pods get new IP addresses while CoreDNS caches the old ones."""
    Release(image).install()
    shop = Shop(image)
    shop.wait_for_writes()
    # The worst case: every pod's record is cached, as when clients use the pods' names.
    names = [f"kvorum-{number}.kvorum-headless.kvorum.svc" for number in range(3)]
    lookup = f"getent ahostsv4 {' '.join(names)} >/dev/null && echo found; true"
    wait_for("all DNS records", lambda: kubectl("exec", "kvorum-0", "--", "sh", "-c", lookup))

    last = shop.writes()[-1]
    kubectl("delete", "pods", NODES)
    wait_for_rollout()
    stored = shop.verify()
    times = _start_and_ready_times()
    resumed_s = shop.longest_pause(last)[1] - max(started for started, _ in times)
    yield f"all pods replaced: writes resumed {resumed_s:.1f} s after the last start; {stored}"

    kubectl("rollout", "restart", "statefulset/kvorum")
    wait_for_rollout()
    unready_s = max(ready - started for started, ready in times + _start_and_ready_times())
    yield f"rolling restart: pods were unready for up to {unready_s:.0f} s; {shop.verify()}"
    assert resumed_s <= RESUME_LIMIT_S, "writes resumed too late"
    assert unready_s <= UNREADY_LIMIT_S, "a pod was ready too late"


def _start_and_ready_times():
    def times(status):
        started = status["containerStatuses"][0]["state"]["running"]["startedAt"]
        (ready,) = (c["lastTransitionTime"] for c in status["conditions"] if c["type"] == "Ready")
        return [datetime.fromisoformat(each).timestamp() for each in (started, ready)]

    return [times(pod["status"]) for pod in pods().values()]


def secrets(image):
    """Check that generated Secrets are never replaced."""
    Release(image).set(auth={})
    error = helm_error("template", "kvorum", CHART, *VALUES)
    assert "kvorum-tls" in error, error
    assert "kvorum-users" in error, error
    helm("template", "kvorum", CHART, *VALUES, "--set=allowOfflineSecrets=true")
    yield "helm template fails unless allowOfflineSecrets is set"

    helm("install", "kvorum", CHART, *VALUES)
    installed = secret_data()
    helm("upgrade", "kvorum", CHART, *VALUES, "--no-hooks")
    assert secret_data() == installed, "helm upgrade replaced a Secret"
    rendered = yaml.safe_load_all(helm("template", "kvorum", CHART, *VALUES, "--dry-run=server"))
    found = {m["metadata"]["name"]: m["data"] for m in rendered if m and m["kind"] == "Secret"}
    assert found == installed, "helm template --dry-run=server generated a Secret"
    yield "helm install generates them; helm upgrade and --dry-run=server keep them"


def rollback(image):
    """Check that the hook rejects a rollback to a release with an older format."""
    lower_the_format = (
        "cd /opt/kvorum/lib/python*/site-packages/kvorum/mvcc && rm __pycache__/format_level.* && "
        f"echo 'NEWEST_LEVEL = {NEWEST_LEVEL - 1}' >>format_level.py"
    )
    cluster.derive_image(image, "old-format", lower_the_format)
    release = Release(image)
    current = release.values["image"]
    release.install(image=current | {"tag": "old-format"}, auth={})

    def format_level():
        return wait_until_healthy()["store"]["formatLevel"]

    assert format_level() == NEWEST_LEVEL - 1
    release.upgrade(image=current)
    wait_for("the new format", lambda: format_level() == NEWEST_LEVEL)
    before = pod_uids()
    error = helm_error("rollback", "kvorum", "1", "--wait", TIMEOUT)
    assert f"the cluster uses format level {NEWEST_LEVEL}" in error, error
    assert pod_uids() == before, "the rejected rollback replaced a pod"
    helm("rollback", "kvorum", "2", TIMEOUT)  # clears the state pending-rollback
    kvorum("put", "greeting", "hello")
    yield f"the hook rejected a rollback from format {NEWEST_LEVEL} to {NEWEST_LEVEL - 1}"


def old_restores(image):
    """Check that no rollback repeats a restore, not even one that would now succeed."""
    release = Release(image)
    key = _install_with_backups(release)
    shop = Shop(image)
    shop.wait_for_writes()
    _wait_for_backup(shop)

    wrong = pyrage.x25519.Identity.generate()
    kubectl("create", "secret", "generic", "kvorum-key", f"--from-literal=key.txt={wrong}")
    point = {"from": "/backups", "untilRevision": shop.writes()[0].revision}
    release.set(restore=point | {"identitySecret": "kvorum-key"})
    error = helm_error("upgrade", "kvorum", CHART, *VALUES, "--cleanup-on-fail", TIMEOUT)
    assert "another key" in error, error
    assert "No data was changed" in error, error
    assert not get("jobs", "--selector=app.kubernetes.io/component=restore")["items"]
    yield f"a restore with the wrong key failed; {shop.verify()}"

    kubectl("delete", "secret", "kvorum-key")
    yield from _undo_a_delete(release, shop, key, id="retry")
    new_id = wait_until_healthy()["clusterId"]

    targets = {"2": "the failed restore", "1": "the installation", "3": "the completed restore"}
    for revision, what in targets.items():
        helm("rollback", "kvorum", revision, TIMEOUT)
        assert wait_until_healthy()["clusterId"] == new_id
        yield f"rolled back to {what}; {shop.verify()}"


def _prepare_a_restore(release, image):
    """Install, start the writer, and return it with values that would restore its first write."""
    key = _install_with_backups(release)
    shop = Shop(image)
    shop.wait_for_writes()
    _wait_for_backup(shop)
    kubectl("create", "secret", "generic", "kvorum-key", f"--from-literal=key.txt={key}")
    point = {"from": "/backups", "untilRevision": shop.writes()[0].revision}
    replaces = wait_until_healthy()["restoreReplaces"]
    return shop, point | {"identitySecret": "kvorum-key", "replaces": replaces}


def unseen_restore(image):
    """Check that a rollback does not run a restore that the pre-upgrade hook has stopped."""
    release = Release(image)
    shop, restore = _prepare_a_restore(release, image)
    with _without_a_voter():
        release.set(restore=restore, podAnnotations={"team": "a"})
        error = helm_error("upgrade", "kvorum", CHART, *VALUES, TIMEOUT)
        assert "pre-upgrade hooks failed" in error, error
    release.upgrade(restore={}, podAnnotations={})
    yield f"the hook stopped a restore, and its values were removed; {shop.verify()}"

    helm("rollback", "kvorum", "--wait", TIMEOUT)
    wait_for("the restore Job", are_restore_jobs_done)
    log = kubectl("logs", "--selector=app.kubernetes.io/component=restore")
    assert "this Job changed no data" in log, log
    assert wait_until_healthy()["clusterId"] in restore["replaces"]
    yield f"rolled back to that restore; {shop.verify()}"


def late_restore(image):
    """Check that a restore which Helm has timed out on never runs later."""
    release = Release(image)
    shop, restore = _prepare_a_restore(release, image)
    with _without_a_voter():
        release.set(restore=restore)
        helm_error("upgrade", "kvorum", CHART, *VALUES, "--timeout=2m")
        assert not get("jobs", "--selector=kvorum/hook=await-restore")["items"]
    wait_for("the restore Job", are_restore_jobs_done)
    error = helm_error("upgrade", "kvorum", CHART, *VALUES, TIMEOUT)
    # Each kubelet updates the request in its own time, and a pod with the old one reports nothing.
    assert "No data was changed" in error or "It is unknown whether the data" in error, error
    assert wait_until_healthy()["clusterId"] in restore["replaces"]
    yield f"the restore ran neither after the timeout nor in the next upgrade; {shop.verify()}"


@contextmanager
def _without_a_voter():
    """Keep the pod kvorum-2 from being scheduled on the machine that has its volume."""
    machine = pods()["kvorum-2"]["spec"]["nodeName"]
    kubectl("cordon", machine)
    kubectl("delete", "pod", "kvorum-2")
    yield
    kubectl("uncordon", machine)
    wait_until_healthy()


CHECKS = {
    "helm": with_helm,
    "kubectl": with_kubectl,
    "secrets": secrets,
    "rollback": rollback,
    "old-restores": old_restores,
    "unseen-restore": unseen_restore,
    "late-restore": late_restore,
    "dns": dns,
}
