"""Both REST paths, the etcd API and watches enforce the same permissions."""

from base64 import b64encode
from collections.abc import Iterator, Mapping
from random import Random

import grpc
import httpx
import pytest

from kvorum.client import Client
from kvorum.mvcc.commands import Access, Permission
from kvorum.mvcc.types import KeyRange, single_key
from kvorum.transport.pb import kvorum_pb2 as pb
from tests.support.etcd.permission_model import EDGES, Need, is_allowed
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.transport.pb import kvorum_pb2_grpc

PASSWORD = "correct horse battery"
USERS, REQUESTS = 8, 12
READ, WRITE, BOTH = Access
FORBIDDEN = {200: False, 404: False, 403: True}


class Fronts:
    """One user's clients for every API of a node."""

    def __init__(self, rest: str, etcd: str, token: str) -> None:
        self._rest = httpx.Client(base_url=f"http://{rest}", timeout=20)
        self._rest.headers["Authorization"] = f"Bearer {token}"
        self._etcd = httpx.Client(base_url=f"http://{etcd}/v3/kv", timeout=20)
        self._etcd.headers["Authorization"] = token
        self._channel = grpc.insecure_channel(etcd)
        self._metadata = (("authorization", f"Bearer {token}"),)

    def close(self) -> None:
        self._rest.close()
        self._etcd.close()
        self._channel.close()

    def reading(self, keys: KeyRange) -> Iterator[tuple[str, bool]]:
        """Yield each API's name and whether it denies reading ``keys``."""
        one, chosen = keys == single_key(keys.start), _query(keys)
        path = f"/key/{keys.start.decode()}" if one else f"/keys?{chosen}"
        yield "plain request", FORBIDDEN[self._rest.get(path).status_code]
        yield "general way", FORBIDDEN[self._rest.head(path).status_code]
        yield "gateway", FORBIDDEN[self._etcd.post("/range", json=_etcd(keys)).status_code]
        with self._rest.stream("GET", f"/watch?{chosen}") as watch:
            yield "watch", FORBIDDEN[watch.status_code]
        yield "gRPC watch", self._is_watch_refused(keys)

    def _is_watch_refused(self, keys: KeyRange) -> bool:
        wanted = pb.WatchRequest(range=pb.KeyRange(start=keys.start, end=keys.end))
        stub = kvorum_pb2_grpc.WatchStub(self._channel)
        call = stub.Watch(wanted, metadata=self._metadata, timeout=20)
        try:
            next(call)
        except grpc.RpcError as error:
            return {grpc.StatusCode.PERMISSION_DENIED: True}[error.code()]
        call.cancel()
        return False

    def writing(self, keys: KeyRange) -> Iterator[tuple[str, bool]]:
        if keys == single_key(keys.start):
            path, body = f"/key/{keys.start.decode()}", b'{"value":1}'
            headers = {"Content-Type": "application/json"}
            plain = self._rest.put(path, content=body, headers=headers)
            yield "plain request", FORBIDDEN[plain.status_code]
            in_pieces = self._rest.put(path, content=iter([body]), headers=headers)
            yield "general way", FORBIDDEN[in_pieces.status_code]
            put = {"key": _base64(keys.start), "value": "MQ=="}
            yield "gateway", FORBIDDEN[self._etcd.post("/put", json=put).status_code]
        else:
            deleted = self._rest.delete(f"/keys?{_query(keys)}")
            yield "general way", FORBIDDEN[deleted.status_code]
            response = self._etcd.post("/deleterange", json=_etcd(keys))
            yield "gateway", FORBIDDEN[response.status_code]


def _query(keys: KeyRange) -> str:
    end = "" if keys.end is None else f"&end={keys.end.decode()}".replace("\0", "%00")
    return f"start={keys.start.decode()}{end}"


def _etcd(keys: KeyRange) -> Mapping[str, str]:
    return {"key": _base64(keys.start), "range_end": _base64(keys.end or b"\0")}


def _base64(content: bytes) -> str:
    return b64encode(content).decode()


def some_keys(chance: Random) -> KeyRange:
    """Return a random single key, bounded range or open-ended range."""
    start = chance.choice(EDGES)
    ends = [None, start + b"\0", *(edge for edge in EDGES if edge > start)]
    return KeyRange(start, chance.choice(ends))


@pytest.fixture
def root(node: NodeProcess) -> Iterator[Client]:
    node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
    node.start()
    url = f"http://{node.environ['REST_ADDRESS']}"
    with Client(url, user="root", password=PASSWORD) as client:
        client.users.add("root", PASSWORD, roles=["root"])
        client.users.set_mode("on", root_password=PASSWORD)
        yield client


def new_user(root: Client, name: str, chance: Random) -> tuple[list[Permission], str]:
    """Create a user with random permissions, and return them with a token for the user."""
    permissions = {some_keys(chance): chance.choice((READ, WRITE, BOTH)) for _ in range(4)}
    root.users.roles.add(name)
    for keys, access in permissions.items():
        end = None if keys.end is None else keys.end.decode()
        word = access.name.lower()
        root.users.roles.grant(name, word, start=keys.start.decode(), end=end)  # type: ignore[arg-type]  # one of three
    root.users.add(name, roles=[name])
    token = root.users.tokens.create("test", user=name).text
    return [Permission(access, keys) for keys, access in permissions.items()], token


def test_all_front_ends_make_the_same_authorization_decision(
    node: NodeProcess, root: Client
) -> None:
    chance, verdicts = Random(7), set()
    for number in range(USERS):
        permissions, token = new_user(root, f"u{number}", chance)
        fronts = Fronts(node.environ["REST_ADDRESS"], node.environ["ETCD_ADDRESS"], token)
        for _ in range(REQUESTS):
            keys, access = some_keys(chance), chance.choice((READ, WRITE))
            expected = not is_allowed(permissions, [Need(access, keys.start, keys.end or b"\0")])
            found = dict((fronts.reading if access is READ else fronts.writing)(keys))
            assert found == dict.fromkeys(found, expected), (permissions, access, keys)
            verdicts.add((access, expected))
        fronts.close()
    assert len(verdicts) == 4, "each kind is served to some, and refused to others"
