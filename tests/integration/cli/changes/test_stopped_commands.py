"""Each command that writes more than once, stopped in each way, at each stage of its writes.

The command runs as a process, and reaches a real node through a gate that stops it at a chosen
request. The test then runs the undo and the finishing command that were printed, and compares the
whole state after each.

Commands that change keys run as a user who may use only `app/`. All the while, a second client
writes a key that they do not select. It must neither block them nor lose a write.
"""

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from itertools import product
from pathlib import Path
from threading import Event
from typing import NamedTuple

import httpx
import pytest

from kvorum.cli.shell_commands import Invocation
from kvorum.cli.stdio import Exit
from kvorum.client import Client
from kvorum.client.errors import Full
from kvorum.client.txn import key, put
from tests.support.cli.command_line import TIMEOUT_S, CommandLine, pasted
from tests.support.cli.gate import Gate, gate_to
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.sampling import sampled

SIGNALS = {"SIGINT": signal.SIGINT, "SIGTERM": signal.SIGTERM, "SIGKILL": signal.SIGKILL}
STOPS = (*SIGNALS, "outage", "full store", "closed pipe")
STAGES = ("before", "between", "after")
LIMITED = "limited"
"""The name of the user who may use only `app/`, and of its role."""


class Store(NamedTuple):
    """A node with both APIs."""

    node: NodeProcess
    client: Client
    token_files: dict[str, Path]  # by user; empty without authentication

    def environ(self, user: str) -> dict[str, str]:
        return {"KVORUM_TOKEN_FILE": str(self.token_files[user])}

    def command_line(self, user: str = "root") -> CommandLine:
        kvorum = CommandLine(self.node.url)
        kvorum.environ |= self.environ(user)
        return kvorum

    @property
    def etcd_address(self) -> str:
        return self.node.environ["ETCD_ADDRESS"]

    def keys(self) -> dict[str, bytes]:
        items = self.client.range(page_size=10_000)
        return {item.key: item.raw for item in items if not re.match("_moves/|.*beat", item.key)}

    def fill(self, count: int, value: str) -> int:
        for first in range(0, count, 500):
            numbers = range(first, min(count, first + 500))
            done = self.client.batch(put(f"app/{number:05}", value) for number in numbers)
        return done.revision

    def clear(self) -> None:
        while self.client.delete_range(everything=True, limit=10_000).more:
            pass
        self.client.put("other/key", "kept")

    def set_full(self, *, is_full: bool) -> None:
        alarm = {"action": "ACTIVATE" if is_full else "DEACTIVATE", "alarm": "NOSPACE"}
        url = f"http://{self.etcd_address}/v3/maintenance/alarm"
        token = self.token_files.get("root")
        headers = {"Authorization": token.read_text()} if token else {}
        response = httpx.post(url, json=alarm, headers=headers, timeout=TIMEOUT_S, trust_env=False)
        response.raise_for_status()


def started_node(folder: Path) -> NodeProcess:
    node = NodeProcess(folder)
    node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
    node.start()
    return node


@pytest.fixture(scope="module")
def ours(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    folder = tmp_path_factory.mktemp("tokens")
    token_files = {user: folder / user for user in ("root", LIMITED)}
    with closing(started_node(tmp_path_factory.mktemp("ours"))) as node:
        with Client(node.url, timeout_s=TIMEOUT_S) as client:
            users = client.users
            users.add("root", "the password of root", roles=["root"])
            users.roles.add(LIMITED)
            users.roles.grant(LIMITED, "both", prefix="app/")
            users.add(LIMITED, None, roles=[LIMITED])
            for user, file in token_files.items():
                file.write_text(users.tokens.create("test", user=user).text)
            users.set_mode("on", root_password="the password of root")
        with Client(node.url, token=token_files["root"].read_text(), timeout_s=TIMEOUT_S) as root:
            yield Store(node, root, token_files)


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    with (
        closing(started_node(tmp_path_factory.mktemp("etcd"))) as node,
        Client(node.url, timeout_s=TIMEOUT_S) as client,
    ):
        client.users.add("root", None, roles=["root"])
        yield Store(node, client, {})


@contextmanager
def second_writer(store: Store, name: str) -> Iterator[None]:
    """Increment a key before, during and after the block, and check that no write is lost."""
    is_over = Event()
    counts = [store.client.increment(name)]

    def write() -> None:
        while not is_over.wait(0.02):
            with suppress(Full):
                counts.append(store.client.increment(name))

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            yield
        finally:
            is_over.set()
        writing.result()
    counts.append(store.client.increment(name))
    assert counts == list(range(counts[0], counts[0] + len(counts)))


# --- The commands ----------------------------------------------------------------------------


def is_write(method: str, path: str) -> bool:
    return method != "GET" and "dryRun" not in path


def is_batch(_method: str, path: str) -> bool:
    """Ignore the transactions that check the batches first, and write nothing."""
    return path.startswith("/batch")


class Case(NamedTuple):
    """A prepared command, which sends ``requests`` counted requests on its way to ``wanted``."""

    words: Sequence[str]
    requests: int
    target: Store
    state: Callable[[], object]
    wanted: object
    has_undo: bool = True
    is_counted: Callable[[str, str], bool] = is_write
    user: str = "root"
    second_key: str = "apps/beat"  # as close to the selected keys as the command allows


def numbered(numbers: range, value: str) -> dict[str, bytes]:
    return {f"app/{number:05}": json.dumps(value).encode() for number in numbers}


def write_input(keys: dict[str, bytes]) -> None:
    lines = (f'{{"key": "{name}", "value": {raw.decode()}}}\n' for name, raw in keys.items())
    Path("input").write_text("".join(lines))


def plain_import(ours: Store, _etcd: Store, source: Sequence[str]) -> Case:
    ours.fill(4, "old")
    new = numbered(range(2, 8), "new")
    write_input(new)
    words = ("import", *source, "--batch", "2", "--parallel", "1")
    case = Case(words, 3, ours, ours.keys, ours.keys() | new, user=LIMITED)
    return case if "--only" in source else case._replace(second_key="app/00002-beat")


def revert(ours: Store, _etcd: Store) -> Case:
    ours.fill(600, "old")
    wanted = ours.keys()
    deploy = ours.client.changeset()
    for numbers in (range(500), range(500, 600)):
        ours.client.batch((put(name, "new") for name in numbered(numbers, "")), changeset=deploy)
    case = Case(("revert", str(deploy.number)), 2, ours, ours.keys, wanted)
    return case._replace(user=LIMITED, second_key="app/00002-beat")


def replacement(ours: Store, _etcd: Store) -> Case:
    others = ours.keys()
    ours.fill(100, "old")
    new = numbered(range(50, 600), "new")
    write_input(new)
    words = ("import", "input", "--only", "app/", "--replace")
    return Case(words, 2, ours, ours.keys, others | new, user=LIMITED, is_counted=is_batch)


def rollback(ours: Store, _etcd: Store) -> Case:
    good = ours.fill(100, "old")
    wanted = ours.keys()
    ours.fill(600, "new")
    words = ("rollback", "--prefix", "app/", "--to", str(good), "--batched")
    return Case(words, 2, ours, ours.keys, wanted, user=LIMITED, is_counted=is_batch)


def deletion(ours: Store, _etcd: Store, count: int, words: Sequence[str], requests: int) -> Case:
    wanted = ours.keys()
    ours.fill(count, "old")
    case = Case(("del", *words), requests, ours, ours.keys, wanted, user=LIMITED)
    return case if "--prefix" in words else case._replace(second_key="app/beat")


def access(store: Store) -> dict[str, object]:
    users = store.client.users
    found: dict[str, object] = {
        f"user {user.name}": (sorted(user.roles), user.has_password) for user in users.list()
    }
    for role in users.roles.list():
        found[f"role {role.name}"] = sorted(str(each.prefix) for each in role.permissions)
    return found


def without_access(store: Store) -> None:
    users = store.client.users
    for user in users.list():
        if user.name not in ("root", LIMITED):
            users.delete(user.name)
    for role in users.roles.list():
        if not role.is_fixed and role.name != LIMITED:
            users.roles.delete(role.name)


def access_case(
    ours: Store, prepare: Callable[[], object], words: Sequence[str], count: int
) -> Case:
    """Build a case whose wanted state is that after an undisturbed run."""
    without_access(ours)
    prepare()
    ours.command_line()(*words)
    wanted = access(ours)
    without_access(ours)
    prepare()
    return Case(words, count, ours, partial(access, ours), wanted, has_undo=False)


def auth_apply(ours: Store, _etcd: Store) -> Case:
    applications = {name: {"serviceAccount": f"prod/{name}", "read": ["a/"]} for name in "ab"}
    Path("input").write_text(json.dumps({"name": "prod", "applications": applications}))
    return access_case(ours, lambda: None, ("auth", "apply", "input"), 8)


def password_removal(ours: Store, _etcd: Store) -> Case:
    """Delete a user and add it again. It must keep a role that the file does not give."""
    applications = {"a": {"serviceAccount": "prod/a", "read": ["a/"]}}
    Path("input").write_text(json.dumps({"name": "prod", "applications": applications}))
    words = ("auth", "apply", "input")

    def prepare() -> None:
        ours.command_line()(*words)
        ours.client.users.roles.add("extra")
        ours.client.users.grant("a", "extra")
        ours.client.users.set_password("a", "a long enough password")

    return access_case(ours, prepare, words, 2)


def role_change(ours: Store, _etcd: Store, verb: str) -> Case:
    selection = ("--prefix", "app/", "--with-locks")
    grant = ("role", "grant", "shop", "both", *selection)

    def prepare() -> None:
        ours.client.users.roles.add("shop")
        if verb == "revoke":
            ours.command_line()(*grant)

    words = grant if verb == "grant" else ("role", "revoke", "shop", *selection)
    return access_case(ours, prepare, words, 3)


def erasure(ours: Store, _etcd: Store) -> Case:
    ours.client.put("app/secret", "leaked")
    ours.client.delete("app/secret")

    def has_past_value() -> bool:
        return any(change.new for change in ours.client.history("app/secret"))

    def is_erasure(method: str, path: str) -> bool:
        return is_write(method, path) and "forget" in path

    words = ("retention", "forget", "app/secret", "--yes")
    return Case(words, 1, ours, has_past_value, wanted=False, has_undo=False, is_counted=is_erasure)


def import_from_etcd(ours: Store, etcd: Store) -> Case:
    etcd.clear()
    etcd.fill(600, "new")
    ours.fill(10, "old")
    words = ("import", "--from-etcd", etcd.etcd_address, "--only", "app/", "--once", "--replace")
    return Case(words, 2, ours, ours.keys, etcd.keys())


def export_to_etcd(ours: Store, etcd: Store) -> Case:
    """Its writes bypass the gate, so it is stopped at its two pages, and at the list of users."""
    etcd.clear()
    ours.fill(1100, "new")

    def is_counted(_method: str, path: str) -> bool:
        return "limit=1000" in path or path.startswith("/auth/users")

    words = ("export", "--to-etcd", etcd.etcd_address, "--prefix", "app/", "--once")
    return Case(words, 3, etcd, etcd.keys, ours.keys(), has_undo=False, is_counted=is_counted)


COMMANDS: dict[str, Callable[[Store, Store], Case]] = {
    "import": partial(plain_import, source=("input",)),
    "import -": partial(plain_import, source=("-",)),
    "import - --only": partial(plain_import, source=("-", "--only", "app/")),
    "revert": revert,
    "import --replace": replacement,
    "rollback --batched": rollback,
    "del --prefix": partial(deletion, count=10_001, words=("--prefix", "app/"), requests=2),
    "del --start": partial(
        deletion, count=10_001, words=("--start", "app/0", "--end", "app/2"), requests=2
    ),
    "del KEYS": partial(deletion, count=3, words=list(numbered(range(3), "")), requests=3),
    "auth apply": auth_apply,
    "auth apply without a password": password_removal,
    "role grant": partial(role_change, verb="grant"),
    "role revoke": partial(role_change, verb="revoke"),
    "retention forget": erasure,
    "import --from-etcd": import_from_etcd,
    "export --to-etcd": export_to_etcd,
}


def is_possible(command: str, stop: str, stage: str) -> bool:
    if command == "retention forget":  # It has one write.
        return stage != "between"
    # Only the report names the user's other roles, and SIGKILL leaves none.
    return (command, stop, stage) != ("auth apply without a password", "SIGKILL", "between")


ROWS = [", ".join(row) for row in product(COMMANDS, STOPS, STAGES) if is_possible(*row)]
IN_CI = (
    "import, full store, between",
    "import -, SIGKILL, between",
    "revert, SIGTERM, between",
    "import --replace, SIGTERM, between",
    "rollback --batched, SIGINT, after",
    "del KEYS, SIGTERM, before",
    "auth apply, closed pipe, before",
    "role grant, outage, between",
    "import --from-etcd, SIGINT, between",
)


# --- Stopping and recovering -----------------------------------------------------------------


def stopped(
    case: Case,
    gate: Gate,
    stop: str,
    stage: str,
    options: Sequence[str],
    *,
    environ: dict[str, str],
) -> tuple[int, str]:
    """Run the command, stop it, and return its exit code and its standard error."""
    has_started = Event()

    def act() -> bool:
        assert has_started.wait(TIMEOUT_S)
        if stop in SIGNALS:
            process.send_signal(SIGNALS[stop])
            process.wait(TIMEOUT_S)
        elif stop == "outage":
            gate.is_down = True
        elif stop == "full store":
            case.target.set_full(is_full=True)
        else:
            assert process.stdout is not None
            process.stdout.close()
        return stop not in SIGNALS

    number = {"before": 1, "between": 2, "after": case.requests}[stage]
    gate.at(number, case.is_counted, act, is_forwarded_first=stage == "after")
    Path("input").touch()
    with (
        Path("input").open() as stdin,
        Path("stderr").open("w") as stderr,
        subprocess.Popen(
            [sys.executable, "-m", "kvorum.cli.main", *case.words, *options],
            env={**os.environ, **environ, "KVORUM_ENDPOINT": gate.url},
            stdin=stdin,
            stdout=subprocess.PIPE,  # Its output is smaller than a pipe's buffer.
            stderr=stderr,
        ) as process,
    ):
        has_started.set()
        try:
            code = process.wait(TIMEOUT_S)
        finally:
            process.kill()
    assert gate.was_reached.wait(TIMEOUT_S), Path("stderr").read_text()
    case.target.set_full(is_full=False)
    return code, Path("stderr").read_text()


def printed_command(stderr: str, purpose: str, *, as_json: bool) -> str | None:
    """Return the last command that was printed to "finish" or to "undo" the change."""
    if as_json:
        if stderr and not stderr.endswith("\n"):  # SIGKILL leaves the object open.
            stderr += "}"
        lines = [json.loads(line) for line in stderr.splitlines() if line.startswith("{")]
        reports = [report for line in lines for report in (line.get("beforeWrites", {}), line)]
        commands = [report[purpose] for report in reports if report.get(purpose)]
    else:
        commands = re.findall(rf"To {purpose} it[^:]*: (kvorum .*)", stderr)
    return commands[-1] if commands else None


def patient(command: str) -> list[str]:
    """Return the arguments of a printed command, with a long timeout in place of its own."""
    words = Invocation(pasted(command), ()).without_option("--timeout").argv
    return [*words, "--timeout", f"{TIMEOUT_S}s"]


def paste(kvorum: CommandLine, line: str, *, codes: Sequence[int] = (0,)) -> None:
    for command in re.split("; | && ", line):
        ran = kvorum(*patient(command), stdin=Path("input").read_bytes(), code=None)
        assert ran.code in codes, f"{command}: {ran.err}"


def check_exit_code(code: int, stop: str, *, is_unchanged: bool, is_complete: bool) -> None:
    if stop == "SIGKILL":
        assert code == -signal.SIGKILL
    elif stop in SIGNALS:
        assert code == 128 + SIGNALS[stop]
    elif stop == "closed pipe" or code == Exit.DONE:
        assert (code, is_complete) == (Exit.DONE, True)
    elif stop == "outage":
        assert code in ((Exit.UNAVAILABLE,) if is_unchanged else (Exit.FAILED, Exit.UNKNOWN))
    else:
        assert code == Exit.FAILED


@pytest.mark.parametrize("row", sampled(ROWS, IN_CI, others=pytest.mark.long))
def test_a_stopped_command_can_be_undone_and_finished(
    ours: Store, etcd: Store, row: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    command, stop, stage = row.split(", ")
    places = list(COMMANDS).index(command) + list(STOPS).index(stop) + list(STAGES).index(stage)
    as_json = places % 2 == 1
    monkeypatch.chdir(tmp_path)
    ours.clear()
    case = COMMANDS[command](ours, etcd)
    before = case.state()
    assert before != case.wanted
    options = ["--timeout", "3s" if stop == "outage" else f"{TIMEOUT_S}s"]
    options += ["-o", "json"] if as_json else []
    with gate_to(ours.node.environ["REST_ADDRESS"]) as gate, second_writer(ours, case.second_key):
        code, stderr = stopped(case, gate, stop, stage, options, environ=ours.environ(case.user))

    left = case.state()
    assert "Traceback" not in stderr
    check_exit_code(code, stop, is_unchanged=left == before, is_complete=left == case.wanted)
    if stage == "between" and stop in (*SIGNALS, "outage"):
        assert left not in (before, case.wanted)
    if left != before:
        assert not re.search("othing was (applied|changed)", stderr), stderr
    if as_json and code > 0:
        assert json.loads(stderr)["exitCode"] == code

    kvorum = ours.command_line(case.user)
    is_announced = command != "del KEYS"  # It is silent on stderr until it fails.
    is_reported = stop != "SIGKILL" and code != Exit.DONE
    if not as_json:
        assert stderr.count("To undo it") <= 1
    if case.has_undo and left != before and (is_announced or is_reported):
        undo = printed_command(stderr, "undo", as_json=as_json)
        assert undo, stderr
        assert "--cluster-uid" in undo
        revision = str(ours.client.txn(when=key("app/").exists).revision)
        with second_writer(ours, case.second_key):
            kvorum(*patient(undo), stdin=Path("input").read_bytes())
        assert case.state() == before
        kvorum("rollback", "--prefix", "app/", "--to", revision, "--batched")
    if left != case.wanted or (stop in ("SIGINT", "SIGTERM") and command != "role revoke"):
        finish = printed_command(stderr, "finish", as_json=as_json)
        if finish is None:  # The same command is all that remains, or nothing has happened.
            assert stop == "SIGKILL" or left == before, stderr
            again = ["--again"] if (command, stage) == ("import", "before") else []
            paste(kvorum, " ".join(["kvorum", *case.words, *again]), codes=(0, Exit.NOT_FOUND))
        else:
            with second_writer(ours, case.second_key):
                paste(kvorum, finish)
    assert case.state() == case.wanted
