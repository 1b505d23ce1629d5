"""MinIO and SeaweedFS as processes on loopback. The programs are downloaded on first use."""

import base64
import json
import os
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from io import BytesIO
from pathlib import Path

from minio import Minio
from minio.error import MinioException
from msgspec import Struct
from urllib3.exceptions import HTTPError

from bench.programs import pinned_program
from tests.support.backup.s3_server import ACCESS_KEY, SECRET_KEY
from tests.support.processes.ports import free_port
from tests.support.wait import eventually
from tools.pinned_programs import MINIO, SEAWEEDFS

KMS_KEY = "backups"


class RealStore(Struct):
    endpoint: str
    client: Minio


def running_minio(directory: Path) -> AbstractContextManager[RealStore]:
    port = free_port()
    command = [pinned_program(MINIO, "minio"), "server", f"--address=127.0.0.1:{port}", "data"]
    environ = {
        "MINIO_ROOT_USER": ACCESS_KEY,
        "MINIO_ROOT_PASSWORD": SECRET_KEY,
        "MINIO_KMS_SECRET_KEY": f"{KMS_KEY}:{base64.b64encode(os.urandom(32)).decode()}",
        "MINIO_BROWSER": "off",
        "MINIO_UPDATE": "off",
    }
    return _running(command, environ, directory, port)


def running_seaweedfs(directory: Path) -> AbstractContextManager[RealStore]:
    identity = {
        "name": "admin",
        "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}],
        "actions": ["Admin"],
    }
    (directory / "identities.json").write_text(json.dumps({"identities": [identity]}))
    ports = {service: free_port() for service in ("master", "volume", "filer", "s3")}
    command = [
        pinned_program(SEAWEEDFS, "weed"),
        "-logtostderr",
        "server",
        "-dir=.",
        "-ip=127.0.0.1",
        "-master.telemetry=false",
        "-master.volumeSizeLimitMB=64",
        "-volume.max=200",  # Each bucket takes several volumes.
        "-filer.localSocket=filer.sock",
        "-s3",
        "-s3.config=identities.json",
        "-s3.localSocket=s3.sock",
        "-s3.port.iceberg=0",
    ]
    for service, port in ports.items():
        command += [f"-{service}.port={port}", f"-{service}.port.grpc={free_port()}"]
    return _running(command, {}, directory, ports["s3"])


@contextmanager
def _running(
    command: Sequence[str | Path], environ: Mapping[str, str], directory: Path, port: int
) -> Iterator[RealStore]:
    host, log = f"127.0.0.1:{port}", directory / "server.log"
    client = Minio(host, ACCESS_KEY, SECRET_KEY, secure=False, region="us-east-1")
    environ = {"HOME": str(directory), "PATH": os.environ["PATH"], **environ}

    def accepts_writes() -> bool:
        assert process.poll() is None, log.read_text()
        try:
            if not client.bucket_exists("probe"):
                client.make_bucket("probe")
            client.put_object("probe", "probe", BytesIO(b"x"), 1)
        except (HTTPError, MinioException) as error:
            print(f"the store is not ready: {error}")
            return False
        return True

    with (
        log.open("wb") as out,
        subprocess.Popen(command, env=environ, cwd=directory, stdout=out, stderr=out) as process,
    ):
        try:
            eventually(f"the store accepts writes (see {log})", accepts_writes, within_s=180)
            yield RealStore(f"http://{host}", client)
        finally:
            process.kill()
