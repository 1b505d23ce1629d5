"""Run the real helm on the chart and inspect the rendered manifests."""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy" / "helm" / "kvorum"
HELM = Path(sys.prefix) / "bin" / "helm"
NAMESPACE = "data"
FEWER_COLLECTIONS = {"GOGC": "400"}
"""By default, Go's garbage collector takes over a quarter of Helm's CPU time."""

OWNED = {
    *("RESTORE_REQUEST_FILE", "RESTORE_PORT"),
    *("SELF_ID", "SELF_ADDRESS", "OTHER_NODES", "REST_ADDRESS", "LISTEN_ADDRESS", "DATA_DIR"),
    "READ_REPLICA",
}
"""The settings that only the chart may set."""

type Manifest = dict[str, Any]


class Refused(Exception):
    """A failed helm command. The message is its standard error."""


def helm(*arguments: str) -> str:
    """Run helm without a kubeconfig and return its output. Raises Refused if it fails."""
    with tempfile.TemporaryDirectory() as home:  # Helm caches cluster discovery there.
        done = subprocess.run(
            [str(HELM), *arguments],
            capture_output=True,
            text=True,
            check=False,
            timeout=60,
            env={"HOME": home, "KUBECONFIG": os.devnull, **FEWER_COLLECTIONS},
        )
    if done.returncode:
        raise Refused(done.stderr)
    return done.stdout


_helm_once = cache(helm)


def options(values: Mapping[str, object] | None, files: Sequence[Path] = ()) -> list[str]:
    """Return Helm's arguments for value files and overrides.

    Hooks get no suffix, so that renderings can be compared.
    """
    told = [f"--values={file}" for file in files]
    values = {"hookSuffix": "", **(values or {})}
    told += [f"--set-json={key}={json.dumps(value)}" for key, value in values.items()]
    return told


def template(
    values: Mapping[str, object] | None = None,
    *,
    release: str = "prod",
    files: Sequence[Path] = (),
    more: Sequence[str] = (),
    chart: Path = CHART,
) -> str:
    """Run `helm template` on the chart. The keys of ``values`` are dotted paths."""
    where = (release, str(chart), f"--namespace={NAMESPACE}")
    return helm("template", *where, *options(values, files), *more)


def manifests(text: str) -> list[Manifest]:
    """Parse helm's output into its non-empty YAML documents."""
    documents = yaml.load_all(text, Loader=yaml.CSafeLoader)  # safe, and ten times as quick
    return [document for document in documents if document]


def render(
    values: Mapping[str, object] | None = None, *, release: str = "prod", files: Sequence[Path] = ()
) -> list[Manifest]:
    """Return the manifests. Helm runs once for the same values."""
    where = (release, str(CHART), f"--namespace={NAMESPACE}")
    return manifests(_helm_once("template", *where, *options(values, files)))


def notes(values: Mapping[str, object] | None = None, *, files: Sequence[Path] = ()) -> str:
    """Return the notes that `helm install` prints."""
    where = ("prod", str(CHART), f"--namespace={NAMESPACE}", "--dry-run=client")
    return _helm_once("install", *where, *options(values, files)).partition("NOTES:\n")[2]


def one(found: Sequence[Manifest], kind: str, name: str | None = None) -> Manifest:
    """Return the only manifest with this kind and, if given, this name."""
    wanted = [
        manifest
        for manifest in found
        if manifest["kind"] == kind and name in (None, manifest["metadata"]["name"])
    ]
    assert len(wanted) == 1, f"{len(wanted)} of {kind} {name or ''}"
    return wanted[0]


def pod_templates(found: Sequence[Manifest]) -> Iterator[tuple[str, Manifest]]:
    """Yield every pod or pod template with the kind and name of its owner."""
    for manifest in found:
        name, spec = f"{manifest['kind']}/{manifest['metadata']['name']}", manifest.get("spec", {})
        match manifest["kind"]:
            case "Pod":
                yield name, manifest
            case "CronJob":
                yield name, spec["jobTemplate"]["spec"]["template"]
            case "StatefulSet" | "Deployment" | "Job":
                yield name, spec["template"]
            case _:
                assert "template" not in spec, f"{name} may make pods"


def connected_pods(found: Sequence[Manifest]) -> Iterator[tuple[str, Manifest]]:
    """Yield the nodes' pods and those that connect to them, which is all but the Secrets' hook."""
    return ((name, pod) for name, pod in pod_templates(found) if not name.endswith("-secrets"))


def containers(pod: Manifest) -> list[Manifest]:
    return [*pod["spec"].get("initContainers", []), *pod["spec"]["containers"]]


def node(found: Sequence[Manifest]) -> Manifest:
    """Return the container of the voters."""
    container: Manifest = one(found, "StatefulSet")["spec"]["template"]["spec"]["containers"][0]
    return container


def environment(container: Manifest) -> dict[str, Any]:
    entries = container.get("env", ())
    return {entry["name"]: entry.get("value", entry.get("valueFrom")) for entry in entries}


def settings(found: Sequence[Manifest]) -> dict[str, str]:
    """Return the settings that the nodes read from their ConfigMap."""
    name = node(found)["envFrom"][0]["configMapRef"]["name"]
    data: dict[str, str] = one(found, "ConfigMap", name)["data"]
    return data


def expanded(manifests: list[Manifest], ordinal: int = 0) -> dict[str, str]:
    """Return a node's environment with references expanded, as the kubelet would."""
    name = one(manifests, "StatefulSet")["metadata"]["name"]
    facts = {"POD_NAME": f"{name}-{ordinal}", "POD_NAMESPACE": "data", "NODE_NAME": "worker"}
    facts["SELF_ZONE"] = "zone-a"
    reported = dict(settings(manifests))
    for name, value in environment(node(manifests)).items():
        text = facts.get(name, value)
        for fact, replacement in facts.items():
            text = text.replace(f"$({fact})", replacement)
        reported[name] = text
    return reported
