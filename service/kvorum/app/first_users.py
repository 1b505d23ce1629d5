"""AUTH_SETUP_DIR: users that a new cluster begins with, so that nobody can speak to it before."""

import asyncio
import logging
from collections.abc import Callable, Sequence
from pathlib import Path

from kvorum.errors import (
    Conflict,
    InvalidRequest,
    OutcomeUnknown,
    Rejected,
    StartError,
    UserChangeRefused,
)
from kvorum.health_issues import ANONYMOUS_ACCESS
from kvorum.mvcc.auth import BACKUP, OPERATOR, ROOT
from kvorum.mvcc.commands import Access, GrantPermission, Mode, Permission
from kvorum.mvcc.types import prefix_range
from kvorum.node.guard import Guard
from kvorum.node.users.administration import NewUser
from kvorum.security import PASSWORD_CHARACTERS_MIN, check_password, check_user_name

JOBS = "jobs"
"""The user of the cluster's own jobs: backups, changes of members, self-tests."""
_SELFTEST = "selftest"
_PAUSE_S = 0.2
_LOOK_S = 1.0
_PATIENCE_S = 60.0
"""Members that restart or are upgraded are nothing to warn of."""
_ROLES = {ROOT: (ROOT,), JOBS: (OPERATOR, BACKUP, _SELFTEST)}
_PERMISSION = GrantPermission(_SELFTEST, Permission(Access.BOTH, prefix_range(b"_selftest/")))

_log = logging.getLogger("kvorum.node")


def read_users(directory: Path) -> tuple[NewUser, ...]:
    """A file for each, whose first line is the password. Raises ``StartError``."""
    try:
        files = [one for one in sorted(directory.iterdir()) if not one.name.startswith(".")]
        passwords = {one.name: _password_in(one) for one in files}
    except OSError as error:
        raise StartError(f"AUTH_SETUP_DIR {directory} cannot be read: {error}") from error
    if not passwords.get(ROOT):
        raise StartError(
            f"AUTH_SETUP_DIR {directory} holds no file {ROOT} with the password of that user"
        )
    return tuple(
        NewUser(name, password, _ROLES.get(name, ())) for name, password in passwords.items()
    )


def _password_in(file: Path) -> str:
    """Raises ``OSError``, and ``StartError`` if the file makes no user who could sign in."""
    try:
        text = file.read_text(encoding="utf-8-sig").strip("\r\n")
        password = text.partition("\n")[0].rstrip("\r")
        check_user_name(file.name)
        check_password(password, characters_min=0)
    except (UnicodeDecodeError, InvalidRequest) as error:
        raise StartError(
            f"AUTH_SETUP_DIR {file.parent}: the file {file.name!r} makes no user: {error}. Its "
            "name is the user's, its first line the password: correct that, or remove the file"
        ) from error
    return password


async def warn_of_open_peers(guard: Guard, *, requires_certificate: bool) -> None:
    """Log, as soon as clients must authenticate, that the open peer port bypasses that."""
    while guard.serves_strangers and not requires_certificate:  # noqa: ASYNC110 - a rare change
        await asyncio.sleep(_LOOK_S)
    _log.warning(
        "clients must authenticate, but anyone who reaches the peer port bypasses that; "
        "set PEER_TLS_MODE=required, or a CLUSTER_SECRET_FILE without a line -"
    )


async def warn_of_anonymous_access(guard: Guard, ready: asyncio.Event) -> None:
    """Log whenever a node with a client CA starts to serve anonymous clients. Runs until cancelled.

    A node knows whether authentication is enabled only once it is ``ready``.
    """
    await ready.wait()
    was_open = False
    while True:
        is_open = guard.serves_strangers and not guard.awaits_users
        if is_open and not was_open:
            _log.warning(ANONYMOUS_ACCESS)
        was_open = is_open
        await asyncio.sleep(_LOOK_S)


async def set_up_users(guard: Guard, read: Callable[[], Sequence[NewUser]]) -> None:
    """Returns once the cluster has users, whoever made them.

    They are ``read`` only if it has none: passwords need not stay on the disk. Raises what that
    raises.
    """
    users: Sequence[NewUser] = ()
    now_s = asyncio.get_running_loop().time
    patient_until_s, told = now_s() + _PATIENCE_S, ""
    while True:
        try:
            status = await guard.own.users.status()
            if status.has_changed:
                if status.mode is Mode.OFF:
                    _log.warning(
                        "AUTH_SETUP_DIR is ignored, as users of this cluster were changed before: "
                        "everybody may read and write. Add those that are missing by kvorum user "
                        "add, then run kvorum auth enable --optional"
                    )
                return
            users = users or read()
            await guard.founder.users.set_up(users, (_SELFTEST,), (_PERMISSION,))
        except UserChangeRefused as error:  # another node was first
            _log.debug("users were set up already: %s", error)
            return
        except Conflict as error:  # a member is absent, or runs an older release
            reason = guard.first_users.reason() or str(error)
            if reason != told and now_s() >= patient_until_s:
                _log.warning("no users of AUTH_SETUP_DIR are there yet: %s", reason)
                told = reason
        except (Rejected, OutcomeUnknown) as error:
            _log.debug("users are not set up yet: %s", error)
        else:
            _tell_mode(guard, users)
            _warn_of_short_passwords(users)
            return
        await asyncio.sleep(_PAUSE_S)


def _tell_mode(guard: Guard, users: Sequence[NewUser]) -> None:
    extra = {"users": [one.name for one in users]}
    if guard.serves_strangers:
        _log.warning(
            "users are optional, as the store was in use before: everybody may still read and "
            "write. Once all clients sign in, close the cluster by kvorum auth enable --user root",
            extra=extra,
        )
    else:
        _log.info("users count from now on", extra=extra)


def _warn_of_short_passwords(users: Sequence[NewUser]) -> None:
    short = [one.name for one in users if 0 < len(one.password) < PASSWORD_CHARACTERS_MIN]
    if short:
        _log.warning(
            "passwords in AUTH_SETUP_DIR have fewer than %d characters: change them by "
            "kvorum user passwd",
            PASSWORD_CHARACTERS_MIN,
            extra={"users": short},
        )
