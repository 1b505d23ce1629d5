"""A thousand concurrent failed logins disturb neither the cluster nor other clients."""

import asyncio
import time
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from tests.faults.chaos.rest_client import Access, RestClient, RestResponse
from tests.support.processes.nodes import ProcessCluster

LOGINS = 1000
PASSWORD, ANNS = "correct horse battery", "incorrect donkey battery"
ANSWERS_MIN = 10
"""The fewest sequential responses that every other client must get during the failed logins."""
QUEUED_TIMEOUT_S = 300
"""Nodes check passwords at a low priority, so a queued login can wait long on a busy machine."""


class Place:
    """A client for one node that uses a separate connection for each call."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self._addresses = {0: (host, int(port))}

    async def ask(
        self, method: str, path: str, body: object = None, token: str = "", timeout_s: float = 60
    ) -> RestResponse:
        access = Access(authorization=f"Bearer {token}" if token else "")
        with RestClient(self._addresses, access) as client:
            return await client.ask(0, method, path, body, timeout_s=timeout_s)

    async def login(self, user: str, password: str, timeout_s: float = 60) -> RestResponse:
        body = {"user": user, "password": password}
        return await self.ask("POST", "/auth/login", body, timeout_s=timeout_s)

    async def use(self, token: str, ends: asyncio.Event) -> list[float]:
        """Write and read until ``ends`` is set, and return each request's latency in seconds.

        The requests slow down, or they would starve the password checks that the test waits for.
        """
        took_s = []
        pause_s = 0.005
        with RestClient(self._addresses, Access(authorization=f"Bearer {token}")) as client:
            while not ends.is_set():
                for method, body in (("PUT", {"value": 1}), ("GET", None)):
                    start_s = time.monotonic()
                    response = await client.ask(0, method, "/key/k", body, timeout_s=60)
                    took_s.append(time.monotonic() - start_s)
                    assert response.status == 200, response
                await asyncio.sleep(pause_s)
                pause_s = min(1.1 * pause_s, 0.5)
        return took_s


async def close(leader: Place) -> str:
    """Create root and ann, enable authentication, and return a token for root."""
    root: dict[str, Any] = {"password": PASSWORD, "roles": ["root"]}
    assert (await leader.ask("PUT", "/auth/users/root", root)).status == 201
    assert (await leader.ask("PUT", "/auth/users/ann", {"password": ANNS})).status == 201
    mode = {"mode": "on", "password": PASSWORD}
    assert (await leader.ask("PUT", "/auth/mode", mode)).status == 200
    token = str((await leader.login("root", PASSWORD)).body["token"])
    assert (await leader.ask("PUT", "/key/k", {"value": 1}, token)).status == 200
    return token


async def storm(places: list[Place]) -> None:
    """Send all failed logins to the leader, ``places[0]``, while clients use every node."""
    leader = places[0]
    token = await close(leader)
    assert (await leader.login("ann", ANNS)).status == 200
    before = (await leader.ask("GET", "/cluster/info", None, token)).body["info"]["currentTerm"]
    ends = asyncio.Event()
    users = [asyncio.create_task(place.use(token, ends)) for place in places]
    wrong = [
        asyncio.create_task(
            leader.login(f"user {number % 100}", f"guess {number}", QUEUED_TIMEOUT_S)
        )
        for number in range(LOGINS)
    ]
    await wrong[0]
    ann = await leader.login("ann", ANNS)
    responses = Counter([(await each).status for each in wrong])
    ends.set()
    took_s = [await user for user in users]
    after = (await leader.ask("GET", "/cluster/info", None, token)).body["info"]["currentTerm"]
    print(f"{responses}, others: {[(len(each), max(each)) for each in took_s]}")
    assert ann.status == 200, "a cached password is still accepted"
    assert responses.keys() == {401, 429}
    assert after == before, "there was an election"
    assert min(map(len, took_s)) >= ANSWERS_MIN


@pytest.mark.timeout(2 * QUEUED_TIMEOUT_S)
def test_failed_logins_do_not_delay_other_clients(tmp_path: Path) -> None:
    calm = {"MIN_ELECTION_TIMEOUT_MS": "1000", "MAX_ELECTION_TIMEOUT_MS": "1500"}
    nodes = ProcessCluster(tmp_path, 3, **calm)
    try:
        nodes.start_all()
        leader = nodes.leader()
        others = [node for node in nodes.nodes if node is not leader]
        asyncio.run(storm([Place(node.environ["REST_ADDRESS"]) for node in (leader, *others)]))
    finally:
        nodes.close()
