# Generated from ../aio/retention.py by tools/generate_client.py.
"""Prefixes that keep their own history."""

from kvorum.client.model import Duration, RetainedPrefix, RetentionResult
from kvorum.client.sync.executor import Namespace
from kvorum.client.wire import history_calls


class Retention(Namespace):
    """The prefixes whose history outlasts compaction, available as ``client.retention``.

    Changes require the role root. With ``dry_run``, a method changes nothing, and its result has
    ``discards``.
    """

    def list(self, *, timeout_s: Duration | None = None) -> tuple[RetainedPrefix, ...]:
        """Return the retained prefixes that the caller may read, in order."""
        return self._run(history_calls.list_retention(), timeout_s)

    def set(
        self,
        prefix: str,
        *,
        bytes_max: int,
        age_s: Duration | None = None,
        only_raise: bool = False,
        dry_run: bool = False,
        timeout_s: Duration | None = None,
    ) -> RetentionResult:
        """Keep the history of a prefix from now on, or replace both of its limits.

        Args:
            prefix: The prefix. It must not overlap another retained prefix.
            bytes_max: The size beyond which the oldest changes are dropped. All of it is reserved
                in the store's quota.
            age_s: The age beyond which changes are dropped. None means no limit.
            only_raise: Keep each present limit that is higher, so that nothing is discarded.
            dry_run: Only report what a lower limit would discard.
            timeout_s: Overrides the client's timeout.

        Raises:
            Conflict: The prefix overlaps another, or 64 are retained already.
            Full: ``bytes_max`` does not fit into the quota.
        """
        call = history_calls.set_retention(
            prefix, bytes_max, age_s, only_raise=only_raise, dry_run=dry_run
        )
        return self._run(call, timeout_s)

    def remove(
        self, prefix: str, *, dry_run: bool = False, timeout_s: Duration | None = None
    ) -> RetentionResult:
        """Discard the retained history of a prefix, and stop keeping it. The keys are unchanged."""
        return self._run(history_calls.remove_retention(prefix, dry_run=dry_run), timeout_s)

    def forget(
        self, key: str, *, dry_run: bool = False, timeout_s: Duration | None = None
    ) -> RetentionResult:
        """Erase the past values of a key from the history.

        This compacts the whole store to the present, and discards the retained changes of the key's
        prefix up to the key's last change. It does not reach mirrors' copies, files or backups.
        """
        return self._run(history_calls.forget(key, dry_run=dry_run), timeout_s)
