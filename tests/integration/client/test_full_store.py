"""Recipes in a store that is full for a while."""

from dataclasses import dataclass
from threading import Event

import pytest

from kvorum.client import Client, Full
from kvorum.client.mirrors import recorder_plan
from kvorum.testing.cluster import LocalCluster
from tests.support.wait import eventually


@dataclass
class Settings:
    rate: int = 1


def fill(client: Client) -> None:
    for size in (50_000, 1000, 1):
        with pytest.raises(Full):  # noqa: PT012  # It is unknown which write is the last.
            for number in range(1000):
                client.put(f"app/filler/{size}/{number}", "x" * size)


def test_recipes_catch_up_once_there_is_space(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(recorder_plan, "RETRY_S", 0.2)
    monkeypatch.setattr(recorder_plan, "CHECK_S", 3600)
    has_run = Event()
    with (
        LocalCluster(settings={"QUOTA_BYTES": "1MiB"}) as cluster,
        Client(cluster.endpoints) as client,
    ):
        # Settings of this size leave no room for their copy, even in a reserve.
        client.put("app/settings/padding", "x" * 100_000)
        fill(client)
        client.mirror("app/settings/", type=Settings, application=("app", "v1")).start()
        registration = client.register("app/workers/1", "x" * 100_000).start(wait_s=0.2)
        client.leader_job("app/job", lambda _: has_run.set()).start(wait_s=0.2)
        eventually("the record has failed", lambda: "cannot keep the record" in caplog.text)
        assert not registration.is_registered
        client.delete_range(prefix="app/filler/")
        eventually("the job runs", has_run.is_set)
        eventually("it is registered", lambda: registration.is_registered)
        eventually(
            "the copy exists",
            lambda: any("/copy/" in item.key for item in client.range(prefix="_mirrors/")),
        )
