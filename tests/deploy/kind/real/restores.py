"""The checks of restores: the command, and the bootstrap values."""

import json
import re
from contextlib import contextmanager

import pyrage

from tests.deploy.kind.real.cluster import STATE, attempt, get, kubectl, run_documented, wait_for
from tests.deploy.kind.real.release import (
    CHART,
    TIMEOUT,
    VALUES,
    Release,
    Shop,
    are_restore_jobs_done,
    helm,
    kvorum,
    pods,
    wait_for_rollout,
    wait_until_healthy,
)

_EXAMPLE_JOB = "kvorum-restore-1a2b3c4d"


def install_with_backups(release):
    """Install with a continuous backup, and return its private key."""
    key = pyrage.x25519.Identity.generate()
    backup = {"enabled": True, "follow": {"enabled": True}, "persistence": {"enabled": True}}
    release.install(backup=backup | {"encryptTo": [str(key.to_public())]})
    wait_until_healthy()
    return key


def _wait_for_backup(shop):
    """Wait until the continuous backup reports that it has the writes acknowledged so far."""
    time_s = shop.writes()[-1].time_s
    wait_for("the backup", lambda: _backup_state().get("time", 0) > time_s)


def _backup_state():
    command = ("kvorum", "get", "_backups/continuous", "--output=raw")
    done = attempt("kubectl", "--namespace=kvorum", "exec", "kvorum-0", "--", *command)
    return json.loads(done.stdout) if done.returncode == 0 else {}


@contextmanager
def _without_a_voter():
    """Keep a voter from being scheduled on the machine that has its volume.

    That is not the machine with the backups, where a restore Job must run.
    """
    (backup,) = get("pods", "--selector=app.kubernetes.io/component=backup")["items"]
    machines = {name: pods()[name]["spec"]["nodeName"] for name in ("kvorum-2", "kvorum-1")}
    name, machine = next(x for x in machines.items() if x[1] != backup["spec"]["nodeName"])
    kubectl("cordon", machine)
    kubectl("delete", "pod", name)
    yield
    kubectl("uncordon", machine)
    wait_until_healthy()


# --- The command ----------------------------------------------------------------------


def _run_guide(marker, replacements=None):
    return run_documented(marker, replacements, page="restore-on-kubernetes")


def _create_job(marker, replacements=None):
    """Run a pipeline of the guide, and return the name of its Job."""
    return re.search(r"job.batch/(\S+) created", _run_guide(marker, replacements))[1]


def _await_job(name, outcome="Complete"):
    """Check how a Job ends, and return its log."""

    def conditions():
        found = {each["type"] for each in get("job", name)["status"].get("conditions", ())}
        return found & {"Complete", "Failed"}

    ended = wait_for(f"the Job {name}", conditions)
    log = kubectl("logs", "--tail=-1", f"--selector=job-name={name}")
    assert ended == {outcome}, log
    return log


def _restore_with_the_command(revision):
    name = _create_job("--until-revision 9000", {"9000": str(revision)})
    _await_job(name)
    assert "--undo-to" in _run_guide("logs --follow", {_EXAMPLE_JOB: name}).splitlines()[-2]


def undo_a_delete(shop, key):
    """Delete the application's keys, and restore the revision before."""
    kubectl("rollout", "status", "deployment/kvorum-backup", TIMEOUT)
    shop.wait_for_writes()
    deleted = shop.kvorum("del", "--prefix", "shop/load/", "--output=json")
    revision = json.loads(deleted)["revision"]
    assert shop.missing(shop.writes()[:1]), "nothing was deleted"
    _wait_for_backup(shop)

    kubectl("create", "secret", "generic", "kvorum-key", f"--from-literal=key.txt={key}")
    last = shop.writes()[-1]
    _restore_with_the_command(revision - 1)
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
        f"restored {len(kept)} deleted keys, and discarded the {len(discarded)} writes "
        f"after the restored point; longest pause {end_s - start_s:.1f} s; {shop.verify()}"
    )

    _wait_for_backup(shop)
    yield "backups resumed"


def restore_and_undo(image):
    """Cancel a restore, restore, undo that, and recover from one volume, all by the guide."""
    release = Release(image)
    key = install_with_backups(release)
    shop = Shop(image)
    shop.wait_for_writes()
    yield from _cancel_a_restore(shop, key)
    yield from _undo_a_restore(release, shop)
    yield from _recover_from_one_volume(shop)


def _cancel_a_restore(shop, key):
    _wait_for_backup(shop)
    kubectl("create", "secret", "generic", "kvorum-key", f"--from-literal=key.txt={key}")
    cluster_id, saved = wait_until_healthy()["clusterId"], STATE / "saved.json"
    save = {
        "9000": str(shop.writes()[0].revision),
        "| kubectl": f"| tee {saved} | kubectl",
    }
    with _without_a_voter():
        name = _create_job("--until-revision 9000", save)
        log = ("kubectl", "--namespace=kvorum", "logs", f"job/{name}")
        wait_for("the Job to start", lambda: "waiting" in attempt(*log).stdout)
        status = _run_guide(
            "delete job", {_EXAMPLE_JOB: name, "status --once": "status --once || true"}
        )
    assert "was cancelled at" in status, status
    kubectl("create", f"--filename={saved}")
    assert "No data was changed" in _await_job(name, "Failed")
    assert wait_until_healthy()["clusterId"] == cluster_id
    yield f"deleting the Job cancelled the restore and its saved manifest; {shop.verify()}"


def _undo_a_restore(release, shop):
    first = shop.writes()[0]
    _restore_with_the_command(first.revision)
    shop.wait_for_writes()
    discarded = shop.missing(shop.writes())
    assert len(discarded) > 20, "the restore discarded nothing"
    release.upgrade(podAnnotations={"team": "a"})
    helm("rollback", "kvorum", "1", "--wait", TIMEOUT)
    assert shop.missing(shop.writes()) == discarded, "an upgrade or a rollback changed the data"
    assert any("the data was replaced" in note for note in wait_until_healthy()["notes"])
    yield f"a restore discarded {len(discarded)} writes, and outlasted an upgrade and a rollback"

    _await_job(_create_job("restore-job --undo"))
    wait_until_healthy()
    assert not shop.missing(discarded), "the undo did not bring back every write"
    since = shop.missing(shop.writes())

    def revision_of(pod):
        status = ("snapshot", "status", "/var/lib/kvorum/before-restore-2", "--output=json")
        return json.loads(kubectl("exec", pod, "--", "kvorum", *status))["revision"]

    newest = max(pods(), key=revision_of)
    _run_guide("--changes", {"kvorum-2": newest, "since.jsonl": f"{STATE}/since.jsonl"})
    yield f"the undo brought them back, and an import {len(since)} later ones; {shop.verify()}"


def _recover_from_one_volume(shop):
    received = shop.writes()
    shop.wait_for_writes()
    # The pods must not start again one by one, because the leader would then replace their volumes.
    survivor, *lost = (pods()[f"kvorum-{number}"]["spec"]["nodeName"] for number in (1, 0, 2))
    kubectl("cordon", survivor, *lost)
    _run_guide("delete pvc")
    kubectl("uncordon", *lost, survivor)
    assert "a node would start" in _run_guide("wal-dump")
    _await_job(_create_job("--from-node"))
    wait_for_rollout()
    wait_for("three healthy voters", lambda: _status().get("votersWell") == 3)
    assert not shop.missing(received)
    shop.discarded = {each.key for each in shop.missing(shop.writes())}
    yield f"recovered from one volume, which lacked {len(shop.discarded)} writes; {shop.verify()}"


def _status():
    """Return the status even if it has issues, as when new volumes share a machine."""
    command = ("exec", "kvorum-0", "--", "kvorum", "status", "--output=json")
    return json.loads(attempt("kubectl", "--namespace=kvorum", *command).stdout or "{}")


def bootstrap(image):
    """Fill a new release from the backup of a deleted one, and keep the values in place."""
    release = Release(image)
    key = install_with_backups(release)
    kvorum("put", "colour", "green")
    _wait_for_backup_of(json.loads(kvorum("put", "last", "1", "--output=json"))["revision"])
    helm("uninstall", "kvorum", "--wait", TIMEOUT)
    kubectl("delete", "pvc", *(f"data-kvorum-{number}" for number in range(3)))
    kubectl("create", "secret", "generic", "kvorum-key", f"--from-literal=key.txt={key}")
    release.set(bootstrap={"from": "/backups", "identitySecret": "kvorum-key"})
    helm("install", "kvorum", CHART, *VALUES, "--wait", TIMEOUT)
    assert "green" in kvorum("get", "colour")
    yield "helm install --wait filled a new release"

    kvorum("put", "colour", "blue")
    kubectl("delete", "secret", "kvorum-key")
    release.upgrade(bootstrap={"from": "/backups"})
    wait_for("the bootstrap Job", are_restore_jobs_done)
    assert "a node has data" in kubectl("logs", "--selector=app.kubernetes.io/component=restore")
    assert "blue" in kvorum("get", "colour")
    yield "a change of the bootstrap values replaced nothing"


def _wait_for_backup_of(revision):
    wait_for("the backup", lambda: _backup_state().get("revision", 0) >= revision)
