"""The limits that nodes enforce and `kvorum auth apply` plans with."""

from typing import Final

USERS_MAX: Final = 10_000
ROLES_MAX: Final = 1_000
PERMISSIONS_MAX: Final = 1_000
"""The most permissions of one role."""
AUTH_BYTES_MAX: Final = 64 << 20
"""The size limit of all users, roles and tokens, as encoded in a snapshot."""
DECLARATIONS_MAX: Final = 64
"""The most prefixes that retain their history."""
