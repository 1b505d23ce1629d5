"""Arguments and help of the commands for keys."""

from argparse import ArgumentTypeError

from kvorum.cli.declarations import (
    Inherited,
    duration,
    flag,
    may_be_empty,
    number,
    optional,
    path,
    prefix_to_read,
    repeated,
    required,
)
from kvorum.cli.parsers.common import ClientArguments, Commands
from kvorum.util.text import check_message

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

If a running application validates the key, it is asked first, and an invalid value is not stored.
The command then waits until the change is in force, and names the instances that lack it.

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
before the transaction's writes. A branch lists at most 10,000 keys and about 8 MiB, and the gets
without --limit get equal shares of those keys. If that cuts a listing, the branch has still run,
and the exit code is 8.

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

Unlike automatic compaction, this also deletes the history that each folder keeps for `revert`.
Prefixes that retain their history (`kvorum retention list`) keep their past values. To erase those
of a key, use `kvorum retention forget`.

examples:
  kvorum compact 1200
  kvorum compact --keep 1000        # keep the current revision and the 1000 before it
"""


def _message(text: str) -> str:
    try:
        return check_message(text)
    except ValueError as error:
        raise ArgumentTypeError(str(error)) from error


def _types(text: str) -> tuple[str, ...]:
    types = tuple(part.strip() for part in text.split(","))
    if not set(types) <= {"put", "delete"}:
        raise ArgumentTypeError(f"expected put, delete or put,delete, not {text!r}")
    return types


REVISION = number("revision")
COUNT = number("number")
MESSAGE = optional(
    "-m --message TEXT",
    "describe this change in the history, in up to 256 bytes",
    type=_message,
    default="",
)
KEEP_REJECTED = flag(
    "--keep-rejected",
    "store the change without asking the running applications, and succeed even if they reject it",
)
REQUEST_ID = optional(
    "--request-id ID",
    "idempotency key: a write that is retried with the same ID is applied only once",
    default="",
)
END = optional("--end KEY", "end of the range (exclusive)")
PREFIX_HELP = "select all keys that start with PREFIX"
START_HELP = "first key of the range"
_LISTED_HELP = "key prefix (default: all keys that you may read)"
_IF_REVISION_HELP = "write only if the key was last modified at revision N (modRevision)"
_AT_REVISION = optional("--revision N", "read at revision N", type=REVISION)
_STALE = flag(
    "--stale",
    "read the node's local state: faster and works without a leader, but may be out of date",
)
_ALLOW_EMPTY = flag("--allow-empty", "accept an empty value, and a blank file or standard input")

COMMANDS = Commands()


class TextArguments(ClientArguments):
    """The options that control how a value argument is parsed."""

    string = flag(
        "--string", "treat the value as a string, even if it is valid JSON", one_of="form"
    )
    json = flag("--json", "reject a value that is not valid JSON", one_of="form")


class WriteArguments(ClientArguments):
    """The options of a command that writes keys in one request."""

    message = MESSAGE
    keep_rejected = KEEP_REJECTED
    request_id = REQUEST_ID


@COMMANDS.add("get", "print the value of a key", GET, ".keys.commands:run_get")
class GetArguments(ClientArguments):
    key = optional("KEY")
    prefix = optional(
        "--prefix PREFIX",
        "print all keys that start with PREFIX, with their values",
        type=prefix_to_read,
    )
    revision = _AT_REVISION
    stale = _STALE


@COMMANDS.add("ls", "list keys", LS, ".keys.commands:run_ls")
class ListArguments(ClientArguments):
    prefix = optional("PREFIX", _LISTED_HELP, type=prefix_to_read)
    same_prefix = optional("--prefix PREFIX", "same as the PREFIX argument", type=prefix_to_read)
    start = optional("--start KEY", START_HELP, type=may_be_empty)
    end = END
    limit = optional("--limit N", "list at most N keys", type=COUNT)
    reverse = flag("--reverse", "list in reverse order")
    keys_only = flag("--keys-only", "print only the keys, one per line", one_of="form")
    count = flag("--count", "print only the number of keys", one_of="form")
    folders = flag("--folders", "print only the next level of names, up to a slash", one_of="form")
    revision = _AT_REVISION
    stale = _STALE


@COMMANDS.add("du", "show storage use by folder", DU, ".keys.du:run_du")
class DuArguments(ClientArguments):
    prefix = optional("PREFIX", _LISTED_HELP, type=prefix_to_read, default="")
    limit = optional(
        "--limit N", "show the N largest (default: 20)", type=number("limit", high=1000), default=20
    )
    stale = _STALE


@COMMANDS.add("watch", "print changes as they happen", WATCH, ".keys.commands:run_watch")
class WatchArguments(ClientArguments):
    key = optional("KEY")
    prefix = optional("--prefix PREFIX", PREFIX_HELP, type=prefix_to_read)
    start = optional("--start KEY", START_HELP, type=may_be_empty)
    end = END
    from_revision = optional(
        "--from-revision N", "start at revision N (default: the next change)", type=REVISION
    )
    previous = flag("--previous", "also print the previous value")
    types = optional("--types put|delete", "print only changes of this type", type=_types)
    changes = optional("--changes N", "exit after N changes", type=COUNT)


@COMMANDS.add("put", "set a key", PUT, ".keys.commands:run_put")
class PutArguments(TextArguments, WriteArguments):
    key = required("KEY")
    value = optional("VALUE", "the value, or `-` for standard input", type=may_be_empty)
    file = optional("--file FILE", "read the value from a file", type=path)
    _text = Inherited(TextArguments)
    raw = flag("--raw", "store VALUE as bytes", one_of="form")
    allow_empty = _ALLOW_EMPTY
    content_type = optional(
        "--content-type TYPE", "content type of a bytes value (default: application/octet-stream)"
    )
    ttl = duration("--ttl TIME", "delete the key after this time, such as 30s or 5m", one_of="life")
    lease = optional("--lease ID", "attach the key to this lease", one_of="life")
    if_revision = optional("--if-revision N", _IF_REVISION_HELP, type=REVISION, one_of="condition")
    if_absent = flag("--if-absent", "write only if the key does not exist", one_of="condition")
    previous = flag("--previous", "also print the previous value")


@COMMANDS.add("del", "delete keys", DELETE, ".keys.deleting:run_del")
class DeleteArguments(WriteArguments):
    keys = repeated("KEY")
    prefix = optional("--prefix PREFIX", PREFIX_HELP)
    start = optional("--start KEY", START_HELP)
    end = END
    all = flag("--all", "delete all keys")
    if_revision = optional("--if-revision N", _IF_REVISION_HELP, type=REVISION)
    previous = flag("--previous", "also print the previous values")
    dry_run = flag("--dry-run", "only list the keys that would be deleted")


@COMMANDS.add("cas", "set a key if it has the expected value", CAS, ".keys.commands:run_cas")
class CasArguments(TextArguments, WriteArguments):
    key = required("KEY")
    expected = required("EXPECTED", "the value that the key must have", type=may_be_empty)
    value = optional("NEW", "the value to set", type=may_be_empty)
    file = optional("--file FILE", "read NEW from a text file", type=path)
    _text = Inherited(TextArguments)
    allow_empty = _ALLOW_EMPTY


@COMMANDS.add("increment", "add to a counter", INCREMENT, ".keys.commands:run_increment")
class IncrementArguments(WriteArguments):
    key = required("KEY")
    by = optional("--by N", "the integer to add (default: 1)", type=int, default=1)
    ttl = duration("--ttl TIME", "delete the key after this time, unless it has a TTL or lease")


@COMMANDS.add("txn", "run several operations atomically", TXN, ".keys.txn:run_txn")
class TxnArguments(WriteArguments):
    file = optional("FILE", "file with the transaction (default or `-`: standard input)", type=path)


@COMMANDS.add("compact", "delete old revisions", COMPACT, ".keys.commands:run_compact")
class CompactArguments(ClientArguments):
    revision = optional("REVISION", "oldest revision to keep", type=REVISION, exactly_one_of="end")
    keep = optional(
        "--keep N",
        "keep the current revision and the N before it",
        type=COUNT,
        exactly_one_of="end",
    )
    request_id = REQUEST_ID
