"""The arguments of `kvorum get`, `put`, `del`, `cas`, `ls`, `txn`, `watch`, `compact`."""

from argparse import ArgumentParser, ArgumentTypeError, _ActionsContainer, _MutuallyExclusiveGroup
from collections.abc import Callable
from typing import NamedTuple

from kvorum.addresses import split_address
from kvorum.cli.parsers.common import (
    Commands,
    add_asking_command,
    add_command,
    add_group,
    add_request_id,
    duration_s,
    filled,
    named_path,
    number,
)

# --- parsers

GET = """\
Print the value of a key: text as it is, any other value as JSON. -o raw prints exactly the
stored bytes; -o json and -o table also show the revisions.

examples:
  kvorum get config/name
  kvorum get config/name --revision 120     # as it was after revision 120
  kvorum get logo -o raw > logo.png
  kvorum get config/name -o json | jq .modRevision
  kvorum get --prefix config/               # `kvorum ls` also shows the revisions
"""

PUT = """\
Set a key. VALUE is JSON if it can be parsed as JSON, otherwise text: 5, true, {"a": 1}, hello.
`-` (standard input) and --file store bytes, exactly as they are.

examples:
  kvorum put greeting hello
  kvorum put config/limits '{"rate": 100}'
  kvorum put zip 01234 --string             # always text
  kvorum put logo --file logo.png --content-type image/png
  kvorum put session/7 active --ttl 30s     # deleted after 30 s, unless it is put again
  kvorum put leader me --if-absent          # exit code 4 if the key exists
"""

DELETE = """\
Delete keys: each KEY in a revision of its own, a range in one (above 10,000 keys in several).

examples:
  kvorum del greeting
  kvorum del a b c
  kvorum del greeting --if-revision 17      # only if it was not changed since
  kvorum del --prefix tmp/
  kvorum del --start a --end b              # from a up to b, without b
  kvorum del --all                          # everything in the store
"""

CAS = """\
Compare and set: give KEY the value NEW if its value is EXPECTED. Both are read as by `put`.

examples:
  kvorum cas state '"open"' '"closed"'
  kvorum cas counter 7 8 || echo 'somebody else changed it'
"""

LS = """\
List keys with their values and revisions, all as of one revision of the store, however many
there are. On a terminal, lines are cut to its width. -o json prints one JSON object per line.

examples:
  kvorum ls
  kvorum ls config/
  kvorum ls config/ --keys-only
  kvorum ls config/ --folders               # as directories: config/name, config/web/
  kvorum ls users/ --count
  kvorum ls users/ --reverse --limit 10
  kvorum ls --start a --end c --revision 120
  kvorum ls config/ -o json | jq -r .key
"""

TXN = """\
Run several operations together or not at all, in one revision. FILE or standard input holds
the transaction, either as the JSON of `POST /txn` or line by line:

  if KEY exists | if KEY missing | if KEY = VALUE | if KEY != VALUE (also <, >)
  if version KEY = 3    also create-revision, mod-revision, lease, with =, !=, <, >
  then                  (may be left out)
    put KEY VALUE       also: put KEY VALUE --ttl 30s, put KEY VALUE --lease ID
    delete KEY          also: delete --prefix KEY
    get KEY             also: get --prefix KEY --limit 10
  else
    get KEY

`get` reads the state before the writes. VALUE is the rest of its line: JSON, or text as it is.
Write a key that contains spaces as a JSON string, and text such as "5 apples" or "a # b" too.
Notes and further conditions (`and KEY = VALUE`) have lines of their own.
If the conditions do not hold, the `else` part runs, and the exit code is 4.

examples:
  printf 'if account/a = 50\\nput account/a 20\\nput account/b 30\\n' | kvorum txn
  kvorum txn transfer.txt
  kvorum txn transfer.json -o json
"""

WATCH = """\
Print changes as they happen, in order, without gaps or duplicates, until Ctrl-C. It reconnects
by itself, also to other nodes. -o json prints one JSON object per line.

examples:
  kvorum watch config/name
  kvorum watch --prefix config/
  kvorum watch --prefix config/ --from-revision 120    # first the changes since revision 120
  kvorum watch --prefix jobs/ --types put -o json | while read -r job; do ...; done
  kvorum watch ready --changes 1                       # wait for one change
"""

COMPACT = """\
Delete history. Afterwards, reads at revisions before REVISION are refused, and so are watches
that start at REVISION or earlier. Current data is not touched. Nodes also delete history by
themselves, by number, age and size of revisions; this command deletes more.

examples:
  kvorum compact 1200
  kvorum compact --keep 1000        # the current revision and the 1000 before it stay
"""


REVISION = number("revision")
COUNT = number("number")


def add_key_commands(commands: Commands) -> None:
    """The commands on keys."""
    _add_get(commands)
    _add_put(commands)
    _add_del(commands)
    _add_cas(commands)
    _add_ls(commands)
    txn = add_asking_command(
        commands,
        "txn",
        "run several operations together, or none",
        TXN,
        ".txn:run_txn",
    )
    txn.add_argument(
        "file",
        nargs="?",
        type=named_path,
        metavar="FILE",
        help="default, and `-`: standard input",
    )
    add_request_id(txn)
    _add_watch(commands)
    compact = add_asking_command(
        commands, "compact", "delete history", COMPACT, ".keys:run_compact"
    )
    until = compact.add_mutually_exclusive_group(required=True)
    until.add_argument(
        "revision",
        nargs="?",
        type=REVISION,
        metavar="REVISION",
        help="the oldest revision that stays readable",
    )
    until.add_argument(
        "--keep", type=COUNT, metavar="N", help="keep the current revision and the N before it"
    )
    add_request_id(compact)


def _add_get(commands: Commands) -> None:
    get = add_asking_command(commands, "get", "print the value of a key", GET, ".keys:run_get")
    get.add_argument("key", nargs="?", metavar="KEY")
    get.add_argument(
        "--prefix", metavar="PREFIX", help="all keys that begin with PREFIX, with their names"
    )
    _add_reading(get)


def _add_put(commands: Commands) -> None:
    put = add_asking_command(commands, "put", "set a key", PUT, ".keys:run_put")
    put.add_argument("key", metavar="KEY")
    put.add_argument("value", nargs="?", metavar="VALUE", help="`-`: read it from standard input")
    put.add_argument("--file", type=named_path, metavar="FILE", help="read the value from a file")
    add_text_options(put).add_argument("--raw", action="store_true", help="store VALUE as bytes")
    put.add_argument(
        "--content-type", metavar="TYPE", help="type of bytes (default: application/octet-stream)"
    )
    life = put.add_mutually_exclusive_group()
    life.add_argument(
        "--ttl", type=duration_s, metavar="TIME", help="delete the key after this time: 30s, 5m"
    )
    life.add_argument(
        "--lease", type=filled, metavar="ID", help="delete the key when this lease ends"
    )
    only = put.add_mutually_exclusive_group()
    _add_if_revision(only)
    only.add_argument("--if-absent", action="store_true", help="only if the key does not exist")
    put.add_argument("--previous", action="store_true", help="also print the previous value")
    add_request_id(put)


def add_text_options(parser: ArgumentParser) -> _MutuallyExclusiveGroup:
    """How a value that stands on the command line is to be read."""
    form = parser.add_mutually_exclusive_group()
    form.add_argument(
        "--string", action="store_true", help="read the value as text, even if it looks like JSON"
    )
    form.add_argument("--json", action="store_true", help="refuse a value that is not JSON")
    return form


def _add_if_revision(parser: _ActionsContainer) -> None:
    parser.add_argument(
        "--if-revision",
        type=REVISION,
        metavar="N",
        help="only if N is still the revision of the key's last change (modRevision)",
    )


def _add_del(commands: Commands) -> None:
    delete = add_asking_command(commands, "del", "delete keys", DELETE, ".keys:run_del")
    delete.add_argument("keys", nargs="*", metavar="KEY")
    _add_range(delete, bound=filled)
    delete.add_argument("--all", action="store_true", help="delete everything")
    _add_if_revision(delete)
    delete.add_argument("--previous", action="store_true", help="also print the previous values")
    add_request_id(delete)


def _add_cas(commands: Commands) -> None:
    cas = add_asking_command(
        commands, "cas", "set a key if it has the expected value", CAS, ".keys:run_cas"
    )
    cas.add_argument("key", metavar="KEY")
    cas.add_argument("expected", metavar="EXPECTED", help="the value that the key must have")
    cas.add_argument("value", metavar="NEW", help="the value to set")
    add_text_options(cas)
    add_request_id(cas)


def _add_ls(commands: Commands) -> None:
    listing = add_asking_command(commands, "ls", "list keys", LS, ".keys:run_ls")
    listing.add_argument("prefix", nargs="?", metavar="PREFIX", help="default: all keys")
    listing.add_argument(
        "--prefix", dest="same_prefix", metavar="PREFIX", help="the same as the argument PREFIX"
    )
    listing.add_argument("--start", metavar="KEY", help="first key of the range")
    listing.add_argument("--end", metavar="KEY", help="end of the range, not included")
    listing.add_argument("--limit", type=COUNT, metavar="N", help="at most N keys")
    listing.add_argument("--reverse", action="store_true", help="in reverse order")
    form = listing.add_mutually_exclusive_group()
    form.add_argument("--keys-only", action="store_true", help="only the keys, one per line")
    form.add_argument("--count", action="store_true", help="only the number of keys")
    form.add_argument(
        "--folders", action="store_true", help="only the next level of names, up to a slash"
    )
    _add_reading(listing)


def _add_watch(commands: Commands) -> None:
    watch = add_asking_command(
        commands, "watch", "print changes as they happen", WATCH, ".keys:run_watch"
    )
    watch.add_argument("key", nargs="?", metavar="KEY")
    _add_range(watch)
    watch.add_argument(
        "--from-revision",
        type=REVISION,
        metavar="N",
        help="begin with the changes of revision N (default: with the next change)",
    )
    watch.add_argument("--previous", action="store_true", help="also print the previous value")
    watch.add_argument("--types", type=_types, metavar="put|delete", help="only these changes")
    watch.add_argument("--changes", type=COUNT, metavar="N", help="end after N changes")


def _add_range(parser: ArgumentParser, bound: Callable[[str], str] = str) -> None:
    parser.add_argument("--prefix", metavar="PREFIX", help="all keys that begin with PREFIX")
    parser.add_argument("--start", type=bound, metavar="KEY", help="first key of the range")
    parser.add_argument("--end", type=bound, metavar="KEY", help="end of the range, not included")


def _add_reading(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--revision", type=REVISION, metavar="N", help="the data as it was after revision N"
    )
    parser.add_argument(
        "--stale",
        action="store_true",
        help="read what the node itself has: fast, works without a leader, may be outdated",
    )


def _types(text: str) -> tuple[str, ...]:
    types = tuple(part.strip() for part in text.split(","))
    if not set(types) <= {"put", "delete"}:
        raise ArgumentTypeError(f"{text!r}: name put, delete or put,delete")
    return types


# --- parsers:
# The arguments of `kvorum lease …`, `lock` and `elect`.

LEASE = """\
A lease ends after its time to live, unless it is renewed. Keys that were put with it are then
deleted.

examples:
  id=$(kvorum lease grant 30s -o raw)
  kvorum put services/web/1 '"10.0.0.7:80"' --lease "$id"
  kvorum lease keepalive "$id" --forever
"""

GRANT = """\
Create a lease, and print its id.

examples:
  kvorum lease grant 30s
  kvorum lease grant 5m --id worker-7
  kvorum lease grant 30s -o raw             # only the id
"""

KEEPALIVE = """\
Renew a lease: its time to live starts again. With --forever, renew it until Ctrl-C; it then ends
after its time to live, or at once with --revoke. -o json prints one line per renewal.

examples:
  kvorum lease keepalive worker-7
  kvorum lease keepalive worker-7 --forever --revoke
"""

REVOKE = """\
End a lease, and delete its keys.

examples:
  kvorum lease revoke worker-7
"""

LEASES = """\
List the leases with their remaining time.

examples:
  kvorum lease list
  kvorum lease list -o json | jq -r .id
"""

SHOW = """\
Show a lease and its keys.

examples:
  kvorum lease show worker-7
"""

LOCK = """\
Hold a lock while COMMAND runs, and exit as COMMAND does. Locks are granted in the order of
arrival. Signals are passed on to COMMAND. Without COMMAND, the fencing token is printed and the
lock is held until Ctrl-C.

COMMAND finds the fencing token in KVORUM_LOCK_TOKEN (and KVORUM_LOCK_NAME, KVORUM_LOCK_LEASE).
Pass it to the resource that the lock protects, and let that refuse tokens lower than the highest
it has seen: a machine that was suspended may lose the lock, and write before it notices.

The lock is lost if no node can be reached for the time to live. COMMAND then gets SIGTERM, 10 s
later SIGKILL, and the exit code is 1; with --lost=warn it continues, and a warning is printed.
If `kvorum` itself is ended by SIGKILL, COMMAND keeps running beside that of the next holder; on
Linux, `setpriv --pdeathsig KILL` before COMMAND prevents that.

examples:
  kvorum lock backup -- pg_dump -f dump.sql mydb
  kvorum lock backup --no-wait -- ./backup.sh     # exit code 4 if it is taken
  kvorum lock backup --wait 5m --ttl 30s -- ./backup.sh
  kvorum lock backup                              # hold it until Ctrl-C
  kvorum lock backup --show                       # exit code 3 if nobody holds it
"""

ELECT = """\
Take part in election NAME; once elected, print the fencing token and lead until Ctrl-C. VALUE is
what others see of the leader (default: host name and process id). Or show who leads (--leader,
--observe).

examples:
  kvorum elect scheduler '"10.0.0.7:8080"'
  kvorum elect scheduler --leader                 # exit code 3 if nobody leads
  kvorum elect scheduler --observe                # every leader, until Ctrl-C
  kvorum elect scheduler --observe -o json
"""


def add_lease_commands(commands: Commands) -> None:
    """The commands on leases and what hangs on them."""
    _add_lease(commands)
    _add_lock(commands)
    _add_elect(commands)


def _add_lease(commands: Commands) -> None:
    of = add_group(commands, "lease", "manage leases: their keys expire unless renewed", LEASE)
    grant = add_asking_command(of, "grant", "create a lease", GRANT, ".leases:run_grant")
    grant.add_argument("ttl", type=duration_s, metavar="TTL", help="time to live: 30s, 5m")
    grant.add_argument(
        "--id", metavar="ID", default="", help="id of the lease (default: chosen by the node)"
    )
    add_request_id(grant)
    keepalive = add_asking_command(
        of, "keepalive", "renew a lease", KEEPALIVE, ".leases:run_keepalive"
    )
    keepalive.add_argument("id", metavar="ID")
    keepalive.add_argument("--forever", action="store_true", help="renew it until Ctrl-C")
    keepalive.add_argument("--revoke", action="store_true", help="with --forever: end it at Ctrl-C")
    revoke = add_asking_command(of, "revoke", "end a lease", REVOKE, ".leases:run_revoke")
    revoke.add_argument("id", metavar="ID")
    add_request_id(revoke)
    add_asking_command(of, "list", "list the leases", LEASES, ".leases:run_list")
    show = add_asking_command(of, "show", "show a lease and its keys", SHOW, ".leases:run_show")
    show.add_argument("id", metavar="ID")


def _add_lock(commands: Commands) -> None:
    lock = add_asking_command(
        commands, "lock", "run a command while holding a lock", LOCK, ".leases:run_lock"
    )
    lock.takes_command_line = True
    lock.usage = "kvorum lock [options] NAME [-- COMMAND …]"
    lock.add_argument("name", metavar="NAME")
    _add_ttl(lock)
    wait = lock.add_mutually_exclusive_group()
    wait.add_argument(
        "--wait",
        type=duration_s,
        metavar="TIME",
        help="how long to wait for the lock (default: no limit)",
    )
    wait.add_argument("--no-wait", action="store_true", help="give up at once if it is taken")
    wait.add_argument("--show", action="store_true", help="print the current holder")
    lock.add_argument(
        "--lost",
        choices=("kill", "warn"),
        default="kill",
        help="what to do with COMMAND when the lock is lost (default: kill)",
    )


def _add_elect(commands: Commands) -> None:
    elect = add_asking_command(
        commands,
        "elect",
        "become the leader, or show who leads",
        ELECT,
        ".leases:run_elect",
    )
    elect.add_argument("name", metavar="NAME")
    elect.add_argument("value", nargs="?", metavar="VALUE")
    add_text_options(elect)
    _add_ttl(elect)
    watch = elect.add_mutually_exclusive_group()
    watch.add_argument(
        "--observe",
        action="store_true",
        help="print the leader now and after each change, until Ctrl-C",
    )
    watch.add_argument("--leader", action="store_true", help="print the current leader")


def _add_ttl(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--ttl",
        type=duration_s,
        default=10.0,
        metavar="TIME",
        help="how long others have to wait if this process dies (default: 10s)",
    )


# --- parsers:
# The arguments of `kvorum import`, `export` and `completion`.

FORMATS = ("json", "jsonl", "env")


class Everything(str):
    """No prefix. An empty one that was given comes from an unset variable of the shell."""

    __slots__ = ()


IMPORT = """\
Put every key of a file, in batches. The format follows from the file's name, or --format:
  json    one object: {"key": value, ...}; a *.json file may also hold the output of
          `kvorum export`, `ls -o json`, `get -o json`, `consul kv export` or
          `etcdctl get -w json`
  jsonl   one object per key: {"key": ..., "value": ...}, or for bytes
          {"key": ..., "valueBase64": ..., "contentType": ...}
  env     KEY=value lines; values are text
Wrong lines, and keys that the cluster refuses, are reported with their line numbers; the others
are imported. If the import is interrupted, the same command continues where it stopped: the
position is kept beside the input, in INPUT.kvorum-import. If the keys that it put last have been
deleted since, it starts over.

With --from-etcd the keys of a running etcd are copied, and then its changes as they happen, until
Ctrl-C: so programs can change stores without a pause.

examples:
  kvorum import config.json
  kvorum import settings.env --prefix app/
  kvorum import users.jsonl --dry-run       # only check the file
  zcat users.jsonl.gz | kvorum import -
  kvorum import --from-etcd localhost:2379          # copy, then follow
  kvorum import --from-etcd localhost:2379 --once   # end with the copy
"""

EXPORT = """\
Write keys and values to a file, all as of one revision. FILE is replaced only when everything is
written. The formats are those of `kvorum import`; `-`, or no FILE, is standard output. Keys with
a lease are left out, because they would never expire after an import; --leased includes them.
Claims on locks and elections are always left out, and the store's own records (`_backups/`,
`_moves/`) unless --prefix names them.

It waits up to 60 s for each page of 500 keys (--timeout), so it outlasts the restart of a node. If
no node answers for that long, or the revision is compacted meanwhile, it ends, and the same command
starts over. If that keeps happening, export smaller prefixes, raise the HISTORY_… settings of the
nodes, or use `kvorum snapshot save` or `kvorum backup`, which need no history.

With --to-etcd the keys are copied to a running etcd, and then all changes as they happen, until
Ctrl-C.

examples:
  kvorum export backup.jsonl
  kvorum export config.json --prefix config/
  kvorum export app.env --prefix app/ --strip
  kvorum export --revision 120 | wc -l
  kvorum export --to-etcd localhost:2379            # copy, then follow
"""

COMPLETION = """\
Print a script that completes commands and options in your shell.

examples:
  source <(kvorum completion bash)                            # this shell
  kvorum completion bash > ~/.local/share/bash-completion/completions/kvorum
  kvorum completion zsh > ~/.zfunc/_kvorum                    # a directory of fpath
  kvorum completion tcsh > ~/.kvorum.tcsh                     # and source it in ~/.tcshrc
"""


def add_file_commands(commands: Commands) -> None:
    """The commands on files, and completion."""
    _add_import(commands)
    _add_export(commands)
    completion = add_command(
        commands,
        "completion",
        "print a completion script for your shell",
        COMPLETION,
        run=".arguments:run_completion",
    )
    completion.add_argument("shell", choices=("bash", "zsh", "tcsh"))


def _add_import(commands: Commands) -> None:
    load = add_asking_command(
        commands, "import", "put every key of a file", IMPORT, ".importing:run_import"
    )
    load.add_argument("file", type=_named, nargs="?", metavar="FILE", help="`-`: standard input")
    _add_shared(load)
    _add_move(load, "--from-etcd", "copy the keys of an etcd, then follow its changes")
    load.add_argument(
        "--only",
        type=filled,
        metavar="PREFIX",
        help="of etcd's keys only those that begin with PREFIX",
    )
    load.add_argument("--prefix", default="", metavar="PREFIX", help="add PREFIX before each key")
    load.add_argument("--dry-run", action="store_true", help="only check the file")
    load.add_argument(
        "--again", action="store_true", help="start from the beginning, even if it was interrupted"
    )
    load.add_argument(
        "--batch",
        type=COUNT,
        default=100,
        metavar="N",
        help="keys per batch, up to 512; small ones go faster by 500 (default: 100)",
    )
    load.add_argument(
        "--parallel",
        type=COUNT,
        default=4,
        metavar="N",
        help="batches at a time, up to 64 (default: 4)",
    )


def _add_export(commands: Commands) -> None:
    save = add_asking_command(
        commands, "export", "write keys to a file", EXPORT, ".exporting:run_export"
    )
    save.add_argument("file", type=_target, nargs="?", default="-", metavar="FILE")
    _add_shared(save)
    _add_move(save, "--to-etcd", "copy the keys to an etcd, then all changes")
    save.add_argument(
        "--prefix", default=Everything(), metavar="PREFIX", help="only keys that begin with PREFIX"
    )
    save.add_argument("--strip", action="store_true", help="remove PREFIX from the keys")
    save.add_argument("--leased", action="store_true", help="include keys with a lease")
    save.add_argument(
        "--revision", type=REVISION, metavar="N", help="the data as it was after revision N"
    )


def _add_move(parser: ArgumentParser, name: str, summary: str) -> None:
    moving = parser.add_argument_group("moving between stores")
    moving.add_argument(
        name,
        dest="etcd",
        type=_addresses,
        metavar="HOST:PORT,…",
        help=f"{summary}; several addresses are tried in turn",
    )
    moving.add_argument(
        "--etcd-cacert",
        metavar="FILE",
        help="certificate authority of an etcd at https://, as PEM (default: SSL_CERT_FILE, or "
        "else the public authorities)",
    )
    moving.add_argument(
        "--etcd-cert", metavar="FILE", help="a certificate of your own for etcd, as PEM"
    )
    moving.add_argument("--etcd-key", metavar="FILE", help="its private key")
    moving.add_argument("--once", action="store_true", help="end when everything is copied")
    moving.add_argument(
        "--replace",
        action="store_true",
        help="also if the target has other keys: they are overwritten or deleted",
    )


class EtcdAddresses(NamedTuple):
    """``by_tls``: they were given as https://."""

    addresses: tuple[tuple[str, int], ...]
    by_tls: bool


def _addresses(text: str) -> EtcdAddresses:
    """Of etcd's clients; ``http://`` or ``https://`` may stand before each."""
    parts = [part.strip() for part in text.split(",")]
    schemes = {part.partition("://")[0] if "://" in part else "http" for part in parts}
    if len(schemes) > 1 or not schemes <= {"http", "https"}:
        raise ArgumentTypeError("begin all addresses with http://, or all with https://")
    try:
        addresses = tuple(split_address(part.rpartition("://")[2].rstrip("/")) for part in parts)
    except ValueError as error:
        raise ArgumentTypeError(str(error)) from error
    return EtcdAddresses(addresses, schemes == {"https"})


def _named(text: str) -> str:
    """As from a variable of the shell that was never set."""
    if not text:
        raise ArgumentTypeError("the name is empty; - is standard input or output")
    return text


def _target(text: str) -> str:
    """``config/`` is meant as a prefix, and the file ``config`` is not to be replaced."""
    if text.endswith("/"):
        raise ArgumentTypeError(f"this is a folder; choose keys with --prefix {text}")
    return _named(text)


def _add_shared(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--format", choices=FORMATS, help="default: by the name of FILE, else jsonl"
    )
