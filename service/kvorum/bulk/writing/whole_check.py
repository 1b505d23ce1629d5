"""Asking the running applications about a change as a whole, before its first write.

A node checks each transaction by itself. That is not enough for a change of several transactions:
a typo in the last one would leave the others stored, and a valid change may pass through invalid
settings. So a command asks once, and then writes without further checks.

The question has only the keys that an application follows, so other data is not uploaded twice.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress

from kvorum.bulk.caller import caller_of, may_read_and_write
from kvorum.bulk.key_changes import KeyChange
from kvorum.client.errors import InvalidRequest, Refused, SettingsRejected, UnexpectedAnswer
from kvorum.client.request import encode
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import Write
from kvorum.client.wire.mirror_calls import MirrorsQuery
from kvorum.schemas.checks import CHECK_BYTES_MAX, CHECK_OPERATIONS_MAX, CheckReport, CheckState
from kvorum.schemas.instances import GroupKind
from kvorum.util.sizes import size_text

type Warn = Callable[[str], None]

_CANNOT_ASK = (Refused, UnexpectedAnswer)
"""A node of 0.17.0 lacks the routes, a proxy may block them, and a key may be invalid."""
_EMPTY_BODY_BYTES = len(b'{"operations":[]}')


class WholeCheck:
    """The question about one change, all of whose keys start with ``prefix``.

    The caller must hold back all changes of a stream until they are checked. With ``is_stream``,
    they therefore all count towards the limits, also those that no application follows.
    """

    def __init__(
        self, client: ToolClient, warn: Warn, *, prefix: str = "", is_stream: bool = False
    ) -> None:
        """Find out which prefixes the applications follow."""
        self._client = client
        self._warn = warn
        self._is_stream = is_stream
        self._followed = _followed_prefixes(client, prefix)
        self._operations: dict[str, Write] = {}  # the last one of each key
        self._count = 0
        self._size_bytes = _EMPTY_BODY_BYTES

    @property
    def is_too_large(self) -> bool:
        return self._count > CHECK_OPERATIONS_MAX or self._size_bytes > CHECK_BYTES_MAX

    @property
    def needs_changes(self) -> bool:
        """Whether further changes can affect the result."""
        return bool(self._followed) and not self.is_too_large

    def add(self, change: KeyChange) -> None:
        is_followed = change.key.startswith(self._followed or ())
        if self.needs_changes and (is_followed or self._is_stream):
            self._count += 1
            with suppress(InvalidRequest):  # Its write will fail likewise, and report that.
                operation = change.operation
                self._size_bytes += len(encode(operation)) + len(b",")
                if is_followed:
                    self._operations[change.key] = operation

    def add_all(self, changes: Iterable[KeyChange]) -> None:
        """Add changes, and read no more of them than the question needs."""
        remaining = iter(changes)
        while self.needs_changes and (change := next(remaining, None)):
            self.add(change)

    def ask(self) -> CheckReport | None:
        """Return the applications' result, or None if they cannot be asked.

        The state is ``SKIPPED`` if none follows the keys. Raises ``SettingsRejected``.
        """
        if self.is_too_large:
            self._warn(
                "this change is not checked by the running applications, because it exceeds "
                f"{CHECK_OPERATIONS_MAX:,} keys or {size_text(CHECK_BYTES_MAX)}"
            )
            return None
        if not self._operations:
            return None if self._followed is None else CheckReport(CheckState.SKIPPED)
        # A denied request would be audited, and listed by `auth status`.
        if (me := caller_of(self._client)) and not may_read_and_write(me, self._operations):
            return None
        try:
            return self._client.check(self._operations.values())
        except SettingsRejected:
            raise
        except _CANNOT_ASK:
            return None

    def ask_for_dry_run(self) -> CheckReport | None:
        """Ask, and return a refusal like any other result."""
        try:
            return self.ask()
        except SettingsRejected as refusal:
            return refusal.report


def _followed_prefixes(client: ToolClient, prefix: str) -> tuple[str, ...] | None:
    """Return the prefixes of the mirrors that validate, or None if they cannot be asked."""
    if client.checks.mode == "skip":
        return None
    try:
        groups = client.executor.run(MirrorsQuery(prefix=prefix, brief=True).poll()).groups
    except _CANNOT_ASK:
        return None
    return tuple({group.prefix for group in groups if group.kind is not GroupKind.PLAIN})


@contextmanager
def checked_whole(
    client: ToolClient,
    changes: Iterable[KeyChange],
    warn: Warn,
    *,
    prefix: str = "",
    is_stream: bool = False,
) -> Iterator[None]:
    """Check the changes that the block writes. Raises ``SettingsRejected`` before the block.

    The block's writes skip their own checks if the change was checked, or is too large for that.
    Otherwise the node still checks each of them.
    """
    check = WholeCheck(client, warn, prefix=prefix, is_stream=is_stream)
    check.add_all(changes)
    report = check.ask()
    mode = client.checks.mode
    if check.is_too_large or (report and report.state is not CheckState.SKIPPED):
        client.checks.mode = "skip"
    try:
        yield
    finally:
        client.checks.mode = mode


def check_dry_run(
    client: ToolClient, changes: Iterable[KeyChange], warn: Warn, *, prefix: str = ""
) -> CheckReport | None:
    """Return what the applications say about the changes, or None if they cannot be asked."""
    check = WholeCheck(client, warn, prefix=prefix)
    check.add_all(changes)
    return check.ask_for_dry_run()
