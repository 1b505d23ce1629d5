# Generated from ../aio/users.py by tools/generate_client.py.
"""Who may do what."""

from collections.abc import Iterable

from kvorum.client import calls
from kvorum.client.model import (
    Access,
    Me,
    NewToken,
    Role,
    Token,
    User,
    UserChange,
    UsersMode,
    UsersModeName,
)
from kvorum.client.sync.shell import Shell


class Roles:
    """What users may do with which keys: ``client.users.roles``."""

    def __init__(self, shell: Shell) -> None:
        self._shell = shell

    def list(self, *, timeout_s: float | None = None) -> tuple[Role, ...]:
        """Those that were added, by name, then the ones that come with kvorum."""
        return self._shell.run(calls.roles(), timeout_s)

    def show(self, name: str, *, timeout_s: float | None = None) -> Role:
        """One role; :class:`Conflict` if there is none of this name."""
        return self._shell.run(calls.role(name), timeout_s)

    def add(self, name: str, *, timeout_s: float | None = None) -> Role:
        """A role that allows nothing yet."""
        return self._shell.run(calls.add_role(name), timeout_s)

    def delete(self, name: str, *, timeout_s: float | None = None) -> UserChange:
        """Nobody has it any more."""
        return self._shell.run(calls.delete_role(name), timeout_s)

    def grant(
        self,
        name: str,
        access: Access,
        *,
        key: str | None = None,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        timeout_s: float | None = None,
    ) -> Role:
        """Allow "read", "write" or "both" with these keys; ``prefix`` "" means all."""
        keys = calls.named_keys(key, prefix, start, end)
        return self._shell.run(calls.grant_permission(name, access, keys), timeout_s)

    def revoke(
        self,
        name: str,
        *,
        key: str | None = None,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        timeout_s: float | None = None,
    ) -> Role:
        """Take away the permission to exactly these keys; :class:`Conflict` if there is none."""
        keys = calls.named_keys(key, prefix, start, end)
        return self._shell.run(calls.revoke_permission(name, keys), timeout_s)


class Tokens:
    """What programs sign in with, and what logins are: ``client.users.tokens``.

    A secret is told once. So a call that makes one is not sent again if its outcome is unknown:
    see :meth:`list` after an :class:`OutcomeUnknown`.
    """

    def __init__(self, shell: Shell) -> None:
        self._shell = shell

    def list(self, user: str = "", *, timeout_s: float | None = None) -> tuple[Token, ...]:
        """Of one user, or all; the oldest first."""
        return self._shell.run(calls.tokens(user), timeout_s)

    def create(
        self,
        name: str,
        *,
        user: str = "",
        lasts_s: int | None = None,
        timeout_s: float | None = None,
    ) -> NewToken:
        """A token for a program; ``name`` says which. Without ``user`` it is the client's own.

        It lasts for 90 days, or ``lasts_s``; 0: until it is revoked.
        """
        return self._shell.run(calls.create_token(name, user, lasts_s), timeout_s)

    def rotate(
        self,
        token_id: str,
        *,
        overlap_s: int = 0,
        lasts_s: int = 0,
        timeout_s: float | None = None,
    ) -> NewToken:
        """A new secret; the former one stays valid for ``overlap_s``.

        The token lasts for ``lasts_s`` from now on; 0: as long as it would have.
        """
        return self._shell.run(calls.rotate_token(token_id, overlap_s, lasts_s), timeout_s)

    def revoke(self, token_id: str, *, timeout_s: float | None = None) -> UserChange:
        """End one now. ``ended`` is 0 if there was none of this id."""
        return self._shell.run(calls.revoke_token(token_id), timeout_s)

    def revoke_all(
        self, user: str = "", *, everybody: bool = False, timeout_s: float | None = None
    ) -> UserChange:
        """End those of one user, or ``everybody``'s."""
        return self._shell.run(calls.revoke_tokens(user, everybody=everybody), timeout_s)

    def login(
        self, user: str, password: str, *, name: str = "", timeout_s: float | None = None
    ) -> NewToken:
        """A token that ends some time after its last use; ``name`` says where it is used."""
        return self._shell.run(calls.login(user, password, name), timeout_s)

    def logout(self, *, timeout_s: float | None = None) -> UserChange:
        """End the token that this client has."""
        return self._shell.run(calls.logout(), timeout_s)


class Users:
    """Users, their :attr:`roles` and :attr:`tokens`, and whether they count: ``client.users``.

    Changes count on every node once they are answered. A name that is taken or missing, or a
    change that would leave nobody who may change users, raises :class:`Conflict`.
    """

    def __init__(self, shell: Shell) -> None:
        self._shell = shell
        self.roles = Roles(shell)
        self.tokens = Tokens(shell)

    def me(self, *, timeout_s: float | None = None) -> Me:
        """Who this client is, and what it may do."""
        return self._shell.run(calls.me(), timeout_s)

    def mode(self, *, timeout_s: float | None = None) -> UsersMode:
        """Whether users count, and who would be refused."""
        return self._shell.run(calls.mode(), timeout_s)

    def set_mode(
        self,
        mode: UsersModeName,
        *,
        root_password: str | None = None,
        timeout_s: float | None = None,
    ) -> UserChange:
        """Let users count ("on", which takes the password of ``root``), or not ("off").

        "optional" serves everybody, and notes who would be refused.
        """
        return self._shell.run(calls.set_mode(mode, root_password), timeout_s)

    def list(self, *, timeout_s: float | None = None) -> tuple[User, ...]:
        """All users, by name."""
        return self._shell.run(calls.users(), timeout_s)

    def show(self, name: str, *, timeout_s: float | None = None) -> User:
        """One user."""
        return self._shell.run(calls.user(name), timeout_s)

    def add(
        self,
        name: str,
        password: str | None = None,
        *,
        roles: Iterable[str] = (),
        timeout_s: float | None = None,
    ) -> User:
        """Without a password the user comes by token or certificate."""
        return self._shell.run(calls.add_user(name, password, roles), timeout_s)

    def delete(self, name: str, *, timeout_s: float | None = None) -> UserChange:
        """With all tokens."""
        return self._shell.run(calls.delete_user(name), timeout_s)

    def set_password(
        self,
        name: str,
        password: str,
        *,
        current_password: str | None = None,
        timeout_s: float | None = None,
    ) -> UserChange:
        """All tokens of the user end.

        A client with a token that changes its own password has to know the current one, unless it
        is ``root``.
        """
        call = calls.set_password(name, password, current_password)
        return self._shell.run(call, timeout_s)

    def grant(self, name: str, role: str, *, timeout_s: float | None = None) -> UserChange:
        """Give a user a role."""
        return self._shell.run(calls.grant_role(name, role), timeout_s)

    def revoke(self, name: str, role: str, *, timeout_s: float | None = None) -> UserChange:
        """Take a role from a user."""
        return self._shell.run(calls.revoke_role(name, role), timeout_s)
