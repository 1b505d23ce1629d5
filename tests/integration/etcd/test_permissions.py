"""Every method of the etcd API is allowed with its permissions and denied without them."""

import pytest
from google.protobuf.message import Message

from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import (
    Permission,
)
from kvorum.mvcc.types import prefix_range
from kvorum.net.http2.calls import CallFailed
from tests.integration.etcd.secured_node import SecuredNode, secured_node
from tests.support.etcd.permission_table import (
    BACKUP,
    OPERATOR,
    ROWS,
    Row,
    is_auth_error,
)
from tests.support.virtual_time import in_virtual_time


def test_every_method_has_a_row() -> None:
    assert set(ROWS) == set(METHODS)


# --- all users ---------------------------------------------------------------------------------


async def is_refused(node: SecuredNode, name: str, user: str, request: Message) -> bool:
    """Return whether the request is denied. Other failures do not count."""
    try:
        response = await node.ask(name, user, request)
    except CallFailed as failure:
        return is_auth_error(failure)
    if isinstance(response, pb.WatchResponse):
        return response.canceled
    return isinstance(response, pb.LeaseKeepAliveResponse) and response.TTL == 0


def neighbour_of(row: Row) -> Row:
    """Return the row with the same access to different keys, or with a different role."""
    others = prefix_range(b"jobt/")
    return row._replace(
        permissions=[Permission(each.access, others) for each in row.permissions],
        role={OPERATOR: BACKUP, BACKUP: OPERATOR}.get(row.role, ""),
    )


@pytest.mark.parametrize(
    ("name", "row"),
    [(name, row) for name, rows in ROWS.items() for row in rows],
    ids=[f"{name} {number}" for name, rows in ROWS.items() for number in range(len(rows))],
)
@in_virtual_time
async def test_row(name: str, row: Row) -> None:
    needs_something = bool(row.permissions or row.role)
    async with secured_node() as node:
        await node.add_user("just", row.permissions, row.role)
        other = neighbour_of(row)
        await node.add_user("neighbour", other.permissions, other.role)
        await node.add_user("guest")
        expected = {
            "stranger": not row.is_open,
            "guest": needs_something,
            "neighbour": needs_something,
            "just": False,
            "root": False,
        }
        reported = {}
        for user in expected:
            await node.prepare()
            reported[user] = await is_refused(node, name, user, row.request)
        assert reported == expected


@in_virtual_time
async def test_each_required_permission_is_checked() -> None:
    """A request that needs several permissions is denied if any is missing."""
    rows = [(name, row) for name, rows in ROWS.items() for row in rows if len(row.permissions) > 1]
    async with secured_node() as node:
        for number, (name, row) in enumerate(rows):
            for missing in row.permissions:
                others = [each for each in row.permissions if each is not missing]
                user = f"{name} {number} {missing.access}"
                await node.add_user(user, others)
                await node.prepare()
                assert await is_refused(node, name, user, row.request), user
