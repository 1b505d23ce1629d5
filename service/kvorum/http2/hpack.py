"""Header blocks (HPACK, RFC 7541).

Clients send the same few fields with every request, most of them as one byte that points into a
table. So what a block says is remembered for as long as it did not change the table, and nothing
else did; and a field is checked once, when it comes as text. What is sent uses no table of its
own: those blocks are constant, or nearly.
"""

import re
from collections import deque
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import Final, Generic, TypeVar

from kvorum.http2.frames import ConnectionFailed, ErrorCode

# --- huffman:
# HPACK's Huffman code (RFC 7541 §5.2, appendix B), read four bits at a time.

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
"""By the length of their codes in bits. The codes count up from 0, in this order."""
HUFFMAN_CACHE_MAX: Final = 1024
"""Texts of at most ``REMEMBERED_BYTES`` that are not read again."""
HUFFMAN_CACHE_ITEM_BYTES: Final = 256


_Transition = tuple[int, str]
"""Where four bits lead: a place in the tree, and the symbol that they ended, if any."""


def _codes() -> dict[tuple[int, int], str]:
    """Symbols by length and code."""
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
    """Steps at ``place * 16 + four bits``, and the places where a text may end.

    No code is shorter than five bits, so a step ends one at most. It ends nowhere (None) where
    the code of the end mark would go on: that must not appear.
    """
    prefixes = {(length - cut, code >> cut) for length, code in codes for cut in range(1, length)}
    prefixes |= {(length, (1 << length) - 1) for length in range(30)}  # the end mark's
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
    """The text, a character for each byte.

    Raises:
        ValueError: It has the code of the end mark, or ends in more or other bits than it may.
    """
    return (
        _cached_huffman_decode(data)
        if len(data) <= HUFFMAN_CACHE_ITEM_BYTES
        else _huffman_decode(data)
    )


def _huffman_decode(data: bytes) -> str:
    symbols = []
    state = 0
    for byte in data:
        for four_bits in (byte >> 4, byte & 15):
            step = _TRANSITIONS[state + four_bits]
            if step is None:
                raise ValueError("a Huffman code that does not exist")
            state, symbol = step
            if symbol:
                symbols.append(symbol)
    if state not in _FINAL_STATES:
        raise ValueError("a Huffman text that ends within a code")
    return "".join(symbols)


_cached_huffman_decode = lru_cache(HUFFMAN_CACHE_MAX)(_huffman_decode)


# --- hpack

Field = tuple[str, str]
Parsed = TypeVar("Parsed")

TABLE_BYTES: Final = 4096
"""Of the table at most, counted as in §4.1: the size that holds if nobody says anything."""
FIELDS_MAX: Final = 64
"""Of one block: each takes some hundred bytes of memory, and may have come as a single one."""
BLOCK_CACHE_MAX: Final = 32
"""Blocks of at most ``REMEMBERED_BYTES`` whose meaning is known."""
BLOCK_CACHE_ITEM_BYTES: Final = 512
NO_TABLE: Final = b"\x20"
"""Begins what is sent. The other side may have set a lower size, and then waits for this (§4.2)."""

_ENTRY_BYTES: Final = 32  # what a field counts beside its text (§4.1)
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
"""Appendix A, by number."""
_DYNAMIC: Final = len(_STATIC) + 1
_STATIC_INDEXES: Final = {field: number for number, field in reversed(_STATIC.items())}
_STATIC_NAME_INDEXES: Final = {name: number for (name, _), number in _STATIC_INDEXES.items()}

_NAME: Final = re.compile(r":?[!#$%&'*+.^_`|~0-9a-z-]+")
_NOT_IN_VALUE: Final = re.compile(r"[\0\r\n]")


def _bad_block(text: str) -> ConnectionFailed:
    """The tables of both sides differ from now on."""
    return ConnectionFailed(ErrorCode.COMPRESSION_ERROR, f"a header block with {text}")


class Decoder(Generic[Parsed]):
    """Reads the blocks of one connection, in their order; ``interpret`` says what they mean."""

    def __init__(self, parse: Callable[[list[Field]], Parsed]) -> None:
        self._parse = parse
        self._table: deque[Field] = deque()
        self._table_bytes = 0
        self._table_bytes_max = TABLE_BYTES
        self._cache: dict[bytes, Parsed] = {}

    def read(self, block: bytes) -> Parsed:
        """What the block means.

        Raises:
            ConnectionFailed: It cannot be read, or has characters that must not be there
                (RFC 9113 §8.2.1).
        """
        known = self._cache.get(block)
        if known is not None:
            return known
        changed, fields = self._fields(block)
        parsed = self._parse(fields)
        if changed:
            self._cache.clear()
        elif len(block) <= BLOCK_CACHE_ITEM_BYTES and len(self._cache) < BLOCK_CACHE_MAX:
            self._cache[block] = parsed
        return parsed

    def _fields(self, block: bytes) -> tuple[bool, list[Field]]:
        """Whether the table changed, and the fields."""
        fields: list[Field] = []
        changed = False
        table = self._table
        at, end = 0, len(block)
        try:
            while at < end:
                byte = block[at]
                at += 1
                if byte >= 0x80:  # a field of a table (§6.1)
                    number = byte & 0x7F
                    if number == 0x7F:
                        number, at = _decode_integer(block, at, 0x7F)
                    fields.append(
                        table[number - _DYNAMIC] if number >= _DYNAMIC else _STATIC[number]
                    )
                elif byte & 0xE0 == 0x20:  # the table's size (§6.3)
                    if fields:
                        raise _bad_block("a new size of the table behind a field")
                    size, at = (
                        _decode_integer(block, at, 0x1F) if byte == 0x3F else (byte & 0x1F, at)
                    )
                    if size != self._table_bytes_max:
                        self._resize(size)
                        changed = True
                else:
                    field, at = self._literal(block, at, byte)
                    fields.append(field)
                    if byte >= 0x40:  # to be put into the table (§6.2.1)
                        self._insert(field)
                        changed = True
        except LookupError:
            raise _bad_block("half a field, or one that no table has") from None
        if len(fields) > FIELDS_MAX:
            raise ConnectionFailed(ErrorCode.ENHANCE_YOUR_CALM, f"more than {FIELDS_MAX} fields")
        return changed, fields

    def _literal(self, block: bytes, at: int, byte: int) -> tuple[Field, int]:
        """A field as text, its name perhaps from a table (§6.2)."""
        mask = 0x3F if byte >= 0x40 else 0x0F
        number = byte & mask
        if number == mask:
            number, at = _decode_integer(block, at, mask)
        if number:
            name = (self._table[number - _DYNAMIC] if number >= _DYNAMIC else _STATIC[number])[0]
        else:
            name, at = _decode_string(block, at)
            if not _NAME.fullmatch(name):
                raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, f"a field named {name!r}")
        value, at = _decode_string(block, at)
        if _NOT_IN_VALUE.search(value):
            raise ConnectionFailed(ErrorCode.PROTOCOL_ERROR, f"a line's end within {name}")
        return (name, value), at

    def _insert(self, field: Field) -> None:
        """Into the table, in place of the oldest ones if it is full (§4.4)."""
        self._table.appendleft(field)
        self._table_bytes += len(field[0]) + len(field[1]) + _ENTRY_BYTES
        if self._table_bytes > self._table_bytes_max:
            self._evict()

    def _resize(self, size: int) -> None:
        if size > TABLE_BYTES:
            raise _bad_block(f"a table of {size} bytes, more than {TABLE_BYTES}")
        self._table_bytes_max = size
        self._evict()

    def _evict(self) -> None:
        while self._table_bytes > self._table_bytes_max:
            name, value = self._table.pop()
            self._table_bytes -= len(name) + len(value) + _ENTRY_BYTES


def _decode_integer(block: bytes, at: int, first: int) -> tuple[int, int]:
    """What goes on behind a first byte whose bits are full (§5.1), and where it ends."""
    number, shift = first, 0
    while True:
        byte = block[at]
        at += 1
        number += (byte & 0x7F) << shift
        if byte < 0x80:
            return number, at
        shift += 7
        if shift > 28:
            raise _bad_block("a number that does not end")


def _decode_string(block: bytes, at: int) -> tuple[str, int]:
    """A text (§5.2), a character for each byte, and where it ends."""
    head = block[at]
    size = head & 0x7F
    at += 1
    if size == 0x7F:
        size, at = _decode_integer(block, at, 0x7F)
    end = at + size
    if end > len(block):
        raise _bad_block("half a text")
    if head < 0x80:
        return block[at:end].decode("latin-1"), end
    try:
        return huffman_decode(block[at:end]), end
    except ValueError as problem:
        raise _bad_block(str(problem)) from None


def encode(fields: Iterable[Field]) -> bytes:
    """A block that needs no table of its own, so it may be sent again."""
    block = bytearray()
    for name, value in fields:
        number = _STATIC_INDEXES.get((name, value))
        if number is not None:
            block.append(0x80 | number)
            continue
        number = _STATIC_NAME_INDEXES.get(name, 0)
        block += _encode_integer(number, 0x0F)  # not to be put into a table (§6.2.2)
        if not number:
            block += _encode_string(name)
        block += _encode_string(value)
    return bytes(block)


def _encode_string(text: str) -> bytes:
    data = text.encode("latin-1")
    return _encode_integer(len(data), 0x7F) + data


def _encode_integer(number: int, full: int) -> bytes:
    """§5.1, where ``full`` are the bits that the first byte has for it."""
    if number < full:
        return bytes((number,))
    encoded = bytearray((full,))
    number -= full
    while number >= 0x80:
        encoded.append(0x80 | number & 0x7F)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)
