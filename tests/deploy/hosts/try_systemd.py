"""Install deploy/systemd on three containers as the manual says: `make systemd-test`.

The tests share one cluster, and each leaves it healthy.
"""

import re
import sys
import textwrap
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.deploy.image.real.engine import run
from tests.support.wait import eventually

ROOT = Path(__file__).resolve().parents[3]
IMAGE = "localhost/kvorum:systemd"
NETWORK = "kvorum-systemd-test"
KVORUM = "DATA_DIR=/var/lib/kvorum kvorum"  # connects through the admin socket


class Machine:
    def __init__(self, name: str) -> None:
        self.name = name
        self.container = f"{NETWORK}-{name}"

    def __call__(self, script: str) -> str:
        return run(["podman", "exec", "--workdir=/root", self.container, "bash", "-ec", script])

    def show(self, name: str) -> str:
        return self(f"systemctl show --value --property={name} kvorum")

    def await_systemd(self) -> None:
        state = "systemctl is-system-running || true"
        eventually(f"{self.name} has booted", lambda: self(state) in {"running", "degraded"})

    def await_ready(self) -> None:
        def is_ready() -> bool:
            return self.show("StatusText") == "ready" and self.show("SubState") == "running"

        eventually(f"{self.name} is ready", is_ready, within_s=180)


def manual_block(containing: str) -> str:
    """Return the shell block of the installation guide that contains a text."""
    page = (ROOT / "docs/getting-started/install.md").read_text(encoding="utf-8")
    blocks = re.findall(r"^ *```sh\n(.*?)^ *```", page, re.DOTALL | re.MULTILINE)
    (block,) = (block for block in blocks if containing in block)
    return textwrap.dedent(block)


def install(machine: Machine, files: Path) -> None:
    machine.await_systemd()
    for source in (files, ROOT / "deploy/systemd"):
        run(["podman", "cp", f"{source}/.", f"{machine.container}:/root"])
    steps = manual_block("useradd").splitlines()
    machine("\n".join(step for step in steps if not re.search("-m venv|pip install", step)))
    machine(f"sed -i '/^SELF_/s/node1/{machine.name}/' /etc/kvorum/node.env")


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Machine]]:
    files = tmp_path_factory.mktemp("workstation")
    path = f"PATH={Path(sys.executable).parent}:$PATH"
    run(["bash", "-ec", f"cd {files}; {path}\n{manual_block('kvorum certs')}mv certs/*.* ."])
    machines = [Machine(f"node{number}") for number in (1, 2, 3)]
    with ExitStack() as stack:
        run(["podman", "network", "create", NETWORK])
        stack.callback(run, ["podman", "network", "rm", NETWORK])
        for machine in machines:
            # Without SYS_ADMIN, systemd in a container silently skips most of the sandbox.
            options = [
                "--systemd=always",
                "--cap-add=SYS_ADMIN",
                "--security-opt=apparmor=unconfined",
            ]
            options += [f"--network={NETWORK}", f"--network-alias={machine.name}"]
            run(["podman", "run", "--detach", f"--name={machine.container}", *options, IMAGE])
            stack.callback(run, ["podman", "rm", "--force", "--time=0", machine.container])
            install(machine, files)
            # This returns on the first machine too, although the cluster cannot form yet.
            machine("systemctl enable --now kvorum")
            stack.callback(lambda machine=machine: print(machine("journalctl -u kvorum -n 40")))
        for machine in machines:
            machine.await_ready()
        yield machines


def test_the_node_works_in_its_sandbox(machines: list[Machine]) -> None:
    node = machines[0]
    print(node("systemd-analyze security --threshold=30 kvorum | tail -n 1"))
    pid = node.show("MainPID")
    status = node(f"cat /proc/{pid}/status")
    assert re.search(r"CapBnd:\t0+\n", status)
    assert "NoNewPrivs:\t1" in status
    assert re.search(r"^\S+ / \S+ ro,", node(f"cat /proc/{pid}/mounts"), re.MULTILINE)

    node(f"{KVORUM} put sandboxed yes; {KVORUM} status --once")
    node(f"runuser -u kvorum -- env {KVORUM} backup /var/backups/kvorum")
    login = "prometheus:$(cat /etc/kvorum/users/prometheus)"
    metrics = node(f"curl -fs -u {login} --cacert ca.crt https://localhost:8081/metrics")
    assert "\nprocess_start_time_seconds " in metrics
    print(node("systemctl status kvorum"))


def test_the_audit_log_continues_after_a_rotation(machines: list[Machine]) -> None:
    node = machines[0]
    node(f"{KVORUM} put before rotation")
    eventually("the write is recorded", lambda: "before" in node("cat /var/log/kvorum/*"))
    node("logrotate --force /etc/logrotate.d/kvorum; test -f /var/log/kvorum/audit.jsonl.1")
    write = f"{KVORUM} put after rotation >/dev/null; cat /var/log/kvorum/audit.jsonl || true"
    eventually("a new file is written", lambda: '"after"' in node(write))


@pytest.mark.parametrize("option", ["", "--no-block"])
def test_a_reload_right_after_a_restart_leaves_it_running(
    machines: list[Machine], option: str
) -> None:
    node = machines[0]
    node(f"systemctl restart {option} kvorum; systemctl reload kvorum")
    node.await_ready()
    assert node.show("NRestarts") == "0"


@pytest.mark.parametrize("name", ["KILL", "TERM"])
def test_it_is_restarted_after_a_signal(machines: list[Machine], name: str) -> None:
    node = machines[1]
    pid = node.show("MainPID")
    node(f"kill -{name} {pid}")
    eventually("a new process runs", lambda: node.show("MainPID") not in {"0", pid})
    node.await_ready()


def test_invalid_settings_fail_the_start_and_are_not_retried(machines: list[Machine]) -> None:
    node = machines[2]
    node("echo QUOTA_BYTES=much >>/etc/kvorum/node.env; ! systemctl restart kvorum")
    assert (node.show("ActiveState"), node.show("ExecMainStatus")) == ("failed", "2")
    node("sed -i /^QUOTA_BYTES/d /etc/kvorum/node.env; systemctl start kvorum")
    node.await_ready()


def test_damaged_data_is_repaired_in_the_sandbox(machines: list[Machine]) -> None:
    node = machines[2]
    node("systemctl stop kvorum")
    node("for file in /var/lib/kvorum/wal/*.wal; do printf %0200d 0 1<>$file; done")
    node("systemctl start kvorum")
    node.await_ready()
    node("test -d /var/lib/kvorum/damaged-*")


def test_all_machines_reboot_one_before_the_others(machines: list[Machine]) -> None:
    first, *others = machines
    first(f"{KVORUM} put rebooted yes")
    run(["podman", "stop", "--time=60", *(machine.container for machine in machines)])
    run(["podman", "start", first.container])
    first.await_systemd()
    assert first.show("ActiveState") == "active"
    assert first.show("StatusText").startswith("not ready: ")
    first("systemctl reload kvorum")
    run(["podman", "start", *(machine.container for machine in others)])
    for machine in machines:
        machine.await_systemd()
        machine.await_ready()
        assert machine.show("NRestarts") == "0"
    assert first(f"{KVORUM} get rebooted") == "yes"
