"""Management of authentication, users, roles and tokens."""

from collections.abc import Iterable
from datetime import timedelta

from kvorum.client.aio.executor import Executor, Namespace
from kvorum.client.model import (
    Access,
    Duration,
    Me,
    NewToken,
    Role,
    Token,
    User,
    UserChange,
    UsersMode,
    UsersModeName,
)
from kvorum.client.request import explicit_selector, whole_seconds
from kvorum.client.wire import calls
from kvorum.client.wire.calls import (
    auth_list,
    auth_read,
    auth_write,
    role_path,
    token_path,
    user_path,
)


class Roles(Namespace):
    """Operations on roles and their permissions, available as ``client.users.roles``."""

    async def list(self, *, timeout_s: Duration | None = None) -> tuple[Role, ...]:
        """Return the custom roles ordered by name, followed by the built-in roles."""
        return await self._run(auth_list("roles", Role), timeout_s)

    async def show(self, name: str, *, timeout_s: Duration | None = None) -> Role:
        """Return a role. Raise ``Conflict`` if it does not exist."""
        return await self._run(auth_read(role_path(name), Role), timeout_s)

    async def add(self, name: str, *, timeout_s: Duration | None = None) -> Role:
        """Create a role without permissions. Raise ``Conflict`` if it already exists."""
        return await self._run(auth_write("PUT", role_path(name), Role), timeout_s)

    async def delete(self, name: str, *, timeout_s: Duration | None = None) -> UserChange:
        """Delete a role, and remove it from all users."""
        return await self._run(auth_write("DELETE", role_path(name), UserChange), timeout_s)

    async def grant(
        self,
        name: str,
        access: Access,
        *,
        key: str | None = None,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        everything: bool = False,
        timeout_s: Duration | None = None,
    ) -> Role:
        """Give a role "read", "write" or "both" access to a key, a prefix or a range.

        ``end`` is exclusive. Omit a bound for an open range, or pass ``everything=True`` for all
        keys. An empty string raises ``InvalidRequest``. Returns the updated role.
        """
        keys = explicit_selector(
            key=key, prefix=prefix, start=start, end=end, everything=everything
        )
        call = auth_write("POST", f"{role_path(name)}/permissions", Role, access=access, **keys)
        return await self._run(call, timeout_s)

    async def revoke(
        self,
        name: str,
        *,
        key: str | None = None,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        everything: bool = False,
        timeout_s: Duration | None = None,
    ) -> Role:
        """Remove a role's permission for exactly these keys, selected as in :meth:`grant`.

        Returns the updated role. Raises ``Conflict`` if the role has no such permission.
        """
        keys = explicit_selector(
            key=key, prefix=prefix, start=start, end=end, everything=everything
        )
        call = auth_write("DELETE", f"{role_path(name)}/permissions", Role, (*keys.items(),))
        return await self._run(call, timeout_s)


class Tokens(Namespace):
    """Operations on API tokens and login tokens, available as ``client.users.tokens``.

    A secret is returned only once, so calls that create one are not retried if their outcome is
    unknown. After ``OutcomeUnknown``, check the result with :meth:`list`.
    """

    async def list(self, user: str = "", *, timeout_s: Duration | None = None) -> tuple[Token, ...]:
        """Return the tokens of ``user``, or of all users, oldest first."""
        query = (("user", user),) if user else ()
        return await self._run(auth_list("tokens", Token, query), timeout_s)

    async def create(
        self,
        name: str,
        *,
        user: str = "",
        lasts_s: int | timedelta | None = None,
        timeout_s: Duration | None = None,
    ) -> NewToken:
        """Create an API token. Its secret is ``text`` in the result.

        Args:
            name: A label that says what the token is for.
            user: The user that the token authenticates as; by default the client's own user.
            lasts_s: The lifetime in seconds; 90 days by default. With 0, it never expires.
            timeout_s: Overrides the client's timeout.
        """
        lasts_s = None if lasts_s is None else whole_seconds(lasts_s)
        call = calls.new_secret("/auth/tokens", name=name, user=user or None, lastsSeconds=lasts_s)
        return await self._run(call, timeout_s)

    async def rotate(
        self,
        token_id: str,
        *,
        overlap_s: int | timedelta = 0,
        lasts_s: int | timedelta = 0,
        timeout_s: Duration | None = None,
    ) -> NewToken:
        """Give a token a new secret. The old secret stays valid for ``overlap_s`` seconds.

        The token then expires ``lasts_s`` seconds from now. With 0, its expiry is unchanged.
        """
        body = {"overlapSeconds": whole_seconds(overlap_s), "lastsSeconds": whole_seconds(lasts_s)}
        call = calls.new_secret(f"{token_path(token_id)}/rotate", **body)
        return await self._run(call, timeout_s)

    async def revoke(self, token_id: str, *, timeout_s: Duration | None = None) -> UserChange:
        """Revoke a token. ``ended`` in the result is 0 if there was no token with this ID."""
        return await self._run(auth_write("DELETE", token_path(token_id), UserChange), timeout_s)

    async def revoke_all(
        self, user: str = "", *, everybody: bool = False, timeout_s: Duration | None = None
    ) -> UserChange:
        """Revoke all tokens of ``user``, or of all users if ``everybody`` is true."""
        return await self._run(calls.revoke_tokens(user, everybody=everybody), timeout_s)

    async def login(
        self, user: str, password: str, *, name: str = "", timeout_s: Duration | None = None
    ) -> NewToken:
        """Exchange a password for a token that expires after a period without use.

        ``name`` labels the token. The client itself keeps using its original credentials.
        """
        call = calls.new_secret("/auth/login", user=user, password=password, name=name)
        return await self._run(call, timeout_s)

    async def logout(self, *, timeout_s: Duration | None = None) -> UserChange:
        """Revoke this client's login token. Raise ``Conflict`` if it uses another credential."""
        return await self._run(auth_write("POST", "/auth/logout", UserChange), timeout_s)


class Users(Namespace):
    """Operations on authentication and users, available as ``client.users``.

    ``roles`` and ``tokens`` manage roles and tokens. Removed access is enforced on every node by
    the time the call returns. A name that is taken or does not exist raises ``Conflict``, as does a
    change that would leave no user able to manage users.
    """

    def __init__(self, executor: Executor) -> None:
        super().__init__(executor)
        self.roles = Roles(executor)
        self.tokens = Tokens(executor)

    async def me(self, *, timeout_s: Duration | None = None) -> Me:
        """Return this client's user, roles and permissions."""
        return await self._run(auth_read("/auth/me", Me), timeout_s)

    async def mode(self, *, timeout_s: Duration | None = None) -> UsersMode:
        """Return the authentication mode, and the clients that enforcing it would reject."""
        return await self._run(auth_read("/auth/mode", UsersMode), timeout_s)

    async def set_mode(
        self,
        mode: UsersModeName,
        *,
        root_password: str | None = None,
        timeout_s: Duration | None = None,
    ) -> UserChange:
        """Set the authentication mode.

        "on" enforces authentication and requires ``root_password``. "off" disables it. "optional"
        serves all clients, and records those that "on" would reject.
        """
        call = auth_write("PUT", "/auth/mode", UserChange, mode=mode, password=root_password)
        return await self._run(call, timeout_s)

    async def list(self, *, timeout_s: Duration | None = None) -> tuple[User, ...]:
        """Return all users, ordered by name."""
        return await self._run(auth_list("users", User), timeout_s)

    async def show(self, name: str, *, timeout_s: Duration | None = None) -> User:
        """Return a user. Raise ``Conflict`` if it does not exist."""
        return await self._run(auth_read(user_path(name), User), timeout_s)

    async def add(
        self,
        name: str,
        password: str | None = None,
        *,
        roles: Iterable[str] = (),
        timeout_s: Duration | None = None,
    ) -> User:
        """Create a user. Without a password, it authenticates by token or client certificate."""
        call = auth_write("PUT", user_path(name), User, roles=list(roles), password=password)
        return await self._run(call, timeout_s)

    async def delete(self, name: str, *, timeout_s: Duration | None = None) -> UserChange:
        """Delete a user, and revoke all its tokens."""
        return await self._run(auth_write("DELETE", user_path(name), UserChange), timeout_s)

    async def set_password(
        self,
        name: str,
        password: str,
        *,
        current_password: str | None = None,
        timeout_s: Duration | None = None,
    ) -> UserChange:
        """Change a user's password, and revoke all its tokens.

        A client that authenticates by token must pass ``current_password`` to change its own
        password, unless it is ``root``.
        """
        body = {"password": password, "currentPassword": current_password}
        return await self._run(auth_write("PATCH", user_path(name), UserChange, **body), timeout_s)

    async def grant(self, name: str, role: str, *, timeout_s: Duration | None = None) -> UserChange:
        """Give a role to the user ``name``."""
        call = auth_write("PUT", calls.user_role_path(name, role), UserChange)
        return await self._run(call, timeout_s)

    async def revoke(
        self, name: str, role: str, *, timeout_s: Duration | None = None
    ) -> UserChange:
        """Remove a role from the user ``name``."""
        call = auth_write("DELETE", calls.user_role_path(name, role), UserChange)
        return await self._run(call, timeout_s)
