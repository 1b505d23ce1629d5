"""Lease authorization on a lagging node that does not yet know which keys are attached."""

import asyncio

import pytest
from prometheus_client import CollectorRegistry

from kvorum.rest.app import create_app
from kvorum.rest.types import RestOptions
from tests.integration.node.users_bench import ANN, ROOT, bench_of
from tests.support.rest.asgi import call
from tests.support.virtual_time import in_virtual_time


@pytest.mark.parametrize("is_known", [True, False])
@pytest.mark.parametrize(
    ("method", "target"), [("DELETE", b"/leases/l"), ("POST", b"/leases/l/keepalive")]
)
@in_virtual_time
async def test_revoking_or_renewing_a_lease_needs_write_permission_on_its_keys(
    method: str, target: bytes, is_known: bool
) -> None:
    """The node has the lease, but not its key, if ``is_known`` is set."""
    async with bench_of(3) as bench:
        cluster, follower = bench.cluster, bench.follower
        root, ann = await bench.service(ROOT), await bench.service(ANN)
        token = (await ann.users.create_token("ann", "ci")).text.encode()
        if is_known:
            assert (await root.grant_lease("g", "l", 60_000)).success
        await cluster.level()
        cluster.network.hold(lambda message: message.to == follower)
        if not is_known:
            assert (await root.grant_lease("g", "l", 60_000)).success
        assert (await root.put("p", b"other", b"1", lease="l")).success
        auth = cluster[follower].member.auth
        app = create_app(auth, RestOptions(version="0"), registry=CollectorRegistry())
        headers = [(b"authorization", b"Bearer " + token)]
        asking = asyncio.ensure_future(call(app, method, target, headers=headers))
        await bench.asked()
        cluster.network.release()
        assert (await asking).status == 403
        await cluster.level()
        assert cluster[bench.leader].machine.get(b"other") is not None
