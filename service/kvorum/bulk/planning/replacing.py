"""How an import treats the keys that are already stored: conflicts and ``--replace``."""

from collections.abc import Callable, Iterator, Mapping

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.planning.reconciling import Plan, Reconciler
from kvorum.client import Client
from kvorum.util.reporting import ToolError
from kvorum.util.text import printable

ATTEMPTS_MAX = 5

Entries = Mapping[str, Entry]
"""The entries of a file by their keys, which include the prefix."""

# --- Conflicts -------------------------------------------------------------------------------


def first_overlap(client: Client, prefix: str, entries: Entries) -> tuple[str, str] | None:
    """Return a stored key and an imported one whose value it would keep a mirror from showing.

    A key below an imported one overrides its value. A key above one must be an object or null.
    For example, a stored ``app/db/port`` hides the port in an imported object ``app/db``, and a
    stored ``app/db`` with the value 5 cannot contain an imported ``app/db/port``.
    """
    if not entries:
        return None
    children = {parent: key for key in entries for parent in _parents(key, prefix)}
    names = [*entries, *children]
    end = max(f"{name}0" for name in names)  # "0" follows "/", so this includes the keys below.
    for item in client.range(start=min(names), end=end, keys_only=True):
        if item.key in entries or item.key.endswith("/"):
            continue
        if parent := next((key for key in _parents(item.key, prefix) if key in entries), None):
            return item.key, parent
        if item.key in children and not _is_section(client, item.key):
            return item.key, children[item.key]
    return None


def _parents(key: str, prefix: str) -> Iterator[str]:
    """Yield the parents of a key: ``app/a/b`` and ``app/a`` for ``app/a/b/c`` in ``app/``."""
    parent = key.rpartition("/")[0]
    while len(parent) > len(prefix):
        yield parent
        parent = parent.rpartition("/")[0]


def _is_section(client: Client, key: str) -> bool:
    return isinstance(client.value(key, None), dict | None)


# --- --replace -------------------------------------------------------------------------------


def replace(reconciler: Reconciler, check: Callable[[Plan], None]) -> int:
    """Return a revision at which the stored keys equal the wanted ones. Raises ``ToolError``.

    It plans again if another client interferes. ``check`` raises if a plan must not be started.
    """
    key = None
    for attempt in range(1, ATTEMPTS_MAX + 1):
        plan = reconciler.plan()
        if not reconciler.revisions:
            check(plan)
        if not plan.changes:
            return plan.revision
        revision = reconciler.write(plan, may_split=True)
        if revision is not None:
            return revision
        if attempt == ATTEMPTS_MAX:
            key = reconciler.blocking_key(plan)
    example = "" if key is None else f", such as {printable(key)}"
    raise ToolError(f"another client keeps changing the keys below {reconciler.scope}{example}")
