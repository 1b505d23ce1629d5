"""HPACK (RFC 7541): invalid header blocks, and the blocks that kvorum sends."""

import hpack as other
import pytest

from kvorum.net.http2 import hpack, server_calls
from kvorum.net.http2.calls import Status
from kvorum.net.http2.client_calls import _request_headers
from kvorum.net.http2.frames import ConnectionFailed, ErrorCode

BROKEN = {
    "field 0": (b"\x80", ErrorCode.COMPRESSION_ERROR),
    "a field behind the table": (b"\xbe", ErrorCode.COMPRESSION_ERROR),
    "a name behind the table": (b"\x7f\x10\x01a", ErrorCode.COMPRESSION_ERROR),
    "half a number": (b"\xff", ErrorCode.COMPRESSION_ERROR),
    "a number that does not end": (b"\xff" + b"\x80" * 9, ErrorCode.COMPRESSION_ERROR),
    "half a text": (b"\x00\x01x\x05abcd", ErrorCode.COMPRESSION_ERROR),
    "half a Huffman code": (b"\x00\x01x\x81\x00", ErrorCode.COMPRESSION_ERROR),
    "a table above the offered size": (b"\x3f\xe2\x1f", ErrorCode.COMPRESSION_ERROR),
    "a size of the table behind a field": (b"\x82\x20", ErrorCode.COMPRESSION_ERROR),
    "a name in capitals": (b"\x00\x01X\x01a", ErrorCode.PROTOCOL_ERROR),
    "an empty name": (b"\x00\x00\x01a", ErrorCode.PROTOCOL_ERROR),
    "a value of two lines": (b"\x00\x01x\x03a\r\n", ErrorCode.PROTOCOL_ERROR),
}


@pytest.mark.parametrize(("block", "code"), BROKEN.values(), ids=BROKEN)
def test_an_invalid_header_block_fails_the_connection(block: bytes, code: ErrorCode) -> None:
    with pytest.raises(ConnectionFailed) as failed:
        hpack.Decoder(list).read(block)
    assert failed.value.code is code


def test_the_largest_table_is_the_offered_one() -> None:
    decoder = hpack.Decoder(list)
    assert decoder.read(b"\x3f\xe1\x1f\x40\x01x\x01a") == [("x", "a")]
    assert decoder.read(b"\xbe") == [("x", "a")]
    assert decoder.read(b"\x20\x3f\xe1\x1f") == [], "emptied by a size of 0 in between"
    with pytest.raises(ConnectionFailed):
        decoder.read(b"\xbe")


def test_long_texts_are_sent_whole() -> None:
    fields = [("x" * 200, "a" * 20_000), ("cookie", "b" * 127)]
    assert hpack.Decoder(list).read(hpack.encode(fields)) == fields


@pytest.mark.parametrize(
    "block",
    [
        server_calls.OPENING,
        server_calls.SUCCESS,
        server_calls.error_trailers(Status.NOT_FOUND, "no such key", opened=False),
        server_calls.http_error(405),
        _request_headers("http", "there:1", "/test/echo", ()),
    ],
)
def test_first_blocks_decode_without_a_dynamic_table(block: bytes) -> None:
    """A peer without a dynamic table requires a table size update first."""
    decoder = other.Decoder()
    decoder.max_allowed_table_size = 0
    assert decoder.decode(block)


def test_an_unchanged_table_size_keeps_the_block_cache() -> None:
    decoder = hpack.Decoder(list)
    block = hpack.NO_TABLE + hpack.encode([("x", "a")])
    decoder.read(block)  # the table becomes smaller
    assert decoder.read(block) is decoder.read(block)
