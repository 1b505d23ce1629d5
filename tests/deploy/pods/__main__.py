"""``make pods``: run a release's whole life cycle with the chart's real timings, and report.

Probes, back-off, DNS and endpoints have the same delays as in a cluster, so this takes a few
minutes. The tests beside it use shorter delays.
"""

import asyncio
import sys
import tempfile
import warnings
from pathlib import Path

from tests.deploy.pods import steps
from tests.deploy.pods.cluster import KubernetesOptions
from tests.deploy.pods.conftest import why_no_pods
from tests.deploy.pods.image import compile_package, read_image
from tests.deploy.pods.installation import Row, installed, table
from tests.deploy.pods.network import remove_leftovers
from tests.deploy.pods.secured import PRODUCTION

AS_IN_CLUSTERS = KubernetesOptions(pace=1.0, dns_ttl_s=5.0, endpoints_delay_s=1.0)
SCENARIO = (
    steps.selftest,
    steps.scale_up,
    steps.roll,
    steps.kill_leader,
    steps.kill_all,
    steps.scale_down,
    steps.roll,
    steps.drain,
    steps.lose_disk,
    steps.refused_upgrade,
    steps.bad_upgrade,
    steps.scale_up_over_old_disks,
    steps.reinstall,
)
SECURED_SCENARIO = (steps.selftest, steps.roll, steps.reinstall)
"""The steps for a release with values-production.yaml."""


async def run_scenarios(rows: list[Row]) -> None:
    for scenario, values in ((SCENARIO, {}), (SECURED_SCENARIO, PRODUCTION)):
        async with installed(
            read_image(), rows, values=values, options=AS_IN_CLUSTERS
        ) as installation:
            for step in scenario:
                print(f"{step.__name__} …", flush=True)
                await step(installation)


def main() -> int:
    warnings.simplefilter("error")
    if reason := why_no_pods():
        print(f"pods as processes cannot run here: {reason}")
        return 1
    for name in remove_leftovers(Path(tempfile.gettempdir())):
        print(f"removed what a former run left behind: {name}")
    compile_package()
    rows: list[Row] = []
    try:
        asyncio.run(run_scenarios(rows))
    finally:
        print(table(rows))
    return 0


if __name__ == "__main__":
    sys.exit(main())
