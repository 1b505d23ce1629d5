"""The client's parser of server-sent events, compared with httpx-sse."""

from itertools import pairwise

import httpx
from httpx_sse import EventSource
from hypothesis import given
from hypothesis import strategies as st

from kvorum.client.wire.events import EventParser

TEXT = st.text('a :{"é\u2028\x85\U0001f600', max_size=6)
LINE = st.one_of(
    st.just(""),
    st.builds("{}{}".format, st.sampled_from(["data:", "data: ", "id: ", ": ", "other: "]), TEXT),
    st.sampled_from(["event: change", "event:bookmark", "retry: 1000"]),
)
BODY = st.lists(st.builds(str.__add__, LINE, st.sampled_from(["\n", "\r\n"])), max_size=12).map(
    lambda lines: "".join(lines).encode()
)
CUTS = st.lists(st.integers(0, 200), max_size=8)


def parsed(body: bytes, cuts: list[int]) -> list[tuple[str, str]]:
    parser = EventParser()
    edges = sorted({0, len(body), *(cut % (len(body) + 1) for cut in cuts)})
    for start, end in pairwise(edges):
        parser.take(body[start:end])
    return list(parser.events)


@given(BODY, CUTS)
def test_the_events_are_the_same_however_the_body_is_split(body: bytes, cuts: list[int]) -> None:
    response = httpx.Response(200, headers={"content-type": "text/event-stream"}, content=body)
    expected = [(event.event, event.data) for event in EventSource(response).iter_sse()]
    # Unlike the standard, the library also returns events that have no data field.
    assert [each for each in parsed(body, cuts) if each[1]] == [
        each for each in expected if each[1]
    ]


@given(BODY, st.integers(0, 200))
def test_a_body_that_is_cut_off_gives_no_partial_event(body: bytes, size: int) -> None:
    events = parsed(body[:size], [])
    assert events == parsed(body, [])[: len(events)]
