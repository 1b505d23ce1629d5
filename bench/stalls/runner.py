"""Starts the probed node, sends it operations, and collects their stalls."""

import asyncio
import json
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Collection, Coroutine, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, NamedTuple, TextIO

import grpc

from bench.processes import processor_s
from bench.stalls.operations import Fields, Operation, Rest, operations
from bench.stalls.state import ROOT_TOKEN_ID, Sizes, key, token, write_backup
from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.support.nodes import NodeProcess
from tests.support.ports import free_port

_METADATA = (("token", token(ROOT_TOKEN_ID)),)
_SEND_S = 0.0005
"""How long the node stays paused for each gRPC call, whose client does not say when it is sent."""
_IDLE_S = 0.05
_IDLE_CHECKS_MAX = 600
_Reply = Coroutine[Any, Any, str]
"""Returns "" for success, or else the status, a space and the error's text."""


class Stall(NamedTuple):
    """The longest loop iteration during some requests, or 0 s if none was recorded."""

    seconds: float
    where: str
    operation: str
    requests: int


async def measure(sizes: Sizes, only: Collection[str] = ()) -> AsyncIterator[Stall]:
    """Yield a stall for each operation alone and in a burst. Raise if a response is unexpected."""
    with (
        tempfile.TemporaryDirectory(prefix="kvorum-stalls-") as directory,
        socket.socket() as peer,  # It does not listen, so connections to a new member are refused.
        _probed_node(Path(directory), sizes) as (node, stalls),
    ):
        peer.bind(("127.0.0.1", 0))
        options = [("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0)]
        async with grpc.aio.insecure_channel(node.environ["ETCD_ADDRESS"], options) as channel:
            sender = _Sender(node, channel, stalls)
            watches = await _open_watches(channel, sizes.watches)
            for operation in operations(sizes, f"127.0.0.1:{peer.getsockname()[1]}"):
                if only and operation.id not in only:
                    continue
                yield await sender.measure(operation, [0])
                burst_max = sizes.burst if operation.burst_max is None else operation.burst_max
                if count := min(burst_max, sizes.burst):
                    yield await sender.measure(operation, range(1, count + 1))
            watches.cancel()


@contextmanager
def _probed_node(directory: Path, sizes: Sizes) -> Iterator[tuple[NodeProcess, TextIO]]:
    backup, stalls = directory / "state.snapshot", directory / "stalls"
    write_backup(backup, sizes)
    stalls.touch()
    addresses = ("SELF_ADDRESS", "REST_ADDRESS", "ETCD_ADDRESS")
    settings = {name: f"127.0.0.1:{free_port()}" for name in addresses}
    settings |= {"SELF_ID": "Node-1", "OTHER_NODES": "", "REQUEST_TIMEOUT_MS": "60000"}
    with closing(NodeProcess(directory, settings)) as node, stalls.open(encoding="utf-8") as lines:
        restore = [sys.executable, "-m", "kvorum.cli.main", "snapshot", "restore", str(backup)]
        subprocess.run(restore, env=node.environ, check=True, stdout=subprocess.DEVNULL)
        node.command = [sys.executable, "-m", "bench.stalls.probe", str(stalls)]
        node.launch(PYTHONPATH=str(Path(__file__).parents[2]))
        node.await_ready(within_s=600)
        yield node, lines


async def _open_watches(channel: grpc.aio.Channel, count: int) -> "asyncio.Task[None]":
    """Watch the first ``count`` keys. Return the task that discards their events."""
    requests = (
        pb.WatchRequest(create_request=pb.WatchCreateRequest(key=key(number).encode()))
        for number in range(count)
    )
    watch = channel.stream_stream(
        METHODS["Watch"].path, pb.WatchRequest.SerializeToString, pb.WatchResponse.FromString
    )
    call = watch(requests, metadata=_METADATA)
    for _ in range(count):
        response: Any = await call.read()
        if response.canceled:
            raise RuntimeError(f"cannot open the watches: {response.cancel_reason}")

    async def discard() -> None:
        while await call.read() is not grpc.aio.EOF:
            pass

    return asyncio.create_task(discard())


class _Sender:
    def __init__(self, node: NodeProcess, channel: grpc.aio.Channel, stalls: TextIO) -> None:
        self._node = node
        self._channel = channel
        self._stalls = stalls

    async def measure(self, operation: Operation, numbers: Sequence[int]) -> Stall:
        """Send requests so that they arrive together, and wait until the node is idle again."""
        requests = [operation.request(number) for number in numbers]
        rest = [request for request in requests if isinstance(request, Rest)]
        calls = [request for request in requests if not isinstance(request, Rest)]
        host, port = self._node.environ["REST_ADDRESS"].split(":")
        connections = [await asyncio.open_connection(host, port) for _ in rest]
        await self._wait_until_idle()
        self._stalls.read()

        self._node.process.send_signal(signal.SIGSTOP)
        replies = [self._call(operation, fields) for fields in calls]
        for request, (reader, writer) in zip(rest, connections, strict=True):
            writer.write(_encode(request))
            replies.append(_read_response(reader, writer, is_endless=operation.is_endless))
        await asyncio.sleep(0)  # The calls start.
        await asyncio.sleep(_SEND_S * len(calls))
        self._node.process.send_signal(signal.SIGCONT)

        for error in filter(None, await asyncio.gather(*replies)):
            if error.partition(" ")[0] not in operation.errors:
                raise RuntimeError(f"{operation.name} failed: {error}")
        await self._wait_until_idle()
        lines = (line.split() for line in self._stalls.read().splitlines())
        seconds, where = max(((float(text), where) for text, where in lines), default=(0.0, "-"))
        return Stall(seconds, where, operation.name, len(numbers))

    def _call(self, operation: Operation, fields: Fields) -> _Reply:
        """Start a gRPC call. On the wire, a unary call is a stream with one response."""
        method = METHODS[operation.id]
        send = self._channel.unary_stream(method.path, method.request.SerializeToString, bytes)
        call = send(method.request(**fields), metadata=_METADATA)

        async def read() -> str:
            try:
                while await call.read() is not grpc.aio.EOF and not operation.is_endless:
                    pass
            except grpc.aio.AioRpcError as error:
                return f"{error.code().name} {error.details()}"
            call.cancel()
            return ""

        return read()

    async def _wait_until_idle(self) -> None:
        pid = self._node.process.pid
        for _ in range(_IDLE_CHECKS_MAX):
            before_s = processor_s(pid)
            await asyncio.sleep(_IDLE_S)
            # On a busy machine, a node with work to do may get no CPU time, but is runnable.
            if processor_s(pid) - before_s < _IDLE_S / 3 and not _is_runnable(pid):
                return
        raise TimeoutError("the node does not become idle")


def _is_runnable(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "R"


def _encode(request: Rest) -> bytes:
    body = "" if request.body is None else json.dumps(request.body)
    return (
        f"{request.method} {request.target} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n"
        f"Authorization: {request.authorization}\r\nContent-Type: application/json\r\n"
        f"Content-Length: {len(body)}\r\n\r\n{body}"
    ).encode()


async def _read_response(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, is_endless: bool
) -> str:
    with closing(writer):
        status = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
        if not status.startswith("2"):
            return f"{status} {(await reader.read()).decode()}"
        while not is_endless and await reader.read(1 << 20):
            pass
        return ""
