"""Builds the etcd services of an in-memory node."""

from kvorum.etcd.leader import WaitLimits
from kvorum.etcd.server import services
from kvorum.etcd.txn import RequestLimits
from kvorum.net.http2.calls import Handlers
from kvorum.node.authenticator import Authenticator
from kvorum.node.service import KvService
from tests.support.rest.fake_auth import auth_disabled

CLUSTER_ID, MEMBER, ETCD_ADDRESS = "00000000000000ff", "localhost:8001", "localhost:2379"
PROGRESS_S = 5.0
WAIT_LIMITS = WaitLimits(reads_max=600, writes_max=20, bytes_max=100_000)


def node_services(node: KvService, *, progress_s: float = PROGRESS_S) -> Handlers:
    """Return all handlers. This node is the only member with a known etcd address."""
    return authenticated_services(auth_disabled(node), progress_s=progress_s)


def authenticated_services(auth: Authenticator, *, progress_s: float = PROGRESS_S) -> Handlers:
    return services(
        auth,
        cluster_id=CLUSTER_ID,
        member=MEMBER,
        etcd_address_of=lambda member: ETCD_ADDRESS if member == MEMBER else "",
        progress_s=progress_s,
        ttl_s_min=2,
        wait_limits=WAIT_LIMITS,
        limits=RequestLimits(),
    )
