"""The part of ``etcdserverpb.Auth`` that is about users, who are those of all front ends."""

from collections.abc import Callable
from functools import partial
from typing import Any

from google.protobuf.message import Message

from kvorum.etcd.errors import Refusal
from kvorum.etcd.header import Headers
from kvorum.etcd.methods import service, steps
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import CallFailed, Handlers, StreamHandler
from kvorum.mvcc.auth import ROOT
from kvorum.mvcc.commands import (
    AddUser,
    Change,
    DeleteUser,
    GrantRole,
    Mode,
    RevokeRole,
    SetPassword,
)
from kvorum.node.asked import Asked
from kvorum.node.service import KvService


def changing(
    node: KvService, headers: Headers, request_type: type[Message], form: Callable[[Any], Change]
) -> StreamHandler:
    """A method that makes one change, which ``form`` finds in its request; only ``root`` may."""

    async def handle(request: Message) -> pb.HeaderResponse:
        try:
            change = form(request)
        except CallFailed:  # only who may make a change is told what is wrong with it
            node.check_role(ROOT, Asked("changeUsers"))
            raise
        node.check_role(ROOT, Asked(change=change))
        await node.users.change(change)
        return pb.HeaderResponse(header=headers.now())

    return steps(request_type, handle)


class Users:
    """On behalf of ``node``. Without a password a user cannot sign in here."""

    def __init__(self, node: KvService, headers: Headers) -> None:
        self._node = node
        self._headers = headers

    def handlers(self) -> Handlers:
        change = partial(changing, self._node, self._headers)
        return service(
            "etcdserverpb.Auth",
            stream={
                "UserAdd": steps(pb.AuthUserAddRequest, self._add),
                "UserGet": steps(pb.AuthUserGetRequest, self._get),
                "UserList": steps(pb.EmptyRequest, self._list),
                "UserChangePassword": steps(pb.AuthUserChangePasswordRequest, self._set_password),
                "UserDelete": change(
                    pb.AuthUserDeleteRequest, lambda asked: DeleteUser(asked.name)
                ),
                "UserGrantRole": change(
                    pb.AuthUserGrantRoleRequest, lambda asked: GrantRole(asked.user, asked.role)
                ),
                "UserRevokeRole": change(
                    pb.AuthUserRevokeRoleRequest, lambda asked: RevokeRole(asked.name, asked.role)
                ),
            },
        )

    async def _add(self, request: pb.AuthUserAddRequest) -> pb.HeaderResponse:
        self._node.check_role(ROOT, Asked(change=AddUser(request.name)))
        password = None if request.options.no_password else request.password or None
        await self._node.users.add_user(request.name, password, characters_min=1)
        return pb.HeaderResponse(header=self._headers.now())

    async def _set_password(self, request: pb.AuthUserChangePasswordRequest) -> pb.HeaderResponse:
        """An empty one takes it away, but not from ``root`` while users count or are optional."""
        self._node.check_role(ROOT, Asked(change=SetPassword(request.name, "")))
        users = self._node.users
        if request.password:
            await users.set_password(request.name, request.password, characters_min=1)
        elif request.name == ROOT and (await users.status()).mode is not Mode.OFF:
            raise Refusal.INVALID_AUTH.error()
        else:
            await users.change(SetPassword(request.name, ""))
        return pb.HeaderResponse(header=self._headers.now())

    async def _get(self, request: pb.AuthUserGetRequest) -> pb.AuthUserGetResponse:
        user = await self._node.users.user(request.name)
        return pb.AuthUserGetResponse(header=self._headers.now(), roles=user.roles)

    async def _list(self, _request: pb.EmptyRequest) -> pb.AuthUserListResponse:
        names = [user.name for user in await self._node.users.users()]
        return pb.AuthUserListResponse(header=self._headers.now(), users=names)
