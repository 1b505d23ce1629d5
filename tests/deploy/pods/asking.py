"""Query the nodes in the pods for their leader, term and members."""

import ssl
from base64 import b64encode
from typing import Any

from tests.deploy.chart.helm import Manifest, one
from tests.deploy.pods.cluster import FakeKubernetes
from tests.faults.chaos.rest_client import Access, Broken, NotSent, RestClient
from tests.support.wait import eventually_async

REST_PORT = 8081
type Members = dict[str, str]
"""Roles by pod name, or by address for a member whose name is not known yet."""


def access(cluster: FakeKubernetes, rendered: list[Manifest], name: str) -> Access:
    """Return the CA and root's credentials, as far as the rendered release needs them."""
    if not cluster.has("Secret", f"{name}-users"):
        return Access()
    password = cluster.content("Secret", f"{name}-users")["root"]
    pair = b64encode(f"root:{password}".encode()).decode()
    if "TLS_MODE" not in one(rendered, "ConfigMap", name)["data"]:
        return Access(authorization=f"Basic {pair}")
    authority = cluster.content("Secret", f"{name}-tls")["ca.crt"]
    service = f"{name}.{cluster.options.namespace}.svc"
    return Access(ssl.create_default_context(cadata=authority), service, f"Basic {pair}")


class Nodes:
    """A REST client for the pods of one StatefulSet, addressed by ordinal."""

    def __init__(self, cluster: FakeKubernetes) -> None:
        self._cluster = cluster

    async def ask(self, ordinal: int, path: str) -> dict[str, Any] | None:
        """GET ``path`` from a pod and return the JSON body, or None if there is no response."""
        pod = self._cluster.stateful_set.pods.get(ordinal)
        if pod is None or not pod.ip:
            return None
        with RestClient({0: (pod.ip, REST_PORT)}, self._cluster.access) as client:
            try:
                response = await client.ask(0, "GET", path, timeout_s=2.0)
            except NotSent, Broken:
                return None
        return dict(response.body)

    async def leader(self) -> int:
        """Wait until all existing pods agree on a leader, and return its ordinal."""

        async def agreed() -> str:
            responses = [
                await self.ask(ordinal, "/cluster/info")
                for ordinal in tuple(self._cluster.stateful_set.pods)
            ]
            names = {response["leaderId"] if response else "" for response in responses}
            return names.pop() if len(names) == 1 else ""

        name = await eventually_async("all nodes agree on a leader", agreed)
        return int(name.rpartition("-")[2])

    async def term(self) -> int:
        """Return the leader's term, which counts all won elections and some failed ones."""
        info = await self.ask(await self.leader(), "/cluster/info")
        assert info is not None, "the leader does not respond"
        return int(info["info"]["currentTerm"])

    async def members(self) -> Members:
        """Return each member's role, as listed by the leader."""
        found = await self.ask(await self.leader(), "/cluster/members")
        assert found is not None, "the leader does not respond"
        return {member["name"] or member["address"]: member["role"] for member in found["members"]}

    async def become(self, expected: Members) -> None:
        """Wait until these are the members."""

        async def so() -> bool:
            return await self.members() == expected

        await eventually_async(f"the members are {expected}", so)

    async def revision(self, ordinal: int) -> int:
        info = await self.ask(ordinal, "/cluster/info")
        assert info is not None, f"node {ordinal} does not respond"
        return int(info["info"]["revision"])


def readers(count: int, *, name: str = "kvorum") -> Members:
    """Return the expected member list for ``count`` read replicas."""
    return {f"{name}-read-{ordinal}": "learner" for ordinal in range(count)}


def voters(count: int, *, name: str = "kvorum") -> Members:
    """Return the expected member list for ``count`` voters."""
    return {f"{name}-{ordinal}": "voter" for ordinal in range(count)}
