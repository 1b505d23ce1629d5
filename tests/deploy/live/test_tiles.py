"""The Overview's tiles tell the truth as a real cluster fails, according to a real Prometheus."""

import asyncio
import re
from collections.abc import Mapping
from pathlib import Path

import yaml

from tests.deploy.dashboards.panels import DIRECTORY, Json, load, panels
from tests.deploy.dashboards.tiles import Shown, shown
from tests.deploy.live.fixed_disk import SERVE_WITH_FIXED_DISK
from tests.deploy.live.prometheus import JOB, Prometheus
from tests.support.cli.command_line import kvorum
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.ports import free_port
from tests.support.wait import eventually_async

OVERVIEW = load(DIRECTORY / "kvorum-overview.json")
TILES = [panel for panel in panels(OVERVIEW) if panel["type"] == "stat"]
RULES = {"groups": [{"name": "down", "rules": [{"alert": "KvorumDown", "expr": "up == 0"}]}]}
"""The shipped rules would take minutes to fire."""
NUMBER = r"\d[\d.e-]*"

type Expected = Mapping[str, tuple[str, str]]
"""Each tile's text, as a regular expression, and its colour."""

HEALTHY: Expected = {
    "Leader": (r"Node-\d", "green"),
    "Failure tolerance": ("1", "green"),
    "Unresponsive voters": ("0", "green"),
    "Alerts": ("0", "green"),
    "Error rate": ("0", "green"),
    "Last backup": (NUMBER, "green"),
    "Quota used": (NUMBER, "green"),
    "Lowest free disk space": (NUMBER, "green"),
    "Keys": (NUMBER, "text"),
    "Nodes scraped": ("3 3", "text"),
    "Shortest uptime": (NUMBER, "text"),
    "Version": (r"\d+\.\d+\.\S+", "text"),
}
NO_BACKUP: Expected = {"Last backup": ("never", "red")}
ONE_DOWN: Expected = {
    "Failure tolerance": ("0", "red"),
    "Unresponsive voters": ("1", "red"),
    "Alerts": ("1", "red"),
    "Nodes scraped": ("2 3", "text"),
}
NO_LEADER: Expected = dict.fromkeys(
    ("Leader", "Failure tolerance", "Unresponsive voters"), ("no leader", "red")
)
NO_QUORUM: Expected = {
    **NO_LEADER,
    "Alerts": ("2", "red"),
    "Error rate": (NUMBER, "red"),
    "Nodes scraped": ("1 3", "text"),
}
ALL_DOWN: Expected = {
    **{tile["title"]: ("no data", "red") for tile in TILES},
    **NO_LEADER,
    "Alerts": ("3", "red"),
    "Error rate": ("no requests", "text"),
}
ALONE_WITHOUT_QUOTA: Expected = {
    "Failure tolerance": ("0", "red"),
    "Quota used": ("no quota", "text"),
    "Nodes scraped": ("1 1", "text"),
}


class Overview:
    """The tiles of one namespace, whose running nodes get a request before each check."""

    def __init__(self, watcher: Prometheus, namespace: str, nodes: list[NodeProcess]) -> None:
        self._watcher = watcher
        self._nodes = nodes
        self._values = {"namespace": namespace, "job": JOB, "__rate_interval": "4s"}

    async def shows(self, expected: Expected) -> None:
        wrong: dict[str, list[Shown]] = {}

        async def all_are_right() -> bool:
            for node in self._nodes:
                if node.is_started:
                    await asyncio.to_thread(node.request, "GET", "/key/absent")
            await self._next_scrape()
            found = {tile["title"]: await self._tile(tile) for tile in TILES}
            assert expected.keys() == found.keys()
            wrong.clear()
            wrong.update({name: it for name, it in found.items() if not _fits(it, *expected[name])})
            return not wrong

        try:
            await eventually_async("every tile is right", all_are_right)
        finally:
            print("wrong tiles:", wrong)

    async def _next_scrape(self) -> None:
        latest = "min(timestamp(up))"
        before = await self._watcher.number(latest)

        async def is_newer() -> bool:
            return await self._watcher.number(latest) != before

        await eventually_async("Prometheus scrapes again", is_newer)

    async def _tile(self, panel: Json) -> list[Shown]:
        series = []
        for target in panel["targets"]:
            expr = re.sub(r"\$(\w+)", lambda found: self._values[found[1]], target["expr"])
            label = target["legendFormat"].strip("{}")
            found = await self._watcher.query(expr)
            series += [(one.labels.get(label, label), one.samples[0][1]) for one in found]
        return shown(panel, series)


def _fits(found: list[Shown], text: str, colour: str) -> bool:
    is_text = re.fullmatch(text, " ".join(each.text for each in found)) is not None
    return is_text and {each.colour for each in found} == {colour}


def test_only_one_cluster_can_be_selected() -> None:
    variables = {variable["name"]: variable for variable in OVERVIEW["templating"]["list"]}
    for name in ("namespace", "job"):
        assert not variables[name]["multi"]
        assert not variables[name]["includeAll"]


async def test_tiles_in_every_state_beside_a_cluster_of_the_same_name(tmp_path: Path) -> None:
    (rules := tmp_path / "rules.yaml").write_text(yaml.safe_dump(RULES))
    (tmp_path / "other").mkdir()
    with (
        ProcessCluster(tmp_path, REQUEST_TIMEOUT_MS="1000") as cluster,
        ProcessCluster(tmp_path / "other", 1, QUOTA_BYTES="0") as other,
    ):
        for node in (*cluster.nodes, *other.nodes):
            node.command = SERVE_WITH_FIXED_DISK
        other[1].launch()
        cluster.start_all()
        targets = {f"prod/Node-{n}": cluster[n].environ["REST_ADDRESS"] for n in (1, 2, 3)}
        targets["Node-1"] = other[1].environ["REST_ADDRESS"]  # as outside Kubernetes
        other[1].await_ready()
        async with Prometheus(tmp_path, free_port(), targets, rules) as watcher:
            overview = Overview(watcher, "prod", cluster.nodes)
            await overview.shows({**HEALTHY, **NO_BACKUP})
            saved = kvorum("backup", str(tmp_path), "--endpoint", cluster.endpoints)
            assert saved.returncode == 0, saved.stderr
            await overview.shows(HEALTHY)
            cluster.kill(next(node for node in cluster.nodes if node is not cluster.leader()))
            await overview.shows({**HEALTHY, **ONE_DOWN})
            cluster.kill(cluster.leader())
            await overview.shows({**HEALTHY, **NO_QUORUM})
            cluster.kill(next(node for node in cluster.nodes if node.is_started))
            await overview.shows(ALL_DOWN)
            alone = Overview(watcher, "", other.nodes)
            await alone.shows({**HEALTHY, **NO_BACKUP, **ALONE_WITHOUT_QUOTA})
