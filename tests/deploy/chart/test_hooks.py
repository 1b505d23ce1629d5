"""Hooks also work as ordinary, immutable Jobs."""

from tests.deploy.chart.helm import Manifest, manifests, render, template
from tests.deploy.chart.live_releases import live


def hooks(found: list[Manifest]) -> list[Manifest]:
    jobs = (each for each in found if each["kind"] == "Job")
    return [job for job in jobs if "kvorum/hook" in job["metadata"]["labels"]]


def hook_names(found: list[Manifest]) -> set[str]:
    return {job["metadata"]["name"] for job in hooks(found)}


def test_renderings_are_reproducible_and_other_values_have_other_hooks() -> None:
    """`kubectl apply` runs only Jobs that do not exist yet, and Argo CD compares the rest."""
    release, values = "a-release-whose-name-is-as-long-as-helm-lets-it-be-53", {"hookSuffix": None}
    first, again = (manifests(template(values, release=release)) for _ in range(2))
    scaled = render(values | {"replicaCount": 5}, release=release)
    by_commit = render({"hookSuffix": "1a2b3c4d" * 5}, release=release)
    names = [name for found in (first, scaled, by_commit) for name in hook_names(found)]

    assert first == again
    assert len(set(names)) == 3 * len(hook_names(first))
    assert max(map(len, names)) <= 63


def test_hooks_run_again_after_a_change_back_to_earlier_values() -> None:
    first = live({"hookSuffix": None})

    assert not hook_names(first) & hook_names(live({"hookSuffix": None}, *hooks(first)))
