"""`kvorum txn` against a real node, in both forms."""

import json
from pathlib import Path

import pytest

from tests.support.cli.command_line import CommandLine


def transfer(own: str) -> str:
    return f"""
    if {own}a = 50
    put {own}a 20
    put {own}b 30
    delete {own}none
    get --prefix {own}
    else
    get {own}a
    """


def test_line_by_line(kvorum: CommandLine, own: str, tmp_path: Path) -> None:
    file = tmp_path / "transfer.txt"
    file.write_text(transfer(own))
    kvorum("put", own + "a", "50")
    done = kvorum("txn", str(file)).lines
    assert done[0].startswith("the conditions hold; revision ")
    assert done[1:] == ["deleted 0", f"{own}a = 50"]
    again = kvorum("txn", str(file), code=4).lines
    assert again[0].startswith("the conditions do not hold; revision ")
    assert again[1:] == [f"{own}a = 20"]


def test_as_json(kvorum: CommandLine, own: str) -> None:
    kvorum("put", own + "a", "50")
    done = kvorum("txn", "-", "-o", "json", stdin=transfer(own).encode()).json
    assert done["succeeded"] is True
    put, _, deleted, got = done["results"]
    assert (put, deleted) == ({"put": {}}, {"delete": {"deleted": 0}})
    assert [item["value"] for item in got["get"]["items"]] == [50]
    assert kvorum("get", own + "a", "-o", "json").json["modRevision"] == done["revision"]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_as_windows_saves_it(kvorum: CommandLine, own: str, tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "put.txt"
    file.write_bytes(f"put {own}a é\u2028\x85.\r\nput {own}b 1\r\n".encode(encoding))
    kvorum("txn", str(file))
    kvorum("txn", stdin=file.read_bytes())
    assert kvorum("get", own + "a").out == "é\u2028\x85.\n"
    kvorum("put", own + "c", "--json", "--file", str(file), code=2)
    file.write_bytes('{"a": "é"}\r\n'.encode(encoding))
    kvorum("put", own + "c", "--json", "--file", str(file))
    assert kvorum("get", own + "c").json == {"a": "é"}
    kvorum("put", own + "c", "--file", str(file))
    assert kvorum("get", own + "c", "-o", "raw").raw == file.read_bytes(), "bytes stay bytes"


def test_in_the_form_of_the_route(kvorum: CommandLine, own: str) -> None:
    txn = {
        "compare": [{"key": own, "target": "exists", "op": "=", "value": False}],
        "then": [{"put": {"key": own, "value": {"a": [1]}, "ttlSeconds": 60}}],
        "else": [{"delete": {"key": own}}],
    }
    text = json.dumps(txn).encode()
    kvorum("txn", stdin=text)
    assert kvorum("get", own, "-o", "json").json["lease"].startswith("ttl-")
    assert kvorum("txn", "-o", "raw", stdin=text, code=4).out == "deleted 1\n"
    kvorum("get", own, code=3)


def test_a_replay_after_compaction_has_no_results(kvorum: CommandLine, own: str) -> None:
    kvorum("put", own + "a", "1")
    once = ("txn", "--request-id", own.rstrip("/"), "-o", "json")
    text = f"get {own}a\nput {own}b 1\n".encode()
    first = kvorum(*once, stdin=text).json
    first |= {"replayed": True}
    assert kvorum(*once, stdin=text).json == first
    kvorum("put", own + "a", "2")
    kvorum("compact", "--keep", "1")
    again = kvorum(*once, stdin=text, code=8)
    assert again.json == first | {"results": []}
    assert "its results were compacted" in again.err


@pytest.mark.parametrize(
    ("text", "code", "words"),
    [
        ("", 2, "the transaction is empty"),
        ("put a", 2, "invalid transaction: line 1: the value is missing"),
        ("{", 2, "invalid transaction"),
        ('{"than": []}', 2, "invalid transaction"),
        ('{"then": [{"fly": {}}]}', 2, "one of put, delete or get, not fly"),
        ('{"then": [{}]}', 2, "one of put, delete or get, not nothing"),
        ('{"then": [{"put": {"kee": 1}}]}', 1, "kee"),
        ("put a 1\nput a 2", 1, "a"),
        ("\xff", 2, "is not UTF-8"),
    ],
)
def test_invalid_input_is_reported(kvorum: CommandLine, text: str, code: int, words: str) -> None:
    ran = kvorum("txn", stdin=text.encode("latin-1"), code=code)
    assert ran.err.startswith("kvorum: ")
    assert words in ran.err


def test_a_file_that_is_not_there(kvorum: CommandLine) -> None:
    assert kvorum("txn", "/nowhere", code=1).err == (
        "kvorum: /nowhere cannot be read: No such file or directory\n"
    )


def test_a_listing_is_cut_only_by_a_given_limit(kvorum: CommandLine, own: str) -> None:
    keys = "".join(f"put {own}{number:03} 1\n" for number in range(100))
    kvorum("txn", stdin=keys.encode())
    listing = f"get --prefix {own}"
    assert len(kvorum("txn", "-o", "raw", stdin=listing.encode()).lines) == 100
    kvorum("put", f"{own}100", "1")
    for text in (listing, json.dumps({"then": [{"get": {"prefix": own}}]})):
        assert len(kvorum("txn", "-o", "raw", stdin=text.encode()).lines) == 101
    for limit, count in ((100, 100), (1000, 101)):
        text = f"{listing} --limit {limit}"
        assert len(kvorum("txn", "-o", "raw", stdin=text.encode()).lines) == count


@pytest.mark.parametrize("branch", ["then", "else"])
def test_listings_share_what_their_branch_may_list(
    kvorum: CommandLine, own: str, branch: str
) -> None:
    kvorum("txn", stdin="".join(f"put {own}a/{number} 1\n" for number in range(3)).encode())

    def text(other_limit: int) -> bytes:
        condition = f"if {own}a/0 {'exists' if branch == 'then' else 'missing'}\n{branch}\n"
        others = f"get {own}none\nget --prefix {own}none/ --limit {other_limit}\n"
        listings = f"get --prefix {own}a/\n" * 2
        return f"{condition}{others}{listings}put {own}limit {other_limit}".encode()

    whole = kvorum("txn", "-o", "raw", stdin=text(9993), code=0 if branch == "then" else 4)
    assert len(whole.lines) == 6
    cut = kvorum("txn", "-o", "raw", stdin=text(9994), code=8)
    assert len(cut.lines) == 4
    assert "equal shares" in cut.err
    assert f"`{branch}` branch has run" in cut.err
    assert kvorum("get", f"{own}limit").lines == ["9994"]


def test_a_listing_that_its_size_cuts_before_its_limit_fails(kvorum: CommandLine, own: str) -> None:
    for number in range(10):
        kvorum("put", f"{own}{number}", "x" * (1 << 20))
    cut = kvorum("txn", "-o", "raw", stdin=f"get --prefix {own} --limit 50".encode(), code=8)
    assert "has not listed all of its keys" in cut.err
    kvorum("del", "--prefix", own)
