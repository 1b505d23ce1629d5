"""A download of a backup that holds everything the cluster had acknowledged when it was asked for.

Any node may make it. One that lags would hand out the past, so the present revision is read
first, linearizably (thesis §6.4), and a backup below it is not taken.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from kvorum.cli.common.command_failed import CommandFailed
from kvorum.cli.common.exit_codes import Exit
from kvorum.client import Client
from kvorum.client.calls import Range
from kvorum.client.sync.backup import Backup

_TRIES = 4
_REST_S = 1.0
"""For a node that lagged, before it is asked again."""


@contextmanager
def recent_backup(client: Client, timeout_s: float | None) -> Iterator[Backup]:
    """Opened. Raises ClientError, and CommandFailed if every node that was asked lags."""
    present = client.run(Range(prefix="_backups/", keys_only=True).page("", 1)).revision
    revision, endpoint = 0, ""
    for _ in range(_TRIES):
        with client.cluster.snapshot(timeout_s=timeout_s) as backup:
            revision, endpoint = backup.head.revision, backup.head.endpoint
            if revision >= present:
                yield backup
                return
        client.router.failed(endpoint, client.clock(), _REST_S)
    raise CommandFailed(
        Exit.UNAVAILABLE,
        f"{endpoint} offers a backup of revision {revision}, but the cluster was at {present} "
        "when the backup began: the node lags behind (see `kvorum status`). `kvorum snapshot save` "
        "accepts such a backup",
    )
