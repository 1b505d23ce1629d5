"""Stores keys and edits them in the console."""

import httpx

from tests.integration.console.console_page import ConsolePage

EXACT = (
    '{"id":12345678901234567890,"price":2.50,"name":"\\u00e9","limits":{"rate":100,"burst":250}}'
)


def put(store: httpx.Client, key: str, text: str) -> None:
    content = f'{{"value": {text}}}'
    response = store.put(
        f"/key/{key}", content=content, headers={"Content-Type": "application/json"}
    )
    assert response.status_code == 200, response.text


def raw(store: httpx.Client, key: str) -> str:
    return store.get(f"/key/{key}", headers={"Accept": "application/octet-stream"}).text


def replace(page: ConsolePage, old: str, new: str) -> None:
    text = page.value("textarea")
    assert old in text
    page.write("textarea", text.replace(old, new))
