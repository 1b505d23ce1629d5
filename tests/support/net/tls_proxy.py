"""A TLS-terminating proxy that forwards to a node in plain text, like an ingress."""

import asyncio
import ssl
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.support.tasks import cancel_and_join

LOCAL = "127.0.0.1"


def make_certificate(directory: Path) -> tuple[Path, Path]:
    """Write a self-signed certificate for this host and its key, and return their paths."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "test")])
    now = datetime.now(UTC)
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - timedelta(hours=1))
        .not_valid_after(now + timedelta(hours=1))
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ip_address(LOCAL))]), critical=False
        )
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    files = directory / "certificate.pem", directory / "key.pem"
    files[0].write_bytes(certificate.public_bytes(pem))
    files[1].write_bytes(
        key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    return files


@contextmanager
def tls_proxy(node_port: int, certificate: Path, key: Path) -> Iterator[int]:
    """Run the proxy for the duration of the block and yield its port."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    loop = asyncio.new_event_loop()
    writers: list[asyncio.StreamWriter] = []

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        theirs, ours = await asyncio.open_connection(LOCAL, node_port)
        writers.extend((writer, ours))
        # Some versions of asyncio report a handler's cancellation as an error.
        with suppress(asyncio.CancelledError):
            await asyncio.gather(pump(reader, ours), pump(theirs, writer))

    server = loop.run_until_complete(asyncio.start_server(forward, LOCAL, 0, ssl=context))
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        yield server.sockets[0].getsockname()[1]
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.run_until_complete(end_proxy(server, writers))
        loop.close()


async def pump(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    try:
        while part := await source.read(1 << 16):
            sink.write(part)
            await sink.drain()
    except OSError:
        pass  # One end is gone, and closing notifies the other.
    finally:
        sink.close()


async def end_proxy(server: asyncio.Server, writers: Sequence[asyncio.StreamWriter]) -> None:
    server.close()
    others = asyncio.all_tasks() - {asyncio.current_task()}
    await cancel_and_join(*others)
    for writer in writers:
        writer.transport.abort()
    for writer in writers:
        with suppress(OSError):  # It raises the error that ended the connection.
            await writer.wait_closed()
