"""Parsing of the line-based transaction syntax."""

import msgspec
import pytest

from kvorum.cli.keys.txn_syntax import TxnSyntaxError, parse_txn


def parsed(text: str) -> object:
    return msgspec.json.decode(msgspec.json.encode(parse_txn(text)))


def compare(line: str) -> object:
    fields = parsed(f"{line}\nget x")
    assert isinstance(fields, dict)
    (condition,) = fields["compare"]
    return condition


def then(line: str) -> object:
    fields = parsed(line)
    assert isinstance(fields, dict)
    (operation,) = fields["then"]
    return operation


def test_a_complete_transaction() -> None:
    text = """
    # move 30 from a to b
    if account/a = 50
    and version account/b > 0
    then
      put account/a 20
      put --ttl 1m last {"from": "a"}
    else
      get account/a
    """
    assert parsed(text) == {
        "compare": [
            {"key": "account/a", "target": "value", "op": "=", "value": 50},
            {"key": "account/b", "target": "version", "op": ">", "value": 0},
        ],
        "then": [
            {"put": {"key": "account/a", "value": 20}},
            {"put": {"key": "last", "value": {"from": "a"}, "ttlSeconds": 60.0}},
        ],
        "else": [{"get": {"key": "account/a"}}],
    }


@pytest.mark.parametrize(
    ("line", "condition"),
    [
        ("if a exists", {"key": "a", "target": "exists", "op": "=", "value": True}),
        ("if a missing", {"key": "a", "target": "exists", "op": "=", "value": False}),
        ("if a != b c", {"key": "a", "target": "value", "op": "!=", "value": "b c"}),
        ("if a = b and c", {"key": "a", "target": "value", "op": "=", "value": "b and c"}),
        ('if a = "b # c"', {"key": "a", "target": "value", "op": "=", "value": "b # c"}),
        (
            'if a = ["x and y = 1", "#"]',
            {"key": "a", "target": "value", "op": "=", "value": ["x and y = 1", "#"]},
        ),
        ("if a < null", {"key": "a", "target": "value", "op": "<", "value": None}),
        ("if value a = 1", {"key": "a", "target": "value", "op": "=", "value": 1}),
        ("if mod-revision a < 9", {"key": "a", "target": "modRevision", "op": "<", "value": 9}),
        (
            "if create-revision a = 0",
            {"key": "a", "target": "createRevision", "op": "=", "value": 0},
        ),
        ("if lease a = w-1", {"key": "a", "target": "lease", "op": "=", "value": "w-1"}),
        ('if "a b" = 1', {"key": "a b", "target": "value", "op": "=", "value": 1}),
        ('if "a\\u0022" exists', {"key": 'a"', "target": "exists", "op": "=", "value": True}),
    ],
)
def test_conditions(line: str, condition: object) -> None:
    assert compare(line) == condition


@pytest.mark.parametrize(
    ("line", "key"), [("if version = 3", "version"), ("if lease exists", "lease")]
)
def test_a_key_may_be_called_like_a_property(line: str, key: str) -> None:
    condition = compare(line)
    assert isinstance(condition, dict)
    assert condition["key"] == key


@pytest.mark.parametrize(
    ("line", "operation"),
    [
        ("put a hello world", {"put": {"key": "a", "value": "hello world"}}),
        ("put a 2026-01-01 10:00", {"put": {"key": "a", "value": "2026-01-01 10:00"}}),
        ("put a Infinity pool", {"put": {"key": "a", "value": "Infinity pool"}}),
        ("put a C # and more", {"put": {"key": "a", "value": "C # and more"}}),
        ('put a "1"', {"put": {"key": "a", "value": "1"}}),
        ("put --lease w a 1", {"put": {"key": "a", "value": 1, "lease": "w"}}),
        ("put a 1 --lease w", {"put": {"key": "a", "value": 1, "lease": "w"}}),
        ("put a b c --ttl=1m", {"put": {"key": "a", "value": "b c", "ttlSeconds": 60.0}}),
        ('put a "b" --ttl 1m', {"put": {"key": "a", "value": "b", "ttlSeconds": 60.0}}),
        ('put a "b --ttl 1m"', {"put": {"key": "a", "value": "b --ttl 1m"}}),
        (
            'put a ["--ttl 1m"] --lease "w"',
            {"put": {"key": "a", "value": ["--ttl 1m"], "lease": "w"}},
        ),
        ("put a make --ttls 5", {"put": {"key": "a", "value": "make --ttls 5"}}),
        ("delete a", {"delete": {"key": "a"}}),
        ("delete --prefix a/", {"delete": {"prefix": "a/"}}),
        ("delete --all", {"delete": {"all": True}}),
        ("get --prefix a/ --limit 5", {"get": {"prefix": "a/", "limit": 5}}),
        ("get --limit 5 --prefix a/", {"get": {"prefix": "a/", "limit": 5}}),
    ],
)
def test_operations(line: str, operation: object) -> None:
    assert then(line) == operation


def test_numbers_lose_no_digits() -> None:
    encoded = msgspec.json.encode(parse_txn("put a 0.10000000000000000001"))
    assert b"0.10000000000000000001" in encoded


@pytest.mark.parametrize(
    "line",
    [
        "if a != 5 and b = 9",
        'if a = "x" and b = 9',
        "if a = 5 # note",
        "if a = open and b = 9",
        'if a = open and "b c" != 9',
        "if a = open and version b > 0",
        "if a = open and b missing",
        "if a = open # note",
        "put a 1 # note",
        'put a {"b": 1} c',
    ],
)
def test_text_after_a_value_is_rejected(line: str) -> None:
    with pytest.raises(TxnSyntaxError, match="line 1: unexpected text after the value"):
        parse_txn(f"{line}\nget x")


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "the transaction is empty"),
        ("# nothing", "the transaction is empty"),
        ("fly a", "line 1: expected if, then, else, put, delete or get"),
        ("put a", "line 1: the value is missing"),
        ("put", "line 1: the key is missing"),
        ("put --tll 5s a 1", "line 1: unknown option --tll; allowed here: --ttl, --lease"),
        ("put --ttl never a 1", "line 1: 'never' is not a positive duration"),
        ("put a b --ttl never", "line 1: 'never' is not a positive duration"),
        ("put a b --ttl", "line 1: --ttl is missing"),
        ("put a --ttl 5s", "line 1: the value is missing"),
        ("get a b", "line 1: unexpected text at the end of the line"),
        ("get --limit x a", "line 1: expected a non-negative integer"),
        ("delete --limit 3 a", "line 1: unknown option --limit; allowed here"),
        ("get a\nif a exists", "line 2: conditions must come before operations"),
        ("if a\nget a", "line 1: =, !=, < or > is missing"),
        ("if a == 1\nget a", "line 1: expected =, !=, < or >"),
        ("if version a = x\nget a", "line 1: expected a non-negative integer"),
        ("if a exists\nget a\nelse\nget b\nelse\nget c", "line 5: expected if"),
        ("if a exists\nget a\nthen\nget b", "line 3: expected if"),
        ("get a\nelse\nget b", "`else` without an `if`"),
        ('get "a', "line 1:"),
        ("put a [1,]", "line 1: the value starts like JSON"),
        ("put --ttl 1s a 1 --ttl 2s", "line 1: --ttl must be given once"),
        ("get --limit 1 a --limit 2", "line 1: --limit must be given once"),
        ('put a 1 --lease ""', "line 1: --lease must be given once, and must not be empty"),
        ("delete --prefix shop", "line 1: the prefix shop also selects shop-admin/"),
        pytest.param("get a\n" * 2000, "line 1537: it exceeds the limit of 1,536", id="long"),
    ],
)
def test_syntax_errors_name_their_line(text: str, words: str) -> None:
    with pytest.raises(TxnSyntaxError) as caught:
        parse_txn(text)
    assert words in str(caught.value)


@pytest.mark.parametrize(
    "line",
    [
        "if 'job/owner' missing",
        "if version 'a' = 1",
        "if lease a = '7'",
        "if a = 'first'",
        'if a != "first',
        'put a "two words --ttl 5s',
        'put a {"name": "ann}',
        r'put a "ends with \"',
        r'put a "C:\data"',
        "put a 'open",
        "put 'a b' 1",
        "delete --prefix 'jobs/'",
        'get a"',
        "get \u201ca\u201d",
    ],
)
def test_other_quotes_are_rejected(line: str) -> None:
    with pytest.raises(TxnSyntaxError, match=r"line 2: .* has quotes, but is not a JSON string"):
        parse_txn(f"# a comment's quote\n{line}")


@pytest.mark.parametrize(
    "line",
    [
        'if "job/owner" missing',
        """put "'a'" "'b'" """,
        r'put a "5\" nails"',
        "put o'brien it's the users'",
        'put a say "hello" twice',
        'put a {"size": "5\\\\"}',
    ],
)
def test_json_strings_and_apostrophes_are_accepted(line: str) -> None:
    assert parse_txn(line)
