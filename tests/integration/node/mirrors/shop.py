"""Three nodes in virtual time, and writes below the prefix ``s/``."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from kvorum.mvcc.types import prefix_range
from kvorum.node.api import CHECK_MODE, CheckedOutcome, MirrorsQuery, SettingsRejected
from kvorum.schemas.checks import CheckReport, CheckState
from tests.support.node.node_cluster import DEFAULT_TIMING, cluster_of

TYPO = b'"5O"'
NOT_FOLLOWED = CheckReport(CheckState.SKIPPED)


def now_s():
    return asyncio.get_running_loop().time()


async def report_of(write):
    """Return the check of a write, whether or not it was refused."""
    try:
        outcome = await write
    except SettingsRejected as error:
        return error.report
    return outcome.check if isinstance(outcome, CheckedOutcome) else NOT_FOLLOWED


class Shop:
    """``writer`` and ``holder`` are the services of the two followers."""

    def __init__(self, cluster, roles):
        self.cluster = cluster
        self.leader_id, self.writer_id, self.holder_id = roles
        self.leader, self.writer, self.holder = (cluster[node].service for node in roles)

    def start_put(self, key, value, mode=None, service=None, **options):
        service = service or self.writer
        with CHECK_MODE.set(mode):
            return service.put(service.new_request_id(), key.encode(), value, **options)

    async def put(self, key, value, mode=None, service=None, **options):
        """Return the state of a put's check."""
        return (await report_of(self.start_put(key, value, mode, service, **options))).state

    async def timed_put(self, key, value, mode=None, **options):
        start_s = now_s()
        return await self.put(key, value, mode, **options), now_s() - start_s

    async def stored(self, key):
        record = (await self.leader.get(self.leader.new_request_id(), key.encode())).record
        return record and record.value

    async def mirrors(self, revision=0, wait_s=0, prefix=b"s/", service=None, **options):
        query = MirrorsQuery(prefix_range(prefix), revision, wait_s, **options)
        return await (service or self.writer).mirrors.find(query)


@asynccontextmanager
async def shop_of(spans_of=None, **changes) -> AsyncIterator[Shop]:
    options = DEFAULT_TIMING | {"request_timeout_s": 5.0} | changes
    async with cluster_of(3, spans_of, **options) as cluster:
        shop = Shop(cluster, await cluster.settled())
        await shop.put("s/rate", b"5")
        await cluster.level()
        yield shop
