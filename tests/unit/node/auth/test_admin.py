"""Listing users, roles and tokens without blocking the event loop."""

import asyncio

from kvorum.node.auth.admin import map_in_batches


async def test_a_long_listing_keeps_its_order_and_yields() -> None:
    shown = list[int]()

    def show(row: int) -> int:
        shown.append(row)
        return -row

    listing = asyncio.create_task(map_in_batches(show, range(10_000)))
    most = 0
    while not listing.done():
        before = len(shown)
        await asyncio.sleep(0)
        most = max(most, len(shown) - before)
    assert await listing == tuple(range(0, -10_000, -1))
    assert most == 1000
