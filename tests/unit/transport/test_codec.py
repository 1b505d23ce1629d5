"""Encoding and validation of Raft messages."""

import asyncio
import time
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.net.http2.calls import Handlers, StreamCall
from kvorum.net.http2.client_calls import ClientConnection
from kvorum.net.http2.frames import PREFACE
from kvorum.net.http2.server import ServerConnection
from kvorum.net.http2.stream import Outgoing
from kvorum.raft.membership import (
    AddLearner,
    Membership,
    Promote,
    Remove,
    Replace,
    address_of,
    encode_change,
    encode_membership,
)
from kvorum.raft.messages import (
    AppendEntries,
    AppendResponse,
    InstallSnapshot,
    InstallSnapshotResponse,
    Message,
    Propose,
    ProposeResponse,
    ReadIndex,
    ReadIndexResponse,
    RequestVote,
    Snapshot,
    StateHash,
    StatusNote,
    TimeoutNow,
    TransferLeadership,
    VoteResponse,
)
from kvorum.raft.types import ORIGIN, Entry, EntryId, EntryKind, Index, NodeId, Term, Ticket
from kvorum.transport.codec import (
    NUMBER_MAX,
    REASON_CHARACTERS_MAX,
    MalformedMessage,
    decode_append_request,
    decode_batch,
    decode_vote_request,
    encode_batch,
    encode_vote_request,
    fill_append_request,
    message_bytes,
)
from kvorum.transport.hello import (
    Hello,
    HelloReply,
    decode_hello,
    decode_reply,
    encode_hello,
    encode_reply,
)
from kvorum.transport.options import TransportOptions, stream_limits
from kvorum.transport.pb import raft_pb2 as pb

SENDER = NodeId("localhost:8001")
TO = NodeId("localhost:8002")
UINT64_MAX = (1 << 64) - 1

terms = st.integers(1, NUMBER_MAX).map(Term)
indexes = st.integers(0, NUMBER_MAX).map(Index)
rounds = st.integers(0, UINT64_MAX)
tickets = rounds.map(Ticket)
entry_ids = st.just(ORIGIN) | st.builds(EntryId, terms, st.integers(1, NUMBER_MAX).map(Index))
hints = st.none() | st.builds(EntryId, st.integers(0, NUMBER_MAX).map(Term), indexes)
ends = {"to": st.just(TO), "sender": st.just(SENDER)}
numbers = st.none() | st.integers(1, (1 << 60) - 1)
members = st.builds(
    lambda host, port, number: NodeId(f"{host}:{port}" + (f"#{number:x}" if number else "")),
    st.text("abcü.-", min_size=1, max_size=12),
    st.integers(1, 65535),
    numbers,
)
lists = st.lists(members, max_size=4).map(tuple)
memberships = st.builds(
    Membership,
    voters=st.lists(members, min_size=1, max_size=4).map(tuple),
    outgoing=lists,
    learners=lists,
    learners_to_promote=lists,
).flatmap(
    lambda membership: st.sampled_from(
        (membership, membership.with_moves({address_of(membership.voters[0]): "moved:1"}))
    )
)
changes = st.one_of(
    st.builds(AddLearner, st.text(max_size=20)),
    *(st.builds(kind, members) for kind in (Promote, Remove, Replace)),
)
refusals = st.text(st.characters(categories=["L", "N", "P"]), max_size=REASON_CHARACTERS_MAX)


def data_of(kind: EntryKind) -> st.SearchStrategy[bytes]:
    if kind is EntryKind.MEMBERSHIP:
        return memberships.map(encode_membership)
    return st.binary(max_size=50)


@st.composite
def installs(draw: st.DrawFn) -> InstallSnapshot:
    data = draw(st.binary(max_size=50))
    offset = draw(st.integers(0, NUMBER_MAX - len(data) - 1))
    size = draw(st.integers(offset + len(data), NUMBER_MAX).filter(bool))
    first, second = sorted(draw(st.tuples(terms, terms)))
    last = EntryId(first, Index(draw(st.integers(1, NUMBER_MAX))))
    checksum = draw(st.integers(0, (1 << 32) - 1))
    snapshot = Snapshot(last, draw(memberships), size, checksum)
    return InstallSnapshot(
        to=TO, sender=SENDER, term=second, snapshot=snapshot, offset=offset, data=data
    )


@st.composite
def appends(draw: st.DrawFn) -> AppendEntries:
    count = draw(st.integers(0, 5))
    ordered = sorted(draw(st.lists(terms, min_size=count + 2, max_size=count + 2)))
    prev = EntryId(ordered[0], Index(draw(st.integers(1, NUMBER_MAX - count))))
    if draw(st.booleans()):
        prev = ORIGIN
    kinds = [draw(st.sampled_from(EntryKind)) for _ in range(count)]
    entries = tuple(
        Entry(ordered[number], Index(prev.index + number), kind, draw(data_of(kind)))
        for number, kind in enumerate(kinds, 1)
    )
    return AppendEntries(
        to=TO,
        sender=SENDER,
        term=ordered[-1],
        prev=prev,
        entries=entries,
        commit=draw(indexes),
        round=draw(rounds),
        durable=draw(indexes),
    )


messages: st.SearchStrategy[Message] = st.one_of(
    appends(),
    installs(),
    st.builds(
        RequestVote,
        term=terms,
        last=entry_ids,
        pre=st.booleans(),
        transfer=st.booleans(),
        is_new_voter=st.booleans(),
        **ends,
    ),
    st.builds(VoteResponse, term=terms, granted=st.booleans(), pre=st.booleans(), **ends),
    st.builds(
        AppendResponse,
        term=terms,
        success=st.booleans(),
        match=indexes,
        rejected=indexes,
        conflict=hints,
        round=rounds,
        **ends,
    ),
    st.builds(
        Propose,
        term=terms,
        ticket=tickets,
        data=st.binary(max_size=50),
        wants_report=st.booleans(),
        **ends,
    ),
    st.builds(
        Propose,
        term=terms,
        ticket=tickets,
        data=changes.map(encode_change),
        kind=st.just(EntryKind.MEMBERSHIP),
        **ends,
    ),
    st.builds(ProposeResponse, term=terms, ticket=tickets, entry=hints, rejection=refusals, **ends),
    st.builds(
        InstallSnapshotResponse,
        term=terms,
        last=entry_ids,
        checksum=st.integers(0, (1 << 32) - 1),
        offset=st.integers(0, NUMBER_MAX),
        **ends,
    ),
    st.builds(TimeoutNow, term=terms, **ends),
    st.builds(TransferLeadership, term=terms, target=st.none() | members, **ends),
    st.builds(StateHash, term=terms, index=indexes, hash=rounds, **ends),
    st.builds(ReadIndex, term=terms, ticket=tickets, **ends),
    st.builds(ReadIndexResponse, term=terms, ticket=tickets, index=st.none() | indexes, **ends),
)


@given(st.lists(messages, max_size=8))
def test_a_batch_survives_the_wire(batch: list[Message]) -> None:
    assert decode_batch(encode_batch(batch), SENDER, TO) == batch


notes = st.builds(StatusNote, term=terms, report=st.binary(max_size=200), **ends)


@given(st.lists(messages, max_size=3), st.lists(notes, min_size=1, max_size=3))
def test_status_notes_are_a_separate_field(batch: list[Message], told: list[Message]) -> None:
    """Releases that do not know the field see only the Raft messages."""
    raw = encode_batch([*told, *batch])
    assert decode_batch(raw, SENDER, TO) == [*batch, *told]
    assert len(pb.PeerFrame.FromString(raw).batch.messages) == len(batch)


@given(messages | notes)
def test_the_size_is_never_underestimated(message: Message) -> None:
    assert len(encode_batch([message])) <= message_bytes(message)


@given(st.binary(max_size=200))
def test_arbitrary_bytes_decode_or_are_malformed(raw: bytes) -> None:
    for decode in (
        lambda: decode_batch(raw, SENDER, TO),
        lambda: decode_hello(raw),
        lambda: decode_reply(raw),
        lambda: decode_vote_request(raw, TO),
        lambda: decode_append_request(raw, TO),
    ):
        try:
            decode()
        except MalformedMessage:
            continue


@given(messages, st.data())
def test_a_damaged_batch_decodes_or_is_malformed(message: Message, data: st.DataObject) -> None:
    raw = bytearray(encode_batch([message]))
    position = data.draw(st.integers(0, len(raw) - 1))
    raw[position] ^= data.draw(st.integers(1, 255))
    try:
        decoded = decode_batch(bytes(raw), SENDER, TO)
    except MalformedMessage:
        return
    assert all(each.sender == SENDER and each.to == TO for each in decoded)


def decoded_or_malformed(raw: bytes) -> list[Message] | None:
    try:
        return decode_batch(raw, SENDER, TO)
    except MalformedMessage:
        return None


@given(st.lists(messages, min_size=1, max_size=3), st.data())
def test_skipping_the_outer_levels_of_a_frame_changes_no_result(
    batch: list[Message], data: st.DataObject
) -> None:
    raw = bytearray(encode_batch(batch))
    position = data.draw(st.integers(0, 8) | st.integers(0, len(raw)))
    raw[position : position + data.draw(st.integers(0, 2))] = data.draw(st.binary(max_size=2))
    with patch.dict("kvorum.transport.codec._FREQUENT", clear=True):
        expected = decoded_or_malformed(bytes(raw))
    assert decoded_or_malformed(bytes(raw)) == expected


@pytest.mark.parametrize("size", [0, 110, 120, 130, 16_360, 16_370, 16_380, 16_390])
def test_lengths_of_one_two_and_three_bytes_are_decoded(size: int) -> None:
    batch = [Propose(to=TO, sender=SENDER, term=Term(1), ticket=Ticket(1), data=b"x" * size)]
    assert decode_batch(encode_batch(batch), SENDER, TO) == batch


@given(appends())
def test_a_unary_append_names_its_sender(message: AppendEntries) -> None:
    wire = pb.AppendEntriesRequest()
    fill_append_request(wire, message)
    assert decode_append_request(wire.SerializeToString(), TO) == message


@given(st.builds(RequestVote, term=terms, last=entry_ids, pre=st.booleans(), **ends))
def test_a_unary_vote_request_names_its_sender(message: RequestVote) -> None:
    raw = encode_vote_request(message).SerializeToString()
    assert decode_vote_request(raw, TO) == message


def test_the_contracts_field_names_are_on_the_wire() -> None:
    """Tools written for the original API use these names (grpcurl, JSON)."""
    names = {
        name: [field.name for field in message.fields]
        for name, message in pb.DESCRIPTOR.message_types_by_name.items()
    }
    assert names["RequestForVoteRequest"][:4] == [
        "term",
        "candidateId",
        "lastLogIndex",
        "lastLogTerm",
    ]
    assert names["RequestForVoteResponse"][:2] == ["term", "voteGranted"]
    assert names["AppendEntriesRequest"][:6] == [
        "term",
        "leaderId",
        "prevLogIndex",
        "prevLogTerm",
        "entries",
        "leaderCommit",
    ]
    assert names["LogEntry"][:2] == ["term", "command"]
    assert names["AppendEntriesResponse"][:4] == [
        "term",
        "success",
        "conflictTerm",
        "conflictIndex",
    ]


def batch_of(**kind: object) -> bytes:
    wire = pb.PeerMessage(**kind)  # type: ignore[arg-type] # one field of many types
    return pb.PeerFrame(batch=pb.Batch(messages=[wire])).SerializeToString()


def append_of(**fields: object) -> bytes:
    wire = pb.AppendEntriesRequest(
        leaderId=SENDER,
        **fields,  # type: ignore[arg-type] # fields of many types
    )
    return batch_of(appendEntries=wire)


def install_of(**changes: object) -> bytes:
    """Encode a four-byte chunk at offset 10, with ``changes`` to its snapshot."""
    fields = {
        "lastTerm": 1,
        "lastIndex": 7,
        "membership": pb.Membership(voters=["a:1"]),
        "sizeBytes": 14,
        **changes,
    }
    snapshot = pb.Snapshot(**fields)  # type: ignore[arg-type] # fields of many types
    return batch_of(
        installSnapshot=pb.InstallSnapshot(term=2, snapshot=snapshot, offset=10, data=b"data")
    )


@pytest.mark.parametrize(
    ("raw", "complaint"),
    [
        (pb.PeerFrame(hello=pb.Hello()).SerializeToString(), "must be a batch"),
        (append_of(term=NUMBER_MAX + 1), "term 9223372036854775808 is out of range"),
        (append_of(term=1, leaderCommit=NUMBER_MAX + 1), "is out of range"),
        (append_of(term=1, prevLogIndex=4), "there is no entry 4 of term 0"),
        (append_of(term=1, prevLogTerm=1), "there is no entry 0 of term 1"),
        (append_of(term=1, entries=[pb.LogEntry(term=2)]), "entry 1 of term 2"),
        (append_of(term=1, entries=[pb.LogEntry()]), "entry 1 of term 0"),
        (
            append_of(term=9, prevLogIndex=4, prevLogTerm=5, entries=[pb.LogEntry(term=4)]),
            "entry 5 of term 4 after one of term 5",
        ),
        (
            append_of(term=2, prevLogIndex=NUMBER_MAX, prevLogTerm=1, entries=[pb.LogEntry()]),
            "is out of range",
        ),
        (batch_of(requestVote=pb.RequestForVoteRequest(candidateId="x")), "a message of 'x'"),
        (batch_of(readIndexResponse=pb.ReadIndexResponse(index=UINT64_MAX)), "out of range"),
        (
            append_of(term=1, entries=[pb.LogEntry(term=1, kind=pb.MEMBERSHIP, command=b"?")]),
            "entry 1 cannot be read: not a membership",
        ),
        (batch_of(propose=pb.Propose(term=1, kind=pb.NOOP)), "kind 1"),
        (
            batch_of(propose=pb.Propose(term=1, kind=pb.MEMBERSHIP, data=b"?")),
            "a proposed change cannot be read",
        ),
        (batch_of(transferLeadership=pb.TransferLeadership(target="")), "'' is not a member id"),
        (batch_of(transferLeadership=pb.TransferLeadership(target="a:1#0x")), "not a member id"),
        (batch_of(transferLeadership=pb.TransferLeadership(target="a:1#")), "not a member id"),
        (batch_of(transferLeadership=pb.TransferLeadership(target="a:1#01")), "not a member id"),
        (install_of(), None),
        (install_of(lastIndex=0, lastTerm=0), "covers no entries"),
        (install_of(lastTerm=0), "there is no entry 7 of term 0"),
        (install_of(lastTerm=3), "a snapshot up to term 3 in term 2"),
        (install_of(sizeBytes=0), "a snapshot of 0 bytes"),
        (install_of(sizeBytes=NUMBER_MAX + 1), "a snapshot of 9223372036854775808 bytes"),
        (install_of(sizeBytes=13), "bytes 10 to 14 of a snapshot of 13"),
        (install_of(membership=pb.Membership(learners=["a:1"])), "a membership without voters"),
        (install_of(membership=pb.Membership(voters=["#7"])), "'#7' is not a member id"),
        (
            batch_of(installSnapshotResponse=pb.InstallSnapshotResponse(offset=UINT64_MAX)),
            "18446744073709551615 bytes of a snapshot",
        ),
    ],
)
def test_invalid_messages_are_malformed(raw: bytes, complaint: str | None) -> None:
    if complaint is None:
        assert decode_batch(raw, SENDER, TO)
        return
    with pytest.raises(MalformedMessage, match=complaint):
        decode_batch(raw, SENDER, TO)


def test_an_unknown_kind_of_entry_is_malformed() -> None:
    request = pb.AppendEntriesRequest(term=1, leaderId=SENDER)
    entry = request.entries.add(term=1)
    entry.MergeFromString(b"\x18\x07")  # kind: 7
    with pytest.raises(MalformedMessage, match="entry 1 is of the unknown kind 7"):
        decode_batch(batch_of(appendEntries=request), SENDER, TO)


def test_fields_of_a_newer_version_are_ignored() -> None:
    message = ReadIndex(to=TO, sender=SENDER, term=Term(1), ticket=Ticket(2))
    wire = pb.ReadIndex(term=1, ticket=2)
    raw = wire.SerializeToString() + b"\xf8\x07\x01"  # field 127
    known = pb.ReadIndex.FromString(raw)
    assert decode_batch(batch_of(readIndex=known), SENDER, TO) == [message]


versions = st.integers(0, (1 << 32) - 1)


@given(st.builds(Hello, protocol_version=versions, membership_index=indexes))
def test_a_hello_survives_the_wire(hello: Hello) -> None:
    assert decode_hello(encode_hello(hello)) == hello


@given(st.builds(HelloReply, protocol_version=versions, membership_index=indexes))
def test_a_reply_survives_the_wire(reply: HelloReply) -> None:
    assert decode_reply(encode_reply(reply)) == reply


def test_a_hello_is_bounded_and_comes_first() -> None:
    with pytest.raises(MalformedMessage, match="a first frame of"):
        decode_hello(encode_batch([]) + bytes(1 << 20))
    with pytest.raises(MalformedMessage, match="must be a hello"):
        decode_hello(encode_batch([]))
    with pytest.raises(MalformedMessage, match="must be a hello reply"):
        decode_reply(b"")
    with pytest.raises(MalformedMessage, match="to the hello"):
        decode_reply(bytes(1 << 20))


# --- Large messages -------------------------------------------------------------------------------

PATH = "/stream"


async def test_the_largest_message_fits_in_the_flow_control_window() -> None:
    """Otherwise heartbeats would queue behind it."""
    options = TransportOptions(
        self_address="a:1",
        listen_address="a:1",
        node_id="a",
        member_id=NodeId("a:1"),
        uid="1",
        cluster_id="c",
        members=(),
        executed_commands_key="_executed",
    )
    limits = stream_limits(options)
    received: list[int] = []

    async def receive(call: StreamCall) -> None:
        while (message := await call.receive()) is not None:
            received.append(len(message))

    there, back = Outgoing(lambda: None), Outgoing(lambda: None)
    client = ClientConnection(
        there, limits=limits, clock=time.monotonic, scheme="http", authority="b"
    )
    handlers = Handlers(unary={}, stream={PATH: receive})
    server = ServerConnection(handlers, back, limits=limits, clock=time.monotonic, peer="a")

    async def round_trip() -> None:
        server.receive(taken(there).removeprefix(PREFACE))
        await asyncio.sleep(0)
        client.receive(taken(back))

    call = client.begin(PATH, (), None)
    while not server.streams:
        await round_trip()
    await round_trip()  # The client learns the window sizes.
    call.push(bytes(options.message_bytes_max - 5))
    await round_trip()
    assert received == [options.message_bytes_max - 5]
    call.cancel()


def taken(outgoing: Outgoing) -> bytes:
    """Return all bytes that flow control allows to be sent now."""
    found = b""
    while part := outgoing.take():
        found += part if isinstance(part, bytes) else b"".join(part)
    return found
