"""``make pods``: run a release's whole life cycle with the chart's real timings, and report.

Probes, back-off, DNS and endpoints have the same delays as in a cluster, so this takes a few
minutes. The tests run the same chapters with shorter delays.
"""

import asyncio
import sys
import tempfile
import warnings
from pathlib import Path

from tests.deploy.pods import chapters
from tests.deploy.pods.closed import PRODUCTION
from tests.deploy.pods.cluster import Habits
from tests.deploy.pods.conftest import why_no_pods
from tests.deploy.pods.image import compile_package, read_image
from tests.deploy.pods.network import remove_leftovers
from tests.deploy.pods.stage import Row, staged, table

AS_IN_CLUSTERS = Habits(pace=1.0, dns_ttl_s=5.0, endpoints_delay_s=1.0)
STORY = (
    chapters.selftest,
    chapters.scale_up,
    chapters.roll,
    chapters.kill_leader,
    chapters.kill_all,
    chapters.scale_down,
    chapters.roll,
    chapters.drain,
    chapters.lose_disk,
    chapters.refused_upgrade,
    chapters.bad_upgrade,
    chapters.scale_up_over_old_disks,
    chapters.reinstall,
)
CLOSED_STORY = (chapters.selftest, chapters.roll, chapters.reinstall)
"""The chapters for a release with values-production.yaml."""


async def play(rows: list[Row]) -> None:
    for story, values in ((STORY, {}), (CLOSED_STORY, PRODUCTION)):
        async with staged(read_image(), rows, values=values, habits=AS_IN_CLUSTERS) as stage:
            for chapter in story:
                print(f"{chapter.__name__} …", flush=True)
                await chapter(stage)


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
        asyncio.run(play(rows))
    finally:
        print(table(rows))
    return 0


if __name__ == "__main__":
    sys.exit(main())
