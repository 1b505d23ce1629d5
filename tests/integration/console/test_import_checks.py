"""An import that the node would stop halfway is rejected in its preview."""

import json
from pathlib import Path

import httpx

from kvorum.mvcc.keys.json_compare import NESTING_MAX
from kvorum.schemas.space import charge
from tests.integration.console.console_page import ConsolePage
from tests.integration.console.editing import choose_file, upload
from tests.support.wait import eventually

SEVERAL_TRANSACTIONS = {f"{number:03}": 1 for number in range(520)}


def count(store: httpx.Client, prefix: str) -> int:
    return store.get("/keys", params={"prefix": prefix, "countOnly": True}).json()["count"]


def nested(levels: int) -> str:
    return "[" * levels + "]" * levels


def test_a_value_that_the_node_rejects_is_named(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    page.expects_failures = True
    page.open("keys", "checked/")
    choose_file(page, tmp_path, {"a": 1, "huge": "x" * 1_700_000, "z": 2})
    page.sees("checked/huge cannot be stored", "its value 1.6 MiB", "Nothing was changed")
    page.click("Close")
    deep = {"deep": json.loads(nested(NESTING_MAX + 1)), "larger": "x" * 2000}
    choose_file(page, tmp_path, SEVERAL_TRANSACTIONS | deep)
    page.sees("checked/deep cannot be stored", f"nested deeper than {NESTING_MAX} levels")
    page.click("Close")
    choose_file(page, tmp_path, {"deep": json.loads(nested(NESTING_MAX))})
    page.sees("Preview: 1 key added")
    page.click("Cancel")
    file = tmp_path / "bottomless.json"
    file.write_text(f'{{"deep": {nested(100_000)}}}')
    upload(page, file)
    page.sees("The file is nested too deeply")
    assert count(store, "checked/") == 0


def test_an_import_must_fit_its_quota(
    page: ConsolePage, store: httpx.Client, tmp_path: Path
) -> None:
    def limit(bytes_max: int) -> None:
        store.put("/quotas?prefix=limited/", json={"bytesMax": bytes_max}).raise_for_status()
        eventually(
            "the quota is counted",
            lambda: not any(one["isCounting"] for one in store.get("/quotas").json()["items"]),
        )

    needed = len(SEVERAL_TRANSACTIONS) * charge(b"limited/000", 1, "", has_ttl=False)
    limit(needed - 1)
    page.open("keys", "limited/")
    choose_file(page, tmp_path, SEVERAL_TRANSACTIONS)
    page.sees("the prefix 'limited/' has no room for 136", "Nothing was changed")
    assert count(store, "limited/") == 0
    limit(needed)
    page.click("Preview again")
    page.click("Import")
    page.sees("Done: 520 keys added")
    store.delete("/quotas?prefix=limited/").raise_for_status()
