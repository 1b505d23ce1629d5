"""Storage use is returned only to a caller who may still read the keys when the scan ends."""

import pytest

from kvorum.errors import PermissionDenied
from kvorum.mvcc.commands import RevokeRole
from kvorum.node.kv.usage import UsageReport, UsageScan, UsageScans
from tests.integration.node.users_bench import ANN, JOBS, bench_of
from tests.support.virtual_time import in_virtual_time


@in_virtual_time
async def test_a_revocation_during_a_scan_denies_its_result(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with bench_of(1) as bench:
        await bench.put(ANN, b"jobs/1")
        ann, run = await bench.service(ANN), UsageScans.run
        assert (await ann.usage("r", JOBS.keys, b"jobs/", limit=1)).total.keys == 1

        async def revoke_and_run(scans: UsageScans, scan: UsageScan) -> UsageReport:
            await bench.change(RevokeRole("ann", "jobs"))
            return await run(scans, scan)

        monkeypatch.setattr(UsageScans, "run", revoke_and_run)
        with pytest.raises(PermissionDenied):
            await ann.usage("r", JOBS.keys, b"jobs/", limit=1)
