"""The restore values, and hooks that also work as ordinary, immutable Jobs."""

from collections.abc import Mapping

import pytest

from kvorum.cli.arguments import parse
from kvorum.restore.request import RestoreRequest
from tests.deploy.chart.helm import Manifest, manifests, notes, one, render, template
from tests.deploy.chart.live_releases import differences, live

RESTORE = {"from": "s3://backups/kvorum", "untilRevision": 9000, "identitySecret": "key"}
S3 = {"backup.s3.existingSecret": "s3", "restore": RESTORE}


@pytest.fixture(scope="module")
def restoring() -> list[Manifest]:
    return render(S3)


def jobs(found: list[Manifest]) -> dict[str, Manifest]:
    """Return the Jobs by their hook label. The restore Job has none."""
    return {
        each["metadata"]["labels"].get("kvorum/hook", ""): each
        for each in found
        if each["kind"] == "Job"
    }


def desired(found: list[Manifest]) -> Mapping[str, str]:
    data: Mapping[str, str] = one(found, "ConfigMap", "prod-kvorum-desired")["data"]
    return data


def test_a_restore_replaces_no_pod(default: list[Manifest], restoring: list[Manifest]) -> None:
    assert "StatefulSet/prod-kvorum" not in differences(default, restoring)
    assert desired(default) == {"pods": desired(restoring)["pods"], "restore": ""}


def test_the_request_never_changes_for_the_same_point(restoring: list[Manifest]) -> None:
    """Restored clusters are recognized by this text, also by later versions of the chart."""
    later = render({"restore": RESTORE | {"identitySecret": ""}, "image.tag": "next"})

    assert desired(restoring)["restore"] == desired(later)["restore"] == "1/440d3cb4130b88b2"
    names = [jobs(found)[""]["metadata"]["name"] for found in (restoring, later)]
    assert names[0] != names[1], "a Job is immutable"


def test_the_job_starts_after_its_secrets_were_deleted(restoring: list[Manifest]) -> None:
    pod = jobs(restoring)[""]["spec"]["template"]["spec"]
    secrets = [each["secret"] for each in pod["volumes"] if "secret" in each]
    sources = (each.get("valueFrom", {}) for each in pod["containers"][0]["env"])
    secrets += [each["secretKeyRef"] for each in sources if "secretKeyRef" in each]

    assert [each["optional"] for each in secrets] == [True] * 3
    assert "delete secret key" in notes(S3)


def test_hooks_wait_for_the_request_of_this_rendering(restoring: list[Manifest]) -> None:
    found = jobs(restoring)
    waiters = [
        *found["await-restore"]["spec"]["template"]["spec"]["containers"],
        *found["post-upgrade"]["spec"]["template"]["spec"]["initContainers"],
    ]
    job = parse(found[""]["spec"]["template"]["spec"]["containers"][0]["args"], {})

    assert (job.request, job.until_revision) == (desired(restoring)["restore"], 9000)
    for arguments in (parse(each["args"], {}) for each in waiters):
        assert arguments.wait
        assert arguments.request == job.request
    assert "initContainers" not in found["pre-upgrade"]["spec"]["template"]["spec"]


def hook_names(found: list[Manifest]) -> set[str]:
    return {job["metadata"]["name"] for hook, job in jobs(found).items() if hook}


def test_a_request_can_name_the_cluster_that_it_replaces() -> None:
    found = render({"restore": RESTORE | {"replaces": "0123456789abcdef"}})

    assert RestoreRequest(desired(found)["restore"]).replaces == "0123456789abcdef"


def test_renderings_are_reproducible_and_other_values_have_other_hooks() -> None:
    """`kubectl apply` runs only Jobs that do not exist yet, and Argo CD compares the rest."""
    release, values = "a-release-whose-name-is-as-long-as-helm-lets-it-be-53", {"hookSuffix": None}
    first, again = (manifests(template(S3 | values, release=release)) for _ in range(2))
    scaled = render(S3 | values | {"replicaCount": 5}, release=release)
    by_commit = render(S3 | {"hookSuffix": "1a2b3c4d" * 5}, release=release)
    names = [name for found in (first, scaled, by_commit) for name in hook_names(found)]

    assert first == again
    assert len(set(names)) == 3 * len(hook_names(first))
    assert max(map(len, names)) <= 63


def test_hooks_run_again_after_a_change_back_to_earlier_values() -> None:
    first = live({"hookSuffix": None})

    assert not hook_names(first) & hook_names(live({"hookSuffix": None}, *jobs(first).values()))
