"""An application that uses the Python client's recipes, typed values and settings source."""

import asyncio
import logging
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from queue import Queue
from typing import Any

from pydantic import BaseModel
from pydantic_settings import BaseSettings

from kvorum.client import AsyncClient, Client, Taken, TypeMismatch
from kvorum.client.settings import KvorumSettingsSource
from kvorum.client.txn import key, put

WAIT_S = 30


@dataclass
class Order:
    item: str
    price: Decimal


class Database(BaseModel):
    host: str
    port: int = 5432


class Live(BaseModel):
    db: Database
    debug: bool = False


class AtStart(BaseSettings):
    db: Database

    @classmethod
    def settings_customise_sources(cls, settings_cls: Any, *_: Any, **others: Any) -> Any:
        return others["init_settings"], KvorumSettingsSource(settings_cls, "shop/settings/")


def typed_values(client: Client) -> None:
    order = Order("nuts", Decimal("2.50"))
    client.put("orders/1", order, ttl_s=timedelta(days=1))
    assert client.value("orders/1", type=Order) == order
    assert client.value("orders/1") == {"item": "nuts", "price": "2.50"}
    try:
        client.value("orders/1", type=Database)
    except TypeMismatch as error:
        key_at_fault = error.key
    assert key_at_fault == "orders/1"


def counters(client: Client) -> None:
    assert (client.increment("visits"), client.increment("visits", by=10)) == (1, 11)
    assert client.update("tags", lambda tags: [*tags, "new"], default=[]) == ["new"]
    bounds = [key("visits").value >= 11, key("visits").value <= 11]
    assert client.txn(when=bounds, then=put("checked", True)).succeeded


def settings(client: Client) -> None:
    client.put("shop/settings/db", {"host": "db-0", "port": 1})
    client.put("shop/settings/db/host", "db-1")
    changed: Queue[Live] = Queue()
    invalid: Queue[TypeMismatch] = Queue()
    with client.mirror("shop/settings", type=Live, on_change=changed.put) as config:
        config.on_error(invalid.put)
        assert config.current == Live(db=Database(host="db-1", port=1))
        client.put("shop/settings/db/port", "6432")
        assert changed.get(timeout=WAIT_S).db.port == 6432
        assert AtStart().db == Database(host="db-1", port=6432)
        client.put("shop/settings/debug", "maybe")
        assert invalid.get(timeout=WAIT_S).key == "shop/settings/debug"
        assert config.error is not None
        assert config.is_connected
        assert not config.current.debug


def discovery(client: Client) -> None:
    with (
        client.register("shop/instances/Web%2F1", "10.0.0.5:80", ttl_s=10),
        client.mirror("shop/instances/") as instances,
    ):
        assert instances.current == {"Web%2F1": "10.0.0.5:80"}
    assert client.count(prefix="shop/instances/") == 0


def coordination(client: Client) -> None:
    def report(leadership: Any) -> bool:
        assert not leadership.lost.is_set()
        return client.txn(when=leadership.still_held, then=put("shop/report", 1)).succeeded

    assert client.run_as_leader("shop/reports", report, ttl_s=10) is True
    hour = datetime(2026, 12, 26, 7, tzinfo=UTC)
    assert [client.once("shop/invoices", hour) for _ in range(2)] == [True, False]
    with client.lock("shop/nightly", ttl_s=timedelta(seconds=10)) as lock:
        assert client.txn(when=lock.still_held, then=put("shop/state", "done")).succeeded
    assert not client.txn(when=lock.still_held, then=put("shop/state", "late")).succeeded
    with client.semaphore("shop/exports", limit=1) as permit:
        assert permit.is_held
        try:
            with client.semaphore("shop/exports", limit=1, wait_s=0):
                raise AssertionError("two holders of one permit")
        except Taken:
            assert permit.is_held


async def with_asyncio() -> None:
    async with AsyncClient.from_env() as client:

        async def count() -> int:
            return await client.increment("async/runs")

        assert await client.run_as_leader("async/job", count) == 1
        assert await client.update("async/runs", lambda runs: runs + 1) == 2
        assert await client.once("async/tick", 1)
        async with (
            client.semaphore("async/permits", limit=2),
            client.register("async/web", "here"),
            client.mirror("async/") as mirror,
        ):
            assert mirror.current == {"runs": 2, "web": "here"}


def main() -> None:
    logging.getLogger("kvorum.client").addHandler(logging.NullHandler())
    with Client.from_env() as client:
        for use in (typed_values, counters, settings, discovery, coordination):
            use(client)
    asyncio.run(with_asyncio())


if __name__ == "__main__":
    main()
