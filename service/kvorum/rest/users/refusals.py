"""Refused changes of users in more words than the log has.

Its words are etcd's, and never change: see :mod:`kvorum.mvcc.auth`.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from kvorum.errors import UserChangeRefused
from kvorum.mvcc.auth import ROOT, AuthReason
from kvorum.mvcc.commands import Change, DeleteRole, DeleteUser, RevokeRole

_ROOT_STAYS: Final = "while users count, the user root has to stay, and to keep the role root"
_FIXED: Final = "roles whose names begin with kvorum: come with it, and cannot be changed"


@contextmanager
def explained(change: Change) -> Iterator[None]:
    """Around the attempt to make it."""
    with _in_place_of(AuthReason.INVALID, _ROOT_STAYS if _takes_root(change) else _FIXED):
        yield


@contextmanager
def without_user() -> Iterator[None]:
    """Around the attempt to make a token for somebody who signs in with nothing here."""
    with _in_place_of(AuthReason.AUTH_FAILED, AuthReason.USER_NOT_FOUND.value):
        yield


def _takes_root(change: Change) -> bool:
    match change:
        case DeleteUser(name) | DeleteRole(name):
            return name == ROOT
        case RevokeRole(user, role):
            return user == role == ROOT
    return False


@contextmanager
def _in_place_of(refusal: AuthReason, words: str) -> Iterator[None]:
    try:
        yield
    except UserChangeRefused as error:
        if str(error) != refusal.value:
            raise
        raise UserChangeRefused(words) from error
