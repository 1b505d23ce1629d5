"""Measure the CPU time per put with tracing, relative to tracing disabled.

    python -m bench.telemetry.tracing [--ratio 0.01] [--clients 16 64] [--puts 3000] [--rounds 5]

Three-node clusters run side by side: one without tracing, and one for each of ``--protocols``,
which exports to a collector that discards the spans. They take turns at serving one put from each
client, so background load affects all equally.
The CPU time covers all threads of all three nodes. ``--ratio 0`` shows the cost of not sampling.

With "traceparent", the caller makes the sampling decision and sends a new trace context with every
request, as kube-apiserver does. All clusters get the same requests.
"""

import argparse
import socket
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from itertools import count, cycle, product
from pathlib import Path
from random import Random
from statistics import median
from typing import get_args

import hpack

from bench.clusters.local_cluster import BenchCluster, local_cluster
from bench.cost.request_cost import SLOW_CLOCK, VALUE
from bench.load.generators import grpc_frame, put_request
from kvorum.net.http2 import frames
from kvorum.net.http2.server_calls import SUCCESS
from kvorum.telemetry.spans import OtlpProtocol

REQUESTS = 2000
"""The number of distinct requests, which is more than any cache of headers holds."""
TIMEOUT_S = 30
SETTINGS = SLOW_CLOCK | {"PYTHONHASHSEED": "0"}


def traceparents(ratio: float) -> Iterator[str]:
    """Yield ``REQUESTS`` trace contexts, of which an evenly spaced ``ratio`` is sampled."""
    random = Random(0)
    for number in range(REQUESTS):
        is_sampled = int((number + 1) * ratio) > int(number * ratio)
        yield f"00-{random.getrandbits(128):032x}-{random.getrandbits(64):016x}-0{is_sampled:d}"


class RestClients:
    """Clients with one HTTP/1.1 connection each. ``parents`` has "" for no trace context."""

    def __init__(self, cluster: BenchCluster, clients: int, parents: Sequence[str]) -> None:
        address = "localhost", int(cluster.url(cluster.leader()).rpartition(":")[2])
        self._sockets = [socket.create_connection(address, TIMEOUT_S) for _ in range(clients)]
        body = b'{"value":"%s"}' % VALUE
        self._requests = cycle(
            b"PUT /key/bench/%d HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
            b"%sContent-Length: %d\r\n\r\n%s"
            % (
                number,
                parent.encode() and b"traceparent: %s\r\n" % parent.encode(),
                len(body),
                body,
            )
            for number, parent in enumerate(parents)
        )

    def put(self) -> None:
        for connection in self._sockets:
            connection.sendall(next(self._requests))
        for connection in self._sockets:
            response = b""
            while not response.endswith(b"}"):
                response += _receive(connection)
            assert response.startswith(b"HTTP/1.1 200"), response

    def close(self) -> None:
        for connection in self._sockets:
            connection.close()


class GrpcClients:
    """Clients that share one connection, and index and Huffman-code all headers as Go does."""

    def __init__(self, cluster: BenchCluster, clients: int, parents: Sequence[str]) -> None:
        address = "localhost", cluster.etcd_port(cluster.leader())
        self._socket = socket.create_connection(address, TIMEOUT_S)
        window = frames.frame(frames.WINDOW_UPDATE, 0, 0, (1 << 30).to_bytes(4))
        self._socket.sendall(frames.PREFACE + frames.settings({}) + window)
        self._clients, self._stream_ids, self._unread = clients, count(1, 2), b""
        self._requests = cycle(self._encoded(parents))

    @staticmethod
    def _encoded(parents: Sequence[str]) -> Iterator[tuple[bytes, bytes]]:
        """Yield headers and messages. A new encoder uses no earlier entries, so they can repeat."""
        encoder = hpack.Encoder()
        fields = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", "/etcdserverpb.KV/Put"),
            (":authority", "localhost"),
            ("content-type", "application/grpc"),
            ("user-agent", "grpc-go/1.65.0"),
            ("te", "trailers"),
        ]
        for number, parent in enumerate(parents):
            block = encoder.encode([*fields, ("traceparent", parent)] if parent else fields)
            yield block, grpc_frame(put_request(b"bench/%d" % number, VALUE))

    def put(self) -> None:
        out = []
        for _ in range(self._clients):
            stream_id, (block, message) = next(self._stream_ids), next(self._requests)
            out.append(frames.header_frames(stream_id, block, end_stream=False))
            out.append(frames.frame(frames.DATA, frames.END_STREAM, stream_id, message))
        self._socket.sendall(b"".join(out))
        waiting = self._clients
        while waiting:
            head = self._read(9)
            payload = self._read(int.from_bytes(head[:3]))
            if head[3] == frames.HEADERS and head[4] & frames.END_STREAM:
                assert payload == SUCCESS, payload
                waiting -= 1

    def _read(self, size: int) -> bytes:
        while len(self._unread) < size:
            self._unread += _receive(self._socket)
        data, self._unread = self._unread[:size], self._unread[size:]
        return data

    def close(self) -> None:
        self._socket.close()


def _receive(connection: socket.socket) -> bytes:
    data = connection.recv(1 << 16)
    assert data, "the node closed the connection"
    return data


APIS: Mapping[str, type[RestClients | GrpcClients]] = {"REST": RestClients, "gRPC": GrpcClients}


def cpu_us(cluster: BenchCluster) -> float:
    """Read the nodes' CPU clocks, with the IDs that ``clock_getcpuclockid`` returns on Linux."""
    return sum(time.clock_gettime(~cluster.pid(node) << 3 | 2) for node in cluster.nodes) * 1e6


def compare(clusters: Sequence[BenchCluster], options: argparse.Namespace) -> None:
    """Print each cluster's CPU time per put, and its ratio to the first one's."""
    callers = {"plain": [""] * REQUESTS, "traceparent": list(traceparents(options.ratio))}
    print("API   caller       clients  CPU µs per put, then ratio: median (lowest to highest)")
    for api, caller, clients in product(options.apis, callers, options.clients):
        with ExitStack() as stack:
            loads = [APIS[api](cluster, clients, callers[caller]) for cluster in clusters]
            for load in loads:
                stack.enter_context(closing(load))
            turns, rounds = options.puts // clients, []
            for _ in range(1 + options.rounds):
                before = [cpu_us(cluster) for cluster in clusters]
                for _, load in product(range(turns), loads):
                    load.put()
                used = (
                    cpu_us(cluster) - was for cluster, was in zip(clusters, before, strict=True)
                )
                rounds.append([used_us / (turns * clients) for used_us in used])
        base, *others = zip(*rounds[1:], strict=True)  # The first round warms up.
        row = f"{api:<6}{caller:<13}{clients:>7}  {median(base):6.1f}"
        for other in others:
            ratios = [traced / off for traced, off in zip(other, base, strict=True)]
            spread = f"({min(ratios):.3f} to {max(ratios):.3f})"
            row += f" | {median(other):6.1f}  {median(ratios):.3f} {spread}"
        print(row, flush=True)


@contextmanager
def null_collector(protocol: str) -> Iterator[str]:
    command = [sys.executable, str(Path(__file__).with_name("null_collector.py")), protocol]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as collector:
        assert collector.stdout is not None
        try:
            yield collector.stdout.readline().strip()
        finally:
            collector.terminate()


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--ratio", type=float, default=0.01, help="fraction of puts to trace")
    protocols = get_args(OtlpProtocol)
    parser.add_argument("--protocols", nargs="+", choices=protocols, default=protocols)
    parser.add_argument("--apis", nargs="+", choices=APIS, default=APIS)
    parser.add_argument("--clients", nargs="+", type=int, default=(16, 64))
    parser.add_argument("--puts", type=int, default=3000, help="puts per round")
    parser.add_argument("--rounds", type=int, default=5)
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    with ExitStack() as stack:
        clusters = [stack.enter_context(local_cluster(3, SETTINGS, offset=300))]
        for number, protocol in enumerate(options.protocols):
            traced = SETTINGS | {
                "OTEL_EXPORTER_OTLP_ENDPOINT": stack.enter_context(null_collector(protocol)),
                "OTEL_EXPORTER_OTLP_PROTOCOL": protocol,
                "OTEL_TRACES_SAMPLER_ARG": str(options.ratio),
            }
            cluster = local_cluster(3, traced, offset=400 + 100 * number)
            clusters.append(stack.enter_context(cluster))
        print(f"Columns: tracing disabled | {' | '.join(options.protocols)}")
        compare(clusters, options)


if __name__ == "__main__":
    main()
