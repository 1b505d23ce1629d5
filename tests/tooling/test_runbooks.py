"""The runbooks can be followed without Kubernetes."""

import re
from pathlib import Path

import pytest

RUNBOOKS = sorted((Path(__file__).resolve().parents[2] / "docs/runbooks").glob("*.md"))
START_OF_A_STEP = re.compile(r"\n\n(?! *```|1\. )|\n(?=- )")
"""A paragraph or a bullet. Code blocks and numbered lists belong to the paragraph before them."""


@pytest.mark.parametrize("page", RUNBOOKS, ids=lambda page: str(page.stem))
def test_kubectl_and_helm_follow_the_words_on_kubernetes(page: Path) -> None:
    for step in START_OF_A_STEP.split(page.read_text(encoding="utf-8")):
        general = re.split(r"[Oo]n\s+Kubernetes", step)[0]
        assert not re.search(r"\b(kubectl|helm) ", general), step


@pytest.mark.parametrize("page", RUNBOOKS, ids=lambda page: str(page.stem))
def test_no_command_assumes_plain_http(page: Path) -> None:
    assert "http://" not in page.read_text(encoding="utf-8")
