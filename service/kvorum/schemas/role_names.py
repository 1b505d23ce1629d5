"""The prefixes of role names that have a meaning to nodes or to `kvorum auth apply`.

Such roles are stored like any other, so backups, older releases and etcd clients handle them.
"""

from typing import Final

OIDC: Final = "oidc:"
"""An OIDC token with the subject ``S`` authenticates as the user that has the role ``oidc:S``."""
APPLIED: Final = "applied:"
"""`kvorum auth apply` owns the role ``applied:NAME``, and the user ``NAME`` if it has that role."""
