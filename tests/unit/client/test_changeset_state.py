"""What the client concludes from the responses of nodes that record no changesets."""

import msgspec
import pytest

from kvorum.client.errors import InvalidRequest
from kvorum.client.request import Call, Response
from kvorum.client.wire.changeset_state import ChangesetState

WRITE = Call("write", "POST", "/", lambda _: None, request_id="id")


def respond(state: ChangesetState, changeset: int = 0, **body: object) -> None:
    headers = {"kvorum-changeset": str(changeset)} if changeset else {}
    state.labelled(WRITE).read(Response(200, headers, msgspec.json.encode(body)))


@pytest.mark.parametrize(
    ("body", "has_changed"),
    [
        ({}, True),
        ({"changed": 2}, True),
        ({"changed": 0}, False),
        ({"deleted": 1}, True),
        ({"deleted": 0}, False),
        ({"succeeded": False, "results": [{"put": {}}]}, True),
        ({"succeeded": True, "results": [{"delete": {"deleted": 1}}]}, True),
        ({"succeeded": True, "results": [{"get": {}}, {"delete": {"deleted": 0}}]}, False),
    ],
)
def test_an_unrecorded_write_is_a_changeset_of_its_own(
    body: dict[str, object], has_changed: bool
) -> None:
    state = ChangesetState("deploy", 0)
    respond(state, revision=7, **body)
    assert (state.number, state.has_message) == ((7, False) if has_changed else (0, True))
    assert state.is_whole
    respond(state, revision=8, **body)
    assert state.is_whole is not has_changed


def test_a_changeset_is_whole_if_its_unrecorded_start_is_continued() -> None:
    state = ChangesetState("", 0)
    respond(state, revision=7)
    respond(state, 7, revision=9)
    assert (state.number, state.is_whole, state.has_message) == (7, True, True)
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
