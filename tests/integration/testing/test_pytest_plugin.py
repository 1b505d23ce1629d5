"""The pytest plugin, in runs of pytest on small projects."""

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from textwrap import dedent

import pytest

from kvorum.client import Client
from kvorum.testing.cluster import LocalCluster

PLUGIN = "kvorum.testing.pytest_plugin"
STOPPED = pytest.ExitCode.TESTS_FAILED
GUESS = "uses no kvorum fixture, but "

type RunPytest = Callable[..., str]


@pytest.fixture(scope="module")
def real() -> Iterator[LocalCluster]:
    """Run the cluster that the developer's shell names."""
    with LocalCluster() as cluster:
        yield cluster


@pytest.fixture
def run_pytest(real: LocalCluster, tmp_path: Path) -> Iterator[RunPytest]:
    """Yield a function that runs pytest, and checks how often it wrote to the real cluster."""

    def run(
        *options: str, cwd: Path = tmp_path, real_writes: int = 0, code: int = 0, **variables: str
    ) -> str:
        command = [sys.executable, "-m", "pytest", "-q", "-Werror", *options, f"-p{PLUGIN}"]
        environ = {
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            "KVORUM_ENDPOINT": real.endpoints[0],
            **variables,
        }
        revision = client.put("last", 1).revision
        done = subprocess.run(
            command, cwd=cwd, env=os.environ | environ, capture_output=True, text=True, check=False
        )
        assert done.returncode == code, done.stdout + done.stderr
        assert client.put("last", 2).revision == revision + 1 + real_writes
        return done.stdout + done.stderr

    with Client(real.endpoints) as client:
        yield run


def write_files(directory: Path, **modules: str) -> None:
    for name, code in modules.items():
        (directory / f"{name}.py").write_text(dedent(code))


def test_fixtures_share_one_empty_store(run_pytest: RunPytest, tmp_path: Path) -> None:
    tests = """
        import asyncio, os, pytest

        @pytest.mark.parametrize("number", range(2))
        def test_fixtures(number, kvorum_client, kvorum_async_client, kvorum_url):
            assert asyncio.run(kvorum_async_client.increment("runs")) == 1
            assert kvorum_client.value("runs") == 1
            assert os.environ["KVORUM_ENDPOINT"] == kvorum_url
    """
    write_files(tmp_path, test_app=tests)
    assert "2 passed" in run_pytest()


def test_the_plugin_imports_nothing_until_a_fixture_is_used(
    run_pytest: RunPytest, tmp_path: Path
) -> None:
    tests = """
        import sys

        def test_modules():
            loaded = {name for name in sys.modules if name.startswith("kvorum")}
            assert loaded == {
                "kvorum", "kvorum.util", "kvorum.util.client_hooks",
                "kvorum.testing", "kvorum.testing.pytest_plugin", "kvorum.testing.fixture_search"
            }
    """
    write_files(tmp_path, test_app=tests)
    assert "1 passed" in run_pytest()


def test_xdist_workers_get_separate_stores(run_pytest: RunPytest, tmp_path: Path) -> None:
    tests = """
        import pytest
        from kvorum.client import Client

        @pytest.mark.parametrize("number", range(20))
        def test_counter(number, kvorum_url):
            with Client.from_env() as client:
                assert [client.increment("counter") for _ in range(3)] == [1, 2, 3]
    """
    write_files(tmp_path, test_app=tests)
    assert "20 passed" in run_pytest("-pxdist", "-n2", KVORUM_USER="me")


def test_module_level_clients_use_the_test_nodes(run_pytest: RunPytest, tmp_path: Path) -> None:
    application = """
        import os
        from kvorum.client import AsyncClient, Client

        kv, explicit = Client.from_env(), Client(os.environ["KVORUM_ENDPOINT"])
        async_kv = AsyncClient.from_env()
        kv.put("written on import", 1)
        settings = kv.mirror("settings/").start()
        kv.register("me", "up").start()
    """
    tests = """
        import asyncio, app, pytest

        @pytest.mark.parametrize("number", range(2))
        def test_one_node(kvorum_client, number):
            assert app.settings.current == {}
            app.kv.increment("settings/n"), app.explicit.increment("settings/n")
            assert asyncio.run(app.async_kv.increment("settings/n")) == 3
            assert [item.key for item in kvorum_client.range()] == ["me", "settings/n"]

        @pytest.mark.parametrize("number", [1, 2])
        def test_session(kvorum_session_client, number):
            assert app.kv.increment("n") == kvorum_session_client.value("n") == number

        def test_three_nodes(kvorum_cluster):
            assert len(app.kv.cluster.members().members) == 3

        def test_session_again(kvorum_session_url):
            assert app.kv.value("n") == 2
    """
    shadow = "raise SystemExit('a node imported the project')"
    write_files(tmp_path, app=application, test_app=tests, grpc=shadow)
    assert "6 passed" in run_pytest(PYTHONPATH=".")


@pytest.mark.long  # In CI, test_servers.py runs the tests of the guide's application.
def test_the_example_application(run_pytest: RunPytest) -> None:
    options = "-pno:cacheprovider", "-Wignore:Using `httpx` with `starlette.testclient`"
    assert "6 passed" in run_pytest(*options, cwd=Path(__file__).parents[3] / "examples")


# --- Tests without a fixture -----------------------------------------------------------------

WITHOUT_A_FIXTURE = """
    import asyncio, os, subprocess, sys
    from kvorum.client import AsyncClient, Client

    URL = os.environ["KVORUM_ENDPOINT"]

    def test_a_lazy_import():
        import views
        views.kv.put("k", 1)

    def test_the_url_from_the_shell():
        with Client(URL) as client:
            client.put("k", 1)

    def test_an_async_client():
        asyncio.run(AsyncClient.from_env().put("k", 1))

    def test_a_child_process():
        subprocess.run([sys.executable, "-c", "import views; views.kv.put('k', 1)"], check=True)

    def test_the_default_endpoint(monkeypatch):
        node = os.environ["KVORUM_ENDPOINT"]
        monkeypatch.delenv("KVORUM_ENDPOINT")
        assert Client.from_env()._executor.router.endpoints == (node,)

    def test_an_endpoint_that_the_test_chooses(monkeypatch):
        monkeypatch.setenv("KVORUM_ENDPOINT", "http://own.test:1")
        assert Client.from_env()._executor.router.endpoints == ("http://own.test:1",)
"""
VIEWS = """
    from kvorum.client import Client

    kv = Client.from_env()
"""
WITH_A_FIXTURE = """
    def test_fixture(kvorum_client):
        kvorum_client.put("k", 1)
"""


@pytest.mark.parametrize(
    ("options", "passed"),
    [
        ("test_a.py", 6),
        pytest.param("test_b.py test_a.py", 7, marks=pytest.mark.long),
        pytest.param("-pxdist -n2", 7, marks=pytest.mark.long),
    ],
)
def test_no_test_reaches_the_real_cluster(
    run_pytest: RunPytest, real: LocalCluster, tmp_path: Path, options: str, passed: int
) -> None:
    write_files(tmp_path, views=VIEWS, test_a=WITHOUT_A_FIXTURE, test_b=WITH_A_FIXTURE)
    printed = run_pytest("--kvorum-redirect=on", *options.split())
    assert f"{passed} passed" in printed
    assert f"replaced {real.endpoints[0]} (KVORUM_ENDPOINT), because " in printed
    assert "--kvorum-redirect=off" in printed


@pytest.mark.parametrize(
    ("first_line", "options"),
    [
        ("", "-otestpaths=unit"),
        pytest.param("", "--ignore=integration -pxdist -n1", marks=pytest.mark.long),
        pytest.param(
            "import pytest; pytest.importorskip('a_missing_driver')", "", marks=pytest.mark.long
        ),
        pytest.param("import a_missing_driver", "unit", marks=pytest.mark.long),
        pytest.param("not Python at all", "unit", marks=pytest.mark.long),
    ],
)
def test_tests_that_are_not_collected_count(
    run_pytest: RunPytest, tmp_path: Path, first_line: str, options: str
) -> None:
    for folder in ("unit", "integration"):
        (tmp_path / folder).mkdir()
    unit = VIEWS + "    kv.put('on import', 1)\n    def test(): kv.put('k', 1); kv.close()"
    write_files(tmp_path / "unit", test_a=unit)
    write_files(tmp_path / "integration", test_b=first_line + dedent(WITH_A_FIXTURE))
    code = pytest.ExitCode.INTERRUPTED if "xdist" in options else STOPPED
    printed = run_pytest(*options.split(), code=code)
    assert GUESS in printed
    assert f"because {tmp_path / 'integration' / 'test_b.py'} " in printed
    assert "--kvorum-redirect=off" in printed


@pytest.mark.parametrize("paths", ["../tests", "../tests/test_a.py ../tests/test_b.py"])
def test_tests_outside_the_root_directory_count(
    run_pytest: RunPytest, tmp_path: Path, paths: str
) -> None:
    for folder in ("root", "tests"):
        (tmp_path / folder).mkdir()
    writes = VIEWS + "    kv.put('on import', 1); kv.close()"
    write_files(tmp_path / "tests", test_a=writes, test_b=WITH_A_FIXTURE)
    assert "1 passed" in run_pytest("--rootdir=.", *paths.split(), cwd=tmp_path / "root")


def test_the_decision_runs_no_code_of_the_project(run_pytest: RunPytest, tmp_path: Path) -> None:
    record = "import pathlib; pathlib.Path('{}').touch(exist_ok=False)\n".format
    write_files(
        tmp_path,
        conftest=f"def pytest_sessionstart(): {record('started')}"
        f"def pytest_sessionfinish(): {record('finished')}",
        test_a="def test(): pass",
        test_b=record("imported") + dedent(WITH_A_FIXTURE),
    )
    assert "test_b.py mentions kvorum_client" in run_pytest("test_a.py", code=STOPPED)
    assert not (tmp_path / "imported").exists()


def test_auto_does_not_guess_which_cluster_a_test_without_a_fixture_means(
    run_pytest: RunPytest, tmp_path: Path
) -> None:
    write_files(tmp_path, test_a=WITH_A_FIXTURE, test_b="def test_smoke(): 1\ndef test_more(): 1")
    printed = run_pytest(code=STOPPED)
    assert f"test_b.py::test_smoke {GUESS}" in printed
    assert "kvorum_redirect = on" in printed
    assert "1 passed, 1 error" in printed
    assert "3 passed" in run_pytest(KVORUM_ENDPOINT="")


def test_options_turn_the_redirection_on_and_off(run_pytest: RunPytest, tmp_path: Path) -> None:
    write_files(
        tmp_path,
        views=VIEWS,
        conftest="import views; views.kv.put('k', 1); views.kv.close()",
        test_a="def test(): pass",
    )
    (tmp_path / "pytest.ini").write_text("[pytest]\nkvorum_redirect = on\n")
    assert "because kvorum_redirect is on" in run_pytest()
    write_files(tmp_path, test_b=WITH_A_FIXTURE)
    assert "replaced" not in run_pytest("test_a.py", "--kvorum-redirect=off", real_writes=1)


ON = "[pytest]\nkvorum_redirect = on\n"
CHILD = """
    import os, subprocess, sys

    def put(key, environ=None):
        code = f"from kvorum.client import Client; Client.from_env().put({key!r}, 1)"
        subprocess.run([sys.executable, "-c", code], env=environ, check=True)
"""


@pytest.mark.parametrize("options", ["", pytest.param("-pxdist -n1", marks=pytest.mark.long)])
def test_with_on_the_variable_never_names_the_real_cluster(
    run_pytest: RunPytest, real: LocalCluster, tmp_path: Path, options: str
) -> None:
    conftest = """
        import atexit, child, os, pathlib

        def record():
            with pathlib.Path("seen").open("a") as file:
                print(os.environ["KVORUM_ENDPOINT"], file=file)

        def pytest_sessionstart():
            child.put("seed")

        def pytest_unconfigure():
            record()

        record()
        atexit.register(record)
        os.environ["KVORUM_ENDPOINT"] = os.environ["REAL"]  # as from a .env file
    """
    tests = """
        import child, os
        from kvorum.client import Client

        ENV, OWN = dict(os.environ), os.environ["KVORUM_SHOP_PREFIX"]

        def test_a_copy(kvorum_client):
            child.put("copy", ENV)
            assert kvorum_client.value("copy") == 1

        def test_clients_follow_the_fixture(kvorum_cluster):
            for url in (ENV["KVORUM_ENDPOINT"], ENV["REAL"]):
                with Client(url) as client:
                    assert len(client.cluster.members().members) == 3
    """
    write_files(tmp_path, child=CHILD, conftest=conftest, test_app=tests)
    (tmp_path / "pytest.ini").write_text(ON)
    [url] = real.endpoints
    printed = run_pytest(
        *options.split(),
        REAL=url,
        KVORUM_CLUSTER_UID="0123456789abcdef",
        KVORUM_SHOP_PREFIX="shop/",
    )
    assert "2 passed" in printed
    assert f"replaced {url} (KVORUM_ENDPOINT)" in printed
    seen = (tmp_path / "seen").read_text().split()
    assert len(seen) >= 3
    assert url not in seen


@pytest.mark.parametrize(
    ("ini", "arguments", "is_replaced"),
    [
        ("addopts = --kvorum-redirect=on", [], True),
        ("kvorum_redirect = on", ["--kvorum-redirect", "off"], False),
        pytest.param("kvorum_redirect = on", ["@off.txt"], False, marks=pytest.mark.long),
        pytest.param("kvorum_redirect = off", ["@on.txt"], True, marks=pytest.mark.long),
        pytest.param("", ["-okvorum_redirect=on"], True, marks=pytest.mark.long),
    ],
)
def test_the_mode_is_known_before_pytest_has_parsed_the_option(
    run_pytest: RunPytest, tmp_path: Path, ini: str, arguments: list[str], is_replaced: bool
) -> None:
    """Pytest imports a later plugin before it calls any hook but ``pytest_addoption``."""
    write_files(tmp_path, child=CHILD, late="import child; child.put('k')", test_a="def test(): 1")
    (tmp_path / "pytest.ini").write_text(f"[pytest]\n{ini}\n")
    for mode in ("on", "off"):
        (tmp_path / f"{mode}.txt").write_text(f"--kvorum-redirect={mode}\n")
    run_pytest(*arguments, real_writes=0 if is_replaced else 1, PYTEST_PLUGINS="late")


@pytest.mark.parametrize(
    ("mode", "wanted", "folder", "code"),
    [
        ("off", "on", ".", pytest.ExitCode.USAGE_ERROR),
        ("auto", "on", "a/b", pytest.ExitCode.INTERRUPTED),
        pytest.param("on", "off", ".", pytest.ExitCode.USAGE_ERROR, marks=pytest.mark.long),
    ],
)
def test_a_conftest_that_changes_the_mode_stops_the_run(
    run_pytest: RunPytest, tmp_path: Path, *, mode: str, wanted: str, folder: str, code: int
) -> None:
    """If it were ignored, tests that ask for test nodes in this way would get the real cluster."""
    conftest = f"def pytest_configure(config): config.option.kvorum_redirect = {wanted!r}"
    (tmp_path / folder).mkdir(parents=True, exist_ok=True)
    write_files(tmp_path / folder, conftest=conftest, test_a=VIEWS + "    kv.put('k', 1)")
    printed = run_pytest(f"-okvorum_redirect={mode}", code=code)
    assert f"kvorum_redirect is {mode}, and a conftest or plugin cannot change it" in printed


def test_an_unknown_mode_stops_the_run(run_pytest: RunPytest, tmp_path: Path) -> None:
    write_files(tmp_path, conftest=VIEWS + "    kv.put('k', 1)")
    printed = run_pytest("-okvorum_redirect=yes", code=pytest.ExitCode.USAGE_ERROR)
    assert "kvorum_redirect must be auto, on or off, not 'yes'" in printed


def test_auto_keeps_child_processes_away_from_the_start(
    run_pytest: RunPytest, tmp_path: Path
) -> None:
    conftest = "import child; child.put('k')"
    write_files(tmp_path, child=CHILD, conftest=conftest, test_a=WITH_A_FIXTURE)
    assert "1 passed" in run_pytest()


def test_a_collected_test_counts_if_the_search_misses_it(
    run_pytest: RunPytest, tmp_path: Path
) -> None:
    tests = """
        import pytest

        def test_plain():
            import views
            views.kv.put("k", 1)

        @pytest.mark.usefixtures("kvorum" + "_url")
        def test_fixture():
            pass
    """
    write_files(tmp_path, views=VIEWS, test_a=tests)
    assert "because test_a.py::test_fixture requests a kvorum fixture" in run_pytest(code=STOPPED)


@pytest.mark.parametrize("order", ["earlier", "later"])
def test_a_plugin_outside_the_project_counts(
    run_pytest: RunPytest, tmp_path: Path, order: str
) -> None:
    plugin = "import pytest\n@pytest.fixture\ndef store(kvorum_url): ..."
    (project := tmp_path / "project").mkdir()
    write_files(tmp_path, views=VIEWS, shared=plugin)
    write_files(project, conftest="import views; views.kv.put('k', 1)", test_a="def test(): pass")
    options = ["-pviews", "-pshared"] if order == "earlier" else ["-pviews"]
    printed = run_pytest(
        *options, cwd=project, PYTHONPATH=str(tmp_path), PYTEST_PLUGINS="shared", code=STOPPED
    )
    assert "shared.py mentions kvorum_url" in printed


def test_with_on_an_unset_variable_stays_unset_until_the_project_sets_it(
    run_pytest: RunPytest, real: LocalCluster, tmp_path: Path
) -> None:
    skipped = """
        import os, pytest

        @pytest.mark.skipif("KVORUM_ENDPOINT" not in os.environ, reason="needs a deployed cluster")
        def test_deployed():
            assert False
    """
    default = "import os; os.environ.setdefault('KVORUM_ENDPOINT', os.environ['REAL'])"
    tests = """
        import child, os
        from kvorum.client import Client

        ENV = dict(os.environ)

        def test_the_default_is_replaced():
            child.put("k", ENV)
            with Client(ENV["REAL"]) as client:
                assert client.increment("k") == 2
    """
    unset = "import os; del os.environ['KVORUM_ENDPOINT']"
    write_files(tmp_path, child=CHILD, unset=unset, test_a=skipped, test_b=default, test_c=tests)
    (tmp_path / "pytest.ini").write_text(ON)
    assert "1 passed, 1 skipped" in run_pytest("-punset", REAL=real.endpoints[0])


def test_no_later_run_in_the_same_process_reaches_the_real_cluster(
    real: LocalCluster, tmp_path: Path
) -> None:
    program = f"""
        import os, pytest
        import {PLUGIN} as plugin

        REAL = os.environ["KVORUM_ENDPOINT"]
        for _ in range(2):
            assert pytest.main(["--kvorum-redirect", "on"], plugins=[plugin]) == 0
            assert os.environ["KVORUM_ENDPOINT"] != REAL
    """
    tests = """
        import os
        from kvorum.client import Client

        def test_clients():
            for client in (Client.from_env(), Client(os.environ["REAL"])):
                with client:
                    client.put("runs/k", 1)
    """
    write_files(tmp_path, program=program, test_app=tests)
    [url] = real.endpoints
    variables = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "KVORUM_ENDPOINT": url, "REAL": url}
    command = [sys.executable, "program.py"]
    subprocess.run(command, cwd=tmp_path, env=os.environ | variables, check=True)
    with Client(real.endpoints) as client:
        assert client.count(prefix="runs/") == 0


@pytest.mark.parametrize("option", ["--help", "-VV"])
def test_help_and_version_start_no_node(
    run_pytest: RunPytest, real: LocalCluster, tmp_path: Path, option: str
) -> None:
    spy = """
        import sys

        def forbid(event, _):
            assert event != "subprocess.Popen", "a node was started"

        sys.addaudithook(forbid)
    """
    conftest = "import os, pathlib; pathlib.Path('seen').write_text(os.environ['KVORUM_ENDPOINT'])"
    write_files(tmp_path, spy=spy, conftest=conftest)
    (tmp_path / "pytest.ini").write_text(ON)
    run_pytest("-pspy", option)
    assert (tmp_path / "seen").read_text() != real.endpoints[0]


def test_a_mirror_does_not_keep_the_settings_of_the_previous_test(
    run_pytest: RunPytest, tmp_path: Path
) -> None:
    tests = """
        import asyncio, dataclasses, pytest
        from kvorum.client import AsyncClient, Client, TypeMismatch

        Settings = dataclasses.make_dataclass("Settings", [("host", str)])
        in_loop = AsyncClient.from_env().mirror("app/", type=Settings, cache_file="cache.json")
        in_thread = Client.from_env().mirror("app/", type=Settings)

        @pytest.mark.parametrize("host", ["first", "second"])
        def test_settings(kvorum_client, host):
            with pytest.raises(TypeMismatch):
                asyncio.run(in_loop.start(wait_s=60))
            with pytest.raises(TypeMismatch):
                in_thread.start(wait_s=60).current
            kvorum_client.put("app/host", host)
            in_thread.start().catch_up()
            assert in_thread.current == asyncio.run(in_loop.start(wait_s=60)).current
    """
    write_files(tmp_path, test_app=tests)
    assert "2 passed" in run_pytest("--kvorum-redirect=on")


def test_an_earlier_plugin_can_have_the_client_and_the_fixture(
    run_pytest: RunPytest, tmp_path: Path
) -> None:
    plugin = """
        import pytest, views

        @pytest.fixture
        def store(kvorum_url):
            return kvorum_url
    """
    tests = """
        import views

        def test_plain():
            views.kv.put("k", 1)

        def test_fixture(store):
            pass
    """
    write_files(tmp_path, views=VIEWS, early=plugin, test_app=tests)
    assert "2 passed" in run_pytest("-pearly", "--kvorum-redirect=on")


def test_with_off_a_project_with_its_own_fixtures_keeps_its_cluster(
    run_pytest: RunPytest, tmp_path: Path
) -> None:
    fixtures = """
        import pytest, views

        views.kv.put("written on import", 1)

        @pytest.fixture
        def kvorum_client():
            with views.kv:
                yield views.kv
    """
    tests = """
        import pytest

        @pytest.mark.parametrize("kvorum_url", ["a parameter"])
        def test_names(kvorum_client, kvorum_url):
            kvorum_cluster = "a variable"
            kvorum_client.put(kvorum_url, kvorum_cluster)
    """
    conftest = "pytest_plugins = ['shop']"
    write_files(tmp_path, views=VIEWS, shop=fixtures, conftest=conftest, test_app=tests)
    assert "mentions kvorum_client" in run_pytest(code=STOPPED)
    printed = run_pytest("--kvorum-redirect=off", real_writes=2)
    assert "1 passed" in printed
    assert "kvorum:" not in printed


def test_if_the_node_cannot_start_only_the_tests_that_need_it_fail(
    run_pytest: RunPytest, real: LocalCluster, tmp_path: Path
) -> None:
    without_server = "import os, sys; sys.modules['litestar'] = None; os.environ['PATH'] = ''"
    tests = """
        import os, pytest
        from kvorum.client import Client

        URL = os.environ["REAL"]

        def test_without_a_node():
            assert os.environ["KVORUM_ENDPOINT"] != URL

        def test_with_a_node(request):
            for use in (
                Client.from_env, lambda: Client(URL), lambda: request.getfixturevalue("kvorum_url")
            ):
                with pytest.raises(RuntimeError, match="need the full kvorum package"):
                    use()
    """
    write_files(tmp_path, without_server=without_server, test_app=tests)
    assert "2 passed" in run_pytest(
        "-pwithout_server", "--kvorum-redirect=on", REAL=real.endpoints[0]
    )


# --- Users -----------------------------------------------------------------------------------

APPLICATIONS = """
name: shop
applications:
  shop: {readWrite: [shop/]}
  reports: {read: [shop/], serviceAccount: shop/reports}
"""


def test_a_marked_test_has_only_the_permissions_of_its_user(
    run_pytest: RunPytest, tmp_path: Path
) -> None:
    tests = """
        import asyncio, child, pytest, subprocess, views
        from kvorum.client import Client, NotSignedIn, PermissionDenied

        as_shop = pytest.mark.kvorum_user("shop", applications="shop.yaml")
        as_reports = pytest.mark.kvorum_user("reports", applications="shop.yaml")

        @as_shop
        def test_every_client(kvorum_url, kvorum_client, kvorum_async_client, kvorum_root_client):
            kvorum_root_client.put("other/k", 1)
            with Client.from_env() as new:
                for client in (views.kv, new, kvorum_client):
                    client.increment("shop/n")
                    with pytest.raises(PermissionDenied):
                        client.get("other/k")
            with pytest.raises(PermissionDenied):
                asyncio.run(kvorum_async_client.get("other/k"))
            child.put("shop/child")
            with pytest.raises(subprocess.CalledProcessError):
                child.put("other/child")
            with Client(kvorum_url) as anonymous, pytest.raises(NotSignedIn):
                anonymous.get("shop/n")
            assert kvorum_root_client.value("shop/n") == 3

        @pytest.fixture(autouse=True)
        def user_in_setup():
            return views.kv.users.me().user

        @as_reports
        def test_another_user_without_a_fixture(user_in_setup):
            assert user_in_setup == "reports"
            assert views.kv.count(prefix="shop/") == 0
            with pytest.raises(PermissionDenied):
                views.kv.put("shop/k", 1)

        def test_without_the_marker(kvorum_root_client):
            views.kv.put("other/k", 2)
            assert kvorum_root_client.value("other/k") == 2

        @as_shop
        def test_three_nodes(kvorum_cluster):
            kvorum_cluster.kill_leader()
            views.kv.put("shop/k", 1)
            with pytest.raises(PermissionDenied), views.kv.lock("shop/checkout"):
                pass
    """
    write_files(tmp_path, views=VIEWS, child=CHILD, test_app=tests)
    (tmp_path / "shop.yaml").write_text(APPLICATIONS)
    assert "4 passed" in run_pytest("--strict-markers")


def test_a_mirror_of_an_earlier_test_reports_a_missing_permission(
    run_pytest: RunPytest, tmp_path: Path
) -> None:
    tests = """
        import pytest, views
        from kvorum.client import DeadlineExceeded

        flags = views.kv.mirror("flags/")

        def test_open(kvorum_url):
            flags.start()

        @pytest.mark.kvorum_user("shop", applications="shop.yaml")
        def test_secured(caplog):
            with pytest.raises(DeadlineExceeded):
                flags.start().catch_up(timeout_s=0.2)
            records = caplog.get_records("setup") + caplog.records
            assert any("user 'shop' may not read" in record.getMessage() for record in records)

        def test_open_again(kvorum_client):
            kvorum_client.put("flags/new", True)
            flags.start().catch_up()
            assert flags.current == {"new": True}
    """
    write_files(tmp_path, views=VIEWS, test_app=tests)
    (tmp_path / "shop.yaml").write_text(APPLICATIONS)
    assert "3 passed" in run_pytest()


def test_a_wrong_marker_fails_only_its_test(run_pytest: RunPytest, tmp_path: Path) -> None:
    tests = """
        import views
        from pytest import mark

        @mark.kvorum_user("shop")
        def test_no_file(): pass

        @mark.kvorum_user("shop", applications="missing.yaml")
        def test_missing_file(): pass

        @mark.kvorum_user("shpo", applications="shop.yaml")
        def test_unknown_user(): pass

        def test_plain():
            views.kv.put("k", 1)
    """
    write_files(tmp_path, views=VIEWS, test_app=tests)
    (tmp_path / "shop.yaml").write_text(APPLICATIONS)
    printed = run_pytest("--tb=line", "--kvorum-redirect=on", code=pytest.ExitCode.TESTS_FAILED)
    assert "1 passed, 3 errors" in printed
    assert "write the marker as @pytest.mark.kvorum_user(name, applications=FILE)" in printed
    assert "missing.yaml cannot be read" in printed
    assert "has no user 'shpo'; choose from: reports, root, shop" in printed
