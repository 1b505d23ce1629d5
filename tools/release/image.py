"""Build the container image as an OCI archive."""

import platform
import shutil
import subprocess
import tarfile
from collections.abc import Sequence
from pathlib import Path

from tools.release.common import ROOT, ReleaseError, run

ENGINES = ("buildah", "podman", "docker")
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def find_engine(candidates: Sequence[str] = ENGINES) -> str | None:
    """Return the first engine that responds. A docker command without a daemon does not."""
    for engine in filter(shutil.which, candidates):
        if subprocess.run([engine, "info"], capture_output=True, check=False).returncode == 0:
            return engine
    return None


def image_archives(directory: Path, version: str) -> list[Path]:
    return sorted(directory.glob(f"kvorum-{version}-linux-*.oci.tar"))


def native_archive(directory: Path, version: str) -> Path:
    """Return the path of the archive for this machine's architecture."""
    architecture = ARCHITECTURES.get(platform.machine(), platform.machine())
    return directory / f"kvorum-{version}-linux-{architecture}.oci.tar"


def image_name(version: str) -> str:
    """Return the name of the image inside its archive."""
    return f"localhost/kvorum:{version}"


def build_image(destination: Path, version: str, engine: str, options: Sequence[str]) -> None:
    """Build the image for this machine's architecture, passing ``options`` to the engine."""
    image = image_name(version)
    run(ROOT / "deploy/image/build.sh", *options, env={"ENGINE": engine, "IMAGE": image})
    archive = native_archive(destination, version)
    destination.mkdir(parents=True, exist_ok=True)
    if Path(engine).name == "docker":
        run(engine, "save", "--output", archive, image)
    else:
        run(engine, "push", "--quiet", image, f"oci-archive:{archive}:{image}")
    with tarfile.open(archive) as saved:
        if "oci-layout" not in saved.getnames():
            raise ReleaseError(f"{engine} did not save an OCI archive; Docker must be 25 or newer")
