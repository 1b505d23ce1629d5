"""The oracle, a reference model of the state machine, and the checks that use it."""

import pytest
from msgspec.structs import replace

from kvorum.mvcc.commands import Command, CompareAndSet, Delete, Put, Stamp, encode_batch
from kvorum.mvcc.commands import encode_command as encoded
from kvorum.mvcc.format_level import ATTRIBUTION_LEVEL, encode_level
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Status
from kvorum.raft.types import Entry, EntryKind, Index, Term
from tests.simulator.history import History, Read, WrongAnswer, check_revisions
from tests.simulator.linearizability import Answer, Kind, Operation
from tests.simulator.oracle import Oracle, check_answers, check_state, check_unix_times

KEEP = Stamp(time_ms=1, outcomes_count_max=100, outcomes_age_s_max=100)


def entry(index: int, *commands: Command, stamp: Stamp = KEEP) -> Entry:
    data = encode_batch([encoded(command) for command in commands], stamp)
    return Entry(Term(1), Index(index), EntryKind.COMMANDS, data)


def put(request_id: str, value: bytes, after: int = 0) -> Put:
    return Put(request_id, b"k", value, after)


LOG = [
    entry(1, put("a", b"1")),
    entry(2, CompareAndSet("b", b"k", b"1", b"2", 0), put("a", b"9")),
    entry(3, CompareAndSet("c", b"k", b"1", b"3", 0)),
    entry(4, Delete("d", b"k", 0), Delete("e", b"k", 0)),
]


def write(answer: Answer, revision: int, kind: Kind = Kind.PUT) -> Operation:
    return Operation("c1", "k", kind, (b"1",), answer, 0.0, 1.0, revision)


def test_agrees_with_the_state_machine() -> None:
    oracle, machine = Oracle(LOG), StateMachine()
    for each in LOG:
        machine.apply(each.index, each.data)
    check_state(oracle, machine, "n1")
    for request_id, result in oracle.results.items():
        outcome = machine.outcome(request_id)
        assert outcome is not None
        assert (outcome.status, outcome.revision) == (result.status, result.revision)
    assert oracle.results["c"].status is Status.VALUE_MISMATCH


def test_knows_every_revision() -> None:
    oracle = Oracle(LOG)
    assert [oracle.value_at(b"k", revision) for revision in range(4)] == [None, b"1", b"2", None]


def test_detects_a_gap_in_what_was_seen() -> None:
    with pytest.raises(WrongAnswer, match="entry 2"):
        Oracle([LOG[0], LOG[2]])


def test_detects_a_second_execution() -> None:
    """The first outcome was evicted, and the retry did not indicate that it might have run."""
    forgetting = Stamp(time_ms=2, outcomes_count_max=1, outcomes_age_s_max=100)
    log = [entry(1, put("a", b"1")), entry(2, put("b", b"2"), stamp=forgetting)]
    assert Oracle([*log, entry(3, put("a", b"1", after=0))]).revision == 2
    with pytest.raises(WrongAnswer, match="a was executed by entry 1 and again by entry 3"):
        Oracle([*log, entry(3, put("a", b"1", after=2))])


TIMED = replace(KEEP, unix_ms=1_800_000_000_000)


def around_the_level_of_times(before: Stamp, after: Stamp) -> list[Entry]:
    level = Entry(Term(1), Index(2), EntryKind.LEVEL, encode_level(ATTRIBUTION_LEVEL))
    return [entry(1, put("a", b"1"), stamp=before), level, entry(3, put("b", b"2"), stamp=after)]


def test_replays_a_write_that_an_older_leader_left_without_a_time() -> None:
    oracle = Oracle(around_the_level_of_times(KEEP, KEEP))
    assert oracle.revision == 2
    assert oracle.attributions[2] is None


def test_detects_a_missing_unix_time() -> None:
    check_unix_times(around_the_level_of_times(KEEP, TIMED))
    with pytest.raises(WrongAnswer, match="Unix time of entry 3"):
        check_unix_times(around_the_level_of_times(KEEP, KEEP))


def test_detects_a_lost_write() -> None:
    history = History()
    history.add_write("gone", write(Answer.OK, 1))
    with pytest.raises(WrongAnswer, match="not in the log"):
        check_answers(Oracle(LOG), history)


def test_detects_a_response_that_differs_from_the_log() -> None:
    history = History()
    history.add_write("a", write(Answer.OK, 7))
    with pytest.raises(WrongAnswer, match="the client received"):
        check_answers(Oracle(LOG), history)


def test_detects_a_rejected_write_that_happened() -> None:
    history = History()
    history.refused.append("a")
    with pytest.raises(WrongAnswer, match="rejected, but executed"):
        check_answers(Oracle(LOG), history)


def test_detects_a_read_of_what_never_was() -> None:
    history = History()
    history.reads.append(Read("k", b"1", 2))
    with pytest.raises(WrongAnswer, match="but the log says"):
        check_answers(Oracle(LOG), history)


def test_detects_a_node_in_another_state() -> None:
    machine = StateMachine()
    machine.apply(1, entry(1, put("a", b"other")).data)
    with pytest.raises(WrongAnswer, match="n1 holds"):
        check_state(Oracle(LOG[:1]), machine, "n1")
    with pytest.raises(WrongAnswer, match="n1 is at revision 1"):
        check_state(Oracle(LOG), machine, "n1")


def timed(kind: Kind, revision: int, begin: float, end: float) -> Operation:
    result: bytes | Answer = b"1" if kind is Kind.GET else Answer.OK
    return Operation("c1", "k", kind, (b"1",), result, begin, end, revision)


def test_revisions_follow_time() -> None:
    check_revisions([timed(Kind.PUT, 1, 0, 1), timed(Kind.GET, 1, 2, 3), timed(Kind.PUT, 2, 2, 4)])


@pytest.mark.parametrize(
    "later",
    [timed(Kind.GET, 1, 3, 4), timed(Kind.PUT, 2, 3, 4)],
    ids=["a read of an older store", "a write that changed an older store"],
)
def test_detects_revisions_that_go_back(later: Operation) -> None:
    with pytest.raises(WrongAnswer, match="revision"):
        check_revisions([timed(Kind.GET, 2, 0, 1), later])


def test_only_exact_times_order_a_read_that_starts_as_a_write_ends() -> None:
    operations = [timed(Kind.PUT, 2, 0, 1), timed(Kind.GET, 1, 1, 2)]
    check_revisions(operations)
    with pytest.raises(WrongAnswer, match="revision 1 after 2"):
        check_revisions(operations, exact_times=True)


def test_detects_two_writes_of_one_revision() -> None:
    with pytest.raises(WrongAnswer, match="the same revision"):
        check_revisions([timed(Kind.PUT, 2, 0, 5), timed(Kind.PUT, 2, 0, 5)])
