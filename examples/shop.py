"""A FastAPI application with live settings, service discovery, a counter and a scheduled job.

Run any number of workers: `uvicorn shop:create_app --factory --workers 4`.
"""

import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from uuid import uuid4

from apscheduler.schedulers.asyncio import AsyncIOScheduler
from fastapi import FastAPI, HTTPException

from kvorum.client import AsyncClient

EPOCH = datetime.fromtimestamp(0, UTC)
"""The start of the schedule, which aligns the runs of all workers."""


@dataclass
class Settings:
    """The keys below shop/settings/. A change takes effect without a restart."""

    greeting: str = "Welcome"
    is_open: bool = True


@dataclass
class Report:
    visits: int
    worker: str


def create_app(report_interval_s: float = 60) -> FastAPI:
    worker = f"{socket.gethostname()}-{uuid4().hex[:8]}"
    kv = AsyncClient.from_env()
    settings = kv.mirror("shop/settings/", type=Settings)
    workers = kv.mirror("shop/workers/")

    async def write_report() -> None:
        """Run in every worker. They all compute the same tick, and `once` picks one of them.

        The tick is the planned time, which keeps growing even if the interval is changed.
        """
        now, interval = datetime.now(UTC), timedelta(seconds=report_interval_s)
        tick = now - (now - EPOCH) % interval
        if await kv.once("shop/report", tick):
            report = Report(await kv.value("shop/visits", 0), worker)
            await kv.put(f"shop/reports/{tick.isoformat()}", report, ttl_s=3600)

    @asynccontextmanager
    async def lifespan(_: FastAPI) -> AsyncIterator[None]:
        scheduler = AsyncIOScheduler()
        scheduler.add_job(write_report, "interval", seconds=report_interval_s, start_date=EPOCH)
        async with kv, kv.register(f"shop/workers/{worker}", os.getpid()), settings, workers:
            scheduler.start()
            yield
            scheduler.shutdown()

    app = FastAPI(lifespan=lifespan)
    app.state.settings = settings

    @app.get("/")
    async def visit() -> dict[str, str | int]:
        current = settings.current
        if not current.is_open:
            raise HTTPException(503, "The shop is closed")
        return {"message": current.greeting, "visit": await kv.increment("shop/visits")}

    @app.get("/workers")
    async def list_workers() -> list[str]:
        return sorted(workers.current)

    return app
