"""The release checks, in the order in which they start."""

from enum import Enum, auto
from typing import NamedTuple

from tools.gate import samples
from tools.gate.inputs import Reads
from tools.gate.requirements import (
    Requirement,
    kind_engine,
    podman,
    programs,
    release_engine,
    root_user,
)

PACKAGE_DIRECTORY = ".cache/gate/compiled"
"""The gate's own compiled package, which a `make test-compiled` in the checkout cannot replace."""


class Lane(Enum):
    """Steps of different lanes run side by side, and those of one lane run in order."""

    ALONE = auto()
    """Nothing runs beside these steps, which use all cores or limit how long a recovery takes."""
    PROCESSES = auto()
    """These steps have deadlines and use fixed ports, but spend much of their time waiting."""
    SOAK = auto()
    """The soak takes the same time at any speed, so it is limited to a share of a core."""
    SEARCHES = auto()
    BUILDS = auto()

    @property
    def niceness(self) -> int:
        """The lanes that mostly compute have a low priority, and use the others' idle time."""
        return {Lane.BUILDS: 10, Lane.SEARCHES: 15}.get(self, 0)


class Build(Enum):
    """The build of kvorum that a step tests."""

    SOURCE = "source"
    COMPILED_PACKAGE = "compiled"
    COMPILED_IMAGE = "compiled image"


class Step(NamedTuple):
    """A make target, with the variables that the gate sets for it."""

    name: str
    lane: Lane
    build: Build = Build.SOURCE
    requires: tuple[Requirement, ...] = ()
    variables: tuple[str, ...] = ()
    reads: Reads = Reads.ALL
    sample: samples.Sample | None = None

    @property
    def make_arguments(self) -> list[str]:
        arguments = [self.name, *self.variables]
        if self.sample:
            arguments.append(self.sample.variable)
        if self.build is not Build.SOURCE:
            arguments.append("COMPILED=1")
        if self.build is Build.COMPILED_PACKAGE:
            # Do not rebuild the package, because other steps are using it.
            arguments += [f"COMPILED_DIR={PACKAGE_DIRECTORY}", f"--old-file={COMPILE.name}"]
        return arguments


COMPILE = Step(
    "compiled-package",
    Lane.BUILDS,
    requires=(programs("cc"),),
    variables=(f"COMPILED_DIR={PACKAGE_DIRECTORY}", "COMPILE_LEVEL=3"),
)
"""Builds the package that other steps test, optimized as in the image.

It is never recorded, so that no run can test a package of another commit.
"""

# Steps need root to install Debian packages, and would omit partitions and full disks without it.
STEPS = (
    Step("check-workflows", Lane.PROCESSES),
    Step("ci", Lane.ALONE, requires=(root_user, programs("apt-get"))),
    COMPILE,
    Step("release", Lane.BUILDS, Build.COMPILED_IMAGE, (release_engine,)),
    Step(
        "image-test",
        Lane.BUILDS,
        requires=(root_user, programs("buildah", "debootstrap", "podman")),
        reads=Reads.DEPLOY,
        sample=samples.IMAGE,
    ),
    Step(
        "soak",
        Lane.SOAK,
        Build.COMPILED_PACKAGE,
        variables=("ARGS=--cpu 0.3",),
        reads=Reads.COMMON,
        sample=samples.SOAK,
    ),
    Step("mutants", Lane.SEARCHES, reads=Reads.TESTS, sample=samples.MUTANTS),
    Step("explore", Lane.SEARCHES, variables=("SECONDS=3600",), reads=Reads.COMMON),
    Step("accidents", Lane.SEARCHES, reads=Reads.COMMON, sample=samples.ACCIDENTS),
    # These three run while the package is being compiled.
    Step("pods", Lane.PROCESSES, requires=(root_user,), reads=Reads.DEPLOY),
    Step("test-long", Lane.PROCESSES, requires=(root_user,), sample=samples.LONG),
    Step("installs", Lane.PROCESSES, sample=samples.INSTALLS),
    Step(
        "test-compiled",
        Lane.PROCESSES,
        Build.COMPILED_PACKAGE,
        (root_user,),
        reads=Reads.TESTS,
        sample=samples.COMPILED,
    ),
    Step(
        "chaos",
        Lane.PROCESSES,
        Build.COMPILED_PACKAGE,
        (root_user,),
        reads=Reads.COMMON,
        sample=samples.CHAOS,
    ),
    Step(
        "upgrade",
        Lane.PROCESSES,
        Build.COMPILED_PACKAGE,
        reads=Reads.COMMON,
        sample=samples.UPGRADE,
    ),
    Step(
        "etcd",
        Lane.PROCESSES,
        Build.COMPILED_PACKAGE,
        (root_user, programs("node", "npm")),
        reads=Reads.TESTS,
    ),
    Step("object-stores", Lane.PROCESSES, requires=(programs("zstd"),), reads=Reads.TESTS),
    Step("test-changed", Lane.PROCESSES, requires=(root_user,)),
    Step("console-scale", Lane.ALONE, Build.COMPILED_PACKAGE, (root_user,), reads=Reads.COMMON),
    Step(
        "compose-test",
        Lane.ALONE,
        Build.COMPILED_IMAGE,
        (programs("docker-compose"), podman),
        reads=Reads.DEPLOY,
    ),
    Step(
        "systemd-test",
        Lane.ALONE,
        Build.COMPILED_IMAGE,
        (root_user, podman),
        reads=Reads.DEPLOY | Reads.DOCS,
    ),
    Step(
        "kind-test",
        Lane.ALONE,
        Build.COMPILED_IMAGE,
        (programs("kind", "kubectl", "helm", "node"), kind_engine),
        reads=Reads.DEPLOY | Reads.DOCS,
        sample=samples.KIND,
    ),
)
