"""Which projects turn the redirection on with ``kvorum_redirect = auto``."""

import os
from collections.abc import Callable
from pathlib import Path
from unittest.mock import patch

import pytest

from kvorum.util import client_hooks

PLUGIN = "kvorum.testing.pytest_plugin"
USE = "def test_it(kvorum_client): ...\n"
STORE = "@pytest.fixture(scope='session')\nasync def store(kvorum_session_url): ...\n"
REAL = "http://real.test:1"
"""With --help, the plugin starts no node, and nothing connects to this."""
INI = "[pytest]\npython_files = check_*.py\n"

type Files = dict[str, str | bytes]

type IsRedirected = Callable[..., bool]


@pytest.fixture
def is_redirected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> IsRedirected:
    """Return a function that writes a project, and asks pytest for its help text there."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_KVORUM_REPLACED", "{}")

    def run(files: Files, root: Path = tmp_path) -> bool:
        write(root, {"pytest.ini": INI} | files)
        monkeypatch.chdir(root)
        monkeypatch.setenv("KVORUM_ENDPOINT", REAL)
        with patch.object(client_hooks, "existing", {}):  # Those of other tests stay as they are.
            assert pytest.main([f"-p{PLUGIN}", "--noconftest", "--help", "pytest.ini"]) == 0
        return os.environ["KVORUM_ENDPOINT"] != REAL

    return run


def write(root: Path, files: Files) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(text if isinstance(text, bytes) else text.encode())


USES: dict[str, Files] = {
    "a test": {"integration/test_a.py": USE},
    "a method": {"a_test.py": "class TestA:\n  async def it(self, *, kvorum_cluster): ..."},
    "a configured pattern": {"check_a.py": "def should_work(kvorum_async_client): ..."},
    "a conftest": {"conftest.py": "@fx\ndef store(kvorum_root_client): ..."},
    "a fixture in the application's package": {"shop/fixtures.py": STORE},
    "a helper of tests": {"tests/util.py": "NAMES = ['kvorum_url']"},
    "an inherited test": {"integration/base.py": f"class Base:\n  {USE}"},
    "a shared mark": {"marks.py": "from pytest import mark\nm = mark.kvorum_user('shop')"},
    "the option usefixtures": {"pytest.ini": "[pytest]\nusefixtures = kvorum_session_client"},
    "a fixture of the same name": {"test_a.py": "@pytest.fixture\ndef kvorum_client(): ..."},
    "a comment": {"test_a.py": "# kvorum_url"},
    "an import that fails": {"test_a.py": "import missing\nraise SystemExit\n" + USE},
    "a syntax error": {"test_a.py": "def test(kvorum_url:"},
    "a byte order mark and CRLF": {"test_a.py": b"\xef\xbb\xbf# \r\n" + USE.encode()},
    "Latin-1": {"test_a.py": f"'é'\n{USE}".encode("latin-1")},
    "UTF-16": {"test_a.py": USE.encode("utf-16")},
    "a root that is a virtual environment": {"pyvenv.cfg": "", "tests/test_a.py": USE},
}

NO_USES: dict[str, Files] = {
    "no name": {"test_a.py": "def test(my_kvorum_client, kvorum_session_async_client): ..."},
    "the application": {"shop/views.py": "def view(kvorum_client): settings['kvorum_url']"},
    "unparsable without a name": {"test_a.py": "print 'old'", "test_b.py": b"\xff\0"},
    "hidden folders": {".tox/test_a.py": USE},
    "installed packages": {"lib/site-packages/test_a.py": USE, "node_modules/test_a.py": USE},
    "a virtual environment": {"env/pyvenv.cfg": "", "env/src/other/test_a.py": USE},
    "a conda environment": {"env/conda-meta/history": "", "env/lib/test/test_a.py": USE},
}


@pytest.mark.parametrize("name", USES)
def test_any_mention_in_test_code_counts(name: str, is_redirected: IsRedirected) -> None:
    assert is_redirected(USES[name])


@pytest.mark.parametrize("name", NO_USES)
def test_other_files_do_not_count(name: str, is_redirected: IsRedirected) -> None:
    assert not is_redirected(NO_USES[name])


@pytest.mark.parametrize(
    ("denied", "counts"),
    [("test_a.py", True), ("tests", True), ("secrets.py", False), ("database", False)],
)
def test_unreadable_tests_count(
    denied: str, counts: bool, is_redirected: IsRedirected, tmp_path: Path
) -> None:
    """Permissions do not stop root, so the calls fail instead."""

    def failing(call):
        def checked(path, *arguments, **options):
            if not isinstance(path, int) and Path(path).is_relative_to(tmp_path / denied):
                raise PermissionError(13, "Permission denied", str(path))
            return call(path, *arguments, **options)

        return checked

    write(tmp_path, dict.fromkeys(("test_a.py", "tests/a.py", "secrets.py", "database/a"), ""))
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(os, "scandir", failing(os.scandir))
        monkeypatch.setattr(Path, "stat", failing(Path.stat))
        assert is_redirected({}) == counts


def test_links_are_followed_except_to_a_parent(is_redirected: IsRedirected, tmp_path: Path) -> None:
    root = tmp_path / "project"
    write(tmp_path, {"shared/test_a.py": USE, "project/a/test_b.py": ""})
    (root / "up").symlink_to(tmp_path)
    (root / "a" / "loop").symlink_to(root / "a")
    (root / "test_dangling.py").symlink_to("nothing")
    os.mkfifo(root / "test_pipe.py")
    assert not is_redirected({}, root)
    (root / "shared").symlink_to(tmp_path / "shared")
    assert is_redirected({}, root)
