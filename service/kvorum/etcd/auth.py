"""``etcdserverpb.Auth``: signing in, and whether that is needed."""

from kvorum.errors import (
    NoLeader,
    OutcomeUnknown,
    Overloaded,
    PasswordsWait,
    Stopped,
    Unauthenticated,
    UserChangeRefused,
)
from kvorum.etcd.errors import Refusal, send_on
from kvorum.etcd.header import Headers
from kvorum.etcd.methods import Messages, service, steps, stream
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.users import changing
from kvorum.http2.calls import Handlers, host_of
from kvorum.mvcc.auth import ROOT
from kvorum.mvcc.commands import Mode, SetMode
from kvorum.node.asked import Asked
from kvorum.node.guard import Guard
from kvorum.node.service import KvService
from kvorum.security import NAME_CHARACTERS_MAX


class Auth:
    """On behalf of ``node``."""

    def __init__(self, node: KvService, headers: Headers) -> None:
        self._node = node
        self._headers = headers

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.Auth",
            stream={
                "AuthStatus": steps(pb.EmptyRequest, self._status),
                "AuthEnable": steps(pb.EmptyRequest, self._enable),
                "AuthDisable": changing(
                    self._node, self._headers, pb.EmptyRequest, lambda _: SetMode(Mode.OFF)
                ),
            },
        )

    async def _enable(self, _request: pb.EmptyRequest) -> pb.HeaderResponse:
        self._node.check_role(ROOT, Asked(change=SetMode(Mode.ON)))
        await self._check_root()
        await self._node.users.change(SetMode(Mode.ON))
        return pb.HeaderResponse(header=self._headers.now())

    async def _check_root(self) -> None:
        """Or nobody could change users any more. The log refuses it if there is no such user."""
        users = self._node.users
        root = next((user for user in await users.users() if user.name == ROOT), None)
        if root is None or ROOT not in root.roles or root.has_password:
            return
        if not await users.tokens(ROOT):
            raise Refusal.ROOT_WITHOUT_PASSWORD.error()

    async def _status(self, _request: pb.EmptyRequest) -> pb.AuthStatusResponse:
        self._node.check_role(ROOT, Asked("view"))
        status = await self._node.users.status()
        return pb.AuthStatusResponse(
            header=self._headers.now(),
            enabled=status.mode is Mode.ON,
            authRevision=status.revision,
        )


class Logins:
    """For strangers: this is where they get a token."""

    def __init__(self, guard: Guard, headers: Headers) -> None:
        self._guard = guard
        self._headers = headers

    def handlers(self) -> Handlers:
        return service(
            "etcdserverpb.Auth",
            stream={"Authenticate": stream(pb.AuthenticateRequest, self._authenticate)},
        )

    async def _authenticate(self, messages: Messages[pb.AuthenticateRequest]) -> None:
        """Go's client signs in before it opens its watches anew, and ends them at etcd's words."""
        try:
            await self._sign_in(messages)
        except (NoLeader, OutcomeUnknown, PasswordsWait, Stopped) as error:
            await send_on(error)

    async def _sign_in(self, messages: Messages[pb.AuthenticateRequest]) -> None:
        """Clients find out by the refusal that they need no token.

        While users are optional, one whose login fails is told so, too, and noted: most clients end
        at any other refusal.
        """
        request = await messages.receive()
        if request is None:
            return
        mode = (await self._guard.own.users.status()).mode
        if mode is Mode.OFF and not self._guard.awaits_users:
            raise Refusal.AUTH_NOT_ENABLED.error()
        address = host_of(messages.call.peer)
        try:
            token = await self._guard.login(request.name, request.password, address=address)
        except (Unauthenticated, UserChangeRefused, Overloaded) as error:
            if self._guard.serves_strangers:
                user = request.name[:NAME_CHARACTERS_MAX]
                self._guard.visitors.note(user, address, str(error))
                raise Refusal.AUTH_NOT_ENABLED.error() from error
            if isinstance(error, Overloaded):
                raise
            raise Refusal.AUTH_FAILED.error() from error
        await messages.send(pb.AuthenticateResponse(header=self._headers.now(), token=token.text))
