"""Messages survive a round trip through a stream that is split at arbitrary points."""

from hypothesis import given
from hypothesis import strategies as st

from kvorum.net.http2.stream import MessageReader
from tests.support.net.http2_wire import framed


@given(
    st.lists(st.one_of(st.binary(max_size=20), st.integers(0, 30_000).map(bytes)), max_size=5),
    st.lists(st.one_of(st.integers(1, 9), st.integers(1, 20_000)), min_size=1),
)
def test_messages_in_any_pieces(messages: list[bytes], sizes: list[int]) -> None:
    sent = b"".join(map(framed, messages))
    reader = MessageReader("", 30_000, lambda _: None)
    found = []
    at = number = 0
    while at < len(sent):
        piece = sent[at : at + sizes[number % len(sizes)]]
        at, number = at + len(piece), number + 1
        found += reader.feed(piece)
        whole = b"".join(map(framed, found))
        assert len(reader) == at - len(whole)
    assert found == messages
    assert all(type(message) is bytes for message in found)
