"""A worker without a thread, which runs each job when it is submitted."""

import asyncio
from asyncio import Future
from collections.abc import Callable


class InlineWorker:
    def submit[T](self, job: Callable[[], T]) -> Future[T]:
        future: Future[T] = asyncio.get_running_loop().create_future()
        try:
            future.set_result(job())
        except Exception as error:  # noqa: BLE001 - as a real worker does
            future.set_exception(error)
        return future

    async def close(self) -> None:
        """Do nothing, because no job is ever pending."""
