"""Startup, liveness and readiness probes, run as a kubelet runs them (Container v1: Probe)."""

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Sequence

from msgspec import Struct

from tests.deploy.pods.objects import Manifest, Refused

type Execute = Callable[[Sequence[str]], Awaitable[int]]
"""A function that runs a command in the container and returns its exit code."""


class Probe(Struct, frozen=True):
    """An HTTP GET or ``command`` probe. Times are in seconds, already scaled by the pace."""

    path: str
    port: int
    is_secret: bool
    command: Sequence[str]
    delay_s: float
    period_s: float
    timeout_s: float
    failures: int
    successes: int

    async def ask(self, ip: str, execute: Execute) -> bool:
        """Probe once, and return True for a status from 200 to 399 or exit code 0."""
        try:
            async with asyncio.timeout(self.timeout_s):
                if self.command:
                    return await execute(self.command) == 0
                return 200 <= await self._status(ip) < 400
        except OSError, TimeoutError, EOFError, ValueError:
            return False

    async def _status(self, ip: str) -> int:
        tls = unverified_context() if self.is_secret else None
        return await http_status(ip, self.port, self.path, tls=tls)


def unverified_context() -> ssl.SSLContext:
    """Return a TLS context that skips certificate verification, like the kubelet."""
    # create_default_context() would block the event loop while it loads the system's CAs.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


async def http_status(ip: str, port: int, path: str, *, tls: ssl.SSLContext | None = None) -> int:
    """Send a GET and return its status.

    Raises OSError, EOFError or ValueError if there is no valid HTTP response.
    """
    reader, writer = await asyncio.open_connection(ip, port, ssl=tls)
    try:
        writer.write(f"GET {path} HTTP/1.1\r\nHost: {ip}\r\nConnection: close\r\n\r\n".encode())
        await writer.drain()
        line = await reader.readline()
        return int(line.split(b" ")[1]) if line.count(b" ") > 1 else 0
    finally:
        writer.transport.abort()


def probe(container: Manifest, kind: str, *, pace: float) -> Probe | None:
    """Parse the container's startupProbe, livenessProbe or readinessProbe, if it has one.

    ``pace`` scales delays and periods. The timeout is unchanged, because the program is no faster
    here.
    """
    given = container.get(kind)
    if given is None:
        return None
    is_secret = False
    match given:
        case {"httpGet": get}:
            is_secret = get.get("scheme") == "HTTPS"
            path, port, command = get.get("path", "/"), port_number(container, get["port"]), ()
        case {"exec": {"command": command}}:
            path, port = "", 0
        case _:
            raise Refused(f"{kind}: the harness knows only httpGet and exec")
    return Probe(
        path=path,
        port=port,
        is_secret=is_secret,
        command=command,
        delay_s=given.get("initialDelaySeconds", 0) * pace,
        period_s=given.get("periodSeconds", 10) * pace,
        timeout_s=given.get("timeoutSeconds", 1),
        failures=given.get("failureThreshold", 3),
        successes=given.get("successThreshold", 1),
    )


def port_number(container: Manifest, port: int | str) -> int:
    if isinstance(port, int):
        return port
    found = [each["containerPort"] for each in container["ports"] if each.get("name") == port]
    if len(found) != 1:
        raise Refused(f"container {container['name']} has no port {port}")
    return int(found[0])


async def watch(
    probe: Probe,
    ask: Callable[[Probe], Awaitable[bool]],
    on_change: Callable[[bool], Awaitable[None]],
) -> None:
    """Probe indefinitely, calling ``on_change`` when enough consecutive results flip the state."""
    await asyncio.sleep(probe.delay_s)
    known: bool | None = None
    agreeing, last = 0, False
    while True:
        response = await ask(probe)
        agreeing = agreeing + 1 if response == last else 1
        last = response
        if response != known and agreeing >= (probe.successes if response else probe.failures):
            known = response
            await on_change(response)
        await asyncio.sleep(probe.period_s)
