"""The checks. Each starts without a release, and yields lines that report what it found."""

from datetime import datetime

from kvorum.mvcc.format_level import NEWEST_LEVEL
from tests.deploy.kind.real import cluster
from tests.deploy.kind.real.cluster import attempt, get, kubectl, run_documented, wait_for
from tests.deploy.kind.real.defaults import defaults
from tests.deploy.kind.real.release import (
    NODES,
    TIMEOUT,
    AppliedRelease,
    Release,
    Shop,
    helm,
    helm_error,
    kvorum,
    pod_uids,
    pods,
    secret_data,
    wait_for_rollout,
    wait_until_healthy,
)
from tests.deploy.kind.real.restores import (
    bootstrap,
    install_with_backups,
    restore_and_undo,
    undo_a_delete,
)
from tests.deploy.kind.real.sidecar import sidecar
from tests.deploy.kind.real.upgrades import upgrade_default, upgrade_open, upgrade_secured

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


def _operate(release, image):
    key = install_with_backups(release)
    secrets = secret_data()
    yield "installed with production values"

    shop = Shop(image)
    shop.wait_for_writes()
    assert shop.kvorum("whoami", "--output=raw") == "shop"
    denied = attempt("kubectl", "-n", "shop", "exec", "load", "--", "kvorum", "put", "other", "1")
    assert "may not" in denied.stderr, denied
    yield "the application logged in with its service account, and is limited to its prefix"

    yield from undo_a_delete(shop, key)
    kubectl("delete", "secret", "kvorum-key")
    yield from _replace_the_leaders_machine(shop)

    release.upgrade()
    assert secret_data() == secrets, "an upgrade replaced a Secret"
    yield f"synced the same values again; {shop.verify()}"
    return shop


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


# --- Restarts and rollbacks -----------------------------------------------------------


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


def rollback(image):
    """Check that the hook rejects a rollback to a release with an older format."""
    raise_the_format = (
        "cd /opt/kvorum/lib/python*/site-packages/kvorum/mvcc && rm __pycache__/format_level.* && "
        f"echo 'NEWEST_LEVEL = {NEWEST_LEVEL + 1}' >>format_level.py"
    )
    cluster.derive_image(image, "new-format", raise_the_format)
    release = Release(image)
    current = release.values["image"]
    release.install(image=current, auth={})

    def format_level():
        return wait_until_healthy()["store"]["formatLevel"]

    assert format_level() == NEWEST_LEVEL
    release.upgrade(image=current | {"tag": "new-format"})
    wait_for("the new format", lambda: format_level() == NEWEST_LEVEL + 1)
    before = pod_uids()
    error = helm_error("rollback", "kvorum", "1", "--wait", TIMEOUT)
    assert f"the cluster uses format level {NEWEST_LEVEL + 1}" in error, error
    assert pod_uids() == before, "the rejected rollback replaced a pod"
    helm("rollback", "kvorum", "2", TIMEOUT)  # clears the state pending-rollback
    kvorum("put", "greeting", "hello")
    yield f"the hook rejected a rollback from format {NEWEST_LEVEL + 1} to {NEWEST_LEVEL}"


CHECKS = {
    "helm": with_helm,
    "kubectl": with_kubectl,
    "defaults": defaults,
    "upgrade-secured": upgrade_secured,
    "upgrade-default": upgrade_default,
    "upgrade-open": upgrade_open,
    "rollback": rollback,
    "restore": restore_and_undo,
    "bootstrap": bootstrap,
    "sidecar": sidecar,
    "dns": dns,
}
