"""Quotas survive a full backup, and a restore of any point of a continuous one."""

import shlex
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from signal import SIGCONT, SIGSTOP, SIGTERM

import pytest

from kvorum.client import Client, Full
from tests.integration.cli.backups.conftest import PATIENT
from tests.support.backup.following import await_revision, following
from tests.support.cli.command_line import CommandLine, Ran
from tests.support.processes.nodes import NodeProcess

LARGE = "x" * 2000


@pytest.fixture
def fresh(tmp_path: Path) -> Iterator[NodeProcess]:
    with closing(NodeProcess(tmp_path)) as node:
        node.start(**PATIENT)
        yield node


def restore(node: NodeProcess, monkeypatch: pytest.MonkeyPatch, *arguments: str) -> Ran:
    node.stop(SIGTERM)
    for name, value in node.environ.items():
        monkeypatch.setenv(name, value)
    restored = CommandLine(node.url)("snapshot", "restore", *arguments, "--replace")
    node.start(**PATIENT)
    return restored


def quotas_of(client: Client) -> dict[str, tuple[int, int]]:
    return {each.prefix: (each.bytes_max, each.size_bytes) for each in client.quotas.list()}


def test_a_full_backup_keeps_quotas_and_its_restore_names_the_later_ones(
    fresh: NodeProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    kvorum, file = CommandLine(fresh.url), str(tmp_path / "saved")
    with Client(fresh.url) as client:
        client.put("shop/carts/a", 1)
        client.quotas.set("shop/", bytes_max=4096)
        client.quotas.set("shop/carts/", bytes_max=2048)
        before = quotas_of(client)
        kvorum("snapshot", "save", file)
        client.quotas.set("search/", bytes_max=1024)

    restored = restore(fresh, monkeypatch, file)
    assert "These prefixes have a quota: shop/ (4.0 KiB), shop/carts/ (2.0 KiB)." in restored.out
    with Client(fresh.url) as client:
        assert quotas_of(client) == before
        with pytest.raises(Full, match="'shop/carts/'"):
            client.put("shop/carts/b", LARGE)
        (advice,) = (line for line in restored.err.splitlines() if "quota set" in line)
        kvorum(*shlex.split(advice.partition("set it again: kvorum")[2]))
        assert quotas_of(client) == before | {"search/": (1024, 0)}


def test_a_point_in_time_restore_has_the_quotas_and_sizes_of_its_point(
    fresh: NodeProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (place := tmp_path / "place").mkdir()
    with Client(fresh.url) as client:
        client.put("shop/a", 1)
        client.quotas.set("shop/", bytes_max=2048)
        client.quotas.set("former/", bytes_max=2048)
        with following(tmp_path / "follow.log", fresh.url, place) as follower:
            follower.await_line("Z stored ")
            client.quotas.remove("former/")
            await_revision(place, client.put("shop/b", 1).revision)

            follower.process.send_signal(SIGSTOP)  # The changes below then arrive together.
            client.quotas.set("pay/cards/", bytes_max=1024)
            point = client.put("pay/cards/a", 1).revision
            before = quotas_of(client)
            client.put("pay/cards/b", 1)
            client.quotas.remove("shop/")
            accident = client.put("shop/a", LARGE).revision
            follower.process.send_signal(SIGCONT)
            await_revision(place, accident)
            follower.stop()

    restore(fresh, monkeypatch, str(place), "--until-revision", str(point))
    with Client(fresh.url) as client:
        assert quotas_of(client) == before
        assert list(before) == ["pay/cards/", "shop/"]
        for key in ("shop/a", "pay/cards/b"):
            with pytest.raises(Full):
                client.put(key, LARGE)
