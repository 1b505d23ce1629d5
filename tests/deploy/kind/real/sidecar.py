"""The check of `examples/sidecar`, deployed by the steps of its README."""

import os
import re
import shutil

from tests.deploy.image.real.engine import run
from tests.deploy.kind.real.cluster import (
    STATE,
    attempt,
    derive_image,
    get,
    kubectl,
    run_documented,
    write,
)
from tests.deploy.kind.real.release import TIMEOUT, Release
from tests.support.sidecar import EXAMPLE, applications, change_settings

_TAG = "node"


def sidecar(image):
    """Run a Node.js service whose settings come from `kvorum mirror`."""
    _load_node_image(image)
    Release(image).install(auth={"applications": applications()})
    run_documented("create namespace shop", file="examples/sidecar/README.md")
    kubectl("label", "namespace", "shop", "pod-security.kubernetes.io/enforce=restricted")
    kubectl("apply", f"--kustomize={overlay(image)}", namespace="shop")
    pods = Pods()
    pods.wait()
    yield "the sidecars logged in with their service account, and the service started"
    yield from change_settings(pods)


def _load_node_image(image):
    """Add this machine's Node.js to kvorum's image, so that the check needs no registry.

    The loader searches /usr/lib last, so it takes from there only the libraries that are missing.
    """
    node = shutil.which("node")
    assert node, "the check needs Node.js 26 on the PATH"
    context = STATE / "derived"
    shutil.rmtree(context, ignore_errors=True)
    (context / "lib").mkdir(parents=True)
    shutil.copy(node, context / "node")
    for library in re.findall(r"=> (/\S+)", run(["ldd", node])):
        shutil.copy(library, context / "lib")
    script = "cd /tmp/derived && mv lib/* /usr/lib && mv node /usr/local/bin && node --version"
    derive_image(image, _TAG, script)
    shutil.rmtree(context)


def overlay(image):
    """Write a kustomization that gives the example the loaded images, and return its directory."""
    repository, _, tag = image.partition(":")
    images = [
        {"name": "registry.example/kvorum", "newName": repository, "newTag": tag},
        {"name": "docker.io/library/node", "newName": repository, "newTag": _TAG},
    ]
    resources = [os.path.relpath(EXAMPLE, STATE / "sidecar")]
    return write("sidecar/kustomization.yaml", {"resources": resources, "images": images}).parent


class Pods:
    def kvorum(self, *words):
        return attempt("kubectl", "--namespace=kvorum", "exec", "kvorum-0", "--", "kvorum", *words)

    def responses(self):
        pods = [each["metadata"] for each in get("pods", namespace="shop")["items"]]
        names = [each["name"] for each in pods if "deletionTimestamp" not in each]
        assert len(names) == 2, names
        paths = (f"/api/v1/namespaces/shop/pods/{name}:8000/proxy/" for name in names)
        return {kubectl("get", f"--raw={path}").strip() for path in paths}

    def replace(self):
        kubectl("rollout", "restart", "deployment/greeter", namespace="shop")
        self.wait()

    def wait(self):
        kubectl("rollout", "status", "deployment/greeter", TIMEOUT, namespace="shop")
