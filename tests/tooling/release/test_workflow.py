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
