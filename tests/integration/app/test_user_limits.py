"""Per-user limits configured on a real process, over REST and gRPC."""

from base64 import b64encode
from pathlib import Path

import grpc
import pytest

from kvorum.transport.pb import kvorum_pb2 as pb
from tests.support.processes.nodes import NodeProcess
from tests.support.transport.pb import kvorum_pb2_grpc

DEADLINE_S = 60
PASSWORD = "correct horse battery"
LEASE = {"id": "jobs", "ttlSeconds": 60}


def test_requests_and_watches_over_the_limits(node: NodeProcess, tmp_path: Path) -> None:
    users = tmp_path / "users"
    users.mkdir()
    (users / "root").write_text(PASSWORD)
    node.start(AUTH_SETUP_DIR=str(users), USER_REQUESTS_PER_S_MAX="5", USER_WATCHES_MAX="1")
    root = {"authorization": f"Basic {b64encode(f'root:{PASSWORD}'.encode()).decode()}"}
    with grpc.insecure_channel(node.environ["SELF_ADDRESS"]) as channel:
        watch = kvorum_pb2_grpc.WatchStub(channel).Watch
        asked = pb.WatchRequest(prefix=b"")
        call = watch(asked, timeout=DEADLINE_S, metadata=tuple(root.items()))
        assert next(call).WhichOneof("response") == "opened"
        with pytest.raises(grpc.RpcError, match="USER_WATCHES_MAX") as caught:
            next(watch(asked, timeout=DEADLINE_S, metadata=tuple(root.items())))
        assert caught.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
        over_rest = node.request("GET", "/watch?prefix=", headers=root)
        assert over_rest.status_code == 429
        assert "USER_WATCHES_MAX" in over_rest.json()["detail"]
        call.cancel()
    assert node.request("POST", "/leases", json=LEASE, headers=root).status_code == 201
    responses = (node.request("GET", "/key/x", headers=root) for _ in range(1000))
    refused = next(response for response in responses if response.status_code != 404)
    assert refused.status_code == 429
    assert refused.headers["retry-after"] == "1"
    assert "USER_REQUESTS_PER_S_MAX" in refused.json()["detail"]
    renewed = node.request("POST", "/leases/jobs/keepalive", headers=root)
    assert renewed.status_code == 200, "late, but not refused"
