"""Generate the packages ``pb`` from ``proto/*.proto``: the messages, and stubs for the tests.

    python -m tools.generate_proto          write the generated files
    python -m tools.generate_proto --check  exit 1 if the committed ones are out of date

Needs the packages ``grpcio-tools`` and ``mypy-protobuf``.
"""

import re
import shutil
import sys
import tempfile
from importlib.resources import files
from pathlib import Path
from typing import NamedTuple

from grpc_tools import protoc  # type: ignore[import-untyped] # it ships no types

from tools.generated_files import ROOT, bring_up_to_date

PROTO_DIRECTORY = ROOT / "proto"
MESSAGES = ("_pb2.py", "_pb2.pyi")


class Package(NamedTuple):
    """A generated Python package, its source ``protos``, and the directory of its gRPC stubs."""

    name: str
    protos: tuple[str, ...]
    stubs: Path | None = None

    @property
    def directory(self) -> Path:
        return ROOT / "service" / Path(*self.name.split("."))

    @property
    def generated(self) -> list[Path]:
        stems = [Path(proto).stem for proto in self.protos]
        paths = [self.directory / f"{stem}{end}" for stem in stems for end in MESSAGES]
        if self.stubs:
            paths += [self.stubs / f"{stem}_pb2_grpc.py" for stem in stems]
        return paths


PACKAGES = (
    Package(
        "kvorum.transport.pb", ("kvorum.proto", "raft.proto"), ROOT / "tests/support/transport/pb"
    ),
    Package("kvorum.etcd.pb", ("etcd.proto",)),
)


class GenerationError(Exception):
    """The generator could not run, or did not write what was expected."""


def plugin(name: str) -> str:
    """Return the ``--plugin`` option for a protoc plugin beside this interpreter or on the PATH."""
    path = shutil.which(name, path=str(Path(sys.executable).parent)) or shutil.which(name)
    if path is None:
        raise GenerationError(f"{name} not found: pip install mypy-protobuf")
    return f"--plugin={name}={path}"


def qualify(text: str, package: Package) -> str:
    """Rewrite protoc's top-level imports of sibling modules as imports from ``package``."""
    modules = "|".join(f"{Path(proto).stem}_pb2" for proto in package.protos)
    return re.sub(
        rf"^import ({modules})\b", rf"from {package.name} import \1", text, flags=re.MULTILINE
    )


def generated(package: Package, target: Path) -> dict[Path, str]:
    """Run protoc in the scratch directory ``target``. Return the contents by final path."""
    outputs = [f"--python_out={target}", f"--mypy_out=quiet:{target}"]
    if package.stubs:
        outputs.append(f"--grpc_python_out={target}")
    status = protoc.main(
        [
            "protoc",
            plugin("protoc-gen-mypy"),
            f"--proto_path={PROTO_DIRECTORY}",
            f"--proto_path={files('grpc_tools') / '_proto'}",
            *outputs,
            *package.protos,
        ]
    )
    if status != 0:
        raise GenerationError(f"protoc failed with status {status}")
    return {
        path: qualify((target / path.name).read_text(encoding="utf-8"), package)
        for path in package.generated
    }


def main(arguments: list[str]) -> int:
    texts: dict[Path, str] = {}
    try:
        for package in PACKAGES:
            with tempfile.TemporaryDirectory() as directory:
                texts |= generated(package, Path(directory))
    except GenerationError as error:
        print(f"generate_proto: {error}", file=sys.stderr)
        return 1
    return bring_up_to_date(texts, arguments)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
