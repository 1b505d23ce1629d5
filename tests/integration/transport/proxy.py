"""A TCP proxy that can go silent, to simulate a paused process or a partition."""

import asyncio
from contextlib import closing
from types import TracebackType
from typing import Self

from tests.support.tasks import cancel_and_join


class Proxy:
    """A proxy that forwards connections to ``target`` until it is silenced."""

    def __init__(self, target: str) -> None:
        self._host, _, port = target.rpartition(":")
        self._port = int(port)
        self._flowing = asyncio.Event()
        self._flowing.set()
        self._tasks: set[asyncio.Task[None]] = set()

    async def __aenter__(self) -> Self:
        self._server = await asyncio.start_server(self._accept, "127.0.0.1", 0)
        self.address = f"localhost:{self._server.sockets[0].getsockname()[1]}"
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._server.close()
        await cancel_and_join(*self._tasks)

    def silence(self) -> None:
        """Stop forwarding data but keep the connections open."""
        self._flowing.clear()

    def resume(self) -> None:
        self._flowing.set()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if not self._server.is_serving():
            writer.close()
            return
        task = asyncio.create_task(self._forward(reader, writer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: writer.close())  # It may be cancelled before it starts.

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await self._flowing.wait()
        try:
            there_reader, there_writer = await asyncio.open_connection(self._host, self._port)
        except OSError:  # The target is not listening, and the caller sees its connection close.
            return
        with closing(there_writer):
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._pipe(reader, there_writer))
                tasks.create_task(self._pipe(there_reader, writer))

    async def _pipe(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        try:
            while data := await source.read(65536):
                await self._flowing.wait()
                sink.write(data)
                await sink.drain()
        except ConnectionError:
            return
        finally:
            sink.close()
