"""Every writing command awaits the mirrors of exactly the keys that it wrote."""

import json
from collections.abc import Collection

import pytest

from kvorum.cli.changes import importing, rollback
from kvorum.cli.keys import commands, deleting, txn
from tests.support.cli.command_line import CommandLine


@pytest.mark.parametrize(
    ("line", "stdin", "written"),
    [
        ("put @a 3", "", "@a"),
        ("cas @a 2 3", "", "@a"),
        ("increment @a", "", "@a"),
        ("del @a @missing", "", "@a"),
        ("del --prefix @", "", "@"),
        ("txn", "if @a = 0\nput @b 1\nelse\nput @c 1\nget @a\ndelete --prefix @d/", "@c @d/"),
        ("txn", '{"then": [{"delete": {"key": "@a"}}, {"delete": {"prefix": "@d/"}}]}', "@a @d/"),
        ("import - --format env --prefix @", "b=1", "@b"),
        ("import - --format env --prefix @ --replace", "b=1", "@a @b"),
        ("import - --format env --prefix @ --replace --dry-run", "b=1", ""),
        ("rollback --prefix @ --to FIRST", "", "@a"),
        ("rollback --prefix @ --to FIRST --dry-run", "", ""),
    ],
)
def test_the_mirrors_of_the_written_keys_are_awaited(
    kvorum: CommandLine, own: str, line: str, stdin: str, written: str
) -> None:
    first = kvorum("put", f"{own}a", "1", "-o", "raw").out.strip()
    kvorum("put", f"{own}a", "2")
    asked: list[str] = []

    def show(*_: object, keys: Collection[str] = (), prefix: str | None = None, **__: int) -> None:
        asked.extend(keys if prefix is None else [*keys, prefix])

    with pytest.MonkeyPatch.context() as patch:
        for module in (commands, deleting, importing, rollback, txn):
            patch.setattr(module, "await_rollout", show)
        words = line.replace("@", own).replace("FIRST", first).split()
        kvorum(*words, redirected=stdin.replace("@", own).encode(), code=None)
    assert asked == written.replace("@", own).split()


@pytest.mark.parametrize("form", ["big/{}", "big/{}/name"])
def test_a_large_import_asks_only_about_its_own_folders(
    kvorum: CommandLine, own: str, form: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked = []
    monkeypatch.setattr("kvorum.bulk.key_changes.NAMED_KEYS_MAX", 3)
    monkeypatch.setattr(importing, "await_rollout", lambda *_, **write: asked.append(write))
    names = [own + form.format(number) for number in range(20)] + [f"{own}big/last/rate"]
    kvorum("import", "-", "--format", "json", stdin=json.dumps(dict.fromkeys(names, 1)).encode())
    (write,) = asked
    if form == "big/{}":
        assert (write["keys"], write["prefix"]) == ([*names[:3], names[-1]], None)
    else:
        assert (write["keys"], write["prefix"]) == (names[:6], f"{own}big/")
