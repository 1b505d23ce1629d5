"""The list of changesets equals a plain computation, wherever its pages end."""

from collections import Counter
from itertools import count
from math import inf
from random import Random

import pytest

from kvorum.mvcc.history import history_sources
from kvorum.mvcc.history.attribution import Attributions
from kvorum.mvcc.history.history_sources import PageLimits, SharedSource
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.types import (
    ANONYMOUS,
    EVERYTHING,
    Author,
    AuthorKind,
    Event,
    KeyRange,
    Label,
    prefix_range,
    single_key,
)
from kvorum.node.kv.history_search import SEARCH_S, ChangesetList, Search
from kvorum.node.types import ChangesetsPosition, HistoryFilter, Totals, Walk

ANN = Author(AuthorKind.USER, "ann")
ROOMY = PageLimits(10**9, 10**9)


class Past:
    """A store whose revisions have labels, times and authors."""

    def __init__(self) -> None:
        self.store = Store()
        self.attributions = Attributions()
        self.clock_step_s = 0.0

    def stamp(self, label: Label, unix_ms: int = 1, author: Author = ANN) -> None:
        self.attributions.add(self.store.revision, unix_ms, author)
        self.attributions.labels.add(self.store.revision, label)

    def search(self, keys: KeyRange, wanted: HistoryFilter) -> tuple[SharedSource, Search]:
        source = SharedSource(self.store, self.store.revision, keys, self.attributions)
        clock = count(0.0, self.clock_step_s).__next__
        return source, Search(wanted, source, lambda _: (-inf, 100), clock)

    def listing(self, keys: KeyRange, wanted: HistoryFilter, only: int = 0) -> ChangesetList:
        source, search = self.search(keys, wanted)
        return ChangesetList(source, keys.__contains__, search, only)

    def number_of(self, revision: int) -> int:
        return self.attributions.labels.find(revision).changeset or revision


def random_past(random: Random) -> Past:
    past = Past()
    store = past.store
    started: list[tuple[Label, Author]] = []
    for _ in range(80):
        doomed = store.first_keys(EVERYTHING, random.randint(1, 4))
        if doomed and random.random() < 0.2:
            store.delete_all(store.next_revision(), doomed)
        else:
            key = b"%d/%d" % (random.randrange(2), random.randrange(3))
            store.put(key, b"%d" % random.randrange(2))
        if started and random.random() < 0.6:
            label, author = random.choice(started[-4:])
        else:
            label = Label(0, random.choice(["", "Deploy\n1", "fix"]))
            author = random.choice([ANN, ANONYMOUS])
            started.append((Label(store.revision, label.message), author))
        past.stamp(label, 1000 + store.revision + random.randint(-5, 5), author)
    store.compact(random.choice([0, 20]))
    return past


def kind_of(event: Event) -> str:
    if event.previous is None or event.record is None:
        return "added" if event.record else "deleted"
    return "unchanged" if event.previous.value == event.record.value else "changed"


FILTERS = (
    (HistoryFilter(), lambda _stamp, _text: True),
    (HistoryFilter(user="ann"), lambda stamp, _text: stamp.author == ANN),
    (HistoryFilter(AuthorKind.ANONYMOUS), lambda stamp, _text: stamp.author == ANONYMOUS),
    (HistoryFilter(message="dEPLOY 1"), lambda _stamp, text: text == "Deploy\n1"),
    (HistoryFilter(since_ms=1030, until_ms=1050), lambda stamp, _: 1030 <= stamp.unix_ms <= 1050),
)


@pytest.mark.parametrize("seed", range(60))
def test_pages_list_each_changeset_once_with_its_totals(
    monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    random = Random(seed)
    past = random_past(random)
    monkeypatch.setattr(history_sources, "EXAMINED_MAX", random.choice([1, 2, 7, 5000]))
    keys = random.choice([EVERYTHING, prefix_range(b"0/"), single_key(b"0/1")])
    wanted, is_match = FILTERS[seed % len(FILTERS)]
    only = random.choice([0, 0, past.number_of(50)])

    kinds: dict[int, Counter[str]] = {}
    oldest: dict[int, int] = {}
    for event in past.store.events(past.store.compacted_revision, 10**9):
        revision, number = event.revision, past.number_of(event.revision)
        if event.key in keys and only in (0, number):
            kinds.setdefault(number, Counter())[kind_of(event)] += 1
            message = past.attributions.labels.find(revision).message
            if is_match(past.attributions.find(revision), message):
                oldest.setdefault(number, revision)
    expected = [(revision, Totals(**kinds[number])) for number, revision in oldest.items()]

    listed, rest = [], ChangesetsPosition()
    limits = PageLimits(random.choice([1, 3, 1000]), 10**9)
    while rest:
        found, rest = past.listing(keys, wanted, only).page(rest, limits)
        assert len(found) <= limits.count
        listed += [(change.event.revision, totals) for change, totals in found]
        past.store.put(b"0/1", b"later")
        past.stamp(Label(), 1040)
    assert listed == expected[::-1]


def test_a_search_ends_each_page_at_its_deadline_and_still_advances() -> None:
    past = Past()
    past.clock_step_s = 2 * SEARCH_S
    for number in range(3):
        past.store.put(b"%d" % number, b"1")
        past.stamp(Label(min(number, 1), "deploy"))

    pages, rest = [], ChangesetsPosition()
    while rest:
        found, rest = past.listing(EVERYTHING, HistoryFilter()).page(rest, ROOMY)
        pages.append([totals for _, totals in found])
    assert pages[-1] == [Totals(added=3)]
    assert len(pages) > 6

    source, search = past.search(EVERYTHING, HistoryFilter(message="other"))
    assert source.changes(0, 0, ROOMY, search).rest == (2, 0)


def test_a_forged_position_lists_no_changeset_of_other_keys() -> None:
    past = Past()
    past.store.put(b"secret", b"1")
    past.stamp(Label(0, "a secret message"))
    forged = ChangesetsPosition(1, 0, Walk(1, 0, Totals(added=1)))
    assert past.listing(prefix_range(b"own/"), HistoryFilter()).page(forged, ROOMY) == ([], None)


@pytest.mark.parametrize(
    ("wanted", "listed"),
    [
        (HistoryFilter(since_ms=100), 1),
        (HistoryFilter(since_ms=101), 0),
        (HistoryFilter(until_ms=0), 1),
        (HistoryFilter(AuthorKind.ANONYMOUS), 0),
    ],
)
def test_a_change_without_a_stamp_has_no_author_and_any_time_within_its_bounds(
    wanted: HistoryFilter, listed: int
) -> None:
    past = Past()
    past.store.put(b"old", b"1")
    found, _ = past.listing(EVERYTHING, wanted).page(ChangesetsPosition(), ROOMY)
    assert len(found) == listed
