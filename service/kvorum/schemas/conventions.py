"""The limits, names and versions on which nodes, the client and the command line must agree."""

import re
from collections.abc import Iterable
from hashlib import sha256
from typing import Final

# Nodes enforce these limits, and `kvorum auth apply` plans with them.
USERS_MAX: Final = 10_000
ROLES_MAX: Final = 1_000
PERMISSIONS_MAX: Final = 1_000
"""The most permissions of one role."""
AUTH_BYTES_MAX: Final = 64 << 20
"""The size limit of all users, roles and tokens, as encoded in a snapshot."""
DECLARATIONS_MAX: Final = 64
"""The most prefixes that retain their history."""

# Roles with these names are stored like any other, so backups and etcd clients handle them.
OIDC: Final = "oidc:"
"""An OIDC token with the subject ``S`` authenticates as the user that has the role ``oidc:S``."""
SUBJECT_CHARACTERS_MAX: Final = 255
"""The longest subject (OpenID Connect Core, §2)."""

DEPLOY_BASES: Final = "_deploy_bases/"
"""The key ``_deploy_bases/PREFIX`` has the last deploy to PREFIX, and that prefix's permissions."""

OLDEST_PEER: Final = "0.17.0"
"""Peers must run this release or a later one. The data of all releases opens."""
_OLDER: Final = re.compile(r"0\.(\d|1[0-6])\.|0\.17\.0-dev")


def applied_role(file: str, user: str) -> str:
    """Return the role with which the applications file named ``file``, or "", owns a user."""
    return f"applied/{file}:{user}" if file else f"applied:{user}"


def is_applied_role(role: str, user: str) -> bool:
    """Return whether any applications file owns ``user`` with this role."""
    owner, _, name = role.partition(":")
    return name == user and owner.partition("/")[0] == "applied"


def added_role(file: str, user: str) -> str:
    """Return the role that an applications file adds to a user that it does not own."""
    return applied_role(file, f"+{user}")


def is_added_role(role: str, user: str) -> bool:
    """Return whether any applications file has added this role to a user that it does not own."""
    return is_applied_role(role, f"+{user}")


def file_of_role(role: str) -> str:
    """Return the name of the applications file that has created a role, or "" if it has none."""
    return role.partition(":")[0].partition("/")[2]


def is_older_than_peers(release: str) -> bool:
    """Return whether a version that a node reports is older than ``OLDEST_PEER``."""
    return _OLDER.match(release) is not None


def explain_old_peers(names: Iterable[str], newer: str) -> str:
    """Say that the node or release ``newer`` cannot work with the named nodes, and what to do."""
    return (
        f"{', '.join(names)} must run release {OLDEST_PEER} or later to work with {newer}. Upgrade "
        "the cluster one release at a time, after rolling back any node that has skipped one, or "
        "stop all nodes and upgrade them together"
    )


def lease_id_for(request_id: str) -> str:
    """Derive a lease ID from a request ID, so that a retry refers to the same lease.

    A client that gets no response revokes the lease by this ID, so the rule must never change.
    """
    return sha256(request_id.encode()).hexdigest()[:16]
