"""Everything that happens on the host: packages, images, isolation and cleanup.

The cluster runs in its own PID, mount and network namespaces. When their first process exits, for
whatever reason, the kernel kills the others and removes their mounts and interfaces. Only the
kubelet's cgroups and the state directory are left for :func:`clean_up`.
"""

import hashlib
import os
import shutil
import subprocess
import time
from pathlib import Path

from bench.programs import pinned_program
from kvorum.mvcc.format_level import NEWEST_LEVEL
from tests.deploy.image.real import building
from tests.deploy.image.real.engine import run
from tools import pinned_programs as pinned
from tools.ensure_programs import ensure_packages

ROOT = building.ROOT
CACHE = Path("/var/cache/kvorum-kubelet")
BIN, IMAGES, STATE, LOGS = (CACHE / name for name in ("bin", "images", "state", "logs"))

REPOSITORY = "localhost/kvorum"
TAG, OLD_FORMAT_TAG = "current", "old-format"
SANDBOX_IMAGE = "localhost/sandbox:1"
ARCHIVES = {
    image: IMAGES / f"{number}.tar"
    for number, image in enumerate(
        (SANDBOX_IMAGE, f"{REPOSITORY}:{TAG}", f"{REPOSITORY}:{OLD_FORMAT_TAG}")
    )
}

DEBIAN_PACKAGES = {
    "/usr/lib/cni/bridge": "containernetworking-plugins",
    "/usr/share/keyrings/debian-archive-keyring.gpg": "debian-archive-keyring",
    "ip": "iproute2",
    **{
        name: name
        for name in (
            *("buildah", "conntrack", "containerd", "debootstrap", "git", "iptables"),
            *("openssl", "runc", "tini", "zstd"),
        )
    },
}
PINNED_PACKAGES = (
    *(pinned.KUBERNETES, pinned.KUBERNETES_NODE, pinned.KUBECTL),
    *(pinned.COREDNS, pinned.ETCD, pinned.HELM),
)

KERNEL_SETTINGS = [
    Path("/proc/sys", name)
    for name in (
        *("vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops"),
        *("kernel/keys/root_maxkeys", "kernel/keys/root_maxbytes"),
    )
]
"""The kubelet overwrites these at startup, and they apply to the whole machine."""


def install_programs():
    ensure_packages(DEBIAN_PACKAGES)
    shutil.rmtree(BIN, ignore_errors=True)
    BIN.mkdir(parents=True)
    for package in PINNED_PACKAGES:
        for name in (Path(program).name for program in package.programs):
            (BIN / name).symlink_to(pinned_program(package, name))


def build_images(pip_conf):
    """Build the image archives. Return False if those of the same sources already exist."""
    IMAGES.mkdir(parents=True, exist_ok=True)
    stamp, digest = IMAGES / "sources.sha256", _source_digest()
    if stamp.exists() and stamp.read_text() == digest:
        return False
    stamp.unlink(missing_ok=True)
    storage = IMAGES / "storage.conf"
    storage.write_text(
        f'[storage]\ndriver = "overlay"\ngraphroot = "{IMAGES}/store"\nrunroot = "{IMAGES}/run"\n'
    )
    environ = {"CONTAINERS_STORAGE_CONF": str(storage), "BUILDAH_ISOLATION": "chroot"}

    def buildah(*arguments):
        return run(["buildah", *arguments], env=environ)

    def derive(image, base, *steps):
        container = buildah("from", "--pull=never", base)
        for verb, *arguments in steps:
            buildah(*verb.split(), container, *arguments)
        buildah("commit", "--rm", "--format=docker", container, image)

    if building.BASE not in buildah("images", "--format={{.Name}}:{{.Tag}}").split():
        derive(building.BASE, "scratch", ("add", str(building.base_archive(IMAGES)), "/"))
    if pip_conf is None:
        pip_conf = IMAGES / "pip.conf"
        pip_conf.write_text("[global]\ncert = /run/secrets/ca.crt\n")
    current = f"{REPOSITORY}:{TAG}"
    run(
        [
            str(ROOT / "deploy/image/build.sh"),
            f"--build-arg=BASE={building.BASE}",
            f"--secret=id=pip.conf,src={pip_conf}",
            "--secret=id=ca.crt,src=/etc/ssl/certs/ca-certificates.crt",
        ],
        # With a fixed time, the layers of the dependencies are reused across commits.
        env=environ | {"ENGINE": "buildah", "IMAGE": current, "SOURCE_DATE_EPOCH": "0"},
    )
    derive(SANDBOX_IMAGE, building.BASE, ('config --entrypoint=["/usr/bin/sleep","infinity"]',))
    lower_the_format = (
        "cd /opt/kvorum/lib/python*/site-packages/kvorum/mvcc && rm __pycache__/format_level.* && "
        f"echo 'NEWEST_LEVEL = {NEWEST_LEVEL - 1}' >>format_level.py"
    )
    step = ("run --user=0", "sh", "-c", lower_the_format)
    derive(f"{REPOSITORY}:{OLD_FORMAT_TAG}", current, step)
    for image, archive in ARCHIVES.items():
        archive.unlink(missing_ok=True)
        buildah("push", image, f"docker-archive:{archive}:{image}")
    stamp.write_text(digest)
    return True


def _source_digest():
    inputs = ("Dockerfile", "deploy/image", "pyproject.toml", "setup.py", "*.lock", "service")
    listing = ["git", "-C", str(ROOT), "ls-files", "--cached", "--others", "--exclude-standard"]
    digest = hashlib.sha256()
    for name in sorted(run([*listing, "--", *inputs, __file__]).splitlines()):
        if (ROOT / name).is_file():
            digest.update(name.encode() + (ROOT / name).read_bytes())
    return digest.hexdigest()


def has_kubelet():
    """Return whether a kubelet is running. Two would share the cgroup ``kubepods``."""
    return any(_read(name) == "kubelet\n" for name in Path("/proc").glob("[0-9]*/comm"))


def _read(path):
    try:
        return path.read_text()
    except OSError:  # the process has exited
        return ""


def run_isolated(command):
    """Run ``command`` in new namespaces, clean up after it, and return its exit code."""
    clean_up()  # after a run that was killed
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir()
    STATE.mkdir(mode=0o700)
    settings = [path.read_text() for path in KERNEL_SETTINGS]
    isolate = ["setpriv", "--pdeathsig=KILL", "unshare", "--net", "--pid", "--mount-proc"]
    environ = {
        "PATH": f"{BIN}:/usr/sbin:/usr/bin:/sbin:/bin",
        "HOME": str(STATE),
        "KUBECONFIG": str(STATE / "kubeconfig"),
    }
    process = subprocess.Popen(
        [*isolate, "--kill-child", "tini", "--", *command],
        cwd=ROOT,
        env=environ,
        stdin=subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        return process.wait()
    finally:
        process.kill()
        process.wait()
        clean_up()
        assert [path.read_text() for path in KERNEL_SETTINGS] == settings, "kernel settings changed"


def shield_host():
    """Inside the namespaces: cover the host's files that Kubernetes writes to with private ones."""
    assert os.getppid() == 1, "only for a command of run_isolated()"
    for setting in KERNEL_SETTINGS:
        copy = STATE / setting.name
        copy.write_text(setting.read_text())
        run(["mount", "--bind", str(copy), str(setting)])
    run(["mount", "--types=tmpfs", "--options=mode=755", "tmpfs", "/run"])
    run(["mount", "--bind", str(LOGS), "/var/log"])
    # The kubelet and CNI have fixed paths here. An overlay keeps the rest readable.
    upper, work = STATE / "lib", STATE / "lib-work"
    upper.mkdir()
    work.mkdir()
    layers = f"lowerdir=/var/lib,upperdir={upper},workdir={work}"
    run(["mount", "--types=overlay", "--options", layers, "overlay", "/var/lib"])
    run(["mount", "--make-rshared", "/"])


def clean_up():
    cgroups = Path("/sys/fs/cgroup")
    deadline = time.monotonic() + 60
    for root in [*cgroups.glob("kubepods"), *cgroups.glob("*/kubepods")]:
        for directory, _, _ in os.walk(root, topdown=False):
            while (Path(directory) / "cgroup.procs").read_text():  # killed, but not yet gone
                assert time.monotonic() < deadline, f"processes are left in {directory}"
                time.sleep(0.1)  # noqa: TID251 - polls a condition with a deadline
            Path(directory).rmdir()
    if STATE.exists():
        shutil.rmtree(STATE)
