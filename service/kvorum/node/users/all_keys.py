r"""All keys as roles may have them: from the empty key on, or from ``\0`` on, as in etcd.

No key is empty, so both ranges hold the same keys. New permissions are to the first one; roles may
have the other, or both, from older releases.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from kvorum.mvcc.auth import Role
from kvorum.mvcc.commands import Change, GrantPermission, Permission, RevokePermission
from kvorum.mvcc.types import EVERYTHING, KeyRange

FORMS: Final = (EVERYTHING, KeyRange(b"\0", None))


def as_held(
    change: GrantPermission | RevokePermission, roles: Mapping[str, Role]
) -> tuple[Change, ...]:
    """The same for each range by which the role has all keys; for the first one if it has none."""
    role = roles.get(change.role)
    held = [one.keys for one in role.permissions if one.keys in FORMS] if role else []
    return tuple(_to(change, keys) for keys in held or (EVERYTHING,))


def _to(change: GrantPermission | RevokePermission, keys: KeyRange) -> Change:
    if isinstance(change, RevokePermission):
        return replace(change, keys=keys)
    return replace(change, permission=replace(change.permission, keys=keys))


def shown(permissions: tuple[Permission, ...]) -> tuple[Permission, ...]:
    """All keys by the first range; one permission of several that are equal then."""
    plain = (replace(one, keys=EVERYTHING) if one.keys in FORMS else one for one in permissions)
    return tuple(dict.fromkeys(plain))
