"""The search for the plugin's fixtures in a project's files."""

from pathlib import Path

import pytest

from kvorum.testing.fixture_search import is_named_below

USE = "def test_it(kvorum_client): ..."
REPLACEMENT = "def kvorum_client(request): ..."


@pytest.mark.parametrize(
    ("files", "is_named"),
    [
        ({"shop/tests.py": USE}, True),
        ({"shop/tests/fixtures/store.py": USE}, True),
        ({"check_shop.py": USE}, True),
        ({"shop/views.py": USE}, False),
        ({".tox/test_a.py": USE, "venv/site-packages/test_a.py": USE}, False),
        ({"test_a.py": "import my_kvorum_client"}, False),
        ({"conftest.py": REPLACEMENT, "a/test_a.py": USE}, False),
        ({"a/conftest.py": REPLACEMENT, "b/test_b.py": USE}, True),
        ({"conftest.py": "def kvorum_client(\n    kvorum_client,\n): ..."}, True),
        ({"conftest.py": "def kvorum_client(kvorum_url): ..."}, True),
    ],
)
def test_only_the_plugins_fixtures_in_test_files_count(
    files: dict[str, str], is_named: bool, tmp_path: Path
) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert is_named_below(tmp_path, ["check_*.py"]) is is_named
