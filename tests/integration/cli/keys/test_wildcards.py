"""A ``*`` in a prefix is an ordinary character. Commands warn if it looks like a mistake."""

import pytest

from tests.support.cli.command_line import CommandLine, pasted

WARNING = "* is not a wildcard"


@pytest.mark.parametrize(
    ("command", "stdin", "code"),
    [
        ("get --prefix @", "", 0),
        ("get --prefix @ -o table", "", 0),
        ("get @", "", 3),
        ("ls @", "", 0),
        ("ls @ --count", "", 0),
        ("ls @ --folders", "", 0),
        ("du @", "", 0),
        ("del --prefix @", "", 0),
        ("del @", "", 3),
        ("history --prefix @", "", 0),
        ("history @", "", 0),
        ("rollback --prefix @ --to REVISION", "", 3),
        ("export --prefix @", "", 0),
        ("import - --only @", '{"key": "@", "value": 1}', 0),
        ("txn", "get --prefix @", 0),
        ("txn", "delete --prefix @", 0),
    ],
)
def test_a_wildcard_gets_a_warning_only_if_it_matches_nothing(
    kvorum: CommandLine, own: str, command: str, stdin: str, code: int
) -> None:
    def run(key: str, code: int) -> str:
        revision = kvorum("put", key, "1", "-o", "raw").out.strip()
        words = command.replace("@", f"{own}*").replace("REVISION", revision).split()
        text = stdin.replace('"@"', f'"{key}"').replace("@", f"{own}*")
        done = kvorum(*words, stdin=text.encode(), code=code)
        return done.out + done.err

    assert WARNING in run(f"{own}a", code)
    assert WARNING not in run(f"{own}*", 0)


def test_a_watch_of_a_pattern_gets_a_warning(kvorum: CommandLine, own: str) -> None:
    revision = kvorum("put", f"{own}*", "1", "-o", "raw").out.strip()
    watch = ("watch", "--prefix", f"{own}*", "--from-revision", revision, "--changes", "1")
    assert kvorum(*watch).err == ""
    kvorum("del", f"{own}*")
    assert WARNING in kvorum(*watch).err


def test_a_granted_or_prepended_pattern_gets_a_warning(kvorum: CommandLine, own: str) -> None:
    role = own.removesuffix("/")
    kvorum("role", "add", role)
    assert WARNING in kvorum("role", "revoke", role, "--prefix", "shop/*", code=4).err
    assert WARNING in kvorum("role", "grant", role, "read", "--prefix", "shop/*").err
    assert "use --prefix shop/\n" in kvorum("role", "grant", role, "read", "shop/*").err
    assert kvorum("role", "revoke", role, "--prefix", "shop/*").err == ""
    kvorum("role", "delete", role)
    assert WARNING in kvorum("retention", "remove", f"{own}*", code=1).err
    line = b'{"key": "a", "value": 1}'
    assert WARNING in kvorum("import", "-", "--prefix", f"{own}*/", stdin=line).err


@pytest.mark.parametrize("start", ["-old", "it's a"])
@pytest.mark.parametrize("end", ["", "*"])
def test_the_advised_prefix_selects_the_keys(
    kvorum: CommandLine, own: str, start: str, end: str
) -> None:
    key = f"{start}{own}a"
    kvorum("put", "--", key, "1")
    advice = kvorum("get", "--", f"{start}{own}{end}", code=3).err.rpartition(", use ")[2]
    assert kvorum(*pasted(f"kvorum get {advice}")).lines == [f"{key} = 1"]
    kvorum("del", "--", key)
