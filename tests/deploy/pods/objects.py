"""The manifest type and helpers for querying manifests."""

from collections.abc import Iterable, Mapping
from typing import Any

type Manifest = dict[str, Any]
"""A Kubernetes object, or a part of one, as parsed from YAML."""


class Refused(Exception):
    """An object or request that the API server or an admission check would reject."""


def name_of(manifest: Manifest) -> str:
    name: str = manifest["metadata"]["name"]
    return name


def annotation(manifest: Manifest, name: str) -> str:
    """Return an annotation's value, or "" if it is not set."""
    return str((manifest["metadata"].get("annotations") or {}).get(name, ""))


def of_kind(manifests: Iterable[Manifest], kind: str) -> list[Manifest]:
    return [each for each in manifests if each["kind"] == kind]


def the(manifests: Iterable[Manifest], kind: str, name: str = "") -> Manifest:
    """Return the only manifest with this kind and, if given, this name."""
    found = [each for each in of_kind(manifests, kind) if not name or name_of(each) == name]
    assert len(found) == 1, f"{len(found)} objects of kind {kind} {name}"
    return found[0]


def selects(selector: Mapping[str, str], labels: Mapping[str, str]) -> bool:
    """Match an equality-based label selector. An empty selector matches nothing."""
    return bool(selector) and all(labels.get(key) == value for key, value in selector.items())
