"""HPACK header compression. Section numbers refer to RFC 7541.

Clients send the same few fields with every request, mostly as one-byte table references. The
decoder therefore caches the parsed result of each block until the dynamic table changes, and
validates a field only when it arrives as a literal. The encoder uses no dynamic table, because the
blocks that it sends are constant or nearly so.
"""

import re
from collections import deque
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import Final

from kvorum.net.http2.calls import HEADER_LIST_BYTES
from kvorum.net.http2.frames import ConnectionFailed, ErrorCode, StreamFailed

# --- Huffman decoding (§5.2, appendix B) ----------------------------------------------------------

_SYMBOLS: Final = {
    5: b"012aceiost",
    6: b" %-./3456789=A_bdfghlmnpru",
    7: b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz",
    8: b"&*,;XZ",
    10: b'!"()?',
    11: b"'+|",
    12: b"#>",
    13: b"\0$@[]~",
    14: b"^}",
    15: b"<`{",
    19: b"\\\xc3\xd0",
    20: bytes((128, 130, 131, 162, 184, 194, 224, 226)),
    21: bytes((153, 161, 167, 172, 176, 177, 179, 209, 216, 217, 227, 229, 230)),
    22: bytes((129, 132, 133, 134, 136, 146, 154, 156, 160, 163, 164, 169, 170, 173))
    + bytes((178, 181, 185, 186, 187, 189, 190, 196, 198, 228, 232, 233)),
    23: bytes((1, 135, 137, 138, 139, 140, 141, 143, 147, 149, 150, 151, 152, 155, 157))
    + bytes((158, 165, 166, 168, 174, 175, 180, 182, 183, 188, 191, 197, 231, 239)),
    24: bytes((9, 142, 144, 145, 148, 159, 171, 206, 215, 225, 236, 237)),
    25: bytes((199, 207, 234, 235)),
    26: bytes((192, 193, 200, 201, 202, 205, 210, 213, 218, 219, 238, 240, 242, 243, 255)),
    27: bytes((203, 204, 211, 212, 214, 221, 222, 223, 241, 244, 245, 246, 247, 248, 250))
    + bytes((251, 252, 253, 254)),
    28: bytes((2, 3, 4, 5, 6, 7, 8, 11, 12, 14, 15, 16, 17, 18, 19, 20, 21, 23, 24, 25, 26))
    + bytes((27, 28, 29, 30, 31, 127, 220, 249)),
    30: bytes((10, 13, 22)),
}
"""The symbols by code length in bits. The code is canonical: it counts up from 0 in this order."""
HUFFMAN_CACHE_MAX: Final = 1024
"""The number of decoded strings to cache, each encoded in at most ``HUFFMAN_CACHE_ITEM_BYTES``."""
HUFFMAN_CACHE_ITEM_BYTES: Final = 256


type _Transition = tuple[int, str]
"""The state that four bits of input lead to, and the symbol that they complete, if any."""


def _codes() -> dict[tuple[int, int], str]:
    """Return the Huffman symbols, keyed by code length and code."""
    codes = {}
    code = length = 0
    for next_length, symbols in _SYMBOLS.items():
        code <<= next_length - length
        length = next_length
        for symbol in symbols:
            codes[length, code] = chr(symbol)
            code += 1
    return codes


def _build_transitions(
    codes: dict[tuple[int, int], str],
) -> tuple[list[_Transition | None], frozenset[int]]:
    """Build a state machine that decodes four bits at a time.

    Return the transitions, indexed by ``state * 16 + bits``, and the states in which a string may
    end. No code is shorter than five bits, so a transition completes at most one symbol. A
    transition is None where it would complete the EOS code, which must not appear.
    """
    prefixes = {(length - cut, code >> cut) for length, code in codes for cut in range(1, length)}
    prefixes |= {(length, (1 << length) - 1) for length in range(30)}  # prefixes of the EOS code
    states = {prefix: state for state, prefix in enumerate(sorted(prefixes))}
    steps: list[_Transition | None] = []
    for prefix in states:
        for four_bits in range(16):
            length, code = prefix
            symbol = ""
            for shift in (3, 2, 1, 0):
                length, code = length + 1, code << 1 | (four_bits >> shift & 1)
                if (length, code) in codes:
                    symbol = codes[length, code]
                    length = code = 0
            here = states.get((length, code))
            steps.append(None if here is None else (here * 16, symbol))
    padding = frozenset(states[length, (1 << length) - 1] * 16 for length in range(8))
    return steps, padding


_TRANSITIONS, _FINAL_STATES = _build_transitions(_codes())


def huffman_decode(data: bytes) -> str:
    """Decode a Huffman-coded string as Latin-1.

    Raises ``ValueError`` if it contains the EOS code or has invalid padding.
    """
    if len(data) <= HUFFMAN_CACHE_ITEM_BYTES:
        return _cached_huffman_decode(data)
    return _huffman_decode(data)


def _huffman_decode(data: bytes) -> str:
    symbols = []
    state = 0
    for byte in data:
        for four_bits in (byte >> 4, byte & 15):
            step = _TRANSITIONS[state + four_bits]
            if step is None:
                raise ValueError("invalid Huffman code")
            state, symbol = step
            if symbol:
                symbols.append(symbol)
    if state not in _FINAL_STATES:
        raise ValueError("invalid Huffman padding")
    return "".join(symbols)


_cached_huffman_decode = lru_cache(HUFFMAN_CACHE_MAX)(_huffman_decode)


# --- Header blocks --------------------------------------------------------------------------------

type Field = tuple[str, str]

TABLE_BYTES: Final = 4096
"""The largest dynamic table, measured as in §4.1. This is the protocol's default."""
BLOCK_CACHE_MAX: Final = 32
"""The number of parsed blocks that a decoder caches, each of at most ``BLOCK_CACHE_ITEM_BYTES``."""
BLOCK_CACHE_ITEM_BYTES: Final = 512
NO_TABLE: Final = b"\x20"
"""A table size update to 0. It starts every block, since a peer may require one (§4.2)."""

_ENTRY_BYTES: Final = 32  # the overhead of a table entry (§4.1)
_USUAL_FIELDS: Final = 16
_USUAL_BYTES: Final = 16 << 10
"""A block within both of these limits cannot exceed ``HEADER_LIST_BYTES``."""
_DECODED_BYTES_MAX: Final = 4 * HEADER_LIST_BYTES
"""The most literal text to decode in a block, which bounds the time that it takes."""
_SKIPPED: Final = "x" * TABLE_BYTES
"""Replaces a long string in an oversized block. It empties the table, as that string would."""
_STATIC_TEXT: Final = """\
:authority|:method GET|:method POST|:path /|:path /index.html|:scheme http|:scheme https
:status 200|:status 204|:status 206|:status 304|:status 400|:status 404|:status 500
accept-charset|accept-encoding gzip, deflate|accept-language|accept-ranges|accept
access-control-allow-origin|age|allow|authorization|cache-control|content-disposition
content-encoding|content-language|content-length|content-location|content-range|content-type
cookie|date|etag|expect|expires|from|host|if-match|if-modified-since|if-none-match|if-range
if-unmodified-since|last-modified|link|location|max-forwards|proxy-authenticate
proxy-authorization|range|referer|refresh|retry-after|server|set-cookie
strict-transport-security|transfer-encoding|user-agent|vary|via|www-authenticate"""
_STATIC: Final[dict[int, Field]] = {
    number: (name, value)
    for number, (name, _, value) in enumerate(
        (field.partition(" ") for field in re.split(r"[|\n]", _STATIC_TEXT)), 1
    )
}
"""The static table (appendix A), by index."""
_DYNAMIC: Final = len(_STATIC) + 1
_STATIC_INDEXES: Final = {field: number for number, field in reversed(_STATIC.items())}
_STATIC_NAME_INDEXES: Final = {name: number for (name, _), number in _STATIC_INDEXES.items()}

_NAME: Final = re.compile(r":?[!#$%&'*+.^_`|~0-9a-z-]+")
_NOT_IN_VALUE: Final = re.compile(r"[\0\r\n]")


def _bad_block(text: str) -> ConnectionFailed:
    return ConnectionFailed(ErrorCode.COMPRESSION_ERROR, f"invalid header block: {text}")


class Decoder[Parsed]:
    """Decodes one connection's header blocks in order, and passes their fields to ``parse``."""

    def __init__(self, parse: Callable[[list[Field]], Parsed]) -> None:
        self._parse = parse
        self._table: deque[Field] = deque()
        self._table_bytes = 0
        self._table_bytes_max = TABLE_BYTES
        self._cache: dict[bytes, Parsed] = {}

    def read(self, block: bytes) -> Parsed:
        """Decode a header block and return the result of ``parse``, from the cache if possible.

        Raises ``ConnectionFailed`` if the block is malformed or contains forbidden characters (RFC
        9113 §8.2.1). Raises ``StreamFailed`` if it is too large; the table stays in sync then.
        """
        known = self._cache.get(block)
        if known is not None:
            return known
        changed, fields = self._fields(block)
        if changed:
            self._cache.clear()
        is_cacheable = not changed and len(block) <= BLOCK_CACHE_ITEM_BYTES
        if len(fields) > _USUAL_FIELDS or len(block) > _USUAL_BYTES:
            is_cacheable &= _checked_size(block, fields) <= _USUAL_BYTES
        parsed = self._parse(fields)
        if is_cacheable and len(self._cache) < BLOCK_CACHE_MAX:
            self._cache[block] = parsed
        return parsed

    def _fields(self, block: bytes) -> tuple[bool, list[Field]]:
        """Decode a block. Return whether it changed the dynamic table, and its fields."""
        fields: list[Field] = []
        changed = False
        table = self._table
        at, end, decoded_bytes = 0, len(block), 0
        try:
            while at < end:
                byte = block[at]
                at += 1
                if byte >= 0x80:  # indexed field (§6.1)
                    number = byte & 0x7F
                    if number == 0x7F:
                        number, at = _decode_integer(block, at, 0x7F)
                    fields.append(
                        table[number - _DYNAMIC] if number >= _DYNAMIC else _STATIC[number]
                    )
                elif byte & 0xE0 == 0x20:  # dynamic table size update (§6.3)
                    if fields:
                        raise _bad_block("table size update after a field")
                    size, at = (
                        _decode_integer(block, at, 0x1F) if byte == 0x3F else (byte & 0x1F, at)
                    )
                    if size != self._table_bytes_max:
                        self._resize(size)
                        changed = True
                else:
                    field, at = self._literal(block, at, byte)
                    fields.append(field)
                    if end > HEADER_LIST_BYTES:
                        decoded_bytes = _count_decoded(decoded_bytes, field)
                    if byte >= 0x40:  # literal with incremental indexing (§6.2.1)
                        self._insert(field)
                        changed = True
        except LookupError:
            raise _bad_block("truncated field or invalid table index") from None
        return changed, fields

    def _literal(self, block: bytes, at: int, byte: int) -> tuple[Field, int]:
        """Decode a literal field (§6.2). Return it and the next offset."""
        mask = 0x3F if byte >= 0x40 else 0x0F
        number = byte & mask
        if number == mask:
            number, at = _decode_integer(block, at, mask)
        if number:
            name = (self._table[number - _DYNAMIC] if number >= _DYNAMIC else _STATIC[number])[0]
        else:
            name, at = _decode_string(block, at)
            if not _NAME.fullmatch(name):
                raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, f"invalid field name {name!r}")
        value, at = _decode_string(block, at)
        if _NOT_IN_VALUE.search(value):
            text = f"NUL, CR or LF in the value of {name}"
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, text)
        return (name, value), at

    def _insert(self, field: Field) -> None:
        """Add a field to the dynamic table, evicting the oldest ones if it is full (§4.4)."""
        self._table.appendleft(field)
        self._table_bytes += len(field[0]) + len(field[1]) + _ENTRY_BYTES
        if self._table_bytes > self._table_bytes_max:
            self._evict()

    def _resize(self, size: int) -> None:
        if size > TABLE_BYTES:
            raise _bad_block(f"table size {size} exceeds {TABLE_BYTES}")
        self._table_bytes_max = size
        self._evict()

    def _evict(self) -> None:
        while self._table_bytes > self._table_bytes_max:
            name, value = self._table.pop()
            self._table_bytes -= len(name) + len(value) + _ENTRY_BYTES


def _count_decoded(decoded_bytes: int, field: Field) -> int:
    """Add a field of an oversized block to the total, or raise ``ConnectionFailed``."""
    decoded_bytes += len(field[0]) + len(field[1]) + _ENTRY_BYTES
    if decoded_bytes > _DECODED_BYTES_MAX:
        raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, "too many headers to decode")
    return decoded_bytes


def _checked_size(block: bytes, fields: list[Field]) -> int:
    """Return the size of a decoded block, or raise ``StreamFailed`` if it exceeds the limit."""
    size = len(fields) * _ENTRY_BYTES
    if size <= HEADER_LIST_BYTES:
        size += sum([len(name) + len(value) for name, value in fields])
    if max(size, len(block)) > HEADER_LIST_BYTES:
        raise StreamFailed(ErrorCode.ENHANCE_YOUR_CALM, f"headers exceed {HEADER_LIST_BYTES} bytes")
    return size


def _decode_integer(block: bytes, at: int, first: int) -> tuple[int, int]:
    """Decode the rest of an integer whose prefix is full (§5.1). Return it and the next offset."""
    number, shift = first, 0
    while True:
        byte = block[at]
        at += 1
        number += (byte & 0x7F) << shift
        if byte < 0x80:
            return number, at
        shift += 7
        if shift > 28:
            raise _bad_block("integer too large")


def _decode_string(block: bytes, at: int) -> tuple[str, int]:
    """Decode a string literal as Latin-1 (§5.2). Return it and the next offset."""
    head = block[at]
    size = head & 0x7F
    at += 1
    if size == 0x7F:
        size, at = _decode_integer(block, at, 0x7F)
        # No Huffman code has more than four bytes, so such a string cannot fit into the table.
        if size > 4 * TABLE_BYTES and len(block) > HEADER_LIST_BYTES and at + size <= len(block):
            return _SKIPPED, at + size
    end = at + size
    if end > len(block):
        raise _bad_block("truncated string")
    if head < 0x80:
        return block[at:end].decode("latin-1"), end
    try:
        return huffman_decode(block[at:end]), end
    except ValueError as problem:
        raise _bad_block(str(problem)) from None


def encode(fields: Iterable[Field]) -> bytes:
    """Encode headers with HPACK, without the dynamic table, so that the block can be reused."""
    block = bytearray()
    for name, value in fields:
        number = _STATIC_INDEXES.get((name, value))
        if number is not None:
            block.append(0x80 | number)
            continue
        number = _STATIC_NAME_INDEXES.get(name, 0)
        block += _encode_integer(number, 0x0F)  # literal without indexing (§6.2.2)
        if not number:
            block += _encode_string(name)
        block += _encode_string(value)
    return bytes(block)


def _encode_string(text: str) -> bytes:
    data = text.encode("latin-1")
    return _encode_integer(len(data), 0x7F) + data


def _encode_integer(number: int, full: int) -> bytes:
    """Encode an integer (§5.1). ``full`` is the bit mask of the prefix in the first byte."""
    if number < full:
        return bytes((number,))
    encoded = bytearray((full,))
    number -= full
    while number >= 0x80:
        encoded.append(0x80 | number & 0x7F)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)
