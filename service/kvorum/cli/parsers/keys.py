"""Arguments and help of the commands for keys."""

from argparse import ArgumentTypeError
from collections.abc import Callable
from pathlib import Path

from kvorum.cli.parsers.common import (
    Arguments,
    Commands,
    Declarations,
    add_request_id,
    may_be_empty,
    number,
)
from kvorum.util.messages import check_message

GET = """\
Print the value of a key. Strings are printed without quotes, other values as JSON. -o raw prints
the stored bytes exactly; -o json and -o table include the revisions.

examples:
  kvorum get config/name
  kvorum get config/name --revision 120     # the value at revision 120
  kvorum get logo -o raw > logo.png
  kvorum get config/name -o json | jq .modRevision
  kvorum get --prefix config/               # `kvorum ls` also shows the revisions
"""

PUT = """\
Set a key. VALUE is stored as JSON if it is valid JSON, and as a string otherwise. Values from
standard input (`-`) or --file are stored as raw bytes. If the key holds plain text, as etcd clients
write it, a string stays plain text. A VALUE that starts like JSON but is invalid needs --string.

examples:
  kvorum put greeting hello
  kvorum put config/limits '{"rate": 100}'
  kvorum put zip 01234 --string             # always a string
  kvorum put logo --file logo.png --content-type image/png
  kvorum put session/7 active --ttl 30s     # expires after 30 s
  kvorum put leader me --if-absent          # exit code 4 if the key exists
"""

DELETE = """\
Delete keys. Each KEY is deleted in its own revision. A range is deleted in one revision per
10,000 keys. The command then prints the `kvorum revert` that brings the keys back, except for
those whose lease has ended. PREFIX must end in a separator, such as /.

examples:
  kvorum del greeting
  kvorum del a b c
  kvorum del greeting --if-revision 17      # only if last modified at revision 17
  kvorum del --prefix tmp/ --dry-run        # only list the keys
  kvorum del --prefix tmp/
  kvorum del --start a --end b              # from a up to, but not including, b
  kvorum del --all                          # everything in the store
"""

CAS = """\
Compare and set: set KEY to NEW if its current value is EXPECTED. Both values are parsed like the
VALUE of `kvorum put`, and so is the text in --file.

examples:
  kvorum cas state '"open"' '"closed"'
  kvorum cas counter 7 8 || echo 'the counter has changed'
  kvorum cas limits "$(cat old.json)" --file new.json
"""

INCREMENT = """\
Atomically add to the integer value of KEY, and print the new value. A missing key counts as 0.
Concurrent increments do not conflict. If the value is not an integer, the exit code is 4.

examples:
  kvorum increment visits
  kvorum increment stock/nuts --by -5
  kvorum increment requests/ann --ttl 1m
"""
DU = """\
Show the largest folders and keys directly below a prefix. SIZE is their cost toward the storage
quota, and HISTORY is the memory that their past changes use. Rows are sorted by the sum of both.

examples:
  kvorum du
  kvorum du config/ --limit 5
  kvorum du -o json | jq -r '.items[0].name'
"""

LS = """\
List keys with their values and revisions. The whole listing is read at one revision. On a
terminal, long lines are truncated. -o json prints one JSON object per line.

examples:
  kvorum ls
  kvorum ls config/
  kvorum ls config/ --keys-only
  kvorum ls config/ --folders               # one level: config/name, config/web/
  kvorum ls users/ --count
  kvorum ls users/ --reverse --limit 10
  kvorum ls --start a --end c --revision 120
  kvorum ls config/ -o json | jq -r .key
"""

TXN = """\
Run several operations atomically, in one revision. The transaction is read from FILE or standard
input, either as the JSON body of `POST /txn` or with one statement per line:

  if KEY exists | if KEY missing | if KEY = VALUE | if KEY != VALUE (also <, >)
  if version KEY = 3    also create-revision, mod-revision, lease, with =, !=, <, >
  then                  (optional)
    put KEY VALUE       also: put KEY VALUE --ttl 30s, put KEY VALUE --lease ID
    put KEY --file FILE stores the file's bytes
    delete KEY          also: delete --prefix KEY, delete --all
    get KEY             also: get --prefix KEY --limit 10
  else
    get KEY

If a condition is false, the `else` branch runs and the exit code is 4. `get` reads the state
before the transaction's writes.

VALUE is the rest of the line, as JSON or plain text. Use a JSON string for a key that contains
spaces, and for values such as "5 apples" or "a # b". Other quotes around a key or a value are
rejected. Put each comment (`# ...`) and each further condition (`and KEY = VALUE`) on its own line.

examples:
  printf 'if account/a = 50\\nput account/a 20\\nput account/b 30\\n' | kvorum txn
  kvorum txn transfer.txt
  kvorum txn transfer.json -o json
"""

WATCH = """\
Print changes in order, without gaps or duplicates, until Ctrl-C. The watch reconnects
automatically, to another node if necessary. -o json prints one JSON object per line.

examples:
  kvorum watch config/name
  kvorum watch --prefix config/
  kvorum watch --prefix config/ --from-revision 120    # start at revision 120
  kvorum watch --prefix jobs/ --types put -o json | while read -r job; do ...; done
  kvorum watch ready --changes 1                       # wait for one change
"""

COMPACT = """\
Delete the history before REVISION. Reads at earlier revisions then fail, as do watches that start
at or before REVISION. Current data is not affected. Nodes also compact automatically, by the
number, age and size of revisions.

Prefixes that retain their history (`kvorum retention list`) keep their past values. To erase those
of a key, use `kvorum retention forget`.

examples:
  kvorum compact 1200
  kvorum compact --keep 1000        # keep the current revision and the 1000 before it
"""


REVISION = number("revision")
COUNT = number("number")


def _add_get(commands: Commands) -> None:
    get = commands.client("get", "print the value of a key", GET, ".keys.commands:run_get")
    get.add("[KEY]")
    get.add(
        "--prefix PREFIX",
        "print all keys that start with PREFIX, with their values",
        type=may_be_empty,
    )
    _add_reading(get)


def _add_ls(commands: Commands) -> None:
    listing = commands.client("ls", "list keys", LS, ".keys.commands:run_ls")
    listing.add("[PREFIX]", "key prefix (default: all keys that you may read)", type=may_be_empty)
    listing.add(
        "--prefix PREFIX", "same as the PREFIX argument", dest="same_prefix", type=may_be_empty
    )
    listing.add("--start KEY", "first key of the range", type=may_be_empty)
    listing.add("--end KEY", "end of the range (exclusive)")
    listing.add("--limit N", "list at most N keys", type=COUNT)
    listing.flag("--reverse", "list in reverse order")
    form = listing.one_of()
    form.flag("--keys-only", "print only the keys, one per line")
    form.flag("--count", "print only the number of keys")
    form.flag("--folders", "print only the next level of names, up to a slash")
    _add_reading(listing)


def _add_du(commands: Commands) -> None:
    du = commands.client("du", "show storage use by folder", DU, ".keys.du:run_du")
    du.add(
        "[PREFIX]",
        "key prefix (default: all keys that you may read)",
        type=may_be_empty,
        default="",
    )
    rows = number("limit", high=1000)
    du.add("--limit N", "show the N largest (default: 20)", type=rows, default=20)
    _add_stale(du)


def _add_watch(commands: Commands) -> None:
    watch = commands.client(
        "watch", "print changes as they happen", WATCH, ".keys.commands:run_watch"
    )
    watch.add("[KEY]")
    _add_range(watch, may_be_empty)
    watch.add("--from-revision N", "start at revision N (default: the next change)", type=REVISION)
    watch.flag("--previous", "also print the previous value")
    watch.add("--types put|delete", "print only changes of this type", type=_types)
    watch.add("--changes N", "exit after N changes", type=COUNT)


def add_message(parser: Arguments) -> None:
    summary = "describe this change in the history, in up to 256 bytes"
    parser.add("-m --message TEXT", summary, type=_message, default="")


def _message(text: str) -> str:
    try:
        return check_message(text)
    except ValueError as error:
        raise ArgumentTypeError(str(error)) from error


def _add_put(commands: Commands) -> None:
    put = commands.client("put", "set a key", PUT, ".keys.commands:run_put")
    put.add("KEY")
    put.add("[VALUE]", "the value, or `-` for standard input", type=may_be_empty)
    put.add("--file FILE", "read the value from a file", type=Path)
    add_text_options(put).flag("--raw", "store VALUE as bytes")
    _add_allow_empty(put)
    put.add(
        "--content-type TYPE", "content type of a bytes value (default: application/octet-stream)"
    )
    life = put.one_of()
    life.duration("--ttl TIME", "delete the key after this time, such as 30s or 5m")
    life.add("--lease ID", "attach the key to this lease")
    only = put.one_of()
    _add_if_revision(only)
    only.flag("--if-absent", "write only if the key does not exist")
    put.flag("--previous", "also print the previous value")
    add_message(put)
    add_request_id(put)


def _add_del(commands: Commands) -> None:
    delete = commands.client("del", "delete keys", DELETE, ".keys.deleting:run_del")
    delete.add("KEY", dest="keys", nargs="*")
    _add_range(delete, str)
    delete.flag("--all", "delete all keys")
    _add_if_revision(delete)
    delete.flag("--previous", "also print the previous values")
    delete.flag("--dry-run", "only list the keys that would be deleted")
    add_message(delete)
    add_request_id(delete)


def _add_cas(commands: Commands) -> None:
    cas = commands.client(
        "cas", "set a key if it has the expected value", CAS, ".keys.commands:run_cas"
    )
    cas.add("KEY")
    cas.add("EXPECTED", "the value that the key must have", type=may_be_empty)
    cas.add("[NEW]", "the value to set", dest="value", type=may_be_empty)
    cas.add("--file FILE", "read NEW from a text file", type=Path)
    add_text_options(cas)
    _add_allow_empty(cas)
    add_message(cas)
    add_request_id(cas)


def _add_increment(commands: Commands) -> None:
    increment = commands.client(
        "increment", "add to a counter", INCREMENT, ".keys.commands:run_increment"
    )
    increment.add("KEY")
    increment.add("--by N", "the integer to add (default: 1)", type=int, default=1)
    increment.duration("--ttl TIME", "delete the key after this time, unless it has a TTL or lease")
    add_message(increment)
    add_request_id(increment)


def _add_txn(commands: Commands) -> None:
    txn = commands.client("txn", "run several operations atomically", TXN, ".keys.txn:run_txn")
    txn.add("[FILE]", "file with the transaction (default or `-`: standard input)", type=Path)
    add_message(txn)
    add_request_id(txn)


def _add_compact(commands: Commands) -> None:
    compact = commands.client(
        "compact", "delete old revisions", COMPACT, ".keys.commands:run_compact"
    )
    until = compact.one_of(required=True)
    until.add("[REVISION]", "oldest revision to keep", type=REVISION)
    until.add("--keep N", "keep the current revision and the N before it", type=COUNT)
    add_request_id(compact)


DECLARATIONS: Declarations = {
    "get": _add_get,
    "ls": _add_ls,
    "du": _add_du,
    "watch": _add_watch,
    "put": _add_put,
    "del": _add_del,
    "cas": _add_cas,
    "increment": _add_increment,
    "txn": _add_txn,
    "compact": _add_compact,
}
"""The function that declares each command."""


def add_text_options(parser: Arguments) -> Arguments:
    """Add --string and --json, which control how a value argument is parsed."""
    form = parser.one_of()
    form.flag("--string", "treat the value as a string, even if it is valid JSON")
    form.flag("--json", "reject a value that is not valid JSON")
    return form


def add_values(parser: Arguments) -> None:
    """Add --values to a command that prints a change set."""
    parser.flag("--values", "show the values of changed keys, also in JSON or without a terminal")


def _add_allow_empty(parser: Arguments) -> None:
    parser.flag("--allow-empty", "accept an empty value, and a blank file or standard input")


def _add_if_revision(parser: Arguments) -> None:
    summary = "write only if the key was last modified at revision N (modRevision)"
    parser.add("--if-revision N", summary, type=REVISION)


def _add_range(parser: Arguments, start: Callable[[str], str]) -> None:
    parser.add("--prefix PREFIX", "select all keys that start with PREFIX", type=start)
    parser.add("--start KEY", "first key of the range", type=start)
    parser.add("--end KEY", "end of the range (exclusive)")


def _add_reading(parser: Arguments) -> None:
    parser.add("--revision N", "read at revision N", type=REVISION)
    _add_stale(parser)


def _add_stale(parser: Arguments) -> None:
    parser.flag(
        "--stale",
        "read the node's local state: faster and works without a leader, but may be out of date",
    )


def _types(text: str) -> tuple[str, ...]:
    types = tuple(part.strip() for part in text.split(","))
    if not set(types) <= {"put", "delete"}:
        raise ArgumentTypeError(f"expected put, delete or put,delete, not {text!r}")
    return types
