"""The release workflow publishes only images that have started, and nothing in a dry run."""

import yaml

from tools.release.common import ROOT

JOBS = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]
ONLY_ON_PUSH = "github.event_name == 'push'"


def test_publishing_waits_until_each_image_has_started():
    assert {"run": "make release-image-test"} in JOBS["image"]["steps"]
    assert JOBS["publish"]["needs"] == "image"
    assert "if" not in JOBS["publish"]


def test_a_dry_run_only_builds_and_tests():
    commands = [
        step["run"]
        for job in JOBS.values()
        for step in job["steps"]
        if "run" in step and ONLY_ON_PUSH not in job.get("if", "") + step.get("if", "")
    ]
    assert commands == [
        "make release-image",
        "make release-image-test",
        "make release IMAGES=build/images",
    ]


def test_the_job_that_pushes_first_checks_that_the_release_is_new():
    check, push = [step for step in JOBS["publish"]["steps"] if step.get("if") == ONLY_ON_PUSH]
    assert (check["run"], push["run"]) == ("make check-unpublished", "make publish SIGN=1")
    assert "GH_TOKEN" in check["env"]


def test_the_upload_to_pypi_follows_the_notes_even_if_the_variable_has_changed():
    assert JOBS["publish"]["outputs"] == {"pypi": "${{ env.PYPI }}"}
    assert JOBS["pypi"]["if"] == f"{ONLY_ON_PUSH} && needs.publish.outputs.pypi == '1'"
    uploaded_if_named = "(needs.pypi.result == 'success' || needs.publish.outputs.pypi == '0')"
    assert JOBS["github"]["if"].endswith(f"&& {uploaded_if_named}")
