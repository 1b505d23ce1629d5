"""Extraction of pinned programs from Debian and conda-forge packages, without installing them.

Each package is downloaded once and verified by its SHA-256. The programs need no other files from
it. This module needs only the standard library, plus ``zstd`` for conda-forge packages.
"""

import hashlib
import lzma
import os
import platform
import shutil
import subprocess
import sys
import tarfile
import tempfile
import urllib.request
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Event
from typing import IO, NamedTuple

CONDA_FORGE = "https://conda.anaconda.org/conda-forge/linux-64"
DEBIAN = "http://deb.debian.org/debian"
DEBIAN_ARCHIVE = "https://snapshot.debian.org/archive/debian/20250901T000000Z"
"""Keeps package versions that later point releases remove from the main archive."""

ATTEMPTS = 4
PAUSE_S = 5.0
"""The delay between download attempts, which covers short server outages."""
TIMEOUT_S = 60.0


class Package(NamedTuple):
    """A pinned package. ``programs`` are paths inside it, and ``urls`` are mirrors of one file."""

    name: str
    version: str
    programs: tuple[str, ...]
    urls: tuple[str, ...]
    sha256: str


HELM = Package(
    "helm",
    "4.2.0",
    ("bin/helm",),
    (f"{CONDA_FORGE}/kubernetes-helm-4.2.0-h519d9b9_0.conda",),
    "3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b",
)
KUBERNETES = Package(
    "kubernetes",
    "1.34.3",
    ("bin/kube-apiserver", "bin/kube-controller-manager", "bin/kube-scheduler"),
    (f"{CONDA_FORGE}/kubernetes-server-1.34.3-h6950dcc_0.conda",),
    "631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907",
)
ACTIONLINT = Package(
    "actionlint",
    "1.7.12",
    ("bin/actionlint",),
    (f"{CONDA_FORGE}/actionlint-1.7.12-h8bc977c_0.conda",),
    "1fff5ee0d83045ef90104ca83f52b4c44feb4ab2036fc7903fe9733f50721209",
)
OSV_SCANNER = Package(
    "osv-scanner",
    "2.2.2",
    ("bin/osv-scanner",),
    (f"{CONDA_FORGE}/osv-scanner-2.2.2-hfc2019e_0.conda",),
    "c2299c6fae8f56728af112ab161ea10e04abab49c315a3a9b419f6892f5a659c",
)
GECKODRIVER = Package(
    "geckodriver",
    "0.37.1",
    ("bin/geckodriver",),
    (f"{CONDA_FORGE}/geckodriver-0.37.1-hbf1d777_0.conda",),
    "60cf809fd1aedcfe98ca558f032f756a03f0ab176e7960543c2f064645e8025a",
)
MINIO = Package(
    "minio",
    "2025.01.20",
    ("bin/minio",),
    (f"{CONDA_FORGE}/minio-server-2025.01.20.14.49.07-hbcca054_1.conda",),
    "64ec235861580506d91aea596e7459afe2587322567246a35b247318606db43b",
)
SEAWEEDFS = Package(
    "seaweedfs",
    "4.18",
    ("bin/weed",),
    (f"{CONDA_FORGE}/seaweedfs-4.18-hfc2019e_0.conda",),
    "9267bfd6eaa3b3c0fd8278f28cca98b8f63c8593b1ab02b309aad26043445288",
)


def _debian_package(name: str, program: str, sha256: str) -> Package:
    """Describe one of Debian's etcd packages."""
    file = f"pool/main/e/etcd/{name}_3.5.16-4_amd64.deb"
    urls = (f"{DEBIAN}/{file}", f"{DEBIAN_ARCHIVE}/{file}")
    return Package(program, "3.5.16", (f"./usr/bin/{program}",), urls, sha256)


ETCD = _debian_package(
    "etcd-server", "etcd", "0875921bb0d023f2af9b8e15cdfbe417a03e65731345fb832c40f9c2dd72967b"
)
ETCDCTL = _debian_package(
    "etcd-client", "etcdctl", "7eb67e305ba2ce523a5a0b29bf88750ded3f724769c7111a83382b7909f9977b"
)


class UnavailableError(Exception):
    """A program cannot be downloaded or extracted. The message says why."""


def fetch(package: Package, directory: Path) -> None:
    """Download a package and extract its programs into ``directory``, replacing old ones."""
    if (sys.platform, platform.machine()) != ("linux", "x86_64"):
        raise UnavailableError(f"{package.name} is fetched for Linux on x86-64 only")
    print(f"fetching {package.name} {package.version} (once)", file=sys.stderr, flush=True)
    directory.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=directory, prefix=f"{package.name}-") as scratch:
        file = Path(scratch) / package.urls[0].rpartition("/")[2]
        _download(package, file)
        unpacked = []
        with _contents(file) as tar:
            for member in tar:
                source = tar.extractfile(member) if member.name in package.programs else None
                if source is not None:
                    unpacked.append(Path(scratch) / Path(member.name).name)
                    with unpacked[-1].open("wb") as target:
                        shutil.copyfileobj(source, target)
        if len(unpacked) < len(package.programs):
            raise UnavailableError(f"{file.name} does not have {' and '.join(package.programs)}")
        for program in unpacked:
            program.chmod(0o755)
            program.replace(directory / program.name)


def _download(package: Package, file: Path) -> None:
    for retries_left in reversed(range(ATTEMPTS)):
        failures = []
        for url in package.urls:
            failure = _download_url(url, package.sha256, file)
            if failure is None:
                return
            failures.append(failure)
        if not retries_left:
            raise UnavailableError("; ".join(failures))
        print(f"{failures[0]}; retrying in {PAUSE_S:.0f} s", file=sys.stderr, flush=True)
        Event().wait(PAUSE_S)


def _download_url(url: str, sha256: str, file: Path) -> str | None:
    """Download and verify one URL. Return an error message, or None on success."""
    try:
        with (
            urllib.request.urlopen(url, timeout=TIMEOUT_S) as response,  # noqa: S310 - pinned URLs
            file.open("wb") as target,
        ):
            shutil.copyfileobj(response, target)
    except OSError as error:
        return f"{url}: {error}"
    actual = hashlib.sha256(file.read_bytes()).hexdigest()
    return None if actual == sha256 else f"{url}: its SHA-256 is {actual} instead of {sha256}"


@contextmanager
def _contents(file: Path) -> Iterator[tarfile.TarFile]:
    """Open the package's payload as a streaming tar archive."""
    if file.suffix == ".deb":
        with file.open("rb") as archive:
            _find_member(archive, b"data.tar.xz")
            with lzma.open(archive) as plain, tarfile.open(fileobj=plain, mode="r|") as tar:
                yield tar
        return
    with zipfile.ZipFile(file) as archive, tempfile.TemporaryFile() as packed:
        with archive.open(f"pkg-{file.stem}.tar.zst") as member:
            shutil.copyfileobj(member, packed)
        packed.seek(0)
        with (
            subprocess.Popen(["zstd", "-dc"], stdin=packed, stdout=subprocess.PIPE) as unpacking,
            tarfile.open(fileobj=unpacking.stdout, mode="r|") as tar,
        ):
            yield tar


def _find_member(archive: IO[bytes], name: bytes) -> None:
    """Seek to a member of an ar(5) archive. Members have 60-byte headers at even offsets."""
    archive.seek(len(b"!<arch>\n"))
    while header := archive.read(60):
        if header[:16].rstrip(b" /") == name:
            return
        size = int(header[48:58])
        archive.seek(size + size % 2, os.SEEK_CUR)
    raise UnavailableError(f"the package has no {name.decode()}")
