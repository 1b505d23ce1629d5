"""Each runbook of a critical alert leads a secured cluster out of its situation.

A test causes the situation, and runs the page's own commands in the shell that the runbooks' index
sets up. Steps that a page gives in words, such as "start it", are done in Python.
"""

import re
import shutil
import ssl
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from kvorum.client import Client
from kvorum.client.errors import Full
from tests.deploy.rules.rule_file import rules
from tests.deploy.runbooks.machines import Machine, Page, Site
from tests.faults.chaos.places import why_no_tmpfs
from tests.faults.chaos.slow_disk import LAUNCH, SlowDisk, why_no_slow_disk
from tests.support.processes.nodes import SERVE
from tests.support.wait import eventually

pytestmark = pytest.mark.timeout(300)

UNHEALTHY = (0, 4, 5)
"""`kvorum status` exits with 4 if it lists health issues, and with 5 without a leader."""
INDEX = Page("runbooks/README")
FOLLOWED: set[str] = set()


def follows[Test: Callable[..., None]](*names: str) -> Callable[[Test], Test]:
    FOLLOWED.update(names)
    return lambda test: test


def runbook(name: str, section: str = "") -> Page:
    return Page(f"runbooks/{name}", section)


def check(machine: Machine, name: str, expected: str) -> str:
    """Run the blocks of a page's check, or its `kvorum status`, until they show a pattern."""
    page = runbook(name, "Check")
    script = "".join(page.blocks) or page.command("kvorum status")
    # These inspect the host's hardware, and the first never exits.
    script = re.sub(r"(?m)^(iostat|dmesg) .*", "", script)

    def shown() -> str:
        printed = machine(script, codes=UNHEALTHY)
        return printed if re.search(expected, printed) else ""

    return eventually(f"the check of {name} shows {expected}", shown)


def rescue(machine: Machine, template: str = "{}") -> None:
    """Save a node's data, with the index's command in place of the template's braces."""
    command = INDEX.command("snapshot save").replace("/tmp/", "").strip()
    assert "verified" in machine(template.format(command))


def restart_with(machine: Machine, patch: str) -> None:
    """Restart a node with Python code that runs before it."""
    (machine.directory / "sitecustomize.py").write_text(patch)
    machine.environ["PYTHONPATH"] = str(machine.directory)
    machine.systemctl("restart")
    machine.node.await_ready()


def test_every_runbook_of_a_critical_alert_is_followed() -> None:
    paging = {rule.runbook.removesuffix(".md") for rule in rules() if rule.severity == "critical"}
    assert paging <= FOLLOWED


@follows("member-down", "no-leader", "not-scraped")
def test_voters_fail_until_the_quorum_is_lost(site: Site) -> None:
    site.install(STALE_RIGHTS_S_MAX="1")
    leader, first, second = site.by_role()
    first.kill()
    check(leader, "member-down", rf"{first.name} +voter +silent")
    second.kill()
    check(leader, "no-leader", "no leader")

    scrape = site.with_password(runbook("not-scraped").command("curl"), "prometheus")
    scrape = scrape.replace("/etc/prometheus", "certs").replace("node1", leader.name)
    assert re.match(r"\w+(\{.*\})? \d", site.workstation(scrape))

    first.start()
    second.start()
    site.await_recovery()


@pytest.mark.long
@follows("failing-requests")
def test_a_majority_of_the_disks_is_lost(site: Site) -> None:
    site.install(STALE_RIGHTS_S_MAX="1")
    survivor, *lost = site.by_role()
    for machine in lost:
        machine.kill()
        shutil.rmtree(machine.data)
    check(survivor, "no-leader", "no leader")
    assert ": no leader" in survivor(runbook("failing-requests").command("kvorum get"), codes=(5,))
    rescue(survivor)

    assert "a node would start" in survivor("kvorum wal-dump /var/lib/kvorum")
    survivor.systemctl("stop")
    survivor(Page("how-to/restore", "On machines").command("kvorum recover").strip() + " --yes")
    survivor.start()
    survivor.node.await_ready()
    for machine in lost:
        survivor(f"kvorum member add {machine.name}:8001")
        machine.start()
        await_learner(survivor, machine)
        survivor(f"kvorum member promote {machine.name}:8001")
    site.await_recovery()


def await_learner(leader: Machine, learner: Machine) -> None:
    caught_up = rf"{learner.name} +learner +active +0"
    eventually(caught_up, lambda: re.search(caught_up, leader("kvorum member list")))


@pytest.mark.long
@follows("store-quota")
def test_the_store_is_full(site: Site) -> None:
    site.install(QUOTA_BYTES="1MiB")
    with site.client() as client, pytest.raises(Full):  # noqa: PT012 - any of the puts
        for number in range(20):
            client.put(f"sessions/{number}", "x" * 100_000)
    machine = site.founders[0]
    assert "sessions/" in check(machine, "store-quota", "ISSUE .*full")
    machine(runbook("store-quota").command("kvorum del").replace("PREFIX", "sessions/"))
    site.await_recovery()


@pytest.mark.long
@follows("certificates")
def test_the_certificate_is_about_to_expire(site: Site) -> None:
    def await_served(machine: Machine) -> None:
        issued = (site.workstation.directory / "certs/tls.crt").read_text()
        address = ("localhost", machine.ports["8081"])
        eventually("it is reloaded", lambda: ssl.get_server_certificate(address) == issued)

    def install_certificate() -> set[str]:
        for machine in site.founders:
            machine.copy_certificate(site.workstation.directory)
        for machine in site.founders:
            await_served(machine)
        printed = check(site.founders[0], "certificates", "notAfter")
        in_file, _, served = re.findall("notAfter=(.*)", printed)
        return {in_file, served}

    site.install()
    site.workstation("kvorum certs certs --days 1")
    (expiring,) = install_certificate()
    site.workstation(Page("how-to/secure-a-cluster", "Renew certificates").command("kvorum certs"))
    (renewed,) = install_certificate()
    assert renewed != expiring
    site.await_recovery()


@pytest.mark.long
@follows("credentials")
def test_a_token_in_use_is_about_to_expire(site: Site) -> None:
    site.install()
    machine = site.founders[0]
    token = machine("kvorum token create shop --for root --lasts 100s -o raw").split()[-1]
    ca_file = site.workstation.directory / "certs/ca.crt"

    def has_note() -> bool:
        client.get("kept")
        return "the token 'shop'" in machine("kvorum status --once", codes=UNHEALTHY)

    with Client(machine.node.url, ca_file=ca_file, token=token) as client:
        eventually("the token's last quarter", has_note, within_s=100)
    note = check(machine, "credentials", "is in use and expires")
    machine(re.search("`(kvorum token rotate [^`]*)`", note)[1])

    eventually("the note has gone", lambda: "expires" not in machine("kvorum status --once"))
    site.await_recovery()


@pytest.mark.long
@follows("slow-disk")
def test_a_disk_stalls(site: Site) -> None:
    if why := why_no_slow_disk():
        pytest.skip(why)
    site.install()
    leader, stalling, _ = site.by_role()
    stalling.systemctl("stop")
    with SlowDisk() as disk:
        stalling.node.descriptors = (descriptor := disk.theirs.fileno(),)
        stalling.node.command = [sys.executable, str(LAUNCH), "--notify", str(descriptor), *SERVE]
        stalling.start()
        disk.start()
        stalling.node.await_ready()
        disk.make(delay_s=3600)
        leader("kvorum put stalls a-disk")
        eventually("the stall is noticed", lambda: not stalling.node.is_ready())
        assert f"the disk of {stalling.name} is stalled" in leader("kvorum status", codes=(4,))
        check(stalling, "slow-disk", "sync")  # Only the node's own syncs are stalled.
        disk.make()
        leader(runbook("slow-disk").command("kvorum transfer"))
        site.await_recovery()
        stalling.systemctl("stop")


@pytest.mark.long
@follows("disk-space")
def test_a_disk_is_nearly_full(site: Site, tmp_path: Path) -> None:
    if why := why_no_tmpfs(tmp_path / "trial"):
        pytest.skip(why)
    site.install(WAL_SEGMENT_BYTES="1MiB")
    machine = site.founders[0]
    machine.systemctl("stop")
    kept = machine.data.rename(tmp_path / "kept")
    machine.data.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100m", "tmpfs", machine.data], check=True)
    try:
        subprocess.run(["cp", "-a", f"{kept}/.", machine.data], check=True)
        machine.start()
        machine.node.await_ready()
        unrelated = machine.data / "core"
        unrelated.write_bytes(bytes(shutil.disk_usage(machine.data).free - (3 << 20)))
        check(machine, "disk-space", r"(?s) 9\d% .*\n9\dM\s+\S+/core")
        unrelated.unlink()
        check(machine, "disk-space", r" \d% ")
        site.await_recovery()
    finally:
        machine.node.close()
        subprocess.run(["umount", "--lazy", machine.data], check=True)


CGROUP = """
import os, pathlib
from kvorum.storage import cgroup
limit = pathlib.Path(os.environ["PYTHONPATH"], "limit")
cgroup.cgroup_memory = lambda *_: cgroup.MemoryUse(99 << 20, int(limit.read_text()) << 20)
"""


@pytest.mark.long
@follows("memory")
def test_a_node_is_short_of_memory(site: Site) -> None:
    site.install()
    machine = site.founders[0]
    (machine.directory / "limit").write_text("100")
    restart_with(machine, CGROUP)
    eventually("it is reported", lambda: "memory" in machine("kvorum status", codes=UNHEALTHY))
    assert "kept" in machine(runbook("memory").command("kvorum du"))
    assert "CLIENT" in machine(runbook("memory").command("kvorum top"))
    machine("echo 1000 > raised && mv raised limit")
    site.await_recovery()


@pytest.mark.long
@follows("many-leaders")
def test_an_emptied_node_forms_a_second_cluster(site: Site) -> None:
    site.install()
    right, stray, _ = site.by_role()
    stray.kill()
    shutil.rmtree(stray.data)
    shutil.copytree(site.workstation.directory / "users", stray.users)
    stray.configure(OTHER_NODES="")
    stray.start()
    stray.node.await_ready()
    stray("kvorum put since the-split")
    page = runbook("many-leaders")
    assert check(stray, "many-leaders", "Uid") != check(right, "many-leaders", "Uid")
    assert right.name not in stray(page.command("member list"))

    stray(page.command("kvorum export"))
    stray.systemctl("stop")
    shutil.rmtree(stray.data)
    stray.configure(OTHER_NODES=site.localized("node1:8001,node2:8001,node3:8001"))
    stray.start()
    shutil.copy(stray.directory / "since.jsonl", right.directory)
    right(page.command("kvorum import"))
    site.await_recovery()
    assert stray("kvorum get since") == "the-split\n"


@pytest.mark.long
@follows("duplicate-member")
def test_a_machine_is_cloned(site: Site) -> None:
    site.install()
    leader, original, _ = site.by_role()
    clone = site.spare
    clone.install(site.workstation.directory, {})
    clone.configure(SELF_ID=original.name, SELF_ADDRESS=site.localized(f"{original.name}:8001"))
    original.systemctl("stop")
    shutil.copytree(
        original.data, clone.data, ignore=shutil.ignore_patterns("*.sock"), dirs_exist_ok=True
    )
    original.start()
    original.node.await_ready()
    leader("kvorum put after the-copy")
    clone.start()
    check(leader, "duplicate-member", f"ISSUE .*{original.name}")
    check(clone, "duplicate-member", f"{original.name} .* not serving")
    assert "not serving" not in check(original, "duplicate-member", original.name)
    clone.systemctl("stop")
    site.await_recovery()


@pytest.mark.long
@follows("damaged-data", "quarantined")
def test_a_data_directory_is_lost(site: Site) -> None:
    site.install(SCRUB_INTERVAL_S="1")
    leader, machine, _ = site.by_role()
    shutil.rmtree(machine.data)
    check(leader, "damaged-data", f"ISSUE {machine.name} .*data directory")
    status = leader(runbook("quarantined", "Fix").command("kvorum status"), codes=UNHEALTHY)
    assert re.search(f"{machine.name} .* not serving", status)
    password = site.workstation.directory / "users/root"
    options = f"{INDEX.command('--user')} {INDEX.command('--endpoint')}"
    rescue(machine, f"KVORUM_PASSWORD_FILE={password} {{}} {options}")
    machine.systemctl("restart")
    site.await_recovery()


MISAPPLY = """
from kvorum.mvcc import state_machine
decode = state_machine.decode_batch
state_machine.decode_batch = lambda data: decode(bytes(data).replace(b"intended", b"mistaken"))
"""


@pytest.mark.long
@follows("state-mismatch")
def test_the_state_of_one_node_differs(site: Site) -> None:
    site.install(STATE_CHECK_INTERVAL_S="1")
    leader, machine, _ = site.by_role()
    restart_with(machine, MISAPPLY)
    leader("kvorum put value intended")
    check(leader, "state-mismatch", f"ISSUE {machine.name} .*differs")
    rescue(leader)
    assert "fingerprint" in leader("kvorum snapshot status rescue.snapshot")

    machine.systemctl("stop")
    machine.data.rename(machine.directory / "evidence")
    machine.environ.clear()
    machine.start()
    site.await_recovery()
    assert machine("kvorum get value --stale") == "intended\n"
