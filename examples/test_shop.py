"""Tests of the example against real nodes. The kvorum_… fixtures come with kvorum."""

import time
from itertools import islice

from fastapi.testclient import TestClient
from shop import create_app


def test_all_workers_share_the_counter(kvorum_client):
    with TestClient(create_app()) as first, TestClient(create_app()) as second:
        visits = [worker.get("/").json()["visit"] for worker in (first, second, first)]
    assert visits == [1, 2, 3]
    assert kvorum_client.value("shop/visits") == 3


def test_settings_change_without_a_restart(kvorum_client):
    kvorum_client.put("shop/settings/greeting", "Hello")
    with TestClient(create_app()) as shop:
        assert shop.get("/").json()["message"] == "Hello"
        kvorum_client.put("shop/settings/is_open", False)
        shop.portal.call(shop.app.state.settings.catch_up)  # In the application's event loop.
        assert shop.get("/").status_code == 503


def test_workers_find_each_other(kvorum_client):
    with TestClient(create_app()):
        with TestClient(create_app()) as second:
            assert len(second.get("/workers").json()) == 2
        assert kvorum_client.count(prefix="shop/workers/") == 1


def test_one_worker_writes_each_report(kvorum_client):
    with (
        kvorum_client.watch(prefix="shop/reports/") as changes,
        TestClient(create_app(report_interval_s=0.2)),
        TestClient(create_app(report_interval_s=0.2)),
    ):
        keys = [change.events[0].key for change in islice(changes, 5)]
    assert len(set(keys)) == 5


def test_reports_continue_with_a_longer_interval(kvorum_client):
    now = time.time()
    for seconds_ago in range(256, 0, -1):  # The runs of an earlier deployment.
        kvorum_client.once("shop/report", int(now) - seconds_ago)
    with (
        kvorum_client.watch(prefix="shop/reports/") as changes,
        TestClient(create_app(report_interval_s=1.1)),
    ):
        assert next(changes)


def test_the_counter_survives_a_failover(kvorum_cluster):
    with TestClient(create_app()) as shop:
        assert shop.get("/").json()["visit"] == 1
        kvorum_cluster.kill_leader()
        assert shop.get("/").json()["visit"] == 2
