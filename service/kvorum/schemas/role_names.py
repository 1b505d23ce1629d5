"""The prefixes of role names that have a meaning to nodes or to `kvorum auth apply`.

Such roles are stored like any other, so backups and etcd clients handle them.
"""

from typing import Final

OIDC: Final = "oidc:"
"""An OIDC token with the subject ``S`` authenticates as the user that has the role ``oidc:S``."""
SUBJECT_CHARACTERS_MAX: Final = 255
"""The longest subject (OpenID Connect Core, §2)."""


def applied_role(file: str, user: str) -> str:
    """Return the role with which the applications file named ``file``, or "", owns a user."""
    return f"applied/{file}:{user}" if file else f"applied:{user}"


def is_applied_role(role: str, user: str) -> bool:
    """Return whether any applications file owns ``user`` with this role."""
    owner, _, name = role.partition(":")
    return name == user and owner.partition("/")[0] == "applied"
