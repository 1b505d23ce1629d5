"""Compare the server CPU time per small unary call of kvorum.net.http2 and grpc.aio.

    python -m bench.cost.unary_calls [--seconds 3] [--rounds 3]

Each server runs in its own process on uvloop and echoes 100 bytes. h2load sends the same calls to
both, alternating between them.
"""

import argparse
import asyncio
import multiprocessing
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Coroutine, Iterator
from contextlib import ExitStack, contextmanager
from multiprocessing.connection import Connection
from pathlib import Path

import grpc
import uvloop

from bench.load.generators import grpc_frame, parse_h2load
from kvorum.net.http2.calls import Handlers, UnaryCall
from kvorum.net.http2.server import Server

ECHO = "/bench.Calls/Echo"
SPENT = "/bench.Calls/Spent"
LOADS = {"64 connections × 1": (64, 1), "4 connections × 32": (4, 32)}


def _spent() -> bytes:
    return str(time.process_time()).encode()


async def _own(port: Connection) -> None:
    def echo(call: UnaryCall, message: bytes) -> None:
        call.respond(message)

    def spent(call: UnaryCall, _message: bytes) -> None:
        call.respond(_spent())

    server = Server(Handlers({ECHO: echo, SPENT: spent}, {}))
    listener = await asyncio.get_running_loop().create_server(server, "127.0.0.1", 0)
    port.send(listener.sockets[0].getsockname()[1])
    await asyncio.Event().wait()


async def _grpc(port: Connection) -> None:
    async def echo(message: bytes, _context: object) -> bytes:
        return message

    async def spent(_message: bytes, _context: object) -> bytes:
        return _spent()

    server = grpc.aio.server()
    methods: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {
        "Echo": grpc.unary_unary_rpc_method_handler(echo),
        "Spent": grpc.unary_unary_rpc_method_handler(spent),
    }
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("bench.Calls", methods),))
    port.send(server.add_insecure_port("127.0.0.1:0"))
    await server.start()
    await server.wait_for_termination()


type Serve = Callable[[Connection], Coroutine[None, None, None]]
SERVERS: dict[str, Serve] = {"kvorum.net.http2": _own, "grpc.aio": _grpc}


def _run(serve: Serve, port: Connection) -> None:
    uvloop.run(serve(port))


@contextmanager
def _running(serve: Serve) -> Iterator[int]:
    """Run a server in a subprocess and yield its port."""
    here, there = multiprocessing.Pipe()
    process = multiprocessing.get_context("spawn").Process(target=_run, args=(serve, there))
    process.start()
    try:
        yield here.recv()
    finally:
        process.kill()
        process.join()


def _spent_s(port: int) -> float:
    with grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
        spent: grpc.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(SPENT)
        return float(spent(b""))


def _load(port: int, body: Path, connections: int, streams: int, seconds: int) -> int:
    """Run h2load and return the number of calls. Raises ``RuntimeError`` if any failed."""
    options = [f"-D{seconds}", f"-c{connections}", f"-m{streams}", "-t1", "-d", str(body)]
    headers = ["-H", "content-type: application/grpc", "-H", "te: trailers"]
    command = ["h2load", *options, *headers, f"http://127.0.0.1:{port}{ECHO}"]
    printed = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    run = parse_h2load(printed)
    if run.refused or run.broken or not run.requests:
        raise RuntimeError(f"some calls failed:\n{printed}")
    return run.requests


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    asked = parser.parse_args()
    with ExitStack() as stack:
        ports = {name: stack.enter_context(_running(serve)) for name, serve in SERVERS.items()}
        body = Path(stack.enter_context(tempfile.TemporaryDirectory())) / "body"
        body.write_bytes(grpc_frame(bytes(100)))
        for load, (connections, streams) in LOADS.items():
            found: dict[str, list[float]] = {name: [] for name in ports}
            for _ in range(asked.rounds):
                for name, port in ports.items():
                    before_s = _spent_s(port)
                    calls = _load(port, body, connections, streams, asked.seconds)
                    found[name].append((_spent_s(port) - before_s) / calls * 1e6)
            for name, each_us in found.items():
                median_us = statistics.median(each_us)
                print(f"{load:20}  {name:12}  {median_us:5.0f} µs a call", flush=True)


if __name__ == "__main__":
    main()
