"""Which projects use a fixture of the pytest plugin, judged from their syntax trees."""

import ast
import os
import sys
from pathlib import Path
from textwrap import indent
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kvorum.testing import pytest_plugin
from kvorum.testing.fixture_search import Project

USE = "def test_it(kvorum_client): ...\n"
OWN = "@pytest.fixture\ndef kvorum_client(): ...\n"
OVERRIDE = "@pytest.fixture\ndef kvorum_client(kvorum_client): ...\n"
STORE = "@pytest.fixture(scope='session')\nasync def store(kvorum_session_url): ...\n"
PARAMETRIZED = "@pytest.mark.parametrize('a, kvorum_client', []{})\n" + USE
GENERATED = "def pytest_generate_tests(metafunc): metafunc.parametrize('kvorum_client', [1])"
NAMES = "NAMES = ['kvorum_url']\n"
COMPUTED = "def kv(request): return request.getfixturevalue(request.param)\n"

Files = dict[str, str | bytes]


def find_use(root: Path, files: Files, usefixtures: tuple[str, ...] = ()) -> str:
    """Write a project. Pytest has loaded its conftests, ``early.py`` and ``late.py``."""
    for name, text in ({"early.py": "", "late.py": ""} | files).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(text if isinstance(text, bytes) else text.encode())
    settings = {
        "python_files": ["check_*.py"],
        "python_functions": ["should_", "*_spec"],
        "usefixtures": usefixtures,
    }
    config = Mock(rootpath=root, getini=settings.get)
    conftests = [name for name in files if name.endswith("conftest.py")]
    early, *later = (
        SimpleNamespace(__file__=str(root / name)) for name in ("early.py", "late.py", *conftests)
    )
    plugins = (None, object(), early, pytest_plugin, *later)
    config.pluginmanager.list_name_plugin.return_value = [("name", each) for each in plugins]
    return Project(config).find_use()


def in_class(name: str, body: str) -> str:
    return f"class {name}:\n" + "".join(f"  {line}\n" for line in body.splitlines())


USES: dict[str, Files] = {
    "a test": {"integration/test_a.py": USE},
    "a method": {"a_test.py": in_class("TestA", "async def test(self, *, kvorum_cluster): ...")},
    "configured names": {"check_a.py": "def should_work(kvorum_url): ..."},
    "a configured pattern": {"shop/tests.py": "def cart_spec(kvorum_async_client): ..."},
    "a fixture": {"conftest.py": STORE},
    "a fixture in the application's package": {"shop/fixtures.py": STORE},
    "a fixture with an alias": {"conftest.py": "@fx\ndef store(kvorum_url): ..."},
    "a loaded plugin": {"early.py": "NEEDED = pytest.mark.usefixtures('kvorum_url')"},
    "a mark": {"test_a.py": "pytestmark = pytest.mark.usefixtures('kvorum_url')"},
    "a late request": {"tests/util.py": "def kv(request): request.getfixturevalue('kvorum_url')"},
    "a lazy fixture": {"test_a.py": "CASES = [lf('kvorum_url')]"},
    "an indirect keyword": {"test_a.py": "parametrize(argnames=['kvorum_url'], indirect=True)"},
    "a string and a computed lookup": {"test_a.py": NAMES + COMPUTED},
    "a string and a lookup elsewhere": {"test_a.py": NAMES, "shop/helpers.py": COMPUTED},
    "a string and a computed mark": {"test_a.py": NAMES + "pytest.mark.usefixtures(*NAMES)"},
    "a string and a renamed mark": {"test_a.py": NAMES + "use = pytest.mark.usefixtures"},
    "a string and a renamed import": {"test_a.py": NAMES + "from lazy_fixtures import lf as f"},
    "a string and added names": {"conftest.py": NAMES + "item.fixturenames.extend(NAMES)"},
    "a string and an indirect list": {"test_a.py": NAMES + "m.parametrize(NAMES, [], indirect=1)"},
    "an inherited test": {"integration/base.py": in_class("Base", USE)},
    "a shared mark": {"marks.py": "import pytest\nm = pytest.mark.usefixtures('kvorum_url')"},
    "own as a fallback": {"test_a.py": "try: import a\nexcept OSError:\n" + indent(OWN, " ") + USE},
    "an override": {"conftest.py": OVERRIDE},
    "an indirect parameter": {"test_a.py": PARAMETRIZED.format(", indirect=True")},
    "a parameter of another test": {"test_a.py": PARAMETRIZED.format("") + USE},
    "a parameter after a mock": {"test_a.py": "@patch('a.b')\ndef test(b, kvorum_url): ..."},
    "own in another folder": {"unit/conftest.py": OWN, "integration/test_a.py": USE},
    "own in another file": {"test_a.py": OWN, "test_b.py": USE},
    "own in another class": {"test_a.py": in_class("TestA", OWN) + USE},
    "own of another name": {"conftest.py": OWN, "test_a.py": "def test(kvorum_url): ..."},
    "own but renamed": {"test_a.py": OWN.replace("fixture", "fixture(name='kv')") + USE},
    "own but not imported": {"fakes.py": OWN, "test_a.py": "from fakes import other\n" + USE},
    "own in a plugin that ours overrides": {"early.py": OWN, "test_a.py": USE},
    "own in a module of the same name": {
        "unit/fakes.py": OWN,
        "integration/fakes.py": "",
        "integration/test_a.py": "from .fakes import *\n" + USE,
    },
    "an import that fails": {"test_a.py": "import missing\nraise SystemExit\n" + USE},
    "a byte order mark and CRLF": {"test_a.py": b"\xef\xbb\xbf# \r\n" + USE.encode()},
    "Latin-1": {"test_a.py": f"# coding: latin-1\n'é'\n{USE}".encode("latin-1")},
}

NO_USES: dict[str, Files] = {
    "no name": {"test_a.py": "def test(my_kvorum_client, kvorum_session_async_client): ..."},
    "variables": {"test_a.py": "def test():\n  kvorum_url = app.kvorum_client(kvorum_cluster=1)"},
    "imports": {"test_a.py": "import kvorum_client\nfrom kvorum_client import kvorum_url"},
    "prose": {"test_a.py": "'Needs no kvorum_client.'  # kvorum_url"},
    "an option": {"conftest.py": "parser.addoption('--url', dest='kvorum_url')"},
    "an option and a lookup": {"conftest.py": "config.getoption('kvorum_url')\n" + COMPUTED},
    "a key": {"test_a.py": "def test(settings): settings['kvorum_url'], {'kvorum_cluster': 1}"},
    "an attribute": {"test_a.py": "def test(monkeypatch): monkeypatch.setattr(a, 'kvorum_client')"},
    "a parameter's value": {"test_a.py": "pytest.mark.parametrize('field', ['kvorum_url'])"},
    "a string in a loaded plugin": {"early.py": NAMES},
    "a string and other lookups": {"test_a.py": NAMES + "usefixtures('a'), r.getfixturevalue('b')"},
    "a string and a check of names": {"test_a.py": NAMES + "'db' in request.fixturenames"},
    "a parameter that is not indirect": {"test_a.py": PARAMETRIZED.format(", indirect=False")},
    "a helper": {"test_a.py": "def connect(kvorum_url): ..."},
    "a decorated helper": {"test_a.py": "@contextlib.contextmanager\ndef kv(kvorum_url): ..."},
    "defaults": {"test_a.py": "def test(kvorum_url='', *, kvorum_client=None): ..."},
    "a mock": {"test_a.py": "@mock.patch('shop.kvorum_client')\n" + USE},
    "the application": {"shop/views.py": "def view(kvorum_client): settings['kvorum_url']"},
    "a parameter": {"test_a.py": PARAMETRIZED.format("")},
    "a generated parameter": {"conftest.py": GENERATED, "a/test_a.py": USE},
    "own in the file": {"test_a.py": USE + OWN + "request.getfixturevalue('kvorum_client')"},
    "own in the class": {"test_a.py": in_class("TestA", OWN + USE)},
    "own in a base class": {"test_a.py": in_class("Base", OWN) + in_class("TestA(Base)", USE)},
    "own in a conftest": {"conftest.py": OWN, "a/b/test_a.py": USE},
    "own by name": {"test_a.py": "@fixture(name='kvorum_client')\ndef kv(): ...\n" + USE},
    "own and overridden": {"conftest.py": OWN, "test_a.py": OVERRIDE + USE},
    "own in a loaded plugin": {"late.py": OWN, "test_a.py": USE},
    "own and imported": {"a/b.py": OWN, "test_a.py": "from a.b import kvorum_client\n" + USE},
    "own in a plugin that is not yet loaded": {
        "shop/fakes/__init__.py": OWN,
        "conftest.py": "pytest_plugins = ['shop.fakes']",
        "test_a.py": USE,
    },
    "a warning of the parser": {"test_a.py": "kvorum_url = '\\d'"},
    "unparsable without a name": {"test_a.py": "print 'old'", "test_b.py": b"\xff\0"},
    "unparsable in the application": {"shop/old.py": "print kvorum_url"},
    "hidden folders": {".tox/test_a.py": USE},
    "installed packages": {"lib/site-packages/test_a.py": USE, "node_modules/test_a.py": USE},
    "a virtual environment": {"env/pyvenv.cfg": "", "env/src/other/test_a.py": USE},
    "a conda environment": {"env/conda-meta/history": "", "env/lib/test/test_a.py": USE},
}

DOUBTS: dict[str, Files] = {
    "a syntax error": {"test_a.py": "def test(kvorum_url:"},
    "a syntax error in a plugin": {"shop/fixtures.py": STORE + "("},
    "a syntax error where it may be supplied": {"conftest.py": "(", "test_a.py": USE},
    "undeclared Latin-1": {"test_a.py": f"'é'\n{USE}".encode("latin-1")},
    "UTF-16": {"test_a.py": USE.encode("utf-16")},
    "deep nesting": {"test_a.py": "kvorum_url = " + "-" * 100_000 + "1"},
}


@pytest.mark.parametrize("name", USES)
def test_a_use_is_found(name: str, tmp_path: Path) -> None:
    assert ".py requests kvorum_" in find_use(tmp_path, USES[name])


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("name", NO_USES)
def test_other_mentions_do_not_count(name: str, tmp_path: Path) -> None:
    assert find_use(tmp_path, NO_USES[name]) == ""


@pytest.mark.parametrize("name", DOUBTS)
def test_a_file_that_cannot_be_parsed_counts(name: str, tmp_path: Path) -> None:
    assert "may request a kvorum fixture, and cannot be checked" in find_use(tmp_path, DOUBTS[name])


def test_the_option_usefixtures_counts(tmp_path: Path) -> None:
    assert find_use(tmp_path, {}, usefixtures=("kvorum_url",))


@pytest.mark.parametrize(
    ("denied", "counts"),
    [("test_a.py", True), ("tests", True), ("secrets.py", False), ("database", False)],
)
def test_unreadable_tests_count(
    denied: str, counts: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Permissions do not stop root, so the calls fail instead."""

    def failing(call):
        def checked(path, *arguments, **options):
            if not isinstance(path, int) and Path(path).is_relative_to(tmp_path / denied):
                raise PermissionError(13, "Permission denied", str(path))
            return call(path, *arguments, **options)

        return checked

    find_use(tmp_path, dict.fromkeys(("test_a.py", "tests/a.py", "secrets.py", "database/a"), ""))
    with monkeypatch.context() as patch:
        patch.setattr(os, "scandir", failing(os.scandir))
        patch.setattr(Path, "stat", failing(Path.stat))
        reason = find_use(tmp_path, {})
    assert ("Permission denied" in reason) if counts else reason == ""


def test_links_are_followed_except_to_a_parent(tmp_path: Path) -> None:
    root = tmp_path / "project"
    find_use(tmp_path, {"shared/test_a.py": USE, "project/a/test_b.py": ""})
    (root / "up").symlink_to(tmp_path)
    (root / "a" / "loop").symlink_to(root / "a")
    (root / "test_dangling.py").symlink_to("nothing")
    os.mkfifo(root / "test_pipe.py")
    assert find_use(root, {}) == ""
    (root / "shared").symlink_to(tmp_path / "shared")
    assert find_use(root, {}) == f"{root / 'shared' / 'test_a.py'} requests kvorum_client"


def test_a_root_that_is_a_virtual_environment_is_searched(tmp_path: Path) -> None:
    assert find_use(tmp_path, {"pyvenv.cfg": "", "tests/test_a.py": USE})


def test_a_large_tree_is_parsed_only_where_it_mentions_a_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files: Files = {f"tests/{n % 50}/test_{n}.py": "def test(): ..." for n in range(1000)}
    files |= {f"tests/{n}/test_own.py": USE for n in range(50)}
    parse = Mock(wraps=ast.parse)
    monkeypatch.setattr(ast, "parse", parse)
    assert find_use(tmp_path, files | {"conftest.py": OWN}) == ""
    assert parse.call_count == 51  # The conftest is parsed once.


def test_the_search_takes_linear_time(tmp_path: Path) -> None:
    """Each folder has a module of the same name. Calls are counted, because time varies."""

    def calls(folders: int) -> int:
        files: Files = {"conftest.py": "pytest_plugins = ['a', 'b', 'c']"}
        for number in range(folders):
            files[f"tests/{number}/fakes.py"] = OWN
            files[f"tests/{number}/conftest.py"] = "import pytest"
            files[f"tests/{number}/test_a.py"] = "from .fakes import *\n" + USE
        counted = 0

        def count(*_: object) -> None:
            nonlocal counted
            counted += 1

        profiler = sys.getprofile()
        sys.setprofile(count)
        try:
            assert find_use(tmp_path / str(folders), files) == ""
        finally:
            sys.setprofile(profiler)
        return counted

    small, large = calls(20), calls(160)
    assert large < 9 * small
