"""The client's HTTP response parser, however the network splits, cuts or damages a response."""

from dataclasses import dataclass
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.client.wire.http import ResponseReader

NAMES = st.sampled_from(["X-One", "x-two", "Kvorum-Revision", "ETag"])
VALUES = st.text('ab1 ,;:"é', max_size=8).map(str.strip)
CUTS = st.lists(st.integers(0, 400), max_size=8)
INTERIM = b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n"


@dataclass
class Sent:
    """A response, and what a correct parser finds in it."""

    wire: bytes
    status: int
    headers: dict[str, str]
    body: bytes
    is_framed: bool
    """Whether it shows its own end. Otherwise the end of the connection does."""
    is_reusable: bool


@st.composite
def responses(draw: st.DrawFn) -> Sent:
    status = draw(st.sampled_from([200, 201, 404, 409]))
    chunks = draw(st.lists(st.binary(min_size=1, max_size=20), max_size=4))
    fields = draw(st.lists(st.tuples(NAMES, VALUES), max_size=4))
    framing, closes = draw(st.sampled_from(["length", "chunked", "none"])), draw(st.booleans())
    body = payload = b"".join(chunks)
    if framing == "length":
        fields.append(("Content-Length", str(len(body))))
    elif framing == "chunked":
        fields.append(("Transfer-Encoding", "chunked"))
        payload = b"".join(b"%x\r\n%b\r\n" % (len(chunk), chunk) for chunk in [*chunks, b""])
    if closes:
        fields.append(("Connection", "close"))
    head = f"HTTP/1.1 {status} Reason\r\n" + "".join(f"{k}: {v}\r\n" for k, v in fields) + "\r\n"
    wire = INTERIM * draw(st.integers(0, 2)) + head.encode("latin-1") + payload
    headers = {name.lower(): value for name, value in fields}
    is_framed = framing != "none"
    return Sent(wire, status, headers, body, is_framed, is_framed and not closes)


def fed(wire: bytes, cuts: list[int]) -> ResponseReader:
    reader = ResponseReader()
    edges = sorted({0, len(wire), *(cut % (len(wire) + 1) for cut in cuts)})
    for start, end in pairwise(edges):
        reader.take(wire[start:end])
    return reader


def check_response(reader: ResponseReader, sent: Sent) -> None:
    response = reader.response("")
    assert reader.is_complete
    assert (response.status, response.headers, response.body) == (
        sent.status,
        sent.headers,
        sent.body,
    )


@given(responses(), CUTS)
def test_a_response_is_the_same_however_it_is_split(sent: Sent, cuts: list[int]) -> None:
    reader = fed(sent.wire, cuts)
    assert reader.is_complete == sent.is_framed
    if not sent.is_framed:
        reader.end()
    check_response(reader, sent)
    assert reader.is_reusable == sent.is_reusable


@given(responses().filter(lambda sent: sent.is_framed), CUTS)
def test_no_part_of_a_response_counts_as_complete(sent: Sent, cuts: list[int]) -> None:
    for size in range(len(sent.wire)):
        reader = fed(sent.wire[:size], cuts)
        assert not reader.is_complete
        with pytest.raises(ConnectionError):
            reader.end()


@given(
    responses().filter(lambda sent: sent.is_framed),
    responses().map(lambda sent: sent.wire)
    | st.binary(min_size=1).filter(lambda rest: rest.strip(b"\r\n")),
    CUTS,
)
def test_trailing_data_changes_nothing_but_ends_the_connection(
    sent: Sent, rest: bytes, cuts: list[int]
) -> None:
    reader = fed(sent.wire + rest, cuts)
    check_response(reader, sent)
    assert not reader.is_reusable


@given(responses(), st.integers(0, 400), st.integers(0, 3), st.binary(max_size=4), CUTS)
def test_damage_gives_a_connection_error_or_a_final_response(
    sent: Sent, place: int, removed: int, added: bytes, cuts: list[int]
) -> None:
    at = place % len(sent.wire)
    try:
        reader = fed(sent.wire[:at] + added + sent.wire[at + removed :], cuts)
        if not reader.is_complete:
            reader.end()
    except ConnectionError:
        return
    assert reader.response("").status >= 200
