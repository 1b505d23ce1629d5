"""Permissions as JSON has them."""

from typing import Final, Literal

from kvorum.mvcc.commands import Access, Permission
from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from kvorum.rest.keys.shown_value import key_text
from kvorum.rest.users.schemas import PermissionItem

ACCESSES: Final[dict[Literal["read", "write", "both"], Access]] = {
    "read": Access.READ,
    "write": Access.WRITE,
    "both": Access.BOTH,
}
_NAMES: Final = {access: name for name, access in ACCESSES.items()}


def permission_item(permission: Permission) -> PermissionItem:
    """In the shortest of the forms that a request may have, too."""
    access, keys = _NAMES[permission.access], permission.keys
    if keys == single_key(keys.start):
        return PermissionItem(access=access, key=key_text(keys.start))
    if (prefix := _prefix_of(keys)) is not None:
        return PermissionItem(access=access, prefix=key_text(prefix))
    start = key_text(keys.start)
    if keys.end is None:
        return PermissionItem(access=access, start=start)
    return PermissionItem(access=access, start=start, end=key_text(keys.end))


def _prefix_of(keys: KeyRange) -> bytes | None:
    return keys.start if keys == prefix_range(keys.start) else None
