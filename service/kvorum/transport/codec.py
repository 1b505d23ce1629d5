"""Conversion between Raft messages and protobuf frames (``proto/raft.proto``), and send queues.

The decoder treats its input as untrusted. It validates everything that the Raft core asserts, so
any message that it returns is safe to step. Messages on the wire name no receiver, and most name no
sender: both are implied by the stream.

Every message passes through this module, so mypyc compiles it. Frequent messages are filled in
place, because protobuf copies a submessage by serializing it. Repeated fields are sliced before a
loop, because iterating over them directly ends with an exception.
"""

import asyncio
import re
from asyncio import Future
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final, NoReturn

from google.protobuf.message import DecodeError
from google.protobuf.message import Message as ProtobufMessage

from kvorum.raft.membership import Membership, decode_change, decode_membership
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
from kvorum.telemetry.spans import FrameTraces, Subject, TraceNote, parse_traceparent
from kvorum.transport.options import DropReason
from kvorum.transport.pb import raft_pb2 as pb

# --- Validation -----------------------------------------------------------------------------------

SHOWN_CHARACTERS_MAX = 200
REASON_CHARACTERS_MAX = 1000

NUMBER_MAX: Final = (1 << 63) - 1
"""The largest valid term, index or size. It leaves room for additions within 64 bits."""

_ENTRY_NUMBER = re.compile("[1-9a-f][0-9a-f]{0,14}")  # hexadecimal, below NUMBER_MAX
_SHOWN_CHARACTERS = 100


def shown(text: str, characters_max: int = SHOWN_CHARACTERS_MAX) -> str:
    """Truncate text from the network and replace unprintable characters, so it is safe to log."""
    cut = text[:characters_max]
    if not cut.isprintable():
        cut = "".join(c if c.isprintable() else "?" for c in cut)
    return cut + "…" * (len(text) > len(cut))


class MalformedMessage(Exception):
    """Received bytes that violate the protocol."""


def malformed(what: str) -> NoReturn:
    raise MalformedMessage(what)


def parse[Wire: ProtobufMessage](kind: type[Wire], raw: bytes) -> Wire:
    """Parse a protobuf message. Raises MalformedMessage."""
    try:
        return kind.FromString(raw)
    except DecodeError as error:
        raise MalformedMessage(f"not a {kind.DESCRIPTOR.name}: {error}") from error


def log_index(number: int) -> Index:
    """Validate a Raft log index received from a peer. Raises MalformedMessage."""
    if number > NUMBER_MAX:
        malformed(f"index {number} is out of range")
    return Index(number)


def member_id(text: str) -> NodeId:
    """Validate a member id, ``address`` or ``address#hex-index``. Raises MalformedMessage."""
    address, mark, number = text.partition("#")
    if not address or (mark and not _ENTRY_NUMBER.fullmatch(number)):
        malformed(f"{text[:_SHOWN_CHARACTERS]!r} is not a member id")
    return NodeId(text)


# --- Encoding -------------------------------------------------------------------------------------

_ENTRY_OVERHEAD_BYTES = 24  # term, kind, tags and lengths of one entry on the wire
_MESSAGE_OVERHEAD_BYTES = 128  # all fixed-size fields of a message; excludes names
_NAME_OVERHEAD_BYTES = 8  # tag and length of one name
_CHARACTER_BYTES = 4  # at most, in UTF-8


def message_bytes(message: Message) -> int:
    """Return a cheap upper bound on the encoded size of ``message``."""
    size = _MESSAGE_OVERHEAD_BYTES + _CHARACTER_BYTES * len(message.sender)
    match message:
        case AppendEntries(entries=entries):
            for entry in entries:
                size += len(entry.data) + _ENTRY_OVERHEAD_BYTES
        case Propose(data=data):
            size += len(data)
        case ProposeResponse(rejection=rejection):
            size += _CHARACTER_BYTES * len(rejection)
        case InstallSnapshot(snapshot=snapshot, data=data):
            size += len(data) + _membership_bytes(snapshot.membership)
        case TransferLeadership(target=target):
            size += _CHARACTER_BYTES * len(target or "")
        case StatusNote(report=report):
            size += len(report)
    return size


def _membership_bytes(membership: Membership) -> int:
    lists: list[tuple[str, ...]] = [
        membership.voters,
        membership.outgoing,
        membership.learners,
        membership.learners_to_promote,
    ]
    lists.extend(membership.moves.items())
    return sum(
        _NAME_OVERHEAD_BYTES + _CHARACTER_BYTES * len(name) for names in lists for name in names
    )


def encode_vote_request(message: RequestVote) -> pb.RequestForVoteRequest:
    return pb.RequestForVoteRequest(
        term=message.term,
        candidateId=message.sender,
        lastLogIndex=message.last.index,
        lastLogTerm=message.last.term,
        preVote=message.pre,
        transfer=message.transfer,
        newVoter=message.is_new_voter,
    )


def encode_vote_response(message: VoteResponse) -> pb.RequestForVoteResponse:
    return pb.RequestForVoteResponse(
        term=message.term, voteGranted=message.granted, preVote=message.pre
    )


def fill_append_request(wire: pb.AppendEntriesRequest, message: AppendEntries) -> None:
    wire.term = message.term
    if wire.leaderId != message.sender:  # A reused message must not accumulate strings.
        wire.leaderId = message.sender
    wire.prevLogTerm, wire.prevLogIndex = message.prev.term, message.prev.index
    wire.leaderCommit, wire.leaderDurable = message.commit, message.durable
    wire.round, wire.isNotice = message.round, message.is_notice
    for entry in message.entries:
        wire.entries.add(
            term=entry.term, command=entry.data, kind=pb.EntryKind.ValueType(entry.kind)
        )


def fill_append_response(wire: pb.AppendEntriesResponse, message: AppendResponse) -> None:
    wire.term, wire.success, wire.round = message.term, message.success, message.round
    wire.matchIndex, wire.rejectedIndex = message.match, message.rejected
    if (conflict := message.conflict) is not None:
        wire.conflictTerm, wire.conflictIndex = conflict.term, conflict.index


def _fill_propose(wire: pb.Propose, message: Propose) -> None:
    wire.term, wire.ticket, wire.data = message.term, message.ticket, message.data
    wire.kind, wire.wantsReport = pb.EntryKind.ValueType(message.kind), message.wants_report


def _fill_propose_response(wire: pb.ProposeResponse, message: ProposeResponse) -> None:
    wire.term, wire.ticket, wire.refusal = message.term, message.ticket, message.rejection
    if (entry := message.entry) is not None:
        wire.entryTerm, wire.entryIndex = entry.term, entry.index


def _fill_read_index(wire: pb.ReadIndex, message: ReadIndex) -> None:
    wire.term, wire.ticket = message.term, message.ticket


def _fill_read_index_response(wire: pb.ReadIndexResponse, message: ReadIndexResponse) -> None:
    wire.term, wire.ticket = message.term, message.ticket
    if message.index is not None:
        wire.index = message.index


def _encode_install(message: InstallSnapshot) -> pb.InstallSnapshot:
    snapshot, membership = message.snapshot, message.snapshot.membership
    wire = pb.Snapshot(
        lastTerm=snapshot.last.term,
        lastIndex=snapshot.last.index,
        membership=pb.Membership(
            voters=membership.voters,
            outgoing=membership.outgoing,
            learners=membership.learners,
            heirs=membership.learners_to_promote,
            moved=membership.moves,
        ),
        sizeBytes=snapshot.size_bytes,
        checksum=snapshot.checksum,
    )
    return pb.InstallSnapshot(
        term=message.term, snapshot=wire, offset=message.offset, data=message.data
    )


def _encode_install_response(message: InstallSnapshotResponse) -> pb.InstallSnapshotResponse:
    return pb.InstallSnapshotResponse(
        term=message.term,
        lastTerm=message.last.term,
        lastIndex=message.last.index,
        checksum=message.checksum,
        offset=message.offset,
    )


def _add_rare(batch: pb.Batch, message: Message) -> None:
    """Encode a message that is not part of a write or a read, and add it to ``batch``."""
    add, term = batch.messages.add, message.term
    match message:
        case RequestVote():
            add(requestVote=encode_vote_request(message))
        case VoteResponse():
            add(voteResponse=encode_vote_response(message))
        case InstallSnapshot():
            add(installSnapshot=_encode_install(message))
        case InstallSnapshotResponse():
            add(installSnapshotResponse=_encode_install_response(message))
        case TimeoutNow():
            add(timeoutNow=pb.TimeoutNow(term=term))
        case TransferLeadership():
            add(transferLeadership=pb.TransferLeadership(term=term, target=message.target))
        case StateHash():
            add(stateHash=pb.StateHash(term=term, index=message.index, hash=message.hash))
        case _:  # It has a list of its own in the batch.
            assert isinstance(message, StatusNote), f"unknown message {message!r}"
            batch.statusNotes.add(term=term, report=message.report)


def encode_batch(messages: Sequence[Message], notes: Sequence[TraceNote] = ()) -> bytes:
    """Encode ``messages`` in order, and their trace ``notes``, as one frame."""
    frame = pb.PeerFrame()
    batch = frame.batch
    batch.SetInParent()  # an empty batch is still a batch
    add = batch.messages.add
    for message in messages:
        if type(message) is AppendEntries:  # This is faster than a match statement.
            fill_append_request(add().appendEntries, message)
        elif type(message) is AppendResponse:
            fill_append_response(add().appendResponse, message)
        elif type(message) is Propose:
            _fill_propose(add().propose, message)
        elif type(message) is ProposeResponse:
            _fill_propose_response(add().proposeResponse, message)
        elif type(message) is ReadIndex:
            _fill_read_index(add().readIndex, message)
        elif type(message) is ReadIndexResponse:
            _fill_read_index_response(add().readIndexResponse, message)
        else:
            _add_rare(batch, message)
    for note in notes:
        batch.traces.add(
            subject=pb.TraceNote.Subject.ValueType(note.subject),
            number=note.number,
            term=note.term,
            traceparent=note.context.traceparent,
        )
    return frame.SerializeToString()


class FrameEncoder:
    """A frame encoder that caches the last AppendEntries, and reuses frames without data.

    All links of a node share one, so an append that goes to every follower is encoded once. Only a
    frame of numbers can be reused: protobuf frees replaced strings together with their message.
    """

    def __init__(self, frame_bytes_max: int) -> None:
        self._frame_bytes_max = frame_bytes_max
        self._append: AppendEntries | None = None
        self._frame = b""
        self._heartbeat_frame = pb.PeerFrame()
        self._heartbeat = self._heartbeat_frame.batch.messages.add().appendEntries
        self._response_frame = pb.PeerFrame()
        self._response = self._response_frame.batch.messages.add().appendResponse
        self._read_frame = pb.PeerFrame()
        self._read = self._read_frame.batch.messages.add().readIndex
        self._read_response_frame = pb.PeerFrame()
        self._read_response = self._read_response_frame.batch.messages.add().readIndexResponse

    def encode(self, messages: Sequence[Message], notes: Sequence[TraceNote] = ()) -> bytes:
        """Encode Raft messages as one frame. Omit the trace ``notes`` if they do not fit."""
        if notes:
            frame = encode_batch(messages, notes)
            if len(frame) <= self._frame_bytes_max:
                return frame
        return self._encode_one(messages[0]) if len(messages) == 1 else encode_batch(messages)

    def _encode_one(self, message: Message) -> bytes:
        if type(message) is AppendEntries:
            if self._append is None or not _encode_identically(message, self._append):
                self._append, self._frame = message, self._encode_append(message)
            return self._frame
        if type(message) is AppendResponse and message.conflict is None:
            fill_append_response(self._response, message)
            return self._response_frame.SerializeToString()
        if type(message) is ReadIndex:
            _fill_read_index(self._read, message)
            return self._read_frame.SerializeToString()
        if type(message) is ReadIndexResponse and message.index is not None:
            _fill_read_index_response(self._read_response, message)
            return self._read_response_frame.SerializeToString()
        return encode_batch((message,))

    def _encode_append(self, message: AppendEntries) -> bytes:
        if message.entries:
            return encode_batch((message,))
        fill_append_request(self._heartbeat, message)
        return self._heartbeat_frame.SerializeToString()


def _encode_identically(one: AppendEntries, other: AppendEntries) -> bool:
    """Return whether two appends differ only in the recipient, which is not encoded."""
    return (
        one.prev == other.prev
        and one.commit == other.commit
        and one.durable == other.durable
        and one.round == other.round
        and one.is_notice == other.is_notice
        and one.term == other.term
        and one.sender == other.sender
        and one.entries == other.entries
    )


# --- Decoding -------------------------------------------------------------------------------------

_SUBJECTS = {subject.value: subject for subject in Subject}
_KINDS: Final = {kind.value: kind for kind in EntryKind}
_PROPOSED = {kind.value: kind for kind in (EntryKind.COMMANDS, EntryKind.MEMBERSHIP)}


def _term(number: int) -> Term:
    if number > NUMBER_MAX:
        malformed(f"term {number} is out of range")
    return Term(number)


def _position(term: int, index: int) -> EntryId:
    """Validate an entry id. Term and index are both 0 for the position before the first entry."""
    if (term == 0) != (index == 0):
        malformed(f"there is no entry {index} of term {term}")
    if term > NUMBER_MAX or index > NUMBER_MAX:
        malformed(f"the term {term} or the index {index} is out of range")
    return EntryId(Term(term), Index(index))


def _same_sender(named: str, sender: NodeId) -> None:
    if named != sender:
        malformed(f"a message of {named!r} on the stream of {sender}")


def _readable(what: str, decode: Callable[[bytes], object], data: bytes) -> None:
    """Raise MalformedMessage if ``decode`` rejects ``data`` received from a peer.

    Once in the log, undecodable data would stop every node.
    """
    try:
        decode(data)
    except ValueError as error:
        malformed(f"{what} cannot be read: {error}")


def _decode_entries(
    items: Iterable[pb.LogEntry], prev: EntryId, term_max: int
) -> tuple[Entry, ...]:
    """Decode the entries that follow ``prev``, and check that terms never decrease (§3.5)."""
    entries = []
    last_term = prev.term or 1
    for index, item in enumerate(items, prev.index + 1):
        term, kind = item.term, _KINDS.get(item.kind)
        if index > NUMBER_MAX:
            malformed(f"index {index} is out of range")
        if not last_term <= term <= term_max:
            malformed(f"entry {index} of term {term} after one of term {last_term}")
        if kind is None:
            malformed(f"entry {index} is of the unknown kind {item.kind}")
        if kind is EntryKind.MEMBERSHIP:
            _readable(f"entry {index}", decode_membership, item.command)
        last_term = term
        entries.append(Entry(Term(term), Index(index), kind, item.command))
    return tuple(entries)


def _decode_vote_request(wire: pb.RequestForVoteRequest, sender: NodeId, to: NodeId) -> RequestVote:
    _same_sender(wire.candidateId, sender)
    term, last = _term(wire.term), _position(wire.lastLogTerm, wire.lastLogIndex)
    return RequestVote(
        to=to,
        sender=sender,
        term=term,
        last=last,
        pre=wire.preVote,
        transfer=wire.transfer,
        is_new_voter=wire.newVoter,
    )


def _decode_vote_response(
    wire: pb.RequestForVoteResponse, sender: NodeId, to: NodeId
) -> VoteResponse:
    return VoteResponse(
        to=to, sender=sender, term=_term(wire.term), granted=wire.voteGranted, pre=wire.preVote
    )


def _decode_append_request(
    wire: pb.AppendEntriesRequest, sender: NodeId, to: NodeId
) -> AppendEntries:
    _same_sender(wire.leaderId, sender)
    prev = _position(wire.prevLogTerm, wire.prevLogIndex)
    term, items = _term(wire.term), wire.entries[:]
    return AppendEntries(
        to=to,
        sender=sender,
        term=term,
        prev=prev,
        entries=_decode_entries(items, prev, term) if items else (),
        commit=log_index(wire.leaderCommit),
        round=wire.round,
        is_notice=wire.isNotice,
        durable=log_index(wire.leaderDurable),
    )


def _decode_append_response(
    wire: pb.AppendEntriesResponse, sender: NodeId, to: NodeId
) -> AppendResponse:
    conflict = None
    if wire.HasField("conflictIndex"):
        conflict = EntryId(_term(wire.conflictTerm), log_index(wire.conflictIndex))
    return AppendResponse(
        to=to,
        sender=sender,
        term=_term(wire.term),
        success=wire.success,
        match=log_index(wire.matchIndex),
        rejected=log_index(wire.rejectedIndex),
        conflict=conflict,
        round=wire.round,
    )


def _decode_propose(wire: pb.Propose, sender: NodeId, to: NodeId) -> Propose:
    kind = _PROPOSED.get(wire.kind)
    if kind is None:
        malformed(f"entries of kind {wire.kind} cannot be proposed")
    if kind is EntryKind.MEMBERSHIP:
        _readable("a proposed change", decode_change, wire.data)
    return Propose(
        to=to,
        sender=sender,
        term=_term(wire.term),
        ticket=Ticket(wire.ticket),
        data=wire.data,
        kind=kind,
        wants_report=wire.wantsReport,
    )


def _decode_propose_response(
    wire: pb.ProposeResponse, sender: NodeId, to: NodeId
) -> ProposeResponse:
    entry = None
    if wire.HasField("entryIndex"):
        entry = EntryId(_term(wire.entryTerm), log_index(wire.entryIndex))
    term, ticket = _term(wire.term), Ticket(wire.ticket)
    why = wire.refusal and shown(wire.refusal, REASON_CHARACTERS_MAX)
    return ProposeResponse(
        to=to, sender=sender, term=term, ticket=ticket, entry=entry, rejection=why
    )


def _decode_read_index(wire: pb.ReadIndex, sender: NodeId, to: NodeId) -> ReadIndex:
    return ReadIndex(to=to, sender=sender, term=_term(wire.term), ticket=Ticket(wire.ticket))


def _decode_read_index_response(
    wire: pb.ReadIndexResponse, sender: NodeId, to: NodeId
) -> ReadIndexResponse:
    term, ticket = _term(wire.term), Ticket(wire.ticket)
    index = log_index(wire.index) if wire.HasField("index") else None
    return ReadIndexResponse(to=to, sender=sender, term=term, ticket=ticket, index=index)


def _snapshot(wire: pb.Snapshot) -> Snapshot:
    last = _position(wire.lastTerm, wire.lastIndex)
    if last == ORIGIN:
        malformed("a snapshot that covers no entries")
    if not 0 < wire.sizeBytes <= NUMBER_MAX:
        malformed(f"a snapshot of {wire.sizeBytes} bytes")
    roles = wire.membership
    if not roles.voters:
        malformed("a membership without voters")
    voters, outgoing, learners, to_promote = [
        tuple(map(member_id, ids))
        for ids in (roles.voters, roles.outgoing, roles.learners, roles.heirs)
    ]
    membership = Membership(voters, outgoing, learners, to_promote).with_moves(roles.moved)
    return Snapshot(last, membership, wire.sizeBytes, wire.checksum)


def _decode_install(wire: pb.InstallSnapshot, sender: NodeId, to: NodeId) -> InstallSnapshot:
    snapshot = _snapshot(wire.snapshot)
    if snapshot.last.term > wire.term:
        malformed(f"a snapshot up to term {snapshot.last.term} in term {wire.term}")
    start, end = wire.offset, wire.offset + len(wire.data)
    if end > snapshot.size_bytes:
        malformed(f"bytes {start} to {end} of a snapshot of {snapshot.size_bytes}")
    return InstallSnapshot(
        to=to, sender=sender, term=_term(wire.term), snapshot=snapshot, offset=start, data=wire.data
    )


def _decode_install_response(
    wire: pb.InstallSnapshotResponse, sender: NodeId, to: NodeId
) -> InstallSnapshotResponse:
    if wire.offset > NUMBER_MAX:
        malformed(f"{wire.offset} bytes of a snapshot")
    term, last = _term(wire.term), _position(wire.lastTerm, wire.lastIndex)
    return InstallSnapshotResponse(
        to=to, sender=sender, term=term, last=last, checksum=wire.checksum, offset=wire.offset
    )


def _decode_timeout_now(wire: pb.TimeoutNow, sender: NodeId, to: NodeId) -> TimeoutNow:
    return TimeoutNow(to=to, sender=sender, term=_term(wire.term))


def _decode_transfer(wire: pb.TransferLeadership, sender: NodeId, to: NodeId) -> TransferLeadership:
    target = member_id(wire.target) if wire.HasField("target") else None
    return TransferLeadership(to=to, sender=sender, term=_term(wire.term), target=target)


def _decode_state_hash(wire: pb.StateHash, sender: NodeId, to: NodeId) -> StateHash:
    return StateHash(
        to=to, sender=sender, term=_term(wire.term), index=log_index(wire.index), hash=wire.hash
    )


# Any: each decoder takes its own protobuf type, which a table cannot express.
_DECODERS: Final[dict[str, Callable[[Any, NodeId, NodeId], Message]]] = {
    "requestVote": _decode_vote_request,
    "voteResponse": _decode_vote_response,
    "appendEntries": _decode_append_request,
    "appendResponse": _decode_append_response,
    "propose": _decode_propose,
    "proposeResponse": _decode_propose_response,
    "readIndex": _decode_read_index,
    "readIndexResponse": _decode_read_index_response,
    "installSnapshot": _decode_install,
    "installSnapshotResponse": _decode_install_response,
    "timeoutNow": _decode_timeout_now,
    "transferLeadership": _decode_transfer,
    "stateHash": _decode_state_hash,
}

# Protobuf tags: PeerFrame.batch, Batch.messages, and the frequent kinds of PeerMessage.
_BATCH: Final = 0x12
_MESSAGES: Final = 0x0A
_FREQUENT: Final[dict[int, tuple[Any, Callable[[Any, NodeId, NodeId], Message]]]] = {
    0x1A: (pb.AppendEntriesRequest, _decode_append_request),
    0x22: (pb.AppendEntriesResponse, _decode_append_response),
    0x2A: (pb.Propose, _decode_propose),
    0x32: (pb.ProposeResponse, _decode_propose_response),
    0x3A: (pb.ReadIndex, _decode_read_index),
    0x42: (pb.ReadIndexResponse, _decode_read_index_response),
}


def _field(raw: bytes, at: int) -> tuple[int, int, int]:
    """Return the tag at offset ``at``, and the start and end of the content that it introduces.

    All three are 0 unless a length of one or two bytes and that much content follow.
    """
    if at + 2 >= len(raw):
        return 0, 0, 0
    size, start = raw[at + 1], at + 2
    if size >= 0x80:
        size, start = size - 0x80 + (raw[start] << 7), start + 1
    end = start + size
    return (raw[at], start, end) if size < 0x4000 and end <= len(raw) else (0, 0, 0)


def _decode_frequent(raw: bytes, sender: NodeId, to: NodeId) -> list[Message] | None:
    """Decode a small batch of the messages of writes and reads, or return None for any other frame.

    Protobuf creates an object for each level around a message, which costs more than its fields.
    This skips those levels.
    """
    tag, at, end = _field(raw, 0)
    if tag != _BATCH or end != len(raw):
        return None
    messages: list[Message] = []
    while at < len(raw):
        tag, start, at = _field(raw, at)
        kind, start, end = _field(raw, start)
        if tag != _MESSAGES or end != at or kind not in _FREQUENT:
            return None
        wire_type, decode = _FREQUENT[kind]
        messages.append(decode(parse(wire_type, raw[start:end]), sender, to))
    return messages


def _decode_notes(notes: Iterable[pb.TraceNote]) -> Iterator[TraceNote]:
    """Yield the valid trace notes. Invalid ones are skipped: tracing must not break a stream."""
    for note in notes:
        subject, context = _SUBJECTS.get(note.subject), parse_traceparent(note.traceparent)
        is_plausible = max(note.number, note.term) <= NUMBER_MAX
        if subject is not None and context is not None and is_plausible:
            yield TraceNote(subject, note.number, note.term, context)


def decode_batch(
    raw: bytes, sender: NodeId, to: NodeId, traces: FrameTraces | None = None
) -> list[Message]:
    """Decode the messages of one frame in order, and pass its trace notes to ``traces``.

    Raises MalformedMessage.
    """
    frequent = _decode_frequent(raw, sender, to)
    if frequent is not None:
        return frequent
    frame = parse(pb.PeerFrame, raw)
    batch = frame.batch
    if traces is not None and batch.traces:
        traces.incoming(sender, tuple(_decode_notes(batch.traces)))
    messages: list[Message] = []
    for wire in batch.messages[:]:
        kind = wire.WhichOneof("kind")
        if kind is None:
            malformed("a message of unknown kind")
        messages.append(_DECODERS[kind](getattr(wire, kind), sender, to))
    for note in batch.statusNotes[:]:
        found = StatusNote(to=to, sender=sender, term=_term(note.term), report=note.report)
        messages.append(found)
    if not messages and not frame.HasField("batch"):
        malformed("a frame after the first must be a batch")
    return messages


def decode_vote_request(raw: bytes, to: NodeId) -> RequestVote:
    """Decode a unary vote request, which names its own sender. Raises MalformedMessage."""
    wire = parse(pb.RequestForVoteRequest, raw)
    return _decode_vote_request(wire, NodeId(wire.candidateId), to)


def decode_append_request(raw: bytes, to: NodeId) -> AppendEntries:
    """Decode a unary append request, which names its own sender. Raises MalformedMessage."""
    wire = parse(pb.AppendEntriesRequest, raw)
    return _decode_append_request(wire, NodeId(wire.leaderId), to)


# --- Send queue -----------------------------------------------------------------------------------


class Outbox:
    """The send queue for one peer, bounded in messages and in bytes.

    It is closed while the peer is disconnected: Raft retransmits what matters, and messages from
    before an outage would only delay newer ones. Create it inside the event loop.

    Snapshot chunks are large and not urgent. They go into frames of their own, which alternate with
    other frames, and only the newest chunk is kept.
    """

    def __init__(self, *, messages_max: int, bytes_max: int, message_bytes_max: int) -> None:
        self._messages_max = messages_max
        self._bytes_max = bytes_max
        self._message_bytes_max = message_bytes_max
        self._waiting: deque[tuple[Message, int]] = deque()
        self._bytes = 0
        self._snapshot: InstallSnapshot | None = None
        self._is_snapshot_next = False
        self.is_open = False
        self._loop = asyncio.get_running_loop()
        self._idle: Future[None] | None = None  # completed to wake the consumer

    def __len__(self) -> int:
        return len(self._waiting) + (self._snapshot is not None)

    def open(self) -> None:
        self.is_open = True

    def close(self) -> int:
        """Discard the queue and reject further messages. Return the number discarded."""
        dropped = len(self)
        self.is_open = False
        self._waiting.clear()
        self._snapshot = None
        self._bytes = 0
        return dropped

    def offer(self, message: Message) -> DropReason | None:
        """Queue ``message`` or return why it was dropped. A full queue drops the new message."""
        if not self.is_open:
            return DropReason.DISCONNECTED
        size = message_bytes(message)
        if size > self._message_bytes_max:
            return DropReason.TOO_LARGE
        if isinstance(message, InstallSnapshot):
            replaced, self._snapshot = self._snapshot, message
            return None if replaced is None else DropReason.QUEUE_FULL
        if len(self._waiting) >= self._messages_max or self._bytes + size > self._bytes_max:
            return DropReason.QUEUE_FULL
        self._waiting.append((message, size))
        self._bytes += size
        return None

    def take(self, bytes_max: int) -> list[Message]:
        """Remove and return the oldest messages, up to ``bytes_max`` but at least one if any."""
        snapshot = self._snapshot
        if snapshot is not None and (self._is_snapshot_next or not self._waiting):
            self._snapshot, self._is_snapshot_next = None, False
            return [snapshot]
        self._is_snapshot_next = snapshot is not None
        taken: list[Message] = []
        room = bytes_max
        waiting = self._waiting
        while waiting and (not taken or waiting[0][1] <= room):
            message, size = waiting.popleft()
            taken.append(message)
            room -= size
            self._bytes -= size
        return taken

    async def wait(self) -> None:
        """Wait until ``wake`` is called. Return at once if messages are queued."""
        if not self._waiting and self._snapshot is None:
            self._idle = self._loop.create_future()
            await self._idle

    def wake(self) -> None:
        """Wake the consumer from ``wait``."""
        if self._idle is not None and not self._idle.done():
            self._idle.set_result(None)
