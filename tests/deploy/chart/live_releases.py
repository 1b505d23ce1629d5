"""Renders the chart against the objects of an installed release."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.deploy.chart.fake_kubernetes import kubernetes
from tests.deploy.chart.helm import (
    CHART,
    Manifest,
    manifests,
    one,
    template,
)


def live(
    values: Mapping[str, object],
    *objects: Manifest,
    files: Sequence[Path] = (),
    chart: Path = CHART,
) -> list[Manifest]:
    """Render like `helm upgrade`, against a fake cluster that contains ``objects``."""
    with kubernetes(*map(_installed, objects)) as url:
        server = ("--dry-run=server", f"--kube-apiserver={url}", "--disable-openapi-validation")
        more = ("--is-upgrade", *server)
        return manifests(template(values, files=files, more=more, chart=chart))


def _installed(manifest: Manifest) -> Manifest:
    """Return the manifest with Helm's ownership annotations added, unless a hook has created it."""
    metadata = manifest["metadata"]
    if "app.kubernetes.io/instance" not in metadata["labels"]:
        return manifest
    marks = {
        "meta.helm.sh/release-name": metadata["labels"]["app.kubernetes.io/instance"],
        "meta.helm.sh/release-namespace": metadata["namespace"],
    }
    annotated = metadata | {"annotations": metadata.get("annotations", {}) | marks}
    return manifest | {"metadata": annotated}


def stateful_set(found: list[Manifest]) -> Manifest:
    return one(found, "StatefulSet")


def differences(one_render: list[Manifest], other: list[Manifest]) -> set[str]:
    """Return the kind and name of each object that differs, ignoring hooks."""
    lasting = [
        {(m["kind"], m["metadata"]["name"]): m for m in found if "helm.sh/hook" not in _notes(m)}
        for found in (one_render, other)
    ]
    names = set(lasting[0]) | set(lasting[1])
    return {"/".join(name) for name in names if lasting[0].get(name) != lasting[1].get(name)}


def _notes(manifest: Manifest) -> Mapping[str, str]:
    annotations: Mapping[str, str] = manifest["metadata"].get("annotations", {})
    return annotations
