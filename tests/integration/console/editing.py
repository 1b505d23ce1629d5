"""Stores keys and edits them in the console."""

import json
from collections.abc import Mapping
from pathlib import Path

import httpx

from tests.integration.console.console_page import ConsolePage

EXACT = (
    '{"id":12345678901234567890,"price":2.50,"name":"\\u00e9","limits":{"rate":100,"burst":250}}'
)


def put(store: httpx.Client, key: str, text: str) -> int:
    """Store JSON text, and return the revision."""
    content = f'{{"value": {text}}}'
    response = store.put(
        f"/key/{key}", content=content, headers={"Content-Type": "application/json"}
    )
    assert response.status_code == 200, response.text
    return response.json()["revision"]


def fill(store: httpx.Client, prefix: str, keys: int) -> None:
    """Store keys that are numbered from 0."""
    for first in range(0, keys, 500):
        numbers = range(first, min(keys, first + 500))
        puts = [{"put": {"key": f"{prefix}{number}", "value": 1}} for number in numbers]
        store.post("/txn", json={"then": puts}).raise_for_status()


def raw(store: httpx.Client, key: str) -> str:
    return store.get(f"/key/{key}", headers={"Accept": "application/octet-stream"}).text


def messages(store: httpx.Client, prefix: str) -> list[str | None]:
    """Return the message of each change below a prefix, newest first."""
    changes = store.get("/history/changes", params={"prefix": prefix}).json()["items"]
    return [change["message"] for change in changes]


def replace(page: ConsolePage, old: str, new: str) -> None:
    text = page.value("textarea")
    assert old in text
    page.write("textarea", text.replace(old, new))


def choose_file(page: ConsolePage, directory: Path, values: Mapping[str, object]) -> None:
    """Start an import of these values in the open folder."""
    file = directory / "settings.json"
    file.write_text(json.dumps(values))
    upload(page, file)


def upload(page: ConsolePage, file: Path) -> None:
    """Start an import of a file in the open folder."""
    page.click("Export, import, delete…")
    page.find("dialog input[type=file]:enabled").send_keys(str(file))


def choose_changeset(page: ConsolePage, changeset: int, label: str = "Revert…") -> None:
    """Press a changeset's button in the open history of a folder."""
    button = page.button_after(f"Changeset {changeset}", label)
    page.browser.execute_script("arguments[0].scrollIntoView({block: 'center'})", button)
    button.click()
