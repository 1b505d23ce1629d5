"""The checks of upgrades from the last release, with its chart and its package."""

import shutil
from functools import cache

import yaml

from kvorum.mvcc.format_level import NEWEST_LEVEL
from tests.compat.released.kept import unpack_documents, unpack_program
from tests.deploy.kind.real import cluster
from tests.deploy.kind.real.cluster import STATE, create, get, kubectl, run_documented, wait_for
from tests.deploy.kind.real.release import (
    APPLICATIONS,
    CHART,
    OWN_VALUES,
    TIMEOUT,
    Release,
    Shop,
    helm,
    helm_error,
    pod_uids,
    pods,
    secret_data,
    wait_until_healthy,
)

_TAG = "last-release"
_UPGRADE = ("upgrade", "kvorum", CHART, "--wait", TIMEOUT)
_PEER_STEPS = "Upgrade with tls.peers=optional, then with tls.peers=required"


@cache
def _last_release(image):
    """Load an image with the last release's package, and return the directory of its chart."""
    for name in ("derived", "released"):
        shutil.rmtree(STATE / name, ignore_errors=True)
    program = unpack_program(STATE / "derived").path
    package = f"/tmp/derived/{program.name}/kvorum"
    script = f"cd /opt/kvorum/lib/python*/site-packages && rm -r kvorum && mv {package} ."
    cluster.derive_image(image, _TAG, f"{script} && python -m compileall -q kvorum")
    return unpack_documents(STATE / "released") / CHART


def _install_last_release(image, *, is_production=False, **values):
    """Return the release, whose own values then have the current image, and the application."""
    chart, release = _last_release(image), Release(image)
    release.set(**values)
    files = [f"--values={chart}/values-production.yaml"] * is_production
    helm(
        "install",
        "kvorum",
        str(chart),
        *files,
        *OWN_VALUES,
        f"--set=image.tag={_TAG}",
        "--wait",
        TIMEOUT,
    )
    shop = Shop(image)
    shop.wait_for_writes()
    return release, shop


def _versions():
    return {node["version"] for node in wait_until_healthy()["nodes"]}


def _assert_stops(reason, *options):
    before = pod_uids(), get("configmap", "kvorum")["data"]
    error = helm_error(*_UPGRADE, *options)
    assert reason in error, error
    assert (pod_uids(), get("configmap", "kvorum")["data"]) == before, "the upgrade has begun"


def upgrade_secured(image):
    """Upgrade a release with production values in one step.

    Before that, roll back a partial upgrade. A complete one may raise the format level for good.
    """
    release, shop = _install_last_release(image, is_production=True)
    secrets, old = secret_data(), _versions()
    options = ("--reuse-values", f"--set-string=image.tag={release.values['image']['tag']}")

    helm(*_UPGRADE, *options, "--set=updateStrategy.rollingUpdate.partition=1")
    images = {name: pod["spec"]["containers"][0]["image"] for name, pod in pods().items()}
    assert [name for name in images if images[name].endswith(_TAG)] == ["kvorum-0"], images
    yield f"upgraded two of three pods; {shop.verify()}"

    helm("rollback", "kvorum", "1", "--wait", TIMEOUT)
    assert (secret_data(), _versions()) == (secrets, old)
    yield f"rolled back; {shop.verify()}"

    helm(*_UPGRADE, *options)
    assert secret_data() == secrets, "the credentials have changed"
    assert not _versions() & old
    wait_for("the new format", lambda: wait_until_healthy()["store"]["formatLevel"] == NEWEST_LEVEL)
    helm("test", "kvorum", TIMEOUT)
    yield f"upgraded from {old} with --reuse-values, and the same credentials; {shop.verify()}"


def upgrade_default(image):
    """Upgrade a release with default values."""
    _, shop = _install_last_release(image)
    secrets, old, first = secret_data(), _versions(), shop.writes()[-1]
    helm(*_UPGRADE, *OWN_VALUES)
    assert secret_data() == secrets, "the credentials have changed"
    assert not _versions() & old
    wait_for("the new format", lambda: wait_until_healthy()["store"]["formatLevel"] == NEWEST_LEVEL)
    assert not shop.is_served_anonymously()
    helm("test", "kvorum", TIMEOUT)
    start_s, end_s = shop.longest_pause(first)
    yield f"upgraded from {old}; the longest pause between writes was {end_s - start_s:.1f} s"


def _enable_peer_tls(shop):
    _assert_stops(_PEER_STEPS, *OWN_VALUES)
    log = _log_of_failing_offline_hook()
    assert _PEER_STEPS in log, log
    yield "requiring peer TLS in one step stopped, also without cluster access"

    for stage, options in (("optional", ["--set=tls.peers=optional"]), ("required", [])):
        helm(*_UPGRADE, *OWN_VALUES, *options)
        wait_until_healthy()
        modes = [kubectl("exec", pod, "--", "printenv", "PEER_TLS_MODE") for pod in pods()]
        assert modes == [stage] * 3, modes
        yield f"peer TLS is {stage}; {shop.verify()}"


def upgrade_open(image):
    """Upgrade an open release without TLS, and keep it open. Then secure it as the README says."""
    release, shop = _install_last_release(image, auth={"enabled": False}, tls={"peers": "off"})
    release.set(tls={})
    yield from _enable_peer_tls(shop)
    assert shop.is_served_anonymously()

    release.set(auth={})
    choice = "To keep it open, set auth.enabled=false"
    _assert_stops(choice, *OWN_VALUES)
    kubectl("create", "secret", "generic", "kvorum-users", "--from-literal=jobs=unknown")
    log = _log_of_failing_offline_hook()
    kubectl("delete", "secret", "kvorum-users")
    assert choice in log, log
    yield "an upgrade that requires a login at once stopped, also without cluster access"

    optional = "--set=auth.stage=optional"
    helm(*_UPGRADE, *OWN_VALUES, optional)
    run_documented("kvorum auth enable --optional", file=f"{CHART}/README.md")
    release.set(auth={"applications": APPLICATIONS})
    helm(*_UPGRADE, *OWN_VALUES, optional)
    assert shop.is_served_anonymously()
    assert shop.kvorum("whoami", "--output=raw") == "shop"
    yield f"made authentication optional; {shop.verify()}"

    helm(*_UPGRADE, *OWN_VALUES)
    assert not shop.is_served_anonymously()
    helm("test", "kvorum", TIMEOUT)
    yield f"required authentication; {shop.verify()}"


def _log_of_failing_offline_hook():
    """Run the pre-upgrade hook as Argo CD renders it."""
    text = helm("template", "kvorum", CHART, *OWN_VALUES, "--set=hookSuffix=offline")
    jobs = {x["metadata"]["name"]: x for x in yaml.safe_load_all(text) if x and x["kind"] == "Job"}
    name = "kvorum-pre-upgrade-offline"
    create(jobs[name])
    wait_for("the hook", lambda: get("job", name)["status"].get("conditions"))
    assert not get("job", name)["status"].get("succeeded")
    return kubectl("logs", f"job/{name}")
