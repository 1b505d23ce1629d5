"""What the client concludes from the responses to the writes of a changeset."""

import msgspec
import pytest

from kvorum.client.errors import InvalidRequest
from kvorum.client.request import Call, Response
from kvorum.client.wire.changeset_state import ChangesetState

WRITE = Call("write", "POST", "/", lambda _: None, request_id="id")


def respond(state: ChangesetState, changeset: int = 0, **body: object) -> None:
    headers = {"kvorum-changeset": str(changeset)} if changeset else {}
    state.labelled(WRITE).read(Response(200, headers, msgspec.json.encode(body)))


def test_a_write_that_changes_nothing_starts_no_changeset() -> None:
    state = ChangesetState("deploy", 0)
    respond(state, revision=7, deleted=0)
    assert (state.number, state.is_whole, state.is_recorded) == (0, True, False)


def test_a_changeset_is_whole_until_a_write_is_recorded_in_another() -> None:
    state = ChangesetState("", 0)
    respond(state, 7, revision=7)
    respond(state, 7, revision=9)
    assert (state.number, state.is_whole, state.is_recorded) == (7, True, True)
    respond(state, 12, revision=12)
    assert (state.number, state.is_whole) == (7, False)


def test_a_possible_first_write_counts_against_the_changeset_until_it_is_confirmed() -> None:
    state = ChangesetState("", 0)
    state.note_unknown_outcome(WRITE)
    assert not state.is_whole
    respond(state, 7, revision=7)
    state.note_unknown_outcome(WRITE)  # A later write can only join it.
    assert state.is_whole


@pytest.mark.parametrize(("message", "number"), [("x" * 257, 0), ("\ud800", 0), (1, 0), ("", -1)])
def test_a_bad_message_or_number_is_rejected_before_any_write(message: str, number: int) -> None:
    with pytest.raises(InvalidRequest):
        ChangesetState(message, number)
