"""Changes of users while a restore switches the cluster to other data."""

import pytest

from kvorum.errors import OutcomeUnknown, Rejected
from kvorum.mvcc.commands import AddRole, Mode
from tests.integration.node.users_bench import ROOT, bench_of
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_a_change_that_the_seal_overtakes_is_not_acknowledged() -> None:
    async with bench_of(1, Mode.ON) as bench:
        member = bench.cluster[bench.leader].member
        users = (await bench.service(ROOT)).users
        member.users.seal.is_on = lambda: "first" in member.machine.users.roles
        with pytest.raises(OutcomeUnknown, match="may not keep this change"):
            await users.change(AddRole("first"))
        with pytest.raises(Rejected, match="a restore is replacing"):
            await users.change(AddRole("second"))
        assert "second" not in member.machine.users.roles
