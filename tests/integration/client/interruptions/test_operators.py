"""An operator releases a lock or edits a registration while the application holds it."""

from typing import Any
from unittest.mock import patch

import pytest

from tests.integration.client.interruptions.application import TTL_S, Application
from tests.support.client.scripted import settled

HOLDERS: dict[str, Any] = {
    "lock": lambda client, _, **options: client.lock("a/b", **options),
    "with a lease": lambda client, lease, **options: client.lock("l", lease=lease, **options),
    "with an ID": lambda client, lease, **options: client.lock("l", lease=lease.id, **options),
    "campaign": lambda client, _, **options: client.campaign("e", **options),
    "semaphore": lambda client, _, **options: client.semaphore("s", **options),
}

each_holder = pytest.mark.parametrize("name", HOLDERS)


@each_holder
def test_a_released_holder_notices_within_its_ttl(name: str, app: Application) -> None:
    events: list[str] = []

    async def main() -> None:
        async def wait() -> None:
            await settled(held.lost.wait())
            events.append("woken")

        async with (
            app.block(app.client.lease(TTL_S)) as lease,
            app.block(app.client.lock("other", lease=lease)) as other,
        ):
            held = HOLDERS[name](
                app.client, lease, ttl_s=TTL_S, on_lost=lambda: events.append("called")
            )
            for rest_s in (0, TTL_S):
                events.clear()
                async with app.block(held):
                    app.spawn(wait)
                    await app.sleep(rest_s)
                    assert held.is_held
                    await settled(app.client.delete(held.still_held.fields["key"]))
                    await app.until("it notices", lambda: len(events) == 2, TTL_S)
                    assert not held.is_held
                    await app.sleep(rest_s)
                assert sorted(events) == ["called", "woken"]
                assert other.is_held
                assert app.node.leases == [lease.id]
        await app.close()

    app.run(main)


@each_holder
def test_a_short_holding_is_not_checked(name: str, app: Application) -> None:
    async def main() -> None:
        executor = app.client._executor
        async with app.block(app.client.lease(TTL_S)) as lease:
            with patch.object(executor, "_exchange", wraps=executor._exchange) as exchange:
                for _ in range(4):
                    async with app.block(HOLDERS[name](app.client, lease, ttl_s=TTL_S)):
                        await app.sleep(TTL_S / 5)
        operations = {call.args[0].call.operation for call in exchange.call_args_list}
        assert operations & {"lease_keepalive", "get"} == {"lease_keepalive"}
        await app.close()

    app.run(main)


@pytest.mark.parametrize("value", [{"weight": 1}, b"\xff"])
def test_an_edited_registration_gets_its_lease_back(value: object, app: Application) -> None:
    async def main() -> None:
        async with app.block(app.client.register("instance", "up", TTL_S)):
            await settled(app.client.put("instance", value))
            await app.until("it has a lease", lambda: app.node.leased_keys, TTL_S)
            assert await settled(app.client.value("instance")) == value
            await settled(app.client.put("instance", "edited just before the stop"))
        assert await settled(app.client.value("instance", None)) is None
        await app.close()

    app.run(main)


def test_a_registration_leaves_the_key_of_its_successor_alone(app: Application) -> None:
    async def main() -> None:
        async with app.block(app.client.register("instance", "old", TTL_S)):
            await settled(app.client.register("instance", "new", TTL_S).start())
            await app.sleep(TTL_S)
        found = await settled(app.client.get("instance"))
        assert (found.value, found.version) == ("new", 2)
        await app.close()

    app.run(main)
