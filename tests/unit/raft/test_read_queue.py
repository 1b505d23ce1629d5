"""The leader's read queue, tested in isolation."""

from kvorum.raft.state import ReadQueue, ReadRequest
from kvorum.raft.types import Index, Ticket
from tests.support.raft.cores import node_id


def request(ticket: int) -> ReadRequest:
    return ReadRequest(node_id(1), Ticket(ticket))


def test_no_round_without_reads() -> None:
    queue = ReadQueue()
    assert not queue.start_round(Index(3))
    assert (queue.round, bool(queue.checking)) == (0, False)


def test_the_next_round_waits_for_the_first_and_has_its_own_number_and_index() -> None:
    queue = ReadQueue()
    queue.add(request(1))
    assert queue.start_round(Index(3))
    queue.add(request(2))
    assert not queue.start_round(Index(4))
    assert queue.confirm() == (3, [request(1)])
    assert queue.start_round(Index(5))
    assert (queue.round, queue.confirm()) == (2, (5, [request(2)]))


def test_drop_returns_all_requests_and_keeps_the_round_number() -> None:
    queue = ReadQueue()
    queue.add(request(1))
    queue.start_round(Index(3))
    queue.add(request(2))
    assert queue.drop() == [request(1), request(2)]
    assert (bool(queue.checking), queue.drop()) == (False, [])
    queue.add(request(3))
    assert queue.start_round(Index(3))
    assert queue.round == 2, "a number is never used twice"
