"""The kind cluster `kvorum-test`: its images, its machines, and commands that address it."""

import json
import os
import re
import shutil
import subprocess
import textwrap
import time

from tests.deploy.image.real.engine import run
from tests.deploy.kind.stand_ins import KIND, ROOT

NAME = "kvorum-test"
CONTROL_PLANE = f"{NAME}-control-plane"
STATE = ROOT / "build" / "kind-test"
"""Holds the kubeconfig, the values, and the diagnostics of failed checks."""
ENGINE = os.environ.get("ENGINE") or ("docker" if shutil.which("docker") else "podman")
TIMEOUT_S = 600


def select():
    """Make all later commands use this cluster, and no other in the user's kubeconfig."""
    STATE.mkdir(parents=True, exist_ok=True)
    os.environ.update(
        KUBECONFIG=str(STATE / "kubeconfig"),
        CLUSTER=NAME,
        ENGINE=ENGINE,
        KIND_EXPERIMENTAL_PROVIDER=ENGINE,
    )


def start(build_arguments):
    """Create or reuse the cluster, load the image into it, and return the image's name."""
    command, environ = [KIND / "up.sh", *build_arguments], os.environ | {"INSTALL": "0"}
    done = subprocess.run(command, env=environ, stdout=subprocess.PIPE, text=True, check=True)
    return done.stdout.split()[-1]


def delete():
    run([str(KIND / "down.sh")])


def derive_image(image, tag, script):
    """Load a copy of ``image`` into the cluster, after running ``script`` in it as root.

    The script finds the contents of ``STATE / "derived"`` in /tmp/derived.
    """
    derived, archive = f"{image.partition(':')[0]}:{tag}", str(STATE / "image.tar")
    steps = (f"FROM {image}", "USER 0", "COPY . /tmp/derived", f"RUN {script}", "USER 10001:10001")
    file = write("derived/Dockerfile", "\n".join(steps))
    run([ENGINE, "build", "--tag", derived, str(file.parent)])
    (STATE / "image.tar").unlink(missing_ok=True)
    run([ENGINE, "save", "--output", archive, derived])
    run(["kind", "load", "image-archive", archive, "--name", NAME])


def wait_for(what, condition):
    """Return the first true result of ``condition``."""
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(2)  # noqa: TID251 - polls a condition with a deadline
    return result


def write(name, content):
    """Write text, or anything else as JSON, into the state directory. Return the path."""
    path = STATE / name
    path.parent.mkdir(exist_ok=True)
    path.write_text(content if isinstance(content, str) else json.dumps(content))
    return path


def attempt(*command):
    """Run a command that may fail."""
    return subprocess.run(command, capture_output=True, text=True, check=False)


def kubectl(*arguments, namespace="kvorum"):
    return run(["kubectl", f"--namespace={namespace}", *arguments])


def get(*arguments, namespace="kvorum"):
    return json.loads(kubectl("get", "--output=json", *arguments, namespace=namespace))


def create(*manifests):
    file = write("manifests.json", {"apiVersion": "v1", "kind": "List", "items": manifests})
    run(["kubectl", "create", f"--filename={file}"])


def run_documented(marker, replacements=None, page="kubernetes", file=None):
    """Run the one shell block that contains ``marker``, from a guide or from ``file``."""
    text = (ROOT / (file or f"docs/how-to/{page}.md")).read_text(encoding="utf-8")
    blocks = re.findall(r"^( *)```sh\n(.*?)^\1```", text, re.DOTALL | re.MULTILINE)
    (script,) = (textwrap.dedent(block) for _, block in blocks if marker in block)
    own_values = {" production.yaml": f" {STATE}/production.yaml"}
    for old, new in (own_values | (replacements or {})).items():
        script = script.replace(old, new)
    return run(["bash", "-euo", "pipefail", "-c", script])


def on_machine(machine, *command):
    return run([ENGINE, "exec", machine, *command])


def power_off(machine):
    run([ENGINE, "kill", machine])


def add_replacement(node, lost_directory):
    """Add a machine in place of the deleted ``node``, without the volume in ``lost_directory``.

    kind cannot add machines, so the old container joins again. It is cordoned until it is erased.
    """
    name = node["metadata"]["name"]
    metadata = {"name": name, "labels": node["metadata"]["labels"]}
    spec = {"unschedulable": True} | {key: node["spec"][key] for key in ("podCIDR", "podCIDRs")}
    create({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": spec})
    run([ENGINE, "start", name])
    on_machine(name, "find", lost_directory, "-mindepth", "1", "-delete")
    kubectl("wait", f"node/{name}", "--for=condition=Ready", f"--timeout={TIMEOUT_S}s")
    kubectl("uncordon", name)
