"""Which projects the pytest plugin collects in a child process."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from kvorum.testing import pytest_plugin
from kvorum.testing.fixture_search import is_name_used

USE = "def test_it(kvorum_client): ..."


@pytest.mark.parametrize(
    ("files", "is_used"),
    [
        ({"shop/tests.py": USE}, True),
        ({"shop/tests/fixtures/store.py": USE}, True),
        ({"check_shop.py": USE}, True),
        ({"plugin.py": USE}, True),
        ({"shop/views.py": USE}, False),
        ({".tox/test_a.py": USE, "venv/site-packages/test_a.py": USE}, False),
        ({"test_a.py": "import my_kvorum_client"}, False),
    ],
)
def test_only_names_in_tests_and_plugins_count(
    files: dict[str, str], is_used: bool, tmp_path: Path
) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    config = Mock(rootpath=tmp_path, getini={"python_files": ["check_*.py"], "usefixtures": []}.get)
    plugins = [pytest_plugin, Mock(__file__=tmp_path / "plugin.py")]
    config.pluginmanager.get_plugins.return_value = plugins
    assert is_name_used(config) is is_used
