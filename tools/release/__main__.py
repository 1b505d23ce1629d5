"""Run one step of a release. The Makefile has a target for each, and passes its variables."""

import argparse
import os
import shlex
import shutil
import sys
from pathlib import Path

from tools.ensure_programs import MissingError, ensure_helm
from tools.pinned_programs import ACTIONLINT, UnavailableError, fetch
from tools.release.build import CHECKSUMS, NOTES, build_files, check_source, checksums, verify
from tools.release.chart import parse_registry
from tools.release.common import ROOT, ReleaseError, build_version, git, run, say, tool
from tools.release.image import build_image, find_engine, image_archives
from tools.release.publish import publish
from tools.release.site import build_site

DIST = ROOT / "dist"


def source_url() -> str:
    """Return the URL of this commit's files, or "" if SOURCE does not name the repository."""
    source = os.environ.get("SOURCE", "").rstrip("/")
    return f"{source}/blob/{git('rev-parse', 'HEAD')}" if source else ""


def run_build(arguments: argparse.Namespace, version: str) -> None:
    """Build in a fresh directory, so that a failed build leaves dist/ as it was."""
    check_source(version, arguments.tag)
    repository = f"{parse_registry(arguments.registry)}/kvorum" if arguments.registry else "kvorum"
    archives = image_archives(Path(arguments.images), version) if arguments.images else []
    if arguments.images and not archives:
        raise ReleaseError(f"IMAGES={arguments.images} has no image archive of {version}")
    ensure_helm()
    staged = ROOT / "build/release"
    if staged.exists():
        shutil.rmtree(staged)
    staged.mkdir(parents=True)
    build_files(staged, version, repository, source_url())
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
    engine = arguments.engine or find_engine()
    if engine is None:
        raise ReleaseError("no container engine responds; install buildah, podman or docker")
    build_image(DIST, version, engine, shlex.split(arguments.build))


def run_site(_arguments: argparse.Namespace, version: str) -> None:
    build_site(ROOT / "build/site", version, source_url())
    say("to read the manual: python3 -m http.server --bind 127.0.0.1 --directory build/site")


def run_publish(arguments: argparse.Namespace, version: str) -> None:
    registry = parse_registry(arguments.registry)
    ensure_helm()
    publish(DIST, version, registry, plain_http=arguments.plain_http, sign=arguments.sign)


def run_github(_arguments: argparse.Namespace, version: str) -> None:
    verify(DIST, version)
    options = ("--verify-tag", f"--title=kvorum {version}", f"--notes-file={DIST / NOTES}")
    run("gh", "release", "create", f"v{version}", *options, *sorted(DIST.iterdir()))


def run_workflows(_arguments: argparse.Namespace, _version: str) -> None:
    zizmor = tool("zizmor")
    actionlint = zizmor.with_name(f"actionlint-{ACTIONLINT.version}") / "actionlint"
    if not actionlint.exists():
        fetch(ACTIONLINT, actionlint.parent)
    run(actionlint)
    run(zizmor, "--offline", "--quiet", ".github")


STEPS = {
    "build": run_build,
    "image": run_image,
    "site": run_site,
    "publish": run_publish,
    "github": run_github,
    "workflows": run_workflows,
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.release", description=__doc__)
    parser.add_argument("step", choices=STEPS)
    for option in ("--registry", "--tag", "--engine", "--build", "--images"):
        parser.add_argument(option, default="")
    for flag in ("--plain-http", "--sign"):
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
