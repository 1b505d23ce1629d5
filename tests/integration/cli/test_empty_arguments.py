"""Every argument, given as the empty string, is rejected, causes a warning, or has a meaning.

The arguments come from the parsers. Each that its parser accepts needs a case below, which runs
against a real node.
"""

import os
import shlex
from argparse import PARSER, SUPPRESS, Action, ArgumentError, ArgumentParser
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from kvorum.cli.arguments import command_name, make_parser, parse
from kvorum.cli.main import main
from tests.support.cli.command_line import CommandLine, ended
from tests.support.cli.parsers import COMMANDS
from tests.support.processes.nodes import NodeProcess

NODES = "--replicas 1 --members kv-{}:1"
RESTORE = "snapshot restore saved --data-dir restored"


class Rejected(NamedTuple):
    """The command fails with this exit code, and its error has this text."""

    line: str
    code: int
    text: str


class Warned(NamedTuple):
    """The command names the argument in a warning, and ends with this exit code."""

    line: str
    code: int | None = 0  # None if it depends on the machine


class Meaningful(NamedTuple):
    """The command says nothing about the argument, and its output has this text."""

    line: str
    meaning: str
    text: str = ""
    code: int = 0


REJECTED = (
    Rejected("get ''", 1, "the key is empty"),
    Rejected("put '' 1", 1, "the key is empty"),
    Rejected("del ''", 1, "the key is empty"),
    Rejected("del --prefix ''", 2, "an empty --prefix"),
    Rejected("cas '' 1 2", 1, "the key is empty"),
    Rejected("increment ''", 1, "the key is empty"),
    Rejected("watch ''", 1, "key is empty"),
    Rejected("lease keepalive ''", 1, "the lease is empty"),
    Rejected("lease revoke ''", 1, "the lease is empty"),
    Rejected("lease show ''", 1, "the lease is empty"),
    Rejected("lock '' -- true", 1, "the name is empty"),
    Rejected("elect ''", 1, "the name is empty"),
    Rejected("export out --from saved --changes --take ''", 2, "this key has no conflict"),
    Rejected("auth apply ''", 2, "cannot be read"),
    Rejected("user add '' --no-password", 1, "the user name is empty"),
    Rejected("user add bob --no-password --role ''", 3, "role name not found"),
    Rejected("user delete ''", 1, "the user name is empty"),
    Rejected("user passwd ''", 1, "the user name is empty"),
    Rejected("user get ''", 1, "the user name is empty"),
    Rejected("user grant '' jobs", 1, "the user name is empty"),
    Rejected("user grant ann ''", 1, "the role name is empty"),
    Rejected("user revoke '' jobs", 1, "the user name is empty"),
    Rejected("user revoke ann ''", 1, "the role name is empty"),
    Rejected("role add ''", 1, "the role name is empty"),
    Rejected("role delete ''", 1, "the role name is empty"),
    Rejected("role get ''", 1, "the role name is empty"),
    Rejected("role grant '' read a", 1, "the role name is empty"),
    Rejected("role grant jobs read ''", 1, "key is empty"),
    Rejected("role revoke '' a", 1, "the role name is empty"),
    Rejected("role revoke jobs ''", 1, "key is empty"),
    Rejected("token create '' --for ann", 1, "name is empty"),
    Rejected("token rotate ''", 1, "the token ID is empty"),
    Rejected("certs --user ''", 2, "'' cannot be used"),
    Rejected("member add ''", 1, "an address is empty"),
    Rejected("member promote ''", 1, "the member is empty"),
    Rejected("member remove ''", 1, "the member is empty"),
    Rejected("transfer ''", 1, "no member has the id, address or name ''"),
    Rejected("check --writers ''", 2, "--writers ''"),
    *(
        Rejected(f"rollout {command} {options}", 2, text)
        for command in ("before", "after", "restore --wait --bootstrap")
        for options, text in (
            ("--replicas 1 --members ''", "--members ''"),
            (f"{NODES} --read-replicas 1 --read-members ''", "--read-members ''"),
        )
    ),
    Rejected("snapshot save other --encrypt-to ''", 2, "--encrypt-to takes a public key"),
    Rejected("backup backups --encrypt-to ''", 2, "--encrypt-to takes a public key"),
    Rejected(f"{RESTORE} --self-id ''", 2, "SELF_ID"),
    Rejected(f"{RESTORE} --self-address ''", 2, "an address is empty"),
    Rejected("serve --env-file ''", 2, "cannot be read"),
    Rejected("dev --env-file ''", 2, "cannot be read"),
    Rejected("help ''", 2, "unknown command ''"),
)

WARNED = (
    *(
        Warned(f"{option} '' get a")
        for option in ("--user", "--token-file", "--cluster-uid", "--cacert", "--cert", "--key")
    ),
    *(
        Warned(f"{line} --request-id ''", code)
        for line, code in (
            ("put b 1", 0),
            ("del missing", 3),
            ("cas a 1 1", 0),
            ("increment counter", 0),
            ("txn transaction", 0),
            ("compact --keep 1000", 0),
            ("lease grant 1h", 0),
            ("lease revoke missing", 3),
        )
    ),
    *(
        Warned(f"{line} --etcd-{option} ''")
        for line in ("import keys.env", "export")
        for option in ("cacert", "cert", "key", "user", "password-file")
    ),
    Warned("ls --start a --end ''"),
    Warned("watch --start a --end '' --from-revision 1 --changes 1"),
    Warned("put b ''"),
    Warned("put b 1 --content-type ''"),
    Warned("cas missing 1 ''", 3),
    Warned("lease grant 1h --id ''"),
    Warned("rollback a --from ''", 1),
    Warned("rollback a --from saved --dry-run --chain ''"),
    Warned("export --from ''", 1),
    Warned("export --from saved --chain ''"),
    Warned("login ''", 2),
    Warned("role grant jobs read --start '' --end b"),
    Warned("token revoke '' --all"),
    Warned("certs --host ''"),
    Warned("check --disk '' --seconds 1ms", None),
    Warned("snapshot status ''", 1),
    Warned("snapshot status saved --chain ''"),
    Warned("snapshot restore '' --data-dir restored", 1),
    Warned(f"{RESTORE} --chain ''"),
    Warned("recover --data-dir '' --yes", 1),
    Warned("wal-dump ''", 1),
    # The next commands fail for another reason, before they start nodes or need a pod.
    Warned("rollout restore --replicas 0 --members kv-{}:1 --wait --request ''", 2),
    Warned("dev --dir ''", 2),
    *(
        Warned(f"rollout restore-job {options}", 2)
        for options in (
            "--from '' --claim INVALID",
            "--from saved --chain '' --claim INVALID",
            "--from saved --identity-secret '' --claim INVALID",
            "--from saved --claim '' --identity-secret INVALID",
        )
    ),
    *(
        Warned(f"rollout restore --replicas 0 --members kv-{{}}:1 --bootstrap {options}", 2)
        for options in (
            "--from ''",
            "--wait --from-node ''",
            "--undo-to ''",
            "--wait --chain ''",
            "--wait --identity-dir ''",
        )
    ),
)

MEANINGFUL = (
    Meaningful("get --prefix ''", "all keys", "a = 1"),
    Meaningful("ls '' --keys-only", "all keys", "a\n"),
    Meaningful("ls --prefix '' --keys-only", "all keys", "a\n"),
    Meaningful("ls --start '' --end b --keys-only", "the first key", "a\n"),
    Meaningful("du ''", "all keys", " a\n"),
    Meaningful("watch --prefix '' --from-revision 1 --changes 1", "all keys", "a = 1"),
    Meaningful("watch --start '' --end b --from-revision 1 --changes 1", "the first key", "a = 1"),
    Meaningful("history --prefix ''", "all keys", "+ a\n"),
    Meaningful("export --prefix ''", "all keys", '"key":"a"'),
    Meaningful("import keys.env --prefix ''", "no prefix", "imported 1 key"),
    Meaningful("cas blank '' x", "the empty string", "put blank"),
    Meaningful("elect leader '' --timeout 0.000001s", "the empty string", code=5),
    Meaningful("role grant jobs read --prefix ''", "all keys", "read all keys"),
    Meaningful("role revoke by-prefix --prefix ''", "all keys", "no permissions"),
    Meaningful("role revoke by-start --start '' --end b", "the first key", "no permissions"),
    Meaningful(f"{RESTORE} --other-nodes ''", "a cluster of one node", "restored"),
    Meaningful(
        "rollout restore --replicas 0 --members kv-{}:1 --bootstrap --wait --attempt ''",
        "nothing, like any other value",
        code=2,
    ),
)

CASES = (*REJECTED, *WARNED, *MEANINGFUL)


def by_line(case: Rejected | Warned | Meaningful) -> str:
    return case.line


# --- Every argument has a case ---------------------------------------------------------------

SHARED = {action.dest for action in make_parser()._actions if action.option_strings}


def accepts_empty(parser: ArgumentParser, action: Action) -> bool:
    try:
        parser._get_values(action, [""])
    except ArgumentError:
        return False
    return True


def accepted_arguments() -> Iterator[tuple[str, str]]:
    """Yield the command and the ``dest`` of each argument that its parser accepts empty.

    The options that all commands share are those of the command "".
    """
    for name, parser in {"kvorum": make_parser(), **COMMANDS}.items():
        for action in parser._actions:
            is_own = action.nargs not in (0, PARSER) and action.default is not SUPPRESS
            if is_own and accepts_empty(parser, action):
                yield name.removeprefix("kvorum").strip(), action.dest


def empty_argument(line: str) -> tuple[str, str, str]:
    """Return the command, the ``dest`` and the name of a line's one empty argument."""
    arguments = parse(shlex.split(line), {})
    (empty,) = (given for given in arguments.given_arguments if "" in given.words)
    return "" if empty.dest in SHARED else command_name(arguments), empty.dest, empty.name


def test_each_argument_that_a_parser_accepts_empty_has_a_case() -> None:
    assert {empty_argument(case.line)[:2] for case in CASES} == set(accepted_arguments())


# --- What the commands do --------------------------------------------------------------------


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path_factory.mktemp("empty"))
    try:
        node.start()
        yield node
    finally:
        node.close()


@pytest.fixture(scope="module")
def saved(node: NodeProcess, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Fill the store, and return the path of its backup."""
    file = tmp_path_factory.mktemp("empty") / "saved"
    for line in (
        "put a 1",
        "put blank '' --string",
        "user add ann --no-password",
        *(f"role add {role}" for role in ("jobs", "by-prefix", "by-start")),
        "role grant by-prefix read --prefix ''",
        "role grant by-start read --start '' --end b",
        f"snapshot save {file}",
    ):
        CommandLine(node.url)(*shlex.split(line))
    return file


class Shell:
    """Runs lines in a directory with the files that the cases name."""

    def __init__(self, url: str, capsys: pytest.CaptureFixture[str]) -> None:
        self._url = url
        self._capsys = capsys

    def __call__(self, line: str) -> tuple[int, str, str]:
        """Return the exit code, standard output and standard error."""
        words = shlex.split(line)
        if words[0] in ("serve", "dev", "help"):  # They set up or end their process.
            with CommandLine(self._url).started(*words) as process:
                return ended(process)
        return main(words), *self._capsys.readouterr()


@pytest.fixture
def shell(
    node: NodeProcess,
    saved: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> Iterator[Shell]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KVORUM_ENDPOINT", node.url)
    monkeypatch.setenv("XDG_CONFIG_HOME", os.fspath(tmp_path))
    Path("saved").symlink_to(saved)
    Path("keys.env").write_text("imported=1\n")
    Path("transaction").write_text("get a\n")
    Path("password").write_text("correct horse battery\n")
    with Path("password").open() as stdin:
        monkeypatch.setattr("sys.stdin", stdin)
        yield Shell(node.url, capsys)


@pytest.mark.parametrize("case", REJECTED, ids=by_line)
def test_it_is_rejected(shell: Shell, case: Rejected) -> None:
    code, _, err = shell(case.line)
    assert (code, case.text in err) == (case.code, True), err


@pytest.mark.parametrize("case", WARNED, ids=by_line)
def test_it_causes_a_warning(shell: Shell, case: Warned) -> None:
    code, _, err = shell(case.line)
    _, dest, name = empty_argument(case.line)
    assert ("the value is empty" if dest == "value" else f"warning: {name} is empty, so ") in err
    assert case.code in (code, None), err


@pytest.mark.parametrize("case", MEANINGFUL, ids=by_line)
def test_it_has_a_meaning(shell: Shell, case: Meaningful) -> None:
    code, out, err = shell(case.line)
    assert (code, case.text in out, "empty" in err) == (case.code, True, False), out + err


@pytest.mark.parametrize("line", ["member --user '' list", "member list --user="])
def test_a_shared_option_causes_its_warning_at_every_position(shell: Shell, line: str) -> None:
    assert shell(line)[2].startswith("warning: --user is empty, so ")


def test_an_overridden_option_is_not_reported_as_empty(shell: Shell) -> None:
    assert "empty" not in shell("put b 1 --request-id '' --request-id overriding")[2]
