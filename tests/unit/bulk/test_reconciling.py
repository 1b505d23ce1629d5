"""The comparisons that guard a rollback or a replacement."""

from types import SimpleNamespace

from kvorum.bulk.formats.spool import Spool
from kvorum.bulk.planning.reconciling import CHANGES_MAX, Reconciler
from kvorum.bulk.selection import Scope
from kvorum.bulk.writing.journal import Journal
from kvorum.client.model import KeyValue
from kvorum.client.txn import key, keys


def test_a_changed_key_is_guarded_although_it_sorts_last() -> None:
    stored = [KeyValue(f"a/{number:03}", b"1", 1, 7, 1) for number in range(600)]
    client = SimpleNamespace(range=lambda prefix: stored)
    reconciler = Reconciler(
        client,
        Scope("a/", is_prefix=True),
        map(Spool().keep, stored[:-1]),
        Journal(),
    )
    unwritten, *existing = reconciler.plan().guards
    assert unwritten == (keys(prefix="a/").mod_revision < 8)
    assert (len(existing), key("a/599").exists in existing) == (CHANGES_MAX, True)
