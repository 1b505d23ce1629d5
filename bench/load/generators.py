"""Functions that run wrk and h2load and parse their output.

wrk sends HTTP requests prepared by ``bench.load.dialects``. h2load repeats one body over HTTP/2,
which is enough for gRPC: a gRPC message is a protobuf message with a five-byte prefix.
"""

import os
import re
import subprocess
from collections.abc import Sequence
from math import ceil
from pathlib import Path

from msgspec import Struct

SCRIPT = Path(__file__).resolve().parent / "requests.lua"
TLS = SCRIPT.with_name("openssl.cnf")
TIMEOUT_S = 10
STREAMS = 16
"""The maximum number of calls in flight on each h2load connection."""


class Run(Struct, frozen=True):
    """The result of one generator run. Latencies are None if the generator does not report them."""

    requests: int
    seconds: float
    p50_ms: float | None
    p99_ms: float | None
    longest_ms: float | None
    bytes_read: int
    refused: int
    """The number of responses with a status other than 2xx."""
    broken: int
    """The number of connection errors and requests without a response."""

    @property
    def per_s(self) -> float:
        return self.requests / self.seconds


def frames(requests: Sequence[bytes]) -> bytes:
    """Encode requests in the file format that ``requests.lua`` reads."""
    assert requests, "there is something to send"
    return b"".join(b"%d\n%b" % (len(request), request) for request in requests)


def wrk(file: Path, url: str, connections: int, seconds: float) -> Run:
    """Run wrk on one thread, cycling through the requests in a file encoded by ``frames``."""
    options = ["-t1", f"-c{connections}", f"-d{ceil(seconds)}s", f"--timeout={TIMEOUT_S}s"]
    command = ["wrk", *options, "-s", str(SCRIPT), url, "--", str(file)]
    environ = {**os.environ, "OPENSSL_CONF": str(TLS)}
    done = subprocess.run(command, check=True, capture_output=True, text=True, env=environ)
    return parse_wrk(done.stdout)


def parse_wrk(printed: str) -> Run:
    """Parse wrk's output. Raises ``ValueError`` if the script's RESULT line is missing."""
    found = re.search(r"^RESULT (.+)$", printed, re.MULTILINE)
    if found is None:
        raise ValueError(f"wrk printed no result:\n{printed}")
    requests, took_us, p50_us, p99_us, longest_us, size, refused, broken = (
        float(field) for field in found[1].split()
    )
    return Run(
        int(requests),
        took_us / 1e6,
        p50_us / 1000,
        p99_us / 1000,
        longest_us / 1000,
        int(size),
        int(refused),
        int(broken),
    )


def h2load(url: str, method: str, body: Path, in_flight: int, seconds: float) -> Run:
    """Repeat one gRPC call with the message in ``body``, ``in_flight`` at a time."""
    connections = max(1, in_flight // STREAMS)
    options = [f"-D{ceil(seconds)}", f"-c{connections}", f"-m{min(in_flight, STREAMS)}", "-t1"]
    headers = ["-H", "content-type: application/grpc", "-H", "te: trailers"]
    command = ["h2load", *options, *headers, "-d", str(body), f"{url}/{method}"]
    return parse_h2load(subprocess.run(command, check=True, capture_output=True, text=True).stdout)


def parse_h2load(printed: str) -> Run:
    """Parse h2load's report. Raises ``ValueError`` if its format is not recognized."""
    rate = re.search(r"finished in ([\d.]+)(ms|s), ([\d.]+) req/s", printed)
    requests = re.search(
        r"requests: \d+ total, \d+ started, \d+ done, (\d+) succeeded, (\d+) failed, "
        r"(\d+) errored, (\d+) timeout",
        printed,
    )
    codes = re.search(r"status codes: (\d+) 2xx, (\d+) 3xx, (\d+) 4xx, (\d+) 5xx", printed)
    data = re.search(r"\((\d+)\) data", printed)
    if rate is None or requests is None or codes is None or data is None:
        raise ValueError(f"h2load's report is not understood:\n{printed}")
    succeeded = int(requests[1])
    refused = sum(int(codes[at]) for at in (2, 3, 4))
    broken = sum(int(requests[at]) for at in (3, 4))
    seconds = succeeded / float(rate[3]) if succeeded else float(rate[1])
    return Run(succeeded, seconds, None, None, None, int(data[1]), refused, broken)


def grpc_frame(message: bytes) -> bytes:
    """Wrap a message as an uncompressed gRPC Length-Prefixed-Message."""
    return b"\0" + len(message).to_bytes(4, "big") + message


def put_request(key: bytes, value: bytes) -> bytes:
    """Encode an ``etcdserverpb.PutRequest``."""
    return _field(1, key) + _field(2, value)


def range_request(key: bytes) -> bytes:
    """Encode an ``etcdserverpb.RangeRequest`` for a single key."""
    return _field(1, key)


def _field(number: int, value: bytes) -> bytes:
    """Encode a length-delimited protobuf field (wire type 2)."""
    return _varint(number << 3 | 2) + _varint(len(value)) + value


def _varint(number: int) -> bytes:
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    out.append(number)
    return bytes(out)
