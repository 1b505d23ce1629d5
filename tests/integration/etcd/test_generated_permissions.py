"""Authorization of random requests and roles agrees with a key-by-key check."""

from random import Random

import pytest

from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Access, Permission
from kvorum.mvcc.types import KeyRange
from kvorum.net.http2.calls import CallFailed, Status
from tests.integration.etcd.secured_node import SecuredNode, secured_node
from tests.support.etcd.permission_model import EDGES, Need, is_allowed
from tests.support.virtual_time import in_virtual_time

USERS, REQUESTS = 12, 40
READ, WRITE = Access.READ, Access.WRITE


class Chance:
    """A generator of random requests and the permissions that they need."""

    def __init__(self, seed: int) -> None:
        self._random = Random(seed)

    def span(self) -> tuple[bytes, bytes]:
        choice = self._random.choice
        return choice(EDGES), choice((b"", b"", b"\0", *EDGES))

    def permissions(self) -> list[Permission]:
        made: dict[KeyRange, Permission] = {}
        for _ in range(self._random.randint(1, 12)):
            start, end = self.span()
            keys = KeyRange(start, (end or start + b"\0") if end != b"\0" else None)
            made[keys] = Permission(self._random.choice(list(Access)), keys)
        return list(made.values())

    def operation(self, depth: int) -> tuple[pb.RequestOp, list[Need]]:
        (key, end), previous = self.span(), self._random.random() < 0.3
        match self._random.randrange(4 if depth else 3):
            case 0:
                read = pb.RangeRequest(key=key, range_end=end)
                return pb.RequestOp(request_range=read), [Need(READ, key, end)]
            case 1:
                put = pb.PutRequest(key=key, prev_kv=previous)
                needs = [Need(WRITE, key), *([Need(READ, key)] if previous else [])]
                return pb.RequestOp(request_put=put), needs
            case 2:
                delete = pb.DeleteRangeRequest(key=key, range_end=end, prev_kv=previous)
                needs = [Need(WRITE, key, end), *([Need(READ, key, end)] if previous else [])]
                return pb.RequestOp(request_delete_range=delete), needs
            case _:
                txn, needs = self.txn(depth - 1)
                return pb.RequestOp(request_txn=txn), needs

    def txn(self, depth: int) -> tuple[pb.TxnRequest, list[Need]]:
        """Generate a transaction with one operation per branch, and the permissions it needs."""
        key, end = self.span()
        compare = pb.Compare(key=key, range_end=end, target=pb.Compare.VERSION, version=1)
        (success, first), (failure, second) = self.operation(depth), self.operation(depth)
        txn = pb.TxnRequest(compare=[compare], success=[success], failure=[failure])
        return txn, [Need(READ, key, end), *first, *second]


async def is_served(node: SecuredNode, user: str, op: pb.RequestOp) -> bool:
    names = {
        "request_range": "Range",
        "request_put": "Put",
        "request_delete_range": "DeleteRange",
        "request_txn": "Txn",
    }
    kind = op.WhichOneof("request")
    assert kind is not None
    try:
        await node.ask(names[kind], user, getattr(op, kind))
    except CallFailed as failure:
        if failure.status is not Status.PERMISSION_DENIED:
            raise
        return False
    return True


@pytest.mark.parametrize("seed", range(3))
@in_virtual_time
async def test_a_request_is_served_if_each_key_is_allowed(seed: int) -> None:
    chance, verdicts = Chance(seed), set()
    async with secured_node() as node:
        for number in range(USERS):
            user, permissions = f"u{number}", chance.permissions()
            await node.add_user(user, permissions)
            for _ in range(REQUESTS):
                op, needs = chance.operation(depth=2)
                expected = is_allowed(permissions, needs)
                assert await is_served(node, user, op) == expected, (permissions, op)
                verdicts.add((op.WhichOneof("request"), expected))
    assert len(verdicts) == 8, "each kind is served to some, and refused to others"
