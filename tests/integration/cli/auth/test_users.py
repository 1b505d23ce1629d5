"""User management commands on a real node, from the first user to admin socket recovery."""

import json
import os
import shlex
import ssl
import stat
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvorum.cli.keys import encodings
from kvorum.cli.parsers.auth import AUTH
from kvorum.client import Client, PermissionDenied
from kvorum.client.txn import put
from tests.support.cli.command_line import TIMEOUT_S, CommandLine, ended, line_of, pasted
from tests.support.net.certificates import Authority
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

ROOT, ANN = "correct horse battery", "incorrect donkey battery"


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path)
    try:
        yield node
    finally:
        node.close()


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    return tmp_path / "config"


def command_line(node: NodeProcess, **environ: str) -> CommandLine:
    run = CommandLine(f"http://{node.environ['REST_ADDRESS']}")
    run.environ |= environ
    return run


def on_machine_of(node: NodeProcess) -> CommandLine:
    run = CommandLine("")
    run.environ["DATA_DIR"] = node.environ["DATA_DIR"]
    return run


def secret(folder: Path, name: str, text: str) -> str:
    file = folder / name
    file.write_text(f"{text}\n")
    return str(file)


def test_from_the_first_user_to_recovery_through_the_admin_socket(
    node: NodeProcess, tmp_path: Path, home: Path
) -> None:
    peers = secret(tmp_path, "peers", f"{'x' * 16}\n-")  # Peers need no secret yet.
    node.start(CLUSTER_SECRET_FILE=peers)
    anonymous = command_line(node)
    roots = secret(tmp_path, "root", ROOT)
    anonymous("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    anonymous("role", "add", "jobs")
    assert (
        "read and write jobs/*" in anonymous("role", "grant", "jobs", "both", "--prefix=jobs/").out
    )
    anonymous("user", "add", "ann", "--role", "jobs", "--password-stdin", stdin=ANN.encode())
    anonymous("auth", "enable", redirected=ROOT.encode())
    refused = anonymous("get", "jobs/1", code=1).err
    assert "authentication is required" in refused
    assert "kvorum login" in refused
    assert "kvorum login" in anonymous("status", code=1).err

    root = command_line(node, KVORUM_USER="root", KVORUM_PASSWORD_FILE=roots)
    assert root("auth", "status", "-o", "raw").out == "on\n"
    assert "ann" in root("user", "list").out
    anns = secret(tmp_path, "token", root("token", "create", "t", "--for", "ann").out.strip())
    ann = command_line(node, KVORUM_TOKEN_FILE=anns)
    ann("put", "jobs/1", "1")
    assert "user 'ann' may not write the key 'other'" in ann("put", "other", "1", code=1).err
    assert "may not read all keys that begin with 'o/'" in ann("ls", "o/", code=1).err

    signing_in = command_line(node, KVORUM_PASSWORD_FILE=secret(tmp_path, "ann", ANN))
    signing_in("login", "ann")
    assert stat.S_IMODE((home / "kvorum" / "logins.json").stat().st_mode) == 0o600
    assert anonymous("get", "jobs/1").out == "1\n"
    new = "another donkey battery"
    alone = anonymous(
        "user", "passwd", "ann", "--password-stdin", stdin=f"{new}\n".encode(), code=2
    )
    assert "the current password first" in alone.err
    anonymous("user", "passwd", "ann", "--password-stdin", stdin=f"{ANN}\n{new}\n".encode())
    anonymous("get", "jobs/1", code=1)
    command_line(node, KVORUM_PASSWORD_FILE=secret(tmp_path, "ann", new))("login", "ann")
    anonymous("logout")
    anonymous("get", "jobs/1", code=1)

    socket = Path(node.environ["DATA_DIR"]) / "kvorum.sock"
    eventually("the socket is there", socket.exists)
    assert stat.S_IMODE(socket.stat().st_mode) == 0o600
    named = command_line(node, DATA_DIR=node.environ["DATA_DIR"])
    assert "unset KVORUM_ENDPOINT" in named("user", "list", code=1).err
    owner = on_machine_of(node)
    owner("user", "passwd", "root", "--password-stdin", stdin=b"a wholly new password")
    root("user", "list", code=1)
    owner("auth", "disable")
    anonymous("get", "jobs/1")


def test_an_unreadable_login_file_is_named_only_where_it_matters(
    node: NodeProcess, tmp_path: Path, home: Path
) -> None:
    node.start()
    roots = secret(tmp_path, "root", ROOT)
    run = command_line(node)
    file = home / "kvorum" / "logins.json"
    file.mkdir(parents=True)  # Unlike a file's mode, this also stops root.
    problem = f"{file} cannot be read: Is a directory"

    def in_process(*words: str, **environ: str) -> tuple[int, str, str]:
        with run.started(*words, environ=environ) as process:
            return ended(process)

    code, _, err = in_process("put", "a", "1")
    assert (code, err) == (0, "")
    assert run("get", "b", code=3).err == "kvorum: key not found: b\n"
    assert "warning" not in json.loads(run("get", "b", "-o", "json", code=3).err)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    run("auth", "enable", redirected=ROOT.encode())
    for line in ("get a", "status --once", "member list", "del a b", "export", "selftest"):
        refused = run(*line.split(), code=1).err
        assert refused.count(f"warning: {problem}. No saved login is used\n") == 1, line
    error = json.loads(in_process("get", "a", "-o", "json")[2])
    assert (error["kind"], problem in error["warning"]) == ("not-signed-in", True)
    assert in_process("get", "a", KVORUM_USER="root", KVORUM_PASSWORD_FILE=roots) == (0, "1\n", "")
    assert problem in run("logout", code=1).err

    file.rmdir()
    assert run("logout").out == "not logged in\n"
    file.write_bytes(b"")
    assert run("logout").out == "not logged in\n"
    for damaged in (b'{"http://a', b"[]", b'{"http://a": 1}', b'{"\xff": ""}'):
        file.write_bytes(damaged)
        assert f"{file} is damaged: " in run("logout", code=1).err
    assert "It was replaced" in run("login", "root", redirected=ROOT.encode()).err
    assert run("get", "a").out == "1\n"


def run_script(node: NodeProcess, line: str, script: str) -> subprocess.CompletedProcess[str]:
    """Run a shell line in which `$SCRIPT` is a file with a script that can call `kvorum`."""
    file = node.directory / "script"
    file.write_text(f'kvorum() {{ "{sys.executable}" -m kvorum.cli.main "$@"; }}\n{script}\n')
    environ = {**os.environ, "KVORUM_ENDPOINT": node.url, "SCRIPT": str(file)}
    return subprocess.run(
        ["sh", "-c", line],
        env=environ,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=True,
    )


@pytest.mark.parametrize("line", ['cat "$SCRIPT" | bash', 'bash < "$SCRIPT"'])
def test_a_line_of_a_script_is_no_password(node: NodeProcess, tmp_path: Path, line: str) -> None:
    node.start()
    file = tmp_path / "password"
    file.write_text(f"{ANN}\n")
    script = f"kvorum user add bob\necho the next line runs\nkvorum user add ann < '{file}'"
    ran = run_script(node, line, f"{script}\nkvorum user passwd ann\necho and so does the last")
    assert ran.stdout == "the next line runs\nadded user ann\nand so does the last\n"
    assert ran.stderr.count("--password-stdin") == 2


def test_a_missing_password_file_does_not_select_the_saved_login(node: NodeProcess) -> None:
    node.start()
    run = command_line(node)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    run("auth", "enable", redirected=ROOT.encode())
    run("login", "root", redirected=ROOT.encode())
    command_line(node, KVORUM_USER="ann", KVORUM_PASSWORD_FILE="missing")("put", "a", "1", code=1)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_password_is_the_first_line_of_a_pipe(node: NodeProcess, encoding: str) -> None:
    node.start()
    run, entry = command_line(node), f"{ROOT}\r\nurl: kvorum.example\r\n".encode(encoding)
    add = ("user", "add", "root", "--role", "root")
    assert "further lines" in run(*add, redirected=entry, code=2).err
    for words in (add, ("auth", "enable"), ("login", "root")):
        assert "--password-stdin" in run(*words, stdin=entry, code=2).err
        run(*words, "--password-stdin", stdin=entry)
    with Client(node.url, user="root", password=ROOT) as root:
        assert root.users.me().mode == "on"


def test_a_token_is_found_by_its_name(node: NodeProcess) -> None:
    node.start()
    run = command_line(node)
    for user in ("ann", "bob"):
        run("user", "add", user, "--no-password")
        secret = run("token", "create", "ci", "--for", user).out.strip()
    for command in ("rotate", "revoke"):
        assert "2 tokens have the name ci" in run("token", command, "ci", code=2).err
        assert secret not in run("token", command, secret, code=3).err
    run("token", "revoke", "ci", "--for", "ann")
    rotated = run("token", "rotate", "ci", "-o", "json").json["id"]
    assert run("token", "list", "--for", "bob", "-o", "raw").lines == [rotated]
    assert run("token", "list", "-o", "raw").lines == [rotated]


def test_the_error_of_a_limit_gives_its_number(node: NodeProcess) -> None:
    node.start()
    with Client(node.url) as client:
        client.users.add("ann")
        for number in range(100):
            client.users.tokens.create(f"t{number}", user="ann")
    error = command_line(node)("token", "create", "more", "--for", "ann", code=4).err
    assert "the limit of 100 API tokens per user is reached" in error


def test_a_login_reads_only_its_own_line(node: NodeProcess) -> None:
    node.start()
    run = command_line(node)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    commands = ("kvorum auth enable", "kvorum login root")
    script = "".join(f"{command}\necho $?\n" for command in commands)
    assert run_script(node, 'cat "$SCRIPT" | bash', script).stdout == "2\n2\n"
    script = "".join(f"{command} --password-stdin\n{ROOT}\n" for command in commands)
    printed = run_script(node, 'cat "$SCRIPT" | bash', f"{script}echo the next line runs").stdout
    assert printed == "authentication enabled\nlogged in as root\nthe next line runs\n"


def test_a_limited_reader_lists_changesets_and_previews_an_import(
    node: NodeProcess, tmp_path: Path
) -> None:
    node.start(AUTH_SETUP_DIR=root_setup_dir(tmp_path))
    with Client(node.url, user="root", password=ROOT) as root:
        root.users.roles.add("jobs")
        for prefix in ("a/", "c/", "_locks/"):
            root.users.roles.grant("jobs", "read", prefix=prefix)
        root.users.add("ann", roles=["jobs"])
        token = root.users.tokens.create("t", user="ann").text
        first = root.put("c/1", 1).revision
        root.put("b/1", 1)
        root.put("_locks/x/1", 1)
        second = root.batch(put(key, 2) for key in ("a/1", "b/1", "c/1")).revision
    ann = command_line(node, KVORUM_TOKEN_FILE=secret(tmp_path, "t", token))

    listed = ann("history", "--changesets", "-o", "json").json["changesets"]
    counts = [(each["changeset"], each["added"], each["changed"]) for each in listed]
    assert counts == [(second, 1, 1), (first, 1, 0)]
    ran = ann("history", "--changesets", "--limit", "1")
    assert "2 keys" in ran.out
    assert "there are older changes" in ran.out
    assert "only what you may read" in ran.err
    ann("history", "--changesets", "--prefix", "b/", code=1)

    def preview(size_bytes: int, code: int) -> str:
        line = json.dumps({"key": "a/2", "value": "x" * size_bytes})
        return ann("import", "-", "--dry-run", stdin=line.encode(), code=code).out

    assert "1 added" in preview(5000, code=0)
    assert "1 failed" in preview(1_600_000, code=1)


def test_put_reads_the_encoding_of_a_key_only_with_permission(
    node: NodeProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    audit_log = tmp_path / "audit.jsonl"
    node.environ |= {"AUDIT_LOG": str(audit_log), "AUDIT_READS": "true"}
    node.start()
    run = command_line(node)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    run("role", "add", "jobs")
    run("role", "grant", "jobs", "write", "--all")
    run("user", "add", "ann", "--role", "jobs", "--password-stdin", stdin=ANN.encode())
    run("auth", "enable", redirected=ROOT.encode())
    root = command_line(node, KVORUM_USER="root", KVORUM_PASSWORD_FILE=secret(tmp_path, "r", ROOT))
    ann = command_line(node, KVORUM_TOKEN_FILE=secret(tmp_path, "t", new_token(root, "ann")))

    def stays_plain(user: CommandLine, key: str) -> bool:
        user("put", key, "db1", "--raw")
        user("put", key, "db2")
        return root("get", key, "-o", "raw").raw == b"db2"

    def audited(key: str) -> list[str]:
        lines = map(json.loads, audit_log.read_text().split("\n")[:-1])
        return [line["kind"] for line in lines if line.get("keys") == [key]]

    assert not stays_plain(ann, "a")
    assert stays_plain(root, "b")
    eventually("the audit log has the later write", lambda: audited("b"))
    assert audited("a") == ["writes", "writes", "reads"]  # The read is that of root.

    monkeypatch.setattr(encodings, "has_credentials", lambda _: False)  # as behind a proxy
    assert not stays_plain(ann, "c")
    assert root("get", "c").out == "db2\n"


def new_token(root: CommandLine, user: str) -> str:
    return root("token", "create", "test", "--for", user).out.strip()


def check_du_shows_only_readable_keys(root: CommandLine, shop: CommandLine) -> None:
    root("quota", "set", "shop/", "--bytes", "1GiB")
    used = shop("du", "-o", "json").json
    assert [row["quotaBytes"] for row in used["items"] if row["name"] == "shop/"] == [1 << 30]
    assert [row["name"] for row in used["items"] if row["keys"]] == ["the motd", "shop/"]
    assert used["total"]["keys"] == 2
    assert "only what you may read" in shop("du", "sh").err
    shop("du", "secret", code=1)


def check_no_import_or_export_is_partial(shop: CommandLine, tmp_path: Path) -> None:
    assert "use --prefix" in shop("export", str(tmp_path / "all.json"), code=1).err
    assert not (tmp_path / "all.json").exists()
    assert shop("export", "--prefix", "shop/", "--format", "json").json == {"shop/a": 1}
    pairs = [{"key": key, "value": 1} for key in ("shop/longest", "other", "shop/b")]
    denied = shop("import", "-", stdin=json.dumps(pairs).encode(), code=1)
    assert "may not write the key 'other'" in denied.err
    assert shop("ls", "shop/", "--keys-only").lines == ["shop/a"]


def test_a_grant_reports_the_access_that_it_takes_away(node: NodeProcess) -> None:
    node.start()
    run = command_line(node)
    run("role", "add", "shop")
    selection = ("--prefix", "shop/", "--with-locks")
    assert run("role", "grant", "shop", "read", *selection).err == ""
    narrowed = run("role", "grant", "shop", "write", *selection).err
    assert "replaced the permission to read shop/*" in narrowed
    assert narrowed.count("this took access away") == 3
    assert run("role", "grant", "shop", "both", *selection).err == ""


def test_an_application_with_its_own_prefix(node: NodeProcess, tmp_path: Path) -> None:
    node.start()
    run = command_line(node)
    assert "anonymous" in run("whoami").out
    run("user", "get", code=2)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    run("role", "add", "shop")
    run("role", "grant", "shop", "both", "a", "--with-locks", code=2)
    run("role", "grant", "shop", "both", "--prefix", "shop/", "--with-locks")
    run("role", "grant", "shop", "read", "shop/a")
    run("role", "grant", "shop", "read", "the motd")
    run("user", "add", "shop", "--role", "shop", "--no-password")
    for key in ("secret", "shop/a", "the motd", "the motd 2"):
        run("put", key, "1")
    run("token", "create", "other", "--for", "root")
    token = secret(tmp_path, "token", run("token", "create", "t", "--for", "shop").out.strip())
    run("auth", "enable", redirected=ROOT.encode())
    root = command_line(node, KVORUM_USER="root", KVORUM_PASSWORD_FILE=secret(tmp_path, "r", ROOT))
    shop = command_line(node, KVORUM_TOKEN_FILE=token)

    assert shop("whoami").lines[:2] == ["user         shop", "roles        shop"]
    shop("lock", "shop/checkout", "--show", code=3)
    shop("elect", "shop/leader", "--leader", code=3)
    assert shop("ls", "--keys-only").lines == ["shop/a", "the motd"]
    assert shop("ls", "--keys-only", "--reverse", "--limit", "1").lines == ["the motd"]
    assert shop("ls", "--count").out == "2\n"
    for words in (("user", "list"), ("role", "list"), ("user", "get")):
        assert shop(*words, "-o", "raw").out == "shop\n"
    eventually("the use is listed", lambda: shop("token", "list").out.endswith("s ago\n"))
    assert len(shop("token", "list", "-o", "raw").lines) == 1

    assert shop("ls", "--folders").lines == ["shop/", "the motd"]
    assert shop("ls", "--folders", "sh", "-o", "json").json == {"prefix": "shop/", "keys": 1}
    shop("ls", "--folders", "x/", code=1)
    check_du_shows_only_readable_keys(root, shop)
    check_no_import_or_export_is_partial(shop, tmp_path)
    shop("export", "--prefix", "s", code=1)
    for user, key in ((root, "root/web"), (shop, "shop/web")):
        user("lease", "grant", "1h", "--id", key[:4])
        user("put", key, "1", "--lease", key[:4])
    assert shop("lease", "list", "-o", "raw").lines == ["shop"]
    assert root("lease", "list", "-o", "raw").lines == ["root", "shop"]

    with Client(node.url, token=Path(token).read_text().strip()) as client:
        with pytest.raises(PermissionDenied) as denied, client.semaphore("exports", limit=2):
            pass
        root(*shlex.split(str(denied.value).partition("root can run: kvorum ")[2]))
        with client.semaphore("exports", limit=2) as permit:
            assert permit.is_held

    for words in (
        ("put", "the motd", "2"),
        ("put", "--", "-key", "1"),
        ("ls", "--prefix=-it's\t/"),
        ("ls", "--start=-a", "--end=-b"),
        ("ls", "x/"),
        ("ls", "--start", "y"),
        ("compact", "2"),
    ):
        root(*pasted(shop(*words, code=1).err.partition("root can run: ")[2]))
        shop(*words)
    shop("get", "the motd")
    left = root("role", "revoke", "shop", "--prefix", "shop/", "--with-locks").out
    assert "shop/*" not in left
    assert "%2F" not in left


def test_the_hint_after_an_expired_token_names_its_file(node: NodeProcess, tmp_path: Path) -> None:
    node.start()
    run = command_line(node)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    token = run("token", "create", "brief", "--for", "root", "--lasts", "1s").out.strip()
    run("auth", "enable", redirected=ROOT.encode())
    file = secret(tmp_path, "token", token)
    expired = command_line(node, KVORUM_TOKEN_FILE=file)
    eventually("the token has expired", lambda: expired("whoami", code=None).code == 1)
    for command in ("get a", "status", "member list"):
        hint = expired(*command.split(), code=1).err.splitlines()[-1]
        assert hint == f"  Put a valid token into {file}, or pass --user NAME instead."
    assert file not in expired("login", "root", redirected=ANN.encode(), code=1).err

    expired.environ["KVORUM_PASSWORD_FILE"] = secret(tmp_path, "root", ROOT)
    secret(tmp_path, "token", expired("token", "create", "new", "--user", "root").out.strip())
    expired("whoami")


def test_a_watch_reloads_a_renewed_token_file(node: NodeProcess, tmp_path: Path) -> None:
    node.start()
    run = command_line(node)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    run("auth", "enable", redirected=ROOT.encode())
    root = command_line(node, KVORUM_USER="root", KVORUM_PASSWORD_FILE=secret(tmp_path, "r", ROOT))
    former, new = (root("token", "create", name, "-o", "json").json for name in ("a", "b"))
    file = secret(tmp_path, "token", former["token"])
    first = str(root("put", "x", "first", "-o", "json").json["revision"])
    with run.started("watch", "x", "--from-revision", first, "--token-file", file) as watch:
        assert "first" in line_of(watch)
        secret(tmp_path, "token", new["token"])
        root("token", "revoke", former["id"])
        root("put", "x", "last")
        assert "last" in line_of(watch)


@pytest.mark.parametrize("command", ["lock", "elect"])
def test_a_lock_lost_through_a_revoked_role_is_reported(
    node: NodeProcess, tmp_path: Path, command: str
) -> None:
    node.start()
    run = command_line(node)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    run("role", "add", "jobs")
    run("role", "grant", "jobs", "both", "--all")
    run("user", "add", "ann", "--role", "jobs", "--password-stdin", stdin=ANN.encode())
    run("auth", "enable", redirected=ROOT.encode())
    root = command_line(node, KVORUM_USER="root", KVORUM_PASSWORD_FILE=secret(tmp_path, "r", ROOT))
    ann = command_line(node, KVORUM_USER="ann", KVORUM_PASSWORD_FILE=secret(tmp_path, "a", ANN))
    with ann.started(command, "jobs", "--ttl", "3s") as holder:
        assert line_of(holder)
        root("user", "revoke", "ann", "jobs")
        code, _, err = ended(holder)
    assert code == 1
    assert "its lease was not renewed: user 'ann' may not write" in err


def test_a_token_shorter_than_requested_causes_a_warning(node: NodeProcess, tmp_path: Path) -> None:
    node.start()
    run = command_line(node)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    run("auth", "enable", redirected=ROOT.encode())
    root = command_line(node, KVORUM_USER="root", KVORUM_PASSWORD_FILE=secret(tmp_path, "r", ROOT))
    made = root("token", "create", "parent", "--lasts", "1h", "-o", "json")
    assert (3500 < made.json["endsInSeconds"] <= 3600, made.err) == (True, "")
    by_token = command_line(node, KVORUM_TOKEN_FILE=secret(tmp_path, "t", made.json["token"]))
    assert "cannot create" in by_token("token", "create", "child", code=1).err
    child = by_token(
        "token", "rotate", made.json["id"], "--overlap", "1h", "--lasts", "30d", "-o", "json"
    )
    assert child.json["endsInSeconds"] < 3600
    assert "the token expires in 59m, not in 30d" in child.err
    longer = root("token", "rotate", child.json["id"], "--lasts", "2d", "-o", "json")
    assert (longer.json["endsInSeconds"] > 86_400, longer.err) == (True, "")


def test_the_examples_of_the_help_work_as_printed(node: NodeProcess, tmp_path: Path) -> None:
    node.environ["CLUSTER_SECRET_FILE"] = secret(tmp_path, "cluster", "a" * 40)
    node.start()
    run = command_line(node, KVORUM_PASSWORD_FILE=secret(tmp_path, "root", ROOT))
    for line in AUTH.partition("examples:\n")[2].splitlines():
        _, *words = shlex.split(line, comments=True)
        run(*words, *["--password-stdin"] * ("add" in words), stdin=ROOT.encode())
    assert run("auth", "status", "--user", "root", "-o", "raw").out == "on\n"


def test_a_mistyped_token_is_not_reported_as_revoked(node: NodeProcess) -> None:
    node.start()
    run = command_line(node)
    run("user", "add", "ann", "--no-password")
    token = run("token", "create", "ci", "--for", "ann", "-o", "json").json["id"]
    missing = run("token", "revoke", "0123456789abcdef", code=3)
    assert (missing.out, "token not found" in missing.err) == ("", True)
    assert run("token", "list", "-o", "raw").out == f"{token}\n"
    assert run("token", "revoke", token).out == "revoked\n"
    run("token", "revoke", token, code=3)


def test_a_second_rotation_says_that_it_ends_the_first_secret(node: NodeProcess) -> None:
    node.start()
    run = command_line(node)
    run("user", "add", "ann", "--no-password")
    token = run("token", "create", "ci", "--for", "ann", "-o", "json").json["id"]
    assert run("token", "rotate", token, "--overlap", "1h").err == ""
    assert (
        "was still valid and has now been revoked"
        in run("token", "rotate", token, "--overlap=1h").err
    )
    assert run("token", "rotate", token).err == "", "no warning if no overlap was requested"


def test_revoking_a_login_reports_the_tokens_that_go_with_it(
    node: NodeProcess, tmp_path: Path
) -> None:
    node.start(AUTH_SETUP_DIR=root_setup_dir(tmp_path))
    with Client(node.url) as client:
        login = client.users.tokens.login("root", ROOT)
    by_login = command_line(node, KVORUM_TOKEN_FILE=secret(tmp_path, "login", login.text))
    by_login("token", "create", "child")
    root = command_line(node, KVORUM_USER="root", KVORUM_PASSWORD_FILE=secret(tmp_path, "pw", ROOT))
    assert root("token", "revoke", login.id).out == "revoked 2 tokens\n"
    assert "child" not in root("token", "list").out


def test_a_permission_may_be_for_a_range(node: NodeProcess) -> None:
    """This is the equivalent of `etcdctl role grant-permission jobs read a m`."""
    node.start()
    run = command_line(node)
    run("role", "add", "jobs")
    assert "read from a up to m" in run("role", "grant", "jobs", "read", "--start=a", "--end=m").out
    assert "write from x" in run("role", "grant", "jobs", "write", "--start=x").out
    assert "exactly one of" in run("role", "revoke", "jobs", "a", "--end=m", code=2).err
    run("role", "revoke", "jobs", "--start=a", "--end=m")
    assert "no permissions" in run("role", "revoke", "jobs", "--start=x").out


def test_a_password_file_of_windows_serves_both_ways(node: NodeProcess, tmp_path: Path) -> None:
    node.start()
    run = command_line(node)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    file, password = tmp_path / "ann", "Grüner-Baum-2026\r\n"
    file.write_bytes(password.encode("utf-8-sig"))
    run("user", "add", "ann", "--password-stdin", stdin=file.read_bytes())
    run("user", "passwd", "ann", "--password-stdin", stdin=password.encode("utf-16"))
    refused = run(
        "user", "passwd", "ann", "--password-stdin", stdin=password.encode("cp1252"), code=2
    )
    assert refused.err == "kvorum: byte 2 of the password is not UTF-8\n"
    run("auth", "enable", redirected=ROOT.encode())
    command_line(node, KVORUM_PASSWORD_FILE=str(file))("login", "ann")
    run("login", "ann", redirected=file.read_bytes())
    run("login", "ann", redirected=b"wrong\n", code=1)


def test_user_and_role_errors_name_the_cause(node: NodeProcess, tmp_path: Path) -> None:
    node.start()
    run = command_line(node)
    run("user", "add", "root", "--role", "root", "--password-stdin", stdin=ROOT.encode())
    run("auth", "enable", redirected=ROOT.encode())
    run = command_line(node, KVORUM_USER="root", KVORUM_PASSWORD_FILE=secret(tmp_path, "r", ROOT))
    for words in (("delete", "root"), ("revoke", "root", "root")):
        assert "the user root must exist" in run("user", *words, code=4).err
    assert "are built in" in run("role", "delete", "kvorum:backup", code=4).err
    for command in ("token create x --for", "user get", "user delete"):
        assert run(*command.split(), "nobody", code=3).err == "kvorum: user name not found\n"
    assert run("role", "get", "none", code=3).err == "kvorum: role name not found\n"
    assert '"kind":"not-found"' in run("user", "get", "nobody", "-o", "json", code=3).err

    def reason(method: str, path: str) -> object:
        response = node.request(method, path, auth=("root", ROOT))
        return response.json()["reason"]

    assert reason("GET", "/auth/users/nobody") == "not-found"
    assert reason("DELETE", "/auth/roles/none") == "not-found"
    assert reason("DELETE", "/auth/users/root") == "conflict"


def test_a_new_cluster_can_start_with_authentication_enabled(
    node: NodeProcess, tmp_path: Path
) -> None:
    users = tmp_path / "users"
    users.mkdir()
    files = {name: secret(users, name, f"{name}, {ANN}") for name in ("root", "jobs", "prometheus")}
    node.start(AUTH_SETUP_DIR=str(users))
    assert command_line(node)("put", "x", "1", code=1).err
    run = {
        name: command_line(node, KVORUM_USER=name, KVORUM_PASSWORD_FILE=file)
        for name, file in files.items()
    }
    assert run["root"]("auth", "status", "-o", "raw").out == "on\n"
    run["jobs"]("selftest", "--timeout", "30s")
    run["jobs"]("put", "x", "1", code=1)
    backups = tmp_path / "backups"
    backups.mkdir()
    assert run["jobs"]("backup", str(backups), "-o", "json").json["warnings"] == []
    run["prometheus"]("member", "list")
    token = secret(tmp_path, "token", run["root"]("token", "create", "ci", "--for", "jobs").out)
    assert node.stop() == 0
    (users / "root").unlink()
    node.start(AUTH_SETUP_DIR=str(users))
    command_line(node, KVORUM_TOKEN_FILE=token)("selftest", "--timeout", "30s")

    backup = str(tmp_path / "backup.snapshot")
    run["jobs"]("snapshot", "save", backup)
    restore = ("snapshot", "restore", backup, "--data-dir")
    assert "Restored 3 users" in run["jobs"](*restore, str(tmp_path / "secured")).out
    copy = run["jobs"](*restore, str(tmp_path / "open"), "--without-users", "-o", "json")
    assert copy.json["users"] == 0


def root_setup_dir(parent: Path) -> str:
    """Create an ``AUTH_SETUP_DIR`` whose only user is root."""
    users = parent / "users"
    users.mkdir()
    secret(users, "root", ROOT)
    return str(users)


def test_the_admin_socket_works_when_tls_is_required(node: NodeProcess, tmp_path: Path) -> None:
    """Under `kubectl exec` in a secured cluster, commands have the node's variables."""
    authority = Authority(tmp_path)
    pair = authority.node()
    node.tls = ssl.create_default_context(cafile=authority.ca)
    files = {"TLS_CERT_FILE": str(pair.certificate), "TLS_KEY_FILE": str(pair.key)}
    node.start(AUTH_SETUP_DIR=root_setup_dir(tmp_path), **files)
    owner = on_machine_of(node)
    owner.environ |= files | {"KVORUM_CACERT": str(authority.ca)}
    assert "Node-1" in owner("status", "--once").out
    owner("user", "passwd", "root", "--password-stdin", stdin=b"a wholly new password")


def test_the_admin_socket_exists_as_soon_as_the_node_is_ready(
    node: NodeProcess, tmp_path: Path
) -> None:
    """The users come from the set-up directory at first, and from the log after a restart."""
    users = root_setup_dir(tmp_path)
    for _ in range(2):
        node.start(AUTH_SETUP_DIR=users)
        assert (Path(node.environ["DATA_DIR"]) / "kvorum.sock").is_socket()
        node.stop()


def test_the_admin_socket_works_with_a_long_data_directory_path(
    node: NodeProcess, tmp_path: Path
) -> None:
    node.environ["DATA_DIR"] = str(tmp_path / ("x" * 100))
    node.start(AUTH_SETUP_DIR=root_setup_dir(tmp_path))
    owner = on_machine_of(node)
    owner("user", "passwd", "root", "--password-stdin", stdin=b"a wholly new password")


def test_a_certificate_user_must_give_the_current_password(
    node: NodeProcess, tmp_path: Path
) -> None:
    users = tmp_path / "users"
    users.mkdir()
    passwords = {"root": secret(users, "root", ROOT), "ann": secret(users, "ann", ANN)}
    authority = Authority(tmp_path)
    pair = authority.node()
    node.tls = ssl.create_default_context(cafile=authority.ca)
    files = {"TLS_CERT_FILE": str(pair.certificate), "TLS_KEY_FILE": str(pair.key)}
    node.start(AUTH_SETUP_DIR=str(users), TLS_CLIENT_CA_FILE=str(authority.ca), **files)

    def line_for(**variables: str) -> CommandLine:
        line = CommandLine(f"https://{node.environ['REST_ADDRESS']}")
        line.environ |= {"KVORUM_CACERT": str(authority.ca), **variables}
        return line

    def line_of_certificate(user: str) -> CommandLine:
        certificate, key = authority.user(user)
        return line_for(KVORUM_CERT=str(certificate), KVORUM_KEY=str(key))

    ann, new = line_of_certificate("ann"), "another donkey battery"
    alone = ann("user", "passwd", "ann", "--password-stdin", stdin=f"{new}\n".encode(), code=2)
    assert "the current password first" in alone.err
    ann("user", "passwd", "ann", "--password-stdin", stdin=f"{ANN}\n{new}\n".encode())
    root = line_for(KVORUM_USER="root", KVORUM_PASSWORD_FILE=passwords["root"])
    root("user", "add", "bob", "--no-password")
    refused = line_of_certificate("bob")(
        "user", "passwd", "bob", "--password-stdin", stdin=new.encode(), code=1
    )
    assert "only root can set the first one" in refused.err


def test_initial_users_without_root_are_rejected(node: NodeProcess, tmp_path: Path) -> None:
    users = tmp_path / "users"
    users.mkdir()
    assert "file named root" in node.refuses_to_start(AUTH_SETUP_DIR=str(users))
