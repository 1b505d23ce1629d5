"""The deprecated restore values, and hooks that also work as ordinary, immutable Jobs."""

from argparse import Namespace
from collections.abc import Mapping

import pytest

from kvorum.cli.arguments import parse
from kvorum.restore.request import RestoreRequest
from kvorum.schemas.replace_token import ReplaceToken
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
    assert desired(default)["pods"] == desired(restoring)["pods"]
    assert desired(default)["restore"] == ""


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


def arguments_of(container: Manifest) -> Namespace:
    return parse(container["args"], {})


def events_of(manifest: Manifest) -> str:
    return manifest["metadata"]["annotations"]["helm.sh/hook"]


def test_only_a_hook_that_ends_with_its_upgrade_replaces_served_data(
    restoring: list[Manifest],
) -> None:
    found = jobs(restoring)
    pods = {hook: job["spec"]["template"]["spec"] for hook, job in found.items()}
    hook, job = (arguments_of(pods[name]["containers"][0]) for name in ("await-restore", ""))
    waiter = arguments_of(pods["post-upgrade"]["initContainers"][0])

    assert {each.request for each in (hook, job, waiter)} == {desired(restoring)["restore"]}
    assert (hook.until_revision, hook.standby, job.standby) == (9000, False, True)
    assert (waiter.wait, waiter.standby) == (True, True)
    assert events_of(found["await-restore"]) == "post-install,post-upgrade"
    annotations = found["await-restore"]["metadata"]["annotations"]
    assert "hook-failed" in annotations["helm.sh/hook-delete-policy"]
    assert "initContainers" not in pods["pre-upgrade"]


def test_a_later_upgrade_needs_no_backup_and_starts_nothing(restoring: list[Manifest]) -> None:
    later = live(S3, one(restoring, "ConfigMap", "prod-kvorum-desired"))
    [container] = jobs(later)["await-restore"]["spec"]["template"]["spec"]["containers"]

    assert desired(later)["restore-operation"] == "kept"
    assert "" not in jobs(later)
    assert arguments_of(container).wait


def test_an_install_on_kept_volumes_is_another_operation(restoring: list[Manifest]) -> None:
    left = one(restoring, "ConfigMap", "prod-kvorum-restore-upgraded")
    again = live(S3, left | {"metadata": left["metadata"] | {"resourceVersion": "7"}})

    assert desired(again)["restore-operation"] != desired(restoring)["restore-operation"]
    assert jobs(again)[""]["metadata"]["name"] != jobs(restoring)[""]["metadata"]["name"]


def test_the_notes_warn_of_values_that_do_not_expire() -> None:
    token = str(ReplaceToken.issue("9c1f04be6a7d3e52.0a1b2c3d", "0123456789abcdef", 0))

    for replaces, is_warned in (("0123456789abcdef", True), (token, False), ("", False)):
        text = notes({"restore": RESTORE | {"replaces": replaces}})
        assert ("do not expire" in text, "are deprecated" in text) == (is_warned, True)


def hook_names(found: list[Manifest]) -> set[str]:
    return {job["metadata"]["name"] for hook, job in jobs(found).items() if hook}


def test_a_request_can_name_the_cluster_that_it_replaces() -> None:
    found = render({"restore": RESTORE | {"replaces": "0123456789abcdef"}})

    assert RestoreRequest.parse(desired(found)["restore"]).replaces == "0123456789abcdef"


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
