"""Check that the leader keeps recording the progress of every connected member.

Without those records, a member that returns with an old copy of its data is not recognized.
"""

from collections.abc import Mapping
from typing import Any

from tests.faults.chaos.processes import Processes
from tests.faults.chaos.verdict import request_with_retries
from tests.support.wait import eventually_async


async def await_records(processes: Processes) -> None:
    """Wait until every node has a record beyond the present end of the log. Clients must write."""
    if processes.has_other_builds:  # Releases record less, or nothing.
        return
    leader = await processes.leader()

    async def read(path: str) -> Mapping[str, Any]:
        return (await request_with_retries(processes.rest, leader, "GET", path)).body

    addresses = set(map(processes.address, processes.places.nodes))
    members = (await read("/cluster/members"))["members"]
    awaited = {member["id"] for member in members if member["address"] in addresses}
    read_index = end_index = (await read("/cluster/log?limit=1"))["lastIndex"]

    async def are_recorded() -> bool:
        nonlocal read_index
        for item in (await read(f"/cluster/log?from={read_index + 1}&limit=1000"))["entries"]:
            read_index, command = item["index"], item["command"]
            if command is not None and command["type"] == "progress":
                reached = command["newValue"].items()
                awaited.difference_update(name for name, at in reached if at["index"] > end_index)
        return not awaited

    try:
        await eventually_async("every member's record advances", are_recorded)
    except AssertionError as error:
        raise AssertionError(f"{error}; none for {sorted(awaited)}") from error
