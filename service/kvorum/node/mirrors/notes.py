"""The messages about mirrors that members exchange, as the contents of a ``StatusNote``.

Any of them can be lost. Their senders repeat them, or give up after a time limit.
"""

import logging
from collections.abc import Callable
from enum import IntEnum
from typing import Any, Final

import msgspec
from msgspec import Struct

from kvorum.node.consensus.context import NodeContext
from kvorum.raft.messages import StatusNote
from kvorum.raft.types import NodeId
from kvorum.schemas.checks import Answer, Edit, StepResult
from kvorum.schemas.instances import Instance, InstanceState, RejectedKey, Report
from kvorum.schemas.verdicts import Remark

NOTE_START: Final = b"mirrors:"
"""Distinguishes these messages from the other contents of a ``StatusNote``."""
_WITHOUT_INSTANCES: Final = "0.17."

_log = logging.getLogger("kvorum.node")


class Pace(IntEnum):
    """How soon an instance is expected to answer: within ``CHECK_S``, later, or not at all."""

    QUICK = 0
    SLOW = 1
    SILENT = 2


class Holdings(Struct, frozen=True):
    """What one node holds.

    ``prefixes`` are those of all its instances. ``records`` has the pace of the quickest checking
    instance of each. ``watched`` are the records that its watches name, which mirrors of 0.17.0
    also do.
    """

    prefixes: frozenset[str] = frozenset()
    records: dict[str, Pace] = {}
    watched: frozenset[str] = frozenset()


class _Note(Struct, frozen=True, tag=True):
    pass


class Announcement(_Note, frozen=True):
    """Says that the sender still holds what it has announced as ``version``, or ``holdings``."""

    version: tuple[int, int]
    holdings: Holdings | None = None


class Acknowledged(_Note, frozen=True):
    """Says that the sender has received the holdings of ``version``."""

    version: tuple[int, int]


class AnnounceAgain(_Note, frozen=True):
    """Requests the holdings, because their announcement was missed."""


class Left(_Note, frozen=True):
    """Says that the sender's last instance of a record has stopped, so it will not return."""

    record: str


class Ask(_Note, frozen=True):
    """Asks a holder to have ``steps`` checked, once it has applied the log up to ``index``."""

    id: int
    record: str
    index: int
    steps: list[list[Edit]]
    timeout_s: float


class Started(_Note, frozen=True):
    """Says that an instance is busy with a slow check. It is repeated while that is true."""

    id: int


class Answered(_Note, frozen=True):
    """The response to an ``Ask``. Without results, this holder has no instance that can answer."""

    id: int
    results: list[StepResult] = []
    host: str = ""


class ForwardedAnswer(_Note, frozen=True):
    """An instance's answer that has reached another node than its holder."""

    answer: Answer


class ForwardedReport(_Note, frozen=True):
    report: Report


class Replaced(_Note, frozen=True):
    """Says that the instance with this ticket has opened a new stream."""

    ticket: str


class Collect(_Note, frozen=True):
    """Requests the instances of some prefixes, and their state at ``revision`` (0: the newest)."""

    id: int
    prefixes: list[str]
    revision: int
    is_brief: bool


class HeldGroup(Struct):
    """One holder's part of a group. A plain group has a ``user``, and may lack a ``record``.

    ``idle_s`` is the time since the change was made or an instance has finished it, whichever is
    later.
    """

    prefix: str
    record: str
    checks: bool
    user: str
    idle_s: float
    counts: dict[InstanceState, int] = {}
    instances: list[Instance] = []
    problems: list[RejectedKey] = []
    warnings: list[Remark] = []


class Collected(_Note, frozen=True):
    id: int
    groups: list[HeldGroup]


type Note = (
    Announcement
    | Acknowledged
    | AnnounceAgain
    | Left
    | Ask
    | Started
    | Answered
    | ForwardedAnswer
    | ForwardedReport
    | Replaced
    | Collect
    | Collected
)

_encode: Final = msgspec.msgpack.Encoder(order="deterministic").encode
_decode: Final = msgspec.msgpack.Decoder(Note).decode


class Exchange:
    """Sends notes to members, including this one, and passes each note to its type's handler."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self.node = context.raft.node
        self._handlers: dict[type, Callable[[NodeId, Any], None]] = {}

    def handle[N: Note](self, kind: type[N], handler: Callable[[NodeId, N], None]) -> None:
        """Call ``handler`` with the sender of each note of this type, and the note."""
        self._handlers[kind] = handler

    def peers(self) -> tuple[NodeId, ...]:
        """Return the other members that can have instances. One that has never started has none."""
        context = self._context
        absent = {voter for voter in context.late_voters() if not context.peers.level_max_of(voter)}
        peers = context.raft.membership.peers_of(self.node)
        return tuple(peer for peer in peers if peer not in absent)

    def is_old(self, member: NodeId) -> bool:
        """Return whether a peer runs a release that knows no instances."""
        return self._context.peers.release_of(member).startswith(_WITHOUT_INSTANCES)

    def reaches(self, member: NodeId) -> bool:
        """Return whether a note to this member can arrive."""
        if member == self.node:
            return True
        return self._context.peers.level_max_of(member) > 0 and not self.is_old(member)

    def send(self, to: NodeId, note: Note) -> None:
        """Send a note if its recipient is reachable. This node's own handler runs at once."""
        if to == self.node:
            self._handlers[type(note)](to, note)
        elif self.reaches(to):
            report, term = NOTE_START + _encode(note), self._context.raft.term
            message = StatusNote(to=to, sender=self.node, term=term, report=report)
            self._context.peers.send((message,))

    def on_status_note(self, message: StatusNote) -> None:
        try:
            note = _decode(memoryview(message.report)[len(NOTE_START) :])
        except msgspec.DecodeError as error:  # A later release may have other notes.
            _log.debug("cannot read a peer's note", extra={"peer": message.sender, "why": error})
            return
        self._handlers[type(note)](message.sender, note)
