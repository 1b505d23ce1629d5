"""Whether the pods of a new revision would reject the running pods, or their clients.

The chart's templates make the same checks, but only if they are rendered with cluster access.
"""

from collections.abc import Mapping

_GUIDE = 'See "Secure a running release" in the chart\'s README'


def lockout(running: Mapping[str, str], *, requires_users: bool, requires_secret: bool) -> str:
    """Say why the pods must not be changed, or return "".

    ``running`` has the settings that were applied last, and is empty before the first install.
    AUTH_SETUP_DIR is there, but empty, with ``auth.stage=optional``.
    """
    if not running:
        return ""
    if requires_users and "AUTH_SETUP_DIR" not in running:
        return (
            "this release is open, and auth.enabled=true, the default, would lock out its clients. "
            "Nothing was changed. To keep it open, set auth.enabled=false. To secure it, first "
            f"upgrade with auth.stage=optional,auth.peers=optional. {_GUIDE}"
        )
    is_known = running.get("CLUSTER_SECRET_FILE") or running.get("PEER_TLS_MODE") == "required"
    if requires_secret and not is_known:
        return (
            "the running pods have no peer secret, so new pods would reject them. Nothing was "
            "changed. Upgrade with auth.peers=optional, then with auth.peers=required"
        )
    return ""
