"""An operator can follow every link of a runbook without leaving the console."""

import re
from pathlib import Path

import pytest

from tests.integration.console.console_page import ConsolePage
from tools.generated_files import ROOT

RUNBOOKS = ROOT / "docs/runbooks"
LINK = re.compile(r"\]\(([^)\s]+)\)")

_LINKS = "return [...document.querySelectorAll('dialog a')].map((a) => a.getAttribute('href'))"
_FITS = "const d = document.querySelector('dialog'); return d.scrollWidth <= d.clientWidth"
_SHOWN = """
const dialog = document.querySelector("dialog[open]"), focused = document.activeElement;
if (!dialog?.contains(focused)) return null;
const top = focused.getBoundingClientRect().top, box = dialog.getBoundingClientRect();
const isVisible = box.top <= top && top < box.bottom;
return isVisible ? [dialog.querySelector("h2").textContent, focused.dataset.anchor ?? ""] : null;
"""


def await_place(page: ConsolePage, file: Path, section: str = "") -> None:
    """Wait until the dialog shows a file, and has scrolled to a section or to the top."""
    title = file.read_text(encoding="utf-8").partition("\n")[0].removeprefix("# ")
    page.wait(f"{file}#{section}", lambda: page.browser.execute_script(_SHOWN) == [title, section])


def visit(page: ConsolePage, address: str, file: Path, section: str = "") -> None:
    page.browser.execute_script("location.hash = arguments[0]", address)
    await_place(page, file, section)


@pytest.mark.parametrize(
    "pattern", ["quarantined.md", pytest.param("*.md", marks=pytest.mark.long)]
)
def test_every_link_of_a_runbook_opens_its_section(page: ConsolePage, pattern: str) -> None:
    page.open("cluster")
    links = set()
    for runbook in sorted(RUNBOOKS.glob(pattern)):
        visit(page, f"#/cluster?runbook={runbook.stem}", runbook)
        targets = LINK.findall(runbook.read_text(encoding="utf-8"))
        addresses = page.browser.execute_script(_LINKS)
        assert len(addresses) == len(targets), f"{runbook.name} has a link that is shown as text"
        for address, target in zip(addresses, targets, strict=True):
            path, _, section = target.partition("#")
            links.add((address, (runbook.parent / (path or runbook.name)).resolve(), section))
    assert links
    for address, file, section in sorted(links):
        visit(page, address, file, section)


def test_a_top_level_page_is_not_taken_for_a_runbook(page: ConsolePage) -> None:
    page.open("cluster", runbook="docs/getting-started/install")
    await_place(page, ROOT / "docs/getting-started/install.md")
    assert not [link for link in page.browser.execute_script(_LINKS) if "runbook=README" in link]
    page.click("Verify them")
    await_place(page, ROOT / "SECURITY.md", "verify-a-release")


def test_the_quarantine_runbook_leads_to_the_rare_cases_of_a_restore(page: ConsolePage) -> None:
    page.emulate(390)
    page.open("cluster", runbook="quarantined")
    for _ in range(2):  # The second click does not change the URL.
        page.click("Rescue its writes")
        await_place(page, RUNBOOKS / "quarantined.md", "writes-were-lost")
    assert "--changes" in page.find("dialog ol pre").text
    assert page.browser.execute_script(_FITS)

    page.click("the reference")
    page.sees("but only if the other voters serve")
    page.click("restore")
    await_place(page, ROOT / "docs/how-to/restore.md", "restore-a-backup")
    page.click("restore reference")
    await_place(page, ROOT / "docs/reference/restore.md")
    page.browser.back()
    await_place(page, ROOT / "docs/how-to/restore.md", "restore-a-backup")
    assert page.violations() == []

    page.click("Close")
    page.wait("no dialog", lambda: page.browser.current_url.endswith("#/cluster"))
