"""Push the image and the chart of a built release to an OCI registry, and sign the release."""

import re
import shutil
import tempfile
import uuid
from collections.abc import Sequence
from pathlib import Path

from tools.release.build import CHECKSUMS, SIGNATURE, verify
from tools.release.chart import default_repository
from tools.release.common import BIN, ReleaseError, output, run, say
from tools.release.image import find_engine, image_archives


def publish(dist: Path, version: str, registry: str, *, plain_http: bool, sign: bool) -> None:
    """Push the image before the chart, so that a published chart always has its image."""
    verify(dist, version)
    archives = image_archives(dist, version)
    if not archives:
        raise ReleaseError(f"{dist} has no image; run `make release` with a container engine")
    repository, charts = f"{registry}/kvorum", f"{registry}/charts"
    chart = dist / f"kvorum-{version}.tgz"  # Packaging it again would change its checksum.
    if (built_for := default_repository(chart)) != repository:
        raise ReleaseError(
            f"{chart.name} runs the image {built_for}, not {repository}; "
            f"run: make release REGISTRY={registry}"
        )
    if sign and shutil.which("cosign") is None:
        raise ReleaseError("SIGN=1 needs cosign on the PATH")
    if sign:  # This comes first, so that nothing is pushed if signing does not work.
        run("cosign", "sign-blob", "--yes", f"--bundle={dist / SIGNATURE}", dist / CHECKSUMS)
    digest = push_images(archives, f"{repository}:{version}", plain_http=plain_http)
    if sign:
        run("cosign", "sign", "--yes", "--recursive", f"{repository}@{digest}")
    options = ["--plain-http"] if plain_http else []
    chart_digest = push_chart(chart, charts, options)
    if sign:
        run("cosign", "sign", "--yes", f"{charts}/kvorum@{chart_digest}")
    say(f"published {repository}:{version} ({digest}) and its chart ({chart_digest})")
    print(f"helm install kvorum oci://{charts}/kvorum --version {version}", *options)


def push_chart(chart: Path, location: str, options: Sequence[str]) -> str:
    """Push a packaged chart, and return its digest."""
    printed = output(BIN / "helm", "push", chart, f"oci://{location}", *options)
    found = re.search(r"^Digest: (sha256:[0-9a-f]{64})$", printed, re.MULTILINE)
    if found is None:
        raise ReleaseError(f"helm reported no digest for the chart: {printed.strip()}")
    return found[1]


def push_images(archives: Sequence[Path], image: str, *, plain_http: bool) -> str:
    """Push one archive per architecture under a single tag, and return the index's digest."""
    engine = find_engine(("buildah", "podman"))
    if engine is None:
        raise ReleaseError("pushing OCI archives needs buildah or podman; install one of them")
    index = f"localhost/kvorum-index:{uuid.uuid4().hex}"
    run(engine, "manifest", "create", index)
    try:
        for archive in archives:
            run(engine, "manifest", "add", index, f"oci-archive:{archive}")
        with tempfile.TemporaryDirectory() as scratch:
            file = Path(scratch) / "digest"
            options = ("--all", f"--tls-verify={str(not plain_http).lower()}", "--digestfile")
            run(engine, "manifest", "push", *options, file, index, f"docker://{image}")
            digest = file.read_text().strip()
    finally:
        run(engine, "manifest", "rm", index)
    if not digest:  # With --digestfile, buildah 1.28 exits with 0 and no message after a failure.
        raise ReleaseError(
            f"{engine} could not push {image}; check the login, and whether the registry has TLS"
        )
    return digest
