"""`kvorum mirror`, as a process beside a real node."""

import json
import re
import shlex
import ssl
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from socketserver import BaseRequestHandler, TCPServer
from threading import Thread
from typing import Any

import pytest

from kvorum.client import Client
from kvorum.schemas.instances import GroupKind, InstanceState, MirrorGroup
from tests.support.cli.command_line import CommandLine, ended
from tests.support.net.certificates import Authority
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

SCHEMA = {"required": ["rate"], "properties": {"rate": {"type": "integer"}}}
MANUAL = Path(__file__).resolve().parents[4] / "docs/reference/mirror.md"
CHECK = """
cat "$KVORUM_FILE" >> checked
while [ -e hold ]; do touch held; sleep 0.05; done
while grep -q hangs "$KVORUM_FILE" && [ ! -e cured ]; do touch hanging; sleep 0.05; done
while grep -q odd "$KVORUM_FILE" && [ -e stuck ]; do touch hanging; sleep 0.05; done
[ ! -e broken ] && ! grep hunter2 "$KVORUM_FILE"
"""


class Site:
    """A prefix, and a file that mirrors it with a schema and a check."""

    def __init__(self, node: NodeProcess, client: Client, prefix: str) -> None:
        self.node = node
        self.client = client
        self.prefix = prefix
        self.log = ""
        self.kvorum = CommandLine(node.url)
        Path("schema.json").write_text(json.dumps(SCHEMA))
        self.put("rate", 1)

    def words(self, file: str = "app.json") -> tuple[str, ...]:
        return ("mirror", self.prefix, file, "--schema", "schema.json", "--check", CHECK)

    @contextmanager
    def mirrored(self, *options: str) -> Iterator[None]:
        with self.kvorum.started(*self.words(), *options) as process:
            self.await_file(rate=1)
            self.await_state(InstanceState.IN_FORCE)
            yield
            process.terminate()
            code, _out, self.log = ended(process)
            assert code == 0
            assert "Traceback" not in self.log

    def put(self, name: str, value: object, **options: Any) -> None:
        """Write a key without a check."""
        self.client.put(self.prefix + name, value, skip_check=True, **options)

    def groups(self) -> list[MirrorGroup]:
        return self.client.mirrors(self.prefix).groups

    def await_state(self, state: InstanceState) -> MirrorGroup:
        return eventually(state, lambda: [each for each in self.groups() if state in each.counts])[
            0
        ]

    def await_file(self, **settings: object) -> None:
        eventually(f"the file has {settings}", lambda: content_of("app.json") == settings)


def content_of(name: str) -> Any:
    return json.loads(Path(name).read_text()) if Path(name).exists() else None


@pytest.fixture
def site(
    node: NodeProcess, own: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Site]:
    monkeypatch.chdir(tmp_path)
    with Client(node.url) as client:
        yield Site(node, client, own)
        client.delete_range(prefix=f"_mirrors/{own}")


def test_a_typo_is_refused_and_a_broken_check_refuses_nothing(site: Site) -> None:
    with site.mirrored("--reload", 'cat "$KVORUM_FILE" >> reloaded'):
        for name in ("rate", "mode"):
            failed = site.kvorum("put", site.prefix + name, "hunter2", code=1)
            assert "rejects this change" in failed.err
            assert "hunter2" not in failed.err

        assert "in force" in site.kvorum("put", f"{site.prefix}rate", "4321").err
        assert "4321" in Path("reloaded").read_text()
        assert Path("checked").read_text().count("4321") == 1

        Path("broken").touch()
        failed = site.kvorum("put", f"{site.prefix}rate", "2", code=9)
        assert "also fails on the last valid settings" in failed.err
        assert content_of("app.json") == {"rate": 4321}
        Path("broken").unlink()
        site.await_state(InstanceState.IN_FORCE)
        assert content_of("app.json") == {"rate": 2}
    assert "hunter2" not in Path("reloaded").read_text() + site.log


def test_a_plain_mirror_reports_a_slow_reload_and_a_failed_one(site: Site) -> None:
    reload = "while [ -e hold ]; do sleep 0.05; done; [ ! -e broken ]"
    with site.kvorum.started("mirror", site.prefix, "app.env", "--reload", reload):
        group = site.await_state(InstanceState.IN_FORCE)
        assert (group.kind, group.instances[0].file) == (GroupKind.PLAIN, f"{Path.cwd()}/app.env")
        for name in ("hold", "broken"):
            Path(name).touch()
        site.put("rate", 2)
        site.await_state(InstanceState.WORKING)
        Path("hold").unlink()
        [instance] = site.await_state(InstanceState.RELOAD_FAILS).instances
        assert instance.problem == "it exited with code 1"
        Path("broken").unlink()
        site.await_state(InstanceState.IN_FORCE)


def test_a_stored_change_does_not_wait_for_a_question_that_hangs(site: Site) -> None:
    with site.mirrored(), ThreadPoolExecutor() as pool:
        write = pool.submit(site.kvorum, "put", f"{site.prefix}mode", "hangs", code=None)
        eventually("the check", Path("hanging").exists)
        site.put("rate", 2)
        eventually("the file changes", lambda: content_of("app.json")["rate"] == 2, within_s=25)
        Path("cured").touch()
        write.result()


def test_a_rejected_import_reaches_no_file_and_stops_no_registration(site: Site) -> None:
    with site.mirrored():
        Path("hold").touch()  # So both batches have arrived before the first is accepted.
        changeset = site.client.changeset()
        site.put("rate", 2, changeset=changeset)
        site.put("mode", "hunter2", changeset=changeset)
        eventually("the check", Path("held").exists)
        Path("hold").unlink()
        site.await_state(InstanceState.REJECTS)

        with site.client.lease(60) as lease:
            site.put("servers/bad", "hunter2", lease=lease)
            site.put("servers/good", "a:1", lease=lease)
            site.await_file(rate=1, servers={"good": "a:1"})
            site.kvorum(*site.words("new.json"), "--once")
            assert content_of("new.json") == content_of("app.json")
        site.await_file(rate=1)


def test_a_registration_that_hangs_the_check_is_retried_beside_other_changes(site: Site) -> None:
    with site.mirrored(), site.client.lease(60) as lease:
        site.put("servers/a", "hangs", lease=lease)
        [warning] = eventually("a warning", lambda: site.groups()[0].warnings)
        assert "did not finish" in warning.text
        site.await_state(InstanceState.IN_FORCE)
        Path("hanging").unlink()
        eventually("a retry", Path("hanging").exists)
        site.put("rate", 2)
        site.await_file(rate=2)
        Path("cured").touch()
        site.await_file(rate=2, servers={"a": "hangs"})


def test_the_retry_of_a_broken_check_gives_way_to_a_correction(site: Site) -> None:
    with site.mirrored():
        Path("broken").touch()
        site.put("mode", "odd")
        site.await_state(InstanceState.CANNOT_CHECK)
        Path("stuck").touch()
        eventually("a retry", Path("hanging").exists)
        Path("broken").unlink()
        assert "in force" in site.kvorum("put", f"{site.prefix}mode", "even").err
    assert "did not finish" not in site.log


def test_once_leaves_a_copy_but_is_no_instance(site: Site) -> None:
    site.kvorum(*site.words(), "--once")
    site.put("rate", "many")
    assert "rate does not match" in site.kvorum(*site.words("new.json"), "--once").err
    assert (content_of("new.json"), site.groups()) == ({"rate": 1}, [])


def test_without_a_validation_nothing_is_recorded_or_wiped(site: Site) -> None:
    site.kvorum("mirror", site.prefix, "app.json", "--once")
    assert site.client.count(prefix=f"_mirrors/{site.prefix}") == 0
    failed = site.kvorum("mirror", f"{site.prefix}typo/", "app.json", "--once", code=1)
    assert "--allow-empty" in failed.err
    assert content_of("app.json") == {"rate": 1}


def test_a_star_is_taken_literally_and_must_match(site: Site) -> None:
    words = "mirror", f"{site.prefix}*/", "app.json", "--once", "--allow-empty"
    assert "not a pattern" in site.kvorum(*words, code=2).err
    assert not Path("app.json").exists()
    site.client.put(f"{site.prefix}*/rate", 2)
    site.kvorum(*words)
    assert content_of("app.json") == {"rate": 2}


def test_once_in_an_outage_needs_a_file_and_repeats_a_failed_reload(
    site: Site, nobody: CommandLine
) -> None:
    words = (*site.words(), "--once", "--reload", "rm works")
    nobody(*words, "--timeout", "50ms", code=5)
    assert "the reload exited with code 1" in site.kvorum(*words, code=1).err
    Path("works").touch()
    for _ in range(2):  # A second reload would fail.
        assert "keeping app.json" in nobody(*words, "--timeout", "50ms").err
    assert not Path("works").exists()
    Path("app.json").write_text("\n")
    nobody(*words, "--timeout", "50ms", code=5)
    nobody(*words, "--timeout", "50ms", "--allow-empty")


@pytest.mark.parametrize(
    ("response", "is_outage"),
    [
        (b"", True),
        (b"HTTP/1.1 502 Bad Gateway\r\ncontent-length: 0\r\n\r\n", True),
        (b"HTTP/1.1 501 Not Implemented\r\ncontent-length: 0\r\n\r\n", True),
        (b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n", False),
        (b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi", False),
        (b"SSH-2.0-OpenSSH\r\n", False),
        (b"\x00\x00\x12\x04", False),
    ],
)
def test_once_fails_for_a_port_of_another_service(
    tmp_path: Path, response: bytes, is_outage: bool
) -> None:
    class Handler(BaseRequestHandler):
        def handle(self) -> None:
            self.request.recv(1 << 16)
            self.request.sendall(response)

    (file := tmp_path / "app.json").write_text("{}")
    with TCPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            kvorum = CommandLine(f"http://127.0.0.1:{server.server_address[1]}")
            printed, code = kvorum.shown("mirror", "a/", str(file), "--once", "--timeout", "1s")
        finally:
            server.shutdown()
    assert (code == 0) == is_outage, printed


@pytest.mark.parametrize(
    ("fault", "expected_code", "text"),
    [
        ("peer port", 5, "requires a client certificate"),
        ("other host", 5, "mismatch"),
        ("expired", 0, "has expired"),
    ],
)
def test_once_fails_for_a_certificate_of_another_service(
    tmp_path: Path, fault: str, expected_code: int, text: str
) -> None:
    authority = Authority(tmp_path)
    hosts = ["other"] if fault == "other host" else ["127.0.0.1"]
    pair = authority.node(hosts=hosts, days=-0.001 if fault == "expired" else 1)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority.ca)
    context.load_cert_chain(pair.certificate, pair.key)
    context.verify_mode = ssl.CERT_REQUIRED

    class Handler(BaseRequestHandler):
        def handle(self) -> None:
            with suppress(ssl.SSLError):
                context.wrap_socket(self.request.dup(), server_side=True).close()
            with suppress(ConnectionError):  # Closing first could reset the alert.
                while self.request.recv(1 << 16):
                    pass

    (file := tmp_path / "app.json").write_text("{}")
    with TCPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            kvorum = CommandLine(f"https://127.0.0.1:{server.server_address[1]}")
            words = "mirror", "a/", str(file), "--once", "--cacert", str(authority.ca)
            printed, code = kvorum.shown(*words)
        finally:
            server.shutdown()
    assert (code, text in printed) == (expected_code, True), printed


def test_a_watch_names_the_changeset_that_a_revision_continues(site: Site) -> None:
    with site.client.watch(prefix=site.prefix) as watch:
        changeset = site.client.changeset()
        site.put("a", 1, changeset=changeset)
        site.put("b", 1, changeset=changeset)
        first, second = next(watch), next(watch)
    assert (first.changeset, second.changeset) == (0, first.revision)


@pytest.mark.long
def test_a_user_that_may_only_read_refuses_a_write(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("users").mkdir()
    Path("t.j2").write_text("{{ settings.name }}")
    applications = {
        "web": {"read": ["app/"], "passwordFile": "web"},
        "shop": {"readWrite": ["shop/"], "locks": True, "passwordFile": "shop"},
    }
    Path("apps.json").write_text(json.dumps({"applications": applications}))
    with closing(NodeProcess(tmp_path)) as node:
        node.environ["AUTH_SETUP_DIR"] = str(tmp_path / "users")
        root, web, shop = (CommandLine(node.url) for _ in range(3))
        for run, name in ((root, "users/root"), (web, "web"), (shop, "shop")):
            file = tmp_path / name
            file.write_text("correct horse battery")
            run.environ |= {"KVORUM_USER": file.name, "KVORUM_PASSWORD_FILE": str(file)}
        node.start()
        root("auth", "apply", "apps.json")
        root("put", "app/name", "shop")
        with web.started("mirror", "other/", "other.json") as denied:
            code, _out, log = ended(denied)
            assert (code, "Retrying" in log) == (1, False)
        for command in ("mirror app/ app.json", "register app/a 1 -- sleep 300"):
            with CommandLine(node.url).started(*command.split()) as anonymous:
                assert ended(anonymous)[0] == 1
        with web.started("mirror", "app/", "app.conf", "--template", "t.j2"):
            eventually("an instance", lambda: "in force" in root("put", "app/a", "1").err)
            assert "mirror of web rejects" in root("del", "app/name", code=1).err

        # The manual's rolling reload, with a stand-in for systemctl
        [recipe] = re.findall(r"^--reload .*", MANUAL.read_text("utf-8"), re.MULTILINE)
        recipe = recipe.replace("kvorum", f"{sys.executable} -m kvorum.cli.main").replace(
            "systemctl", "touch"
        )
        root("put", "shop/rate", "1")
        with shop.started("mirror", "shop/", "shop.json", "--once", *shlex.split(recipe)) as once:
            assert (ended(once)[0], Path("restart").exists()) == (0, True)
