"""Starts the probed nodes, sends operations to their leader, and collects their stalls."""

import asyncio
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Collection, Coroutine, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager, closing, contextmanager, nullcontext
from itertools import permutations
from pathlib import Path
from typing import Any, NamedTuple, TextIO

import grpc

from bench.clusters.processes import processor_s
from bench.stalls.operations import LAST_REVISION, Fields, Operation, Rest, operations
from bench.stalls.probe import COLLECT_SIGNAL
from bench.stalls.state import ROOT_TOKEN_ID, Sizes, key, token, write_backup
from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port

FULL_COLLECTION = "full garbage collection"

_METADATA = (("token", token(ROOT_TOKEN_ID)),)
_SEND_S = 0.0005
"""How long the node stays paused for each gRPC call, whose client does not say when it is sent."""
_PAUSED_MAX = 2000
_IDLE_S = 0.05
_IDLE_CHECKS_MAX = 2400
_CLIENT_PORTS = ("REST_ADDRESS", "ETCD_ADDRESS")
_TIMEOUTS = {
    "REQUEST_TIMEOUT_MS": "60000",
    "MIN_ELECTION_TIMEOUT_MS": "5000",
    "MAX_ELECTION_TIMEOUT_MS": "6000",
}
"""The leader must outlast its pauses, and the stalls that are to be measured."""
type _Reply = Coroutine[Any, Any, str]
"""Returns "" for success, or else the status, a space and the error's text."""


class Stall(NamedTuple):
    """The longest loop iteration during some requests, or 0 s if none was recorded."""

    seconds: float
    where: str
    operation: str
    requests: int


class _Probed(NamedTuple):
    node: NodeProcess
    stalls: TextIO


async def measure(sizes: Sizes, only: Collection[str] = ()) -> AsyncIterator[Stall]:
    """Yield a stall for each operation alone and in a burst. Raise if a response is unexpected."""
    with (
        tempfile.TemporaryDirectory(prefix="kvorum-stalls-") as directory,
        socket.socket() as peer,  # It does not listen, so connections to a new member are refused.
        _probed_nodes(Path(directory), sizes) as (leader, follower),
    ):
        peer.bind(("127.0.0.1", 0))
        address = leader.node.environ["ETCD_ADDRESS"]
        options = [("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0)]
        async with grpc.aio.insecure_channel(address, options) as channel:
            sender = _Sender(leader, follower, channel)
            watches = await _open_watches(channel, sizes.watches)
            for operation in operations(sizes, f"127.0.0.1:{peer.getsockname()[1]}"):
                if only and operation.id not in only:
                    continue
                yield await sender.measure(operation, [0])
                burst_max = sizes.burst if operation.burst_max is None else operation.burst_max
                if count := min(burst_max, sizes.burst):
                    yield await sender.measure(operation, range(1, count + 1))
                if operation.is_collected:
                    yield await sender.measure_collection()
            watches.cancel()


@contextmanager
def _probed_nodes(directory: Path, sizes: Sizes) -> Iterator[list[_Probed]]:
    """Run a cluster of two, and yield its leader and its follower."""
    backup = directory / "state.snapshot"
    write_backup(backup, sizes)
    restore_id = ""
    peers = [f"127.0.0.1:{free_port()}" for _ in range(2)]
    path = os.pathsep.join(filter(None, (os.getenv("PYTHONPATH"), str(Path(__file__).parents[2]))))
    with ExitStack() as stack:
        probed = []
        for number, (own, other) in enumerate(permutations(peers), 1):
            name = f"Node-{number}"
            settings = {port: f"127.0.0.1:{free_port()}" for port in _CLIENT_PORTS}
            settings |= {"SELF_ID": name, "SELF_ADDRESS": own, "OTHER_NODES": other, **_TIMEOUTS}
            settings["DATA_DIR"] = str(directory / name)
            node = stack.enter_context(closing(NodeProcess(directory, settings, name=name)))
            restore_id = _restore(node, backup, restore_id)
            stalls = directory / f"{name}.stalls"
            stalls.touch()
            node.command = [sys.executable, "-m", "bench.stalls.probe", str(stalls)]
            node.launch(PYTHONPATH=path)
            probed.append(_Probed(node, stack.enter_context(stalls.open(encoding="utf-8"))))
        for node, _ in probed:
            node.await_ready(within_s=600)
        yield sorted(probed, key=lambda each: not _is_leader(each.node))


def _restore(node: NodeProcess, backup: Path, restore_id: str) -> str:
    """Restore the backup, with the ID of the first node's restore if given. Return the ID."""
    restore = ["snapshot", "restore", str(backup), "-o", "json"]
    if restore_id:
        restore += ["--restore-id", restore_id]
    command = [sys.executable, "-m", "kvorum.cli.main", *restore]
    output = subprocess.check_output(command, env=os.environ | node.environ)
    return str(json.loads(output)["restoreId"])


def _is_leader(node: NodeProcess) -> bool:
    headers = {"Authorization": f"Bearer {token(ROOT_TOKEN_ID)}"}
    return bool(node.request("GET", "/cluster/members", headers=headers).json()["isLeader"])


async def _open_watches(channel: grpc.aio.Channel, count: int) -> asyncio.Task[None]:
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
    def __init__(self, leader: _Probed, follower: _Probed, channel: grpc.aio.Channel) -> None:
        self._leader = leader.node
        self._pids = leader.node.process.pid, follower.node.process.pid
        self._stalls = {"": leader.stalls, "follower: ": follower.stalls}
        self._channel = channel

    async def measure(self, operation: Operation, numbers: Sequence[int]) -> Stall:
        """Send requests so that they arrive together, and wait until the nodes are idle again."""
        await self._wait_until_idle()
        self._longest_stall()
        async with self._kept_open(*operation.waiting) if operation.waiting else nullcontext():
            replies = await self._send(operation, numbers)
            for error in filter(None, await asyncio.gather(*replies)):
                if error.partition(" ")[0] not in operation.errors:
                    raise RuntimeError(f"{operation.name} failed: {error}")
        await self._wait_until_idle()
        return Stall(*self._longest_stall(), operation.name, len(numbers))

    async def measure_collection(self) -> Stall:
        """Force a full garbage collection, which a node starts too rarely to wait for."""
        for pid in self._pids:
            os.kill(pid, COLLECT_SIGNAL)
        await self._wait_until_idle()
        return Stall(*self._longest_stall(), FULL_COLLECTION, 1)

    def _longest_stall(self) -> tuple[float, str]:
        """Return the longest stall of any node since the last call, and where it was spent."""
        found = [(0.0, "-")]
        for label, file in self._stalls.items():
            lines = map(str.split, file.read().splitlines())
            found += [(float(seconds), label + where) for seconds, where in lines]
        return max(found)

    @asynccontextmanager
    async def _kept_open(self, operation: Operation, count: int) -> AsyncIterator[None]:
        """Keep requests open during the block, and then abandon those that have not ended."""
        replies: list[asyncio.Task[str]] = []
        for numbers in _batches(range(1, count + 1)):
            replies += map(asyncio.create_task, await self._send(operation, numbers))
        await self._wait_until_idle()
        ended = [reply.result() for reply in replies if reply.done()]
        if len(ended) > 1 or any(ended):  # The holder of a lock does not wait.
            raise RuntimeError(f"{len(ended)} {operation.name} requests ended: {set(ended)}")
        try:
            yield
            await self._wait_until_idle()
        finally:
            for reply in replies:
                reply.cancel()
            await asyncio.wait(replies)

    async def _send(self, operation: Operation, numbers: Sequence[int]) -> list[_Reply]:
        """Send requests while the leader is paused, and return their replies."""
        requests = [operation.request(number) for number in numbers]
        rest = [self._resolved(request) for request in requests if isinstance(request, Rest)]
        calls = [request for request in requests if not isinstance(request, Rest)]
        addresses = [self._leader.environ[request.port].split(":") for request in rest]
        connections = [await asyncio.open_connection(host, port) for host, port in addresses]
        await self._wait_until_idle()

        self._leader.process.send_signal(signal.SIGSTOP)
        replies = [self._call(operation, fields) for fields in calls]
        for request, (reader, writer) in zip(rest, connections, strict=True):
            writer.write(_encode(request))
            replies.append(_read_response(reader, writer, is_endless=operation.is_endless))
        await asyncio.sleep(0)  # The calls start.
        await asyncio.sleep(_SEND_S * len(calls))
        self._leader.process.send_signal(signal.SIGCONT)
        return replies

    def _resolved(self, request: Rest) -> Rest:
        if LAST_REVISION not in request.target:
            return request
        headers = {"authorization": request.authorization}
        revision = self._leader.request("GET", "/keys?limit=1", headers=headers).json()["revision"]
        return request._replace(target=request.target.replace(LAST_REVISION, str(revision)))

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
            finally:
                call.cancel()
            return ""

        return read()

    async def _wait_until_idle(self) -> None:
        for _ in range(_IDLE_CHECKS_MAX):
            before_s = sum(map(processor_s, self._pids))
            await asyncio.sleep(_IDLE_S)
            used_s = sum(map(processor_s, self._pids)) - before_s
            # On a busy machine, a node with work to do may get no CPU time, but is runnable.
            if used_s < _IDLE_S / 3 and not any(map(_is_runnable, self._pids)):
                return
        raise TimeoutError("the nodes do not become idle")


def _batches(numbers: range) -> Iterator[range]:
    """Split requests, so that the leader is never paused for an election timeout."""
    return (numbers[at : at + _PAUSED_MAX] for at in range(0, len(numbers), _PAUSED_MAX))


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
