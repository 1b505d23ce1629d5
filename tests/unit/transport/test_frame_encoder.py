"""Caching of encoded AppendEntries frames."""

import pytest
from msgspec.structs import replace

from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    Message,
    ReadIndex,
    ReadIndexResponse,
)
from kvorum.raft.types import Entry, EntryId, EntryKind, Index, NodeId, Term, Ticket
from kvorum.transport.codec import FrameEncoder, encode_batch

SENDER, ONE, OTHER = (NodeId(f"localhost:800{number}") for number in (1, 2, 3))
ENTRY = Entry(Term(3), Index(8), EntryKind.COMMANDS, b"command")
APPEND = AppendEntries(
    to=ONE,
    sender=SENDER,
    term=Term(3),
    prev=EntryId(Term(3), Index(7)),
    entries=(ENTRY,),
    commit=Index(7),
    round=2,
)


@pytest.fixture
def encoder() -> FrameEncoder:
    return FrameEncoder(1 << 20)


def test_two_followers_get_the_same_frame(encoder: FrameEncoder) -> None:
    frame = encoder.encode([APPEND])
    assert frame == encode_batch([APPEND])
    assert encoder.encode([replace(APPEND, to=OTHER)]) is frame


@pytest.mark.parametrize(
    "other",
    [
        replace(APPEND, prev=EntryId(Term(2), Index(7))),
        replace(APPEND, commit=Index(6)),
        replace(APPEND, round=3),
        replace(APPEND, is_notice=True),
        replace(APPEND, durable=Index(1)),
        replace(APPEND, term=Term(4)),
        replace(APPEND, sender=OTHER),
        replace(APPEND, entries=()),
        replace(APPEND, entries=(replace(ENTRY, data=b"other"),)),
        ReadIndex(to=ONE, sender=SENDER, term=Term(3), ticket=Ticket(1)),
    ],
)
def test_different_appends_get_different_frames(encoder: FrameEncoder, other: Message) -> None:
    encoder.encode([APPEND])
    assert encoder.encode([other]) == encode_batch([other]) != encode_batch([APPEND])
    assert encoder.encode([APPEND, other]) == encode_batch([APPEND, other])


def test_a_reused_frame_keeps_nothing_of_the_previous_one(encoder: FrameEncoder) -> None:
    def response(term: int, **fields) -> AppendResponse:
        return AppendResponse(to=NodeId("a"), sender=NodeId("b"), term=Term(term), **fields)

    messages = [
        replace(APPEND, entries=(), is_notice=True, durable=Index(9)),
        replace(APPEND, entries=(), sender=OTHER, round=0),
        *(ReadIndex(to=ONE, sender=SENDER, term=Term(3), ticket=Ticket(n)) for n in (300, 0)),
        *(
            ReadIndexResponse(to=ONE, sender=SENDER, term=Term(3), ticket=Ticket(1), index=index)
            for index in (Index(300), None, Index(0))
        ),
        response(3, success=True, match=300, round=7),
        response(4, success=False, rejected=9, conflict=EntryId(2, 5)),
        response(4, success=False, rejected=8),
        response(0, success=True),
    ]
    assert [encoder.encode([one]) for one in messages] == [encode_batch([one]) for one in messages]
