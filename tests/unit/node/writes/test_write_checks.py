"""Limits of writes: what passes reaches every member."""

import pytest

from kvorum.errors import TooLarge
from kvorum.mvcc.commands import UNSTAMPED, encode_batch
from kvorum.node.options import COMMAND_BYTES_MAX
from kvorum.node.writes import WriteChecks
from kvorum.raft.messages import AppendEntries
from kvorum.raft.types import Index, Term
from kvorum.transport.codec import message_bytes
from kvorum.transport.options import TransportOptions
from tests.unit.node.fakes import OTHER, SELF, eid, entry, options

CHECKS = WriteChecks(options(pending_bytes_max=1 << 30))


def test_a_command_that_no_message_could_carry_is_refused() -> None:
    """A transaction grows by the values that it copies, and its entry would block all others."""
    with pytest.raises(TooLarge, match=str(COMMAND_BYTES_MAX)):
        CHECKS.check_command_size(bytes(COMMAND_BYTES_MAX + 1))


def test_the_largest_one_fits_into_a_message() -> None:
    largest = bytes(COMMAND_BYTES_MAX)
    CHECKS.check_command_size(largest)
    message = AppendEntries(
        to=OTHER,
        sender=SELF,
        term=Term(1),
        prev=eid(1, 1),
        entries=(entry(1, 2, encode_batch([largest], UNSTAMPED)),),
        commit=Index(1),
        round=1,
    )
    limit = TransportOptions.__struct_defaults__
    assert message_bytes(message) <= COMMAND_BYTES_MAX + (1 << 20)
    assert COMMAND_BYTES_MAX + (1 << 20) in limit
