"""Run one step of a release. The Makefile has a target for each, and passes its variables."""

import argparse
import os
import shlex
import shutil
import sys
from pathlib import Path

from tools.ensure_programs import MissingError, ensure_helm
from tools.pinned_programs import ACTIONLINT, OSV_SCANNER, UnavailableError
from tools.release.build import (
    CHECKSUMS,
    NOTES,
    build_files,
    check_source,
    checksums,
    verify,
    write_notes,
)
from tools.release.chart import parse_registry
from tools.release.common import ROOT, ReleaseError, build_version, git, program, run, say, tool
from tools.release.existing import check_unpublished
from tools.release.image import build_image, find_engine, image_archives, image_name, native_archive
from tools.release.packages import upload
from tools.release.publish import publish
from tools.release.site import build_site
from tools.release.smoke import smoke_test
from tools.release.tag import gate_report

DIST = ROOT / "dist"


def source_url() -> str:
    """Return the URL of this commit's files, or "" if SOURCE does not name the repository."""
    source = os.environ.get("SOURCE", "").rstrip("/").removesuffix(".git")
    return f"{source}/blob/{git('rev-parse', 'HEAD')}" if source else ""


def run_build(arguments: argparse.Namespace, version: str) -> None:
    """Build in a fresh directory, so that a failed build leaves dist/ as it was."""
    check_source(version, arguments.tag)
    registry = parse_registry(arguments.registry) if arguments.registry else ""
    archives = image_archives(Path(arguments.images), version) if arguments.images else []
    if arguments.images and not archives:
        raise ReleaseError(f"IMAGES={arguments.images} has no image archive of {version}")
    ensure_helm()
    staged = ROOT / "build/release"
    if staged.exists():
        shutil.rmtree(staged)
    staged.mkdir(parents=True)
    source = source_url()
    write_notes(
        staged, version, source, registry=registry, tag=arguments.tag, is_on_pypi=arguments.pypi
    )
    build_files(staged, version, f"{registry}/kvorum" if registry else "kvorum", source)
    for archive in archives:
        shutil.copy(archive, staged)
    if not archives and (engine := arguments.engine or find_engine()) not in (None, "none"):
        build_image(staged, version, engine, shlex.split(arguments.build))
    (staged / CHECKSUMS).write_text(checksums(staged))
    if DIST.exists():
        shutil.rmtree(DIST)
    staged.rename(DIST)
    say(f"built {version}:")
    print(*(f"dist/{file.name}" for file in sorted(DIST.iterdir())), sep="\n")
    if not image_archives(DIST, version):
        say("the image was not built; it needs buildah, podman or docker")


def run_image(arguments: argparse.Namespace, version: str) -> None:
    check_source(version, arguments.tag)
    if arguments.tag:
        gate_report(arguments.tag)  # The release workflow starts here, so reject a bad tag now.
    engine = arguments.engine or find_engine()
    if engine is None:
        raise ReleaseError("no container engine responds; install buildah, podman or docker")
    build_image(DIST, version, engine, shlex.split(arguments.build))


def run_smoke(arguments: argparse.Namespace, version: str) -> None:
    archive = native_archive(DIST, version)
    if not archive.exists():
        raise ReleaseError(f"dist/ has no {archive.name}; run: make release-image")
    engines = ("podman", "docker")
    engine = arguments.engine or find_engine(engines)
    if engine is None or Path(engine).name not in engines:
        raise ReleaseError("starting the image needs podman or docker; name one with ENGINE")
    smoke_test(engine, archive, image_name(version), git("rev-parse", "HEAD"))


def run_site(_arguments: argparse.Namespace, version: str) -> None:
    build_site(ROOT / "build/site", version, source_url())
    say("to read the manual: python3 -m http.server --bind 127.0.0.1 --directory build/site")


def run_unpublished(arguments: argparse.Namespace, version: str) -> None:
    registry = parse_registry(arguments.registry) if arguments.registry else ""
    check_unpublished(
        version, uses_pypi=arguments.pypi, registry=registry, plain_http=arguments.plain_http
    )
    say(f"{version} is not published yet")


def run_publish(arguments: argparse.Namespace, version: str) -> None:
    registry = parse_registry(arguments.registry)
    ensure_helm()
    publish(DIST, version, registry, plain_http=arguments.plain_http, sign=arguments.sign)


def run_pypi(arguments: argparse.Namespace, version: str) -> None:
    verify(DIST, version)
    upload(DIST, arguments.package, version)


def run_github(_arguments: argparse.Namespace, version: str) -> None:
    verify(DIST, version)
    options = ("--verify-tag", f"--title=kvorum {version}", f"--notes-file={DIST / NOTES}")
    run("gh", "release", "create", f"v{version}", *options, *sorted(DIST.iterdir()))


def run_workflows(_arguments: argparse.Namespace, _version: str) -> None:
    run(program(ACTIONLINT))
    run(tool("zizmor"), "--offline", "--quiet", ".github")


def run_audit(_arguments: argparse.Namespace, _version: str) -> None:
    """Look up every locked package in the OSV database, and fail if one has a vulnerability."""
    # The prefix names the format, which the scanner cannot tell from these file names.
    locks = [f"requirements.txt:{lock.name}" for lock in sorted(ROOT.glob("requirements*.lock"))]
    options = [f"--lockfile={lock}" for lock in (*locks, "console/package-lock.json")]
    run(program(OSV_SCANNER), "scan", "source", "--no-resolve", *options)


STEPS = {
    "build": run_build,
    "image": run_image,
    "smoke": run_smoke,
    "site": run_site,
    "unpublished": run_unpublished,
    "publish": run_publish,
    "pypi": run_pypi,
    "github": run_github,
    "workflows": run_workflows,
    "audit": run_audit,
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.release", description=__doc__)
    parser.add_argument("step", choices=STEPS)
    for option in ("--registry", "--tag", "--engine", "--build", "--images", "--package"):
        parser.add_argument(option, default="")
    for flag in ("--plain-http", "--sign", "--pypi"):
        parser.add_argument(flag, action="store_true")
    arguments = parser.parse_args()
    try:
        STEPS[arguments.step](arguments, build_version())
    except (ReleaseError, MissingError, UnavailableError) as error:
        say(str(error))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
