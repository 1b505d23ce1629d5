"""HPACK encoding and decoding interoperate with a reference library."""

import hpack as other
import pytest
from hpack.huffman import HuffmanEncoder
from hpack.huffman_constants import REQUEST_CODES, REQUEST_CODES_LENGTH
from hypothesis import given
from hypothesis import strategies as st

from kvorum.net.http2 import hpack
from kvorum.net.http2.frames import ConnectionFailed

NAMES = st.one_of(
    st.sampled_from([":path", ":method", ":status", "te", "grpc-timeout", "content-type", "x"]),
    st.text("abcdefghijklmnopqrstuvwxyz0123456789-_.", min_size=1, max_size=40),
)
VALUES = st.one_of(
    st.sampled_from(["", "POST", "GET", "200", "/", "trailers"]),
    st.text(st.characters(max_codepoint=255, exclude_characters="\0\r\n"), max_size=300),
)
BLOCKS = st.lists(st.lists(st.tuples(NAMES, VALUES), max_size=10), min_size=1, max_size=8)
HUFFMAN = HuffmanEncoder(REQUEST_CODES, REQUEST_CODES_LENGTH)


def _read_by_other(decoder: other.Decoder, block: bytes) -> list[hpack.Field]:
    return [
        (bytes(name).decode("latin-1"), bytes(value).decode("latin-1"))
        for name, value in decoder.decode(block, raw=True)
    ]


@given(BLOCKS, st.lists(st.sampled_from([0, 40, 100, 300, 4096]), max_size=8), st.booleans())
def test_blocks_of_another_encoder(
    blocks: list[list[hpack.Field]], table_bytes: list[int], packed: bool
) -> None:
    """Each block is sent twice on one connection, while the table size changes."""
    encoder = other.Encoder()
    decoder = hpack.Decoder(list)
    for number, fields in enumerate(blocks):
        if number < len(table_bytes):
            encoder.header_table_size = table_bytes[number]
        data = [(name.encode("latin-1"), value.encode("latin-1")) for name, value in fields]
        for _ in range(2):
            assert decoder.read(encoder.encode(data, huffman=packed)) == fields


@given(BLOCKS)
def test_blocks_of_ours(blocks: list[list[hpack.Field]]) -> None:
    decoder = other.Decoder()
    for fields in blocks:
        assert _read_by_other(decoder, hpack.encode(fields)) == fields


@given(st.lists(st.binary(max_size=60), min_size=1, max_size=4))
def test_any_bytes_are_refused_or_mean_the_same(blocks: list[bytes]) -> None:
    ours, theirs = hpack.Decoder(list), other.Decoder()
    for block in blocks:
        try:
            fields = ours.read(block)
        except ConnectionFailed:
            return
        assert _read_by_other(theirs, block) == fields


@given(st.binary(max_size=400))
def test_huffman_texts(text: bytes) -> None:
    assert hpack.huffman_decode(HUFFMAN.encode(text)) == text.decode("latin-1")


@given(st.binary(max_size=8))
def test_any_bytes_as_huffman_texts(data: bytes) -> None:
    """The code is canonical, so whatever decodes must encode to the same bytes."""
    try:
        text = hpack.huffman_decode(data)
    except ValueError:
        return
    assert HUFFMAN.encode(text.encode("latin-1")) == data


@pytest.mark.parametrize("data", [b"\xff\xff\xff\xff", b"\xff", b"\x00"], ids=["end", "8", "zeros"])
def test_codes_that_must_not_be_there(data: bytes) -> None:
    with pytest.raises(ValueError, match="Huffman"):
        hpack.huffman_decode(data)
