"""The console shows that a folder is deployed from a file, and leaves the deploy's base alone."""

import json
from pathlib import Path

import httpx

from kvorum.schemas.own_keys import INTERNAL_PREFIXES
from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import choose_file
from tests.support.cli.command_line import CommandLine


def test_a_deployed_folder_says_what_happens_to_edits(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    file = tmp_path / "deployed.json"
    file.write_text(json.dumps({"rate": 5, "sub/burst": 10}))
    deploy = ("import", str(file), "--prefix", "deployed/", "--replace", "--merge", "--yes")
    CommandLine(str(store.base_url))(*deploy)
    page.open("keys", "deployed/")
    page.sees("This folder is deployed from a file")
    page.click("all keys")
    page.wait("the note is gone", lambda: "deployed from a file" not in page.text)
    choose_file(page, tmp_path, {f"{prefix}deployed/": 1 for prefix in INTERNAL_PREFIXES})
    page.sees(f"{len(INTERNAL_PREFIXES)} keys skipped", "There is nothing to change")
