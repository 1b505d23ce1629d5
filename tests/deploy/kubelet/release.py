"""The release `kvorum` in the namespace `kvorum`, as docs/how-to/kubernetes.md operates it."""

import base64
import json
import re
import ssl
import subprocess
import textwrap
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import pairwise

import httpx

from tests.deploy.image.real.engine import run
from tests.deploy.kubelet.cluster import TIMEOUT_S, wait_for, write
from tests.deploy.kubelet.host import LOGS, REPOSITORY, ROOT, STATE, TAG

CHART = "deploy/helm/kvorum"
VALUES = ("--values", f"{CHART}/values-production.yaml", "--values", f"{STATE}/production.yaml")
WAIT = ("--wait", f"--timeout={TIMEOUT_S}s")
NODES = "--selector=app.kubernetes.io/component=node"
QUICK = {"preStopSeconds": 0, "minReadySeconds": 0}
"""Values for checks that do not measure availability."""


def kubectl(*arguments):
    return run(["kubectl", "--namespace=kvorum", *arguments])


def get(*arguments):
    return json.loads(kubectl("get", "--output=json", *arguments))


def helm(*arguments):
    return run(["helm", "--namespace=kvorum", *arguments])


def helm_error(*arguments):
    """Return the output of a Helm command that must fail."""
    command = ["helm", "--namespace=kvorum", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode != 0, f"{' '.join(command)} succeeded"
    return done.stdout + done.stderr


def kvorum(*arguments):
    return kubectl("exec", "kvorum-0", "--", "kvorum", *arguments)


def set_values(values):
    """Write the `production.yaml` that is used on top of the chart's production values."""
    small = {"requests": {"cpu": "100m", "memory": "128Mi"}}
    image = {"repository": REPOSITORY, "tag": TAG}
    write("production.yaml", {"image": image, "resources": small} | values)


def install(values):
    set_values(values)
    helm("install", "kvorum", CHART, "--create-namespace", *VALUES, *WAIT)


def upgrade(*arguments):
    helm("upgrade", "kvorum", CHART, "--reset-then-reuse-values", *arguments)


def wait_for_rollout(name="kvorum"):
    kubectl("rollout", "status", f"statefulset/{name}", f"--timeout={TIMEOUT_S}s")


def pods():
    return {pod["metadata"]["name"]: pod for pod in get("pods", NODES)["items"]}


def pod_uids():
    return {pod["metadata"]["uid"] for pod in pods().values()}


def secret_data():
    return {name: get("secret", name)["data"] for name in ("kvorum-tls", "kvorum-users")}


def documented(marker):
    """Return the one shell block of docs/how-to/kubernetes.md that contains ``marker``."""
    page = (ROOT / "docs/how-to/kubernetes.md").read_text(encoding="utf-8")
    blocks = re.findall(r"^( *)```sh\n(.*?)^\1```", page, re.DOTALL | re.MULTILINE)
    (block,) = (textwrap.dedent(block) for _, block in blocks if marker in block)
    block = re.sub(r"registry\.example/kvorum:\S+", f"{REPOSITORY}:{TAG}", block)
    return block.replace(" production.yaml", f" {STATE}/production.yaml")


def documented_function(name):
    """Return the definition of a shell function, without the examples that follow it."""
    block = documented(f"{name}() {{")
    return block[: block.index("\n}\n") + 3]


def shell(*lines):
    script = "\n".join(lines)
    return run(["timeout", str(2 * TIMEOUT_S), "bash", "-euo", "pipefail", "-c", script])


def save_diagnostics(name):
    script = "kubectl -n kvorum get all,pvc,events -o wide; kubectl -n kvorum describe pods"
    script += "; kubectl -n kvorum logs --prefix --tail=200 -l app.kubernetes.io/instance=kvorum"
    with (LOGS / f"{name}.txt").open("w") as file:
        subprocess.run(["sh", "-c", script], stdout=file, stderr=file, check=False)


def remove():
    kubectl("delete", "statefulsets,jobs", "--all")
    kubectl("delete", "pods", "--all", "--grace-period=1", "--wait=false")
    kubectl("delete", "namespace", "kvorum", "--ignore-not-found", f"--timeout={TIMEOUT_S}s")


def now():
    """Return the seconds on the clock that /proc uses for process start times."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Client:
    """An application that uses a Service with a token, one connection per request."""

    def __init__(self, name="app", service="kvorum"):
        self._name = name
        kvorum("user", "add", name, "--role", "root", "--no-password")
        token = kvorum("token", "create", name, "--for", name)
        ca = base64.b64decode(get("secret", "kvorum-tls")["data"]["ca.crt"]).decode()
        self._http = httpx.Client(
            base_url=f"https://{get('service', service)['spec']['clusterIP']}:8081",
            headers={"Authorization": f"Bearer {token}", "Connection": "close"},
            verify=ssl.create_default_context(cadata=ca),
            timeout=httpx.Timeout(5, connect=0.25),
        )
        self.acknowledged = []
        """Pairs of a key and the time at which its write was acknowledged."""
        self._attempts = 0

    def request(self, method, path, **options):
        """Return the response, or None if the cluster is unavailable."""
        name = {"sni_hostname": "kvorum.kvorum.svc"}
        try:
            response = self._http.request(method, path, extensions=name, **options)
        except httpx.TransportError:
            return None
        # 429: a stopping leader rejects writes while it looks for a successor.
        return None if response.is_server_error or response.status_code == 429 else response

    def read(self, path):
        response = wait_for(f"GET {path}", lambda: self.request("GET", path))
        return response.raise_for_status().json()

    def try_write(self):
        self._attempts += 1
        key = f"{self._name}-{self._attempts}"
        response = self.request("PUT", f"/key/{key}", json={"value": key})
        if response is not None:
            response.raise_for_status()
            self.acknowledged.append((key, now()))
        return response is not None

    @contextmanager
    def writing(self):
        """Write up to ten times a second, from before the block until after it."""
        stop = threading.Event()

        def loop():
            while not stop.wait(0.1):
                self.try_write()

        wait_for("a write", self.try_write)
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(loop)
            try:
                yield
            finally:
                stop.set()
            writer.result()
        wait_for("a write", self.try_write)

    def longest_pause(self, since=0.0):
        """Return the start and the end of the longest time without an acknowledged write."""
        times = [time for _, time in self.acknowledged if time >= since]
        return max(pairwise(times), key=lambda pair: pair[1] - pair[0])

    def verify(self):
        """Check that every acknowledged write is stored."""
        stored = set(kvorum("ls", f"{self._name}-").split())
        lost = [key for key, _ in self.acknowledged if key not in stored]
        assert not lost, f"acknowledged writes were lost: {lost}"
