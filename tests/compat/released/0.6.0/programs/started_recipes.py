"""An application that starts its recipes, limits a rate, pins its cluster and applies its users."""

import json
import logging
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pydantic_settings import BaseSettings

from kvorum.client import Client, Leadership, Mirror, WrongCluster
from kvorum.client.settings import KvorumSettingsSource
from kvorum.client.txn import put


@dataclass
class Settings:
    greeting: str = "Welcome"


class AppSettings(BaseSettings):
    greeting: str

    @classmethod
    def settings_customise_sources(cls, settings_cls: Any, **_: Any) -> Any:
        return (KvorumSettingsSource(settings_cls, "shop/settings/"),)


def report(leadership: Leadership) -> None:
    kv.txn(when=leadership.still_held, then=put("shop/report", Path("/srv/report")))
    leadership.lost.wait()


kv = Client.from_env()
settings: Mirror[Settings] = kv.mirror("shop/settings/", type=Settings, cache_file="settings.json")
registration = kv.register(lambda: "shop/workers/1", "up")
job = kv.leader_job("shop/reports", report)


def kvorum(*arguments: str) -> str:
    command = [sys.executable, "-m", "kvorum.cli.main", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)  # noqa: TID251  # polls a condition


def run_recipes() -> None:
    kv.put("shop/settings/greeting", "Hello")
    for recipe in (settings, registration, job):
        recipe.start(wait_s=60)
    assert (settings.current.greeting, settings.is_stale) == ("Hello", False)
    assert registration.is_registered
    wait_until(lambda: job.is_leader and kv.value("shop/report", None) == "/srv/report")
    for recipe in (settings, registration, job):
        recipe.stop()
    assert kv.count(prefix="shop/workers/") == 0
    assert kv.elections.show("shop/reports").holder is None
    assert AppSettings().greeting == "Hello"


def lose_the_cluster() -> None:
    with Client.from_env(cluster_uid="elsewhere") as lost:
        try:
            lost.get("shop/report")
        except WrongCluster:
            pass
        else:
            raise AssertionError("another cluster served the request")
    with Client.from_env(socket_file="no-such.sock") as offline:
        cached = offline.mirror("shop/settings/", type=Settings, cache_file="settings.json")
        assert cached.start(wait_s=0).current.greeting == "Hello"
        assert cached.is_stale


def operate() -> None:
    assert [kv.increment("shop/rate", ttl_s=600) for _ in range(2)] == [1, 2]
    assert kv.get("shop/rate").lease
    with Client.from_env(cluster_uid=json.loads(kvorum("status", "-o", "json"))["clusterUid"]) as c:
        assert c.value("shop/rate") == 2
    Path("applications.yaml").write_text("applications:\n  shop: {readWrite: [shop/]}\n")
    kv.users.add("root", "correct horse battery", roles=["root"])
    kvorum("auth", "apply", "applications.yaml")
    assert kv.users.show("shop").roles == ("applied:shop",)
    assert "shop/" in kvorum("du", "-o", "json")
    assert json.loads(kvorum("top", "-o", "json"))


if __name__ == "__main__":
    logging.getLogger("kvorum.client").setLevel(logging.ERROR)  # It warns of the wrong cluster.
    with kv:
        run_recipes()
        lose_the_cluster()
        operate()
