"""Tests typical uses of ``etcdctl`` while nodes are killed and restarted."""

import json
import signal
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from bench.programs import etcd_program
from tests.compat.etcd.programs.cluster import NODES, EtcdCluster
from tests.support.wait import eventually


class Etcdctl:
    """Runs ``etcdctl`` against the cluster."""

    def __init__(self, endpoints: str, directory: Path) -> None:
        self._command = [str(etcd_program("etcdctl")), f"--endpoints={endpoints}"]
        self._directory = directory
        self._running: list[subprocess.Popen[bytes]] = []

    def __call__(self, *words: str) -> list[str]:
        """Run a command, and return the lines of its output."""
        done = subprocess.run(
            [*self._command, *words], capture_output=True, text=True, timeout=60, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.splitlines()

    def start(self, *words: str) -> tuple[subprocess.Popen[bytes], Callable[[], list[str]]]:
        """Start a command that runs until the test ends. Return it and a reader for its output."""
        path = self._directory / f"etcdctl-{len(self._running)}.txt"
        with path.open("wb") as printed:
            process = subprocess.Popen([*self._command, *words], stdout=printed)
        self._running.append(process)
        return process, lambda: path.read_text().splitlines()

    def close(self) -> None:
        for process in self._running:
            process.kill()
            process.wait()


@pytest.fixture
def etcdctl(cluster: EtcdCluster, tmp_path: Path) -> Iterator[Etcdctl]:
    program = Etcdctl(",".join(cluster.etcd_addresses), tmp_path)
    try:
        yield program
    finally:
        program.close()


def test_all_members_are_healthy(etcdctl: Etcdctl) -> None:
    assert len(etcdctl("member", "list")) == len(NODES)
    health = etcdctl("endpoint", "health", "--cluster")
    assert len(health) == len(NODES)
    assert all(" is healthy" in line for line in health)
    leaders = [line.split(", ")[4] for line in etcdctl("endpoint", "status")]
    assert sorted(leaders) == ["false", "false", "true"]


def test_a_watch_misses_nothing_while_each_node_restarts(
    cluster: EtcdCluster, etcdctl: Etcdctl
) -> None:
    first = json.loads(etcdctl("put", "k/", "first", "-w=json")[0])["header"]["revision"]
    _, printed = etcdctl.start("watch", "--prefix", "k/", f"--rev={first}")
    expected = ["PUT", "k/", "first"]

    def put(name: str) -> None:
        assert etcdctl("put", f"k/{name}", name) == ["OK"]
        expected.extend(["PUT", f"k/{name}", name])

    for number in NODES:
        put(f"before {number}")
        cluster.kill(number)
        put(f"without {number}")
        cluster.resume(number)
        put(f"after {number}")
    eventually("all events have arrived", lambda: len(printed()) >= len(expected))
    assert printed() == expected


@pytest.mark.parametrize(
    ("words", "how"),
    [
        (("lock", "--ttl=5", "locked"), signal.SIGINT),
        (("lock", "--ttl=5", "killed"), signal.SIGKILL),
        (("elect", "elected", "me"), signal.SIGINT),
    ],
)
def test_one_holds_it_at_a_time(
    cluster: EtcdCluster, etcdctl: Etcdctl, words: tuple[str, ...], how: signal.Signals
) -> None:
    """A holder that is killed releases the lock when its lease expires."""
    name = next(word for word in words[1:] if not word.startswith("-"))
    first, first_printed = etcdctl.start(*words)
    eventually("the first client holds it", first_printed)
    _, second_printed = etcdctl.start(*words)
    eventually("the second waits", lambda: len(_keys(etcdctl, f"{name}/")) == 2)
    cluster.restart(cluster.leader())
    assert second_printed() == []
    assert first.poll() is None
    first.send_signal(how)
    eventually("the second client holds it", second_printed)


def _keys(etcdctl: Etcdctl, prefix: str) -> list[str]:
    return [line for line in etcdctl("get", "--prefix", "--keys-only", prefix) if line]


def test_a_lease_lasts_as_long_as_it_is_renewed(cluster: EtcdCluster, etcdctl: Etcdctl) -> None:
    lease = etcdctl("lease", "grant", "4")[0].split()[1]
    etcdctl("put", "a", "1", f"--lease={lease}")
    renewing, renewed = etcdctl.start("lease", "keep-alive", lease)
    eventually("it is renewed", renewed)
    leader = cluster.leader()
    cluster.kill(leader)
    before = len(renewed())
    eventually("the lease outlives its TTL", lambda: len(renewed()) > before + 4)
    cluster.resume(leader)
    assert etcdctl("get", "a") == ["a", "1"]
    renewing.kill()
    eventually("its key is gone", lambda: etcdctl("get", "a") == [])
