"""Create the base with debootstrap, build the image, and compare two builds."""

import hashlib
import os
import shutil
import sys
import tarfile
from pathlib import Path

from tests.deploy.image.real.engine import Podman, run

ROOT = Path(__file__).resolve().parents[4]
SUITE = "trixie"
BASE = "localhost/trixie-base:test"
# Debian's slim images also omit these.
LEFT_OUT = ("usr/share/doc", "usr/share/man", "usr/share/locale", "usr/share/info")
LIBRARIES = "libffi8,libsqlite3-0"
"""What a Python that was built from source needs, beyond a minimal Debian."""
CACHES = ("var/cache/apt", "var/lib/apt/lists", "var/log")


def make_base(podman: Podman, scratch: Path) -> None:
    podman("import", "--quiet", str(base_archive(scratch)), BASE)


def base_archive(scratch: Path) -> Path:
    """Return a cached root file system that stands in for python:3.15-slim-trixie."""
    archive = scratch / "base.tar"
    if not archive.exists():
        tree = scratch / "base"
        shutil.rmtree(tree, ignore_errors=True)
        run(["debootstrap", "--variant=minbase", f"--include={LIBRARIES}", SUITE, str(tree)])
        add_python(tree)
        excludes = "".join(f"path-exclude /{path}/*\n" for path in LEFT_OUT)
        (tree / "etc/dpkg/dpkg.cfg.d/slim").write_text(excludes)
        (tree / "etc/resolv.conf").unlink(missing_ok=True)
        for path in (*LEFT_OUT, *CACHES):
            shutil.rmtree(tree / path, ignore_errors=True)
            (tree / path).mkdir(parents=True)
        part = archive.with_suffix(".part")
        run(["tar", "--create", "--numeric-owner", f"--directory={tree}", f"--file={part}", "."])
        part.replace(archive)
        shutil.rmtree(tree)
    return archive


def add_python(tree: Path) -> None:
    """Copy this machine's Python into ``tree``, with pip and no other package."""
    prefix = Path(sys.base_prefix).resolve()
    assert prefix != Path("/usr"), "this needs a Python with its own prefix, such as /usr/local"
    omitted = shutil.ignore_patterns("site-packages", "test", "__pycache__", "pip", "pip3*")
    copy = tree / prefix.relative_to("/")
    shutil.copytree(prefix, copy, symlinks=True, ignore=omitted, dirs_exist_ok=True)
    command = tree / "usr/local/bin/python3"
    if not command.is_symlink():
        command.symlink_to(prefix / "bin/python3")
    run(["chroot", str(tree), "ldconfig"])
    run(["chroot", str(tree), "/usr/local/bin/python3", "-m", "ensurepip"])


def build(podman: Podman, image: str, options: list[str]) -> None:
    """Build the image without the layer cache."""
    script = str(ROOT / "deploy/image/build.sh")
    own = ["--isolation=chroot", "--no-cache", "--build-arg", f"BASE={BASE}"]
    environ = {**podman.environ, "ENGINE": "buildah", "IMAGE": image}
    run([script, *own, *options], env=environ)


def compressed_bytes(podman: Podman, image: str, scratch: Path) -> int:
    """Return the compressed size of the image, as a registry would store it."""
    pushed = scratch / "pushed"
    shutil.rmtree(pushed, ignore_errors=True)
    podman("push", "--quiet", "--compress", image, f"dir:{pushed}")
    size = sum(file.stat().st_size for file in pushed.iterdir())
    shutil.rmtree(pushed)
    return size


def differences(podman: Podman, one: str, other: str, scratch: Path) -> list[str]:
    """Return the paths whose content, owner, mode or time differs between two images."""
    a, b = (
        _files(podman, image, scratch / f"{number}.tar")
        for number, image in enumerate((one, other))
    )
    return sorted(path for path in a.keys() | b.keys() if a.get(path) != b.get(path))


def _files(podman: Podman, image: str, archive: Path) -> dict[str, tuple[object, ...]]:
    name = f"kvorum-image-test-{os.getpid()}"
    podman("create", "--quiet", "--name", name, image)
    try:
        podman("export", "--output", str(archive), name)
    finally:
        podman.remove([name])
    found: dict[str, tuple[object, ...]] = {}
    with tarfile.open(archive) as tar:
        for member in tar:
            file = tar.extractfile(member) if member.isreg() else None
            digest = hashlib.sha256(file.read()).hexdigest() if file else member.linkname
            found[member.name] = (digest, member.mode, member.uid, member.gid, int(member.mtime))
    archive.unlink()
    return found
