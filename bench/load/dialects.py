"""Benchmark requests for kvorum's and etcd's HTTP APIs, encoded as raw bytes.

A dialect encodes single requests for one system. ``LOADS`` combines them into the lists that the
load generator cycles through. This module does no I/O.
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Protocol

from msgspec import Struct

BATCH = 128
"""Keys per batch, which is etcd's default limit on operations in a transaction."""
RANGE = 100
READS_OF_TEN = 9
"""Reads per ten requests in the mixed workload."""


class Keys(Struct, frozen=True):
    """A data set of ``count`` keys under a prefix, each with a unique value of ``value_bytes``.

    A workload uses ``sample`` evenly spread keys, because the generator cannot hold a million.
    """

    prefix: str
    count: int = 1000
    value_bytes: int = 256
    sample: int = 100_000
    folders: int = 0
    """If set, the keys are divided among that many folders. The prefix must then have no slash."""

    def name(self, number: int) -> str:
        folder = f"{number * self.folders // self.count:03}/" if self.folders else ""
        return f"{self.prefix}{folder}{number:07}"

    def value(self, number: int) -> str:
        """Return a key's value, a JSON string of ``value_bytes`` bytes."""
        return f'"{self.name(number)}'.ljust(self.value_bytes - 1, "x") + '"'

    def sampled(self) -> Sequence[int]:
        return range(0, self.count, max(1, self.count // self.sample))

    def after(self, number: int) -> str:
        """Return the exclusive end of the range of ``RANGE`` keys that starts at ``number``."""
        return self.name(number + RANGE)


class Dialect(Protocol):
    """The request encoding of one system."""

    def put(self, key: str, value: str) -> bytes: ...

    def get(self, key: str) -> bytes:
        """Encode a linearizable read. All reads except ``stale_get`` are linearizable."""

    def stale_get(self, key: str) -> bytes: ...

    def swap(self, key: str, value: str) -> bytes:
        """Encode a compare-and-set from ``value`` to itself, which can succeed repeatedly."""

    def range(self, first: str, end: str) -> bytes: ...

    def transaction(self, read: str, write: Sequence[tuple[str, str]]) -> bytes:
        """Encode a transaction that writes and reads if the first key in ``write`` exists."""

    def batch(self, pairs: Sequence[tuple[str, str]]) -> bytes:
        """Encode an atomic write of all pairs."""

    def watch(self, key: str) -> bytes:
        """Encode a request to watch a key."""

    watch_opened: bytes
    """The bytes that show that a watch has been established."""

    number_bytes: int
    """How many bytes after ``"value":"`` in an event contain a ``number_value``'s number."""

    def number_of(self, text: bytes) -> int:
        """Decode the number from those ``number_bytes`` bytes of an event."""


NUMBER_DIGITS = 11
"""With the opening quote this makes twelve bytes, which base64 encodes without padding."""


def number_value(number: int, value_bytes: int) -> str:
    """Return a JSON string of ``value_bytes`` bytes that starts with the number."""
    return f'"{number:0{NUMBER_DIGITS}}'.ljust(value_bytes - 1, ".") + '"'


def number_of_text(value: bytes) -> int:
    """Return the number in a value that ``number_value`` created."""
    return int(value[1 : 1 + NUMBER_DIGITS])


def http(method: str, path: str, body: str = "") -> bytes:
    """Encode an HTTP/1.1 keep-alive request."""
    head = f"{method} {path} HTTP/1.1\r\nHost: localhost\r\n"
    if body:
        head += f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
    return f"{head}\r\n{body}".encode()


def _compact(what: object) -> str:
    return json.dumps(what, separators=(",", ":"))


class KvorumDialect:
    """The encoding for kvorum's REST API, as described in docs/reference/rest.md."""

    def put(self, key: str, value: str) -> bytes:
        return http("PUT", f"/key/{key}", f'{{"value":{value}}}')

    def get(self, key: str) -> bytes:
        return http("GET", f"/key/{key}")

    def stale_get(self, key: str) -> bytes:
        return http("GET", f"/key/{key}?consistency=stale")

    def swap(self, key: str, value: str) -> bytes:
        return http("PATCH", f"/key/{key}", f'{{"oldValue":{value},"newValue":{value}}}')

    def range(self, first: str, end: str) -> bytes:
        return http("GET", f"/keys?start={first}&end={end}&limit={RANGE}")

    def transaction(self, read: str, write: Sequence[tuple[str, str]]) -> bytes:
        compare = [{"key": write[0][0], "target": "exists", "value": True}]
        then = [*_puts(write), {"get": {"key": read}}]
        return http("POST", "/txn", _compact({"compare": compare, "then": then}))

    def batch(self, pairs: Sequence[tuple[str, str]]) -> bytes:
        return http("POST", "/batch", _compact({"operations": _puts(pairs)}))

    watch_opened = b"event: opened"
    number_bytes = NUMBER_DIGITS

    def watch(self, key: str) -> bytes:
        return http("GET", f"/watch?key={key}")

    def number_of(self, text: bytes) -> int:
        return int(text)


def _puts(pairs: Sequence[tuple[str, str]]) -> list[dict[str, Any]]:
    return [{"put": {"key": key, "value": json.loads(value)}} for key, value in pairs]


def base64(text: str) -> str:
    return b64encode(text.encode()).decode()


class EtcdDialect:
    """The encoding for etcd's JSON gateway, which takes keys and values in base64."""

    def put(self, key: str, value: str) -> bytes:
        return http("POST", "/v3/kv/put", _compact(self._put(key, value)))

    def get(self, key: str) -> bytes:
        return http("POST", "/v3/kv/range", _compact({"key": base64(key)}))

    def stale_get(self, key: str) -> bytes:
        asked = {"key": base64(key), "serializable": True}
        return http("POST", "/v3/kv/range", _compact(asked))

    def swap(self, key: str, value: str) -> bytes:
        compare = {"key": base64(key), "target": "VALUE", "value": base64(value)}
        return self._txn([compare], [{"requestPut": self._put(key, value)}])

    def range(self, first: str, end: str) -> bytes:
        asked = {"key": base64(first), "range_end": base64(end), "limit": RANGE}
        return http("POST", "/v3/kv/range", _compact(asked))

    def transaction(self, read: str, write: Sequence[tuple[str, str]]) -> bytes:
        exists = {
            "key": base64(write[0][0]),
            "target": "CREATE",
            "result": "GREATER",
            "create_revision": 0,
        }
        puts = [{"requestPut": self._put(key, value)} for key, value in write]
        return self._txn([exists], [*puts, {"requestRange": {"key": base64(read)}}])

    def batch(self, pairs: Sequence[tuple[str, str]]) -> bytes:
        return self._txn([], [{"requestPut": self._put(key, value)} for key, value in pairs])

    watch_opened = b'"created":true'
    number_bytes = (1 + NUMBER_DIGITS) // 3 * 4

    def watch(self, key: str) -> bytes:
        return http("POST", "/v3/watch", _compact({"create_request": {"key": base64(key)}}))

    def number_of(self, text: bytes) -> int:
        return int(b64decode(text)[1:])  # Skip the quote: etcd stores the same JSON text.

    def _put(self, key: str, value: str) -> dict[str, str]:
        return {"key": base64(key), "value": base64(value)}

    def _txn(self, compare: list[dict[str, Any]], success: list[dict[str, Any]]) -> bytes:
        return http("POST", "/v3/kv/txn", _compact({"compare": compare, "success": success}))


class Load(Struct, frozen=True):
    """A workload. ``writes`` is the mean number of key writes per request."""

    title: str
    requests: Callable[[Dialect, Keys], list[bytes]]
    writes: float
    per_request: int = 1
    """The number of operations that each request contributes to the reported rate."""


def _puts_of(dialect: Dialect, keys: Keys) -> list[bytes]:
    return [dialect.put(keys.name(number), keys.value(number)) for number in keys.sampled()]


def _gets_of(dialect: Dialect, keys: Keys) -> list[bytes]:
    return [dialect.get(keys.name(number)) for number in keys.sampled()]


def _stale_gets_of(dialect: Dialect, keys: Keys) -> list[bytes]:
    return [dialect.stale_get(keys.name(number)) for number in keys.sampled()]


def _mix_of(dialect: Dialect, keys: Keys) -> list[bytes]:
    puts, gets = _puts_of(dialect, keys), _gets_of(dialect, keys)
    every = READS_OF_TEN + 1
    return [(gets if at % every else puts)[at] for at in range(len(puts))]


def _swaps_of(dialect: Dialect, keys: Keys) -> list[bytes]:
    return [dialect.swap(keys.name(number), keys.value(number)) for number in keys.sampled()]


def _ranges_of(dialect: Dialect, keys: Keys) -> list[bytes]:
    begins = (number for number in keys.sampled() if number + RANGE <= keys.count)
    return [dialect.range(keys.name(number), keys.after(number)) for number in begins]


def _transactions_of(dialect: Dialect, keys: Keys) -> list[bytes]:
    def pair(number: int) -> tuple[str, str]:
        return keys.name(number % keys.count), keys.value(number % keys.count)

    return [
        dialect.transaction(pair(number + 2)[0], [pair(number), pair(number + 1)])
        for number in keys.sampled()
    ]


def batches(dialect: Dialect, keys: Keys, size: int = BATCH) -> list[bytes]:
    """Return requests that write all keys, ``size`` at a time."""
    return list(each_batch(dialect, keys, size))


def each_batch(dialect: Dialect, keys: Keys, size: int = BATCH) -> Iterator[bytes]:
    """Lazily yield requests that write all keys, ``size`` at a time."""
    for at in range(0, keys.count, size):
        numbers = range(at, min(at + size, keys.count))
        yield dialect.batch([(keys.name(n), keys.value(n)) for n in numbers])


def _whole_batches_of(dialect: Dialect, keys: Keys) -> list[bytes]:
    return batches(dialect, keys)[: keys.count // BATCH]


LOADS: Mapping[str, Load] = {
    "put": Load("put", _puts_of, 1),
    "get": Load("linearizable get", _gets_of, 0),
    "stale": Load("stale get", _stale_gets_of, 0),
    "mix": Load("90 % get, 10 % put", _mix_of, 1 / (READS_OF_TEN + 1)),
    "cas": Load("compare-and-set", _swaps_of, 1),
    "range": Load("range of 100 keys", _ranges_of, 0),
    "txn": Load("transaction: compare, 2 puts, get", _transactions_of, 2),
    "batch": Load("keys in batches of 128", _whole_batches_of, BATCH, BATCH),
}
