"""kvorum gives etcd's recorded responses in all cases, except the slow ones."""

import json
from collections.abc import Iterator

import pytest

from kvorum.etcd.api import METHODS
from tests.compat.etcd import servers
from tests.compat.etcd.answers import json_text
from tests.compat.etcd.case_files import THEIRS, Case, all_cases
from tests.compat.etcd.compare import check
from tests.compat.etcd.conversation import Server
from tests.support.etcd.node_services import node_services
from tests.support.rest.fake_service import FakeService

ELSEWHERE = ("etcdctl", "slow", THEIRS)
"""Files that only ``make etcd`` runs."""
CASES = [case for case in all_cases() if case.place not in ELSEWHERE]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    with servers.kvorum(tmp_path_factory.mktemp("kvorum")) as address:
        asked = Server(address)
        yield asked
        asked.close()


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_case(server: Server, case: Case) -> None:
    check(server, case)


@pytest.mark.parametrize("left", ["59", "60"])
def test_remaining_ttl_is_masked(left: str) -> None:
    """The remaining TTL can equal the granted one, right after a new leader restarts the clock."""
    body = json.dumps({"TTL": left, "grantedTTL": "60"}).encode()
    assert json_text(body, 0) == '{"TTL": "~", "grantedTTL": "60"}'


ETCD_METHODS = {
    "etcdserverpb.KV": ("Range", "Put", "DeleteRange", "Txn", "Compact"),
    "etcdserverpb.Watch": ("Watch",),
    "etcdserverpb.Lease": tuple(
        f"Lease{name}" for name in ("Grant", "Revoke", "KeepAlive", "TimeToLive", "Leases")
    ),
    "etcdserverpb.Cluster": tuple(
        f"Member{name}" for name in ("Add", "Remove", "Update", "List", "Promote")
    ),
    "etcdserverpb.Maintenance": (
        *("Alarm", "Status", "Defragment", "Hash", "HashKV"),
        *("Snapshot", "MoveLeader", "Downgrade"),
    ),
    "etcdserverpb.Auth": (
        *("AuthEnable", "AuthDisable", "AuthStatus", "Authenticate"),
        *("UserAdd", "UserGet", "UserList", "UserDelete"),
        *("UserChangePassword", "UserGrantRole", "UserRevokeRole"),
        *("RoleAdd", "RoleGet", "RoleList", "RoleDelete"),
        *("RoleGrantPermission", "RoleRevokePermission"),
    ),
    "v3lockpb.Lock": ("Lock", "Unlock"),
    "v3electionpb.Election": ("Campaign", "Proclaim", "Leader", "Observe", "Resign"),
}
"""The methods of etcd 3.6. The product's own list could lose one without a failure."""


async def test_every_method_is_served() -> None:
    paths = {f"/{service}/{name}" for service, names in ETCD_METHODS.items() for name in names}
    own = {method.path for method in METHODS.values()}
    handlers = node_services(FakeService())
    assert paths <= own <= {*handlers.unary, *handlers.stream}
