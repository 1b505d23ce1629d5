"""The release `kvorum` with production values, and the application `shop` that writes to it."""

import base64
import json
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import yaml

from tests.deploy.image.real.engine import run
from tests.deploy.kind.real.cluster import (
    CONTROL_PLANE,
    STATE,
    TIMEOUT_S,
    attempt,
    create,
    get,
    kubectl,
    run_documented,
    wait_for,
    write,
)
from tests.deploy.kind.stand_ins import KIND, ROOT

CHART = "deploy/helm/kvorum"
OWN_VALUES = ("--values", f"{STATE}/production.yaml")
VALUES = ("--values", f"{CHART}/values-production.yaml", *OWN_VALUES)
TIMEOUT = f"--timeout={TIMEOUT_S}s"
NODES = "--selector=app.kubernetes.io/component=node"
APPLICATIONS = {"shop": {"serviceAccount": "shop/web", "readWrite": ["shop/"]}}

# --- The release ----------------------------------------------------------------------


def helm(*arguments):
    return run(["helm", "--namespace=kvorum", *arguments])


def helm_error(*arguments):
    """Return the output of a Helm command that must fail."""
    done = attempt("helm", "--namespace=kvorum", *arguments)
    assert done.returncode != 0, f"helm {' '.join(arguments)} succeeded"
    return done.stdout + done.stderr


class Release:
    """Keeps `production.yaml`, and deploys it with Helm."""

    def __init__(self, image):
        repository, _, tag = image.partition(":")
        self.values = {}
        self.set(
            image={"repository": repository, "tag": tag},
            resources={"requests": {"cpu": "100m", "memory": "128Mi"}},
            auth={"applications": APPLICATIONS},
            hookLogs=True,
        )

    def set(self, **values):
        self.values |= values
        write("production.yaml", self.values)

    def install(self, **values):
        self.set(**values)
        helm("install", "kvorum", CHART, *VALUES, TIMEOUT)
        wait_for_rollout()

    def upgrade(self, **values):
        self.set(**values)
        run_documented("helm upgrade kvorum deploy/helm/kvorum --namespace kvorum --wait")


class AppliedRelease(Release):
    """Deploys with `helm template | kubectl apply`."""

    def upgrade(self, **values):
        self.set(**values)
        run_documented("helm template kvorum", file="deploy/helm/kvorum/README.md")
        wait_for("the Jobs", _are_jobs_complete)
        wait_for_rollout()

    install = upgrade


def _are_jobs_complete():
    states = {
        job["metadata"]["name"]: {each["type"] for each in job["status"].get("conditions", ())}
        for job in get("jobs")["items"]
    }
    failed = [name for name, state in states.items() if "Failed" in state]
    assert not failed, f"Jobs failed: {failed}"
    return all("Complete" in state for state in states.values())


def are_restore_jobs_done():
    jobs = get("jobs", "--selector=app.kubernetes.io/component=restore")["items"]
    return all(job["status"].get("conditions") for job in jobs)


def kvorum(*arguments):
    return kubectl("exec", "kvorum-0", "--", "kvorum", *arguments)


def wait_until_healthy():
    """Return the output of `kvorum status` once it has no alarms, such as for placement."""

    def status():
        command = ("kvorum-0", "--", "kvorum", "status", "--output=json")
        done = attempt("kubectl", "--namespace=kvorum", "exec", *command)
        return done.returncode == 0 and json.loads(done.stdout)

    return wait_for("a healthy cluster", status)


def wait_for_rollout():
    kubectl("rollout", "status", "statefulset/kvorum", TIMEOUT)


def pods():
    return {pod["metadata"]["name"]: pod for pod in get("pods", NODES)["items"]}


def pod_uids():
    return {pod["metadata"]["uid"] for pod in pods().values()}


def secret_data():
    """Return the contents of the release's Secrets, by name."""
    found = get("secrets", "--selector=app.kubernetes.io/component=node")["items"]
    return {secret["metadata"]["name"]: secret["data"] for secret in found}


def save_diagnostics(name):
    script = """
        kubectl -n kvorum get nodes,all,pvc,events -o wide; kubectl -n kvorum describe pods
        kubectl -n kvorum logs --prefix --tail=200 --all-containers --ignore-errors \
          -l app.kubernetes.io/instance=kvorum
        kubectl -n shop logs --tail=200 load; kubectl -n shop describe pods
        kubectl -n shop logs --prefix --tail=200 --all-containers --ignore-errors \
          -l app.kubernetes.io/name=greeter
    """
    done = attempt("sh", "-c", script)
    return write(f"{name}.txt", done.stdout + done.stderr)


def reset():
    """Delete the release and the application, and create an empty namespace."""
    kubectl("delete", "namespace", "kvorum", "shop", "--ignore-not-found", TIMEOUT)
    run(["kubectl", "apply", f"--filename={KIND / 'namespaces.yaml'}"])


# --- The application ------------------------------------------------------------------


class Write(NamedTuple):
    key: str
    revision: int
    time_s: float


class Shop:
    """Runs load.py in the pod of examples/kubernetes.yaml, on a machine that is never lost."""

    def __init__(self, image):
        kubectl("create", "namespace", "shop")
        tls = "TLS_MODE" in get("configmap", "kvorum")["data"] and secret_data()["kvorum-tls"]
        ca = write("ca.crt", base64.b64decode(tls["ca.crt"]).decode() if tls else "")
        kubectl("create", "configmap", "kvorum-ca", f"--from-file={ca}", namespace="shop")
        account, deployment = yaml.safe_load_all((ROOT / "examples/kubernetes.yaml").read_text())
        spec = deployment["spec"]["template"]["spec"]
        spec |= {"nodeName": CONTROL_PLANE, "restartPolicy": "Never"}
        spec["terminationGracePeriodSeconds"] = 1
        program = Path(__file__).with_name("load.py").read_text(encoding="utf-8")
        spec["containers"][0] |= {"image": image, "command": ["python", "-c", program]}
        if not tls:
            endpoint, _ca, token = spec["containers"][0]["env"]
            endpoint["value"] = endpoint["value"].replace("https:", "http:")
            spec["containers"][0]["env"] = [endpoint, token]
        metadata = {"name": "load", "namespace": "shop"}
        create(account)
        create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
        kubectl("wait", "pod/load", "--for=condition=Ready", TIMEOUT, namespace="shop")
        self.discarded = set()
        """The keys of the acknowledged writes that a restore has undone as requested."""

    def kvorum(self, *arguments):
        return kubectl("exec", "load", "--", "kvorum", *arguments, namespace="shop")

    def is_served_anonymously(self):
        command = ("env", "--unset=KVORUM_TOKEN_FILE", "kvorum", "ls", "shop/")
        done = attempt("kubectl", "--namespace=shop", "exec", "load", "--", *command)
        assert done.returncode == 0 or "authentication is required" in done.stderr, done
        return done.returncode == 0

    def writes(self):
        """Return the acknowledged writes, oldest first."""
        lines = map(str.split, kubectl("logs", "load", namespace="shop").splitlines())
        return [
            Write(words[1], int(words[2]), float(words[3]))
            for words in lines
            if words[:1] == ["acknowledged"]
        ]

    def wait_for_writes(self):
        count = len(self.writes())
        wait_for("20 more writes", lambda: len(self.writes()) >= count + 20)

    def missing(self, writes):
        stored = set(self.kvorum("ls", "shop/load/").split())
        return [each for each in writes if each.key not in stored]

    def verify(self):
        """Check that writes succeed and that none was lost. Return a line for the report."""
        self.wait_for_writes()
        writes = [each for each in self.writes() if each.key not in self.discarded]
        lost = self.missing(writes)
        assert not lost, f"acknowledged writes were lost: {lost}"
        return f"all {len(writes)} acknowledged writes are stored"

    def longest_pause(self, since):
        """Return the start and the end of the longest pause after the write ``since``."""
        times = [each.time_s for each in self.writes() if each.time_s >= since.time_s]
        return max(pairwise(times), key=lambda pair: pair[1] - pair[0])
