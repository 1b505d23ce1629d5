"""The running applications that check a row's writes, each kind in a process of its own.

The Python ones are ``python -m bench.interfaces.applications URL PREFIX KIND INSTANCES``.
"""

import asyncio
import json
import resource
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from threading import Event

from pydantic import BaseModel

from bench.interfaces.kvorum_python import TIMEOUT_S
from bench.load.checking import WrongDataError
from bench.load.dialects import Keys
from kvorum.client import AsyncClient, Client, SettingsRejected
from tools.ensure_programs import ROOT

DATACLASS, MODEL, SCHEMA = "dataclass", "pydantic model", "schema"
FOLDER = "texts/"
"""How the prefix of a row's keys must end. The application mirrors the folder above it."""
_SCHEMA = {"properties": {"texts": {"additionalProperties": {"type": "string"}}}}


@dataclass
class Settings:
    texts: dict[str, str]


class Model(BaseModel):
    texts: dict[str, str]


@contextmanager
def running_application(
    kind: str, url: str, keys: Keys, instances: int, scratch: Path
) -> Iterator[None]:
    """Run instances that check the keys. They must refuse a typo before and after the block."""
    prefix = keys.prefix.removesuffix(FOLDER)
    if kind == SCHEMA:
        assert instances == 1, "each would be a process"
        schema, file = scratch / "texts.schema.json", scratch / "texts.json"
        schema.write_text(json.dumps(_SCHEMA), encoding="utf-8")
        words = ["kvorum.cli.main", "--endpoint", url, "mirror", prefix, str(file)]
        words += ["--schema", str(schema)]
    else:
        words = ["bench.interfaces.applications", url, prefix, kind, str(instances)]
    with (
        Client(url) as client,
        subprocess.Popen([sys.executable, "-m", *words], cwd=ROOT) as process,
    ):
        try:
            deadline_s = time.monotonic() + 5 * TIMEOUT_S
            while _count_running(client, prefix) < instances:
                if process.poll() is not None or time.monotonic() > deadline_s:
                    raise WrongDataError(f"the instances that check {prefix} have not started")
                Event().wait(0.1)
            _require_refusal(client, keys)
            yield
            _require_refusal(client, keys)
        finally:
            process.terminate()


def _count_running(client: Client, prefix: str) -> int:
    return sum(sum(group.counts.values()) for group in client.mirrors(prefix).groups)


def _require_refusal(client: Client, keys: Keys) -> None:
    with suppress(SettingsRejected):
        client.put(keys.name(0), {"not": "a text"})
        raise WrongDataError(f"a write below {keys.prefix} was not checked")


async def _run(url: str, prefix: str, kind: str, instances: str) -> None:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    settings = Model if kind == MODEL else Settings
    async with AsyncClient(url) as client:
        for _ in range(int(instances)):
            await client.mirror(prefix, type=settings, application=("bench", "v1")).start()
        await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(_run(*sys.argv[1:]))
