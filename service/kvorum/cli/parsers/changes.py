"""Arguments and help of the commands for history, revert, rollback, import and export."""

import time
from argparse import ArgumentTypeError
from typing import NamedTuple

from kvorum.cli.declarations import (
    Argument,
    Inherited,
    flag,
    number,
    optional,
    path,
    prefix_to_read,
    repeated,
    required,
)
from kvorum.cli.parsers.backups import PointArguments, backup_source
from kvorum.cli.parsers.common import ClientArguments, Commands
from kvorum.cli.parsers.keys import (
    COUNT,
    END,
    KEEP_REJECTED,
    MESSAGE,
    PREFIX_HELP,
    REVISION,
    START_HELP,
)
from kvorum.cli.parsers.times import EXAMPLES, NotATime, is_whole_second, time_ms
from kvorum.cli.shell_commands import pattern_problem
from kvorum.util.addresses import split_address
from kvorum.util.shell import option_text

COMMANDS = Commands()

# --- History and rollback --------------------------------------------------------------------

HISTORY = """\
List the changes of a key or a prefix, newest first, with their local times and their users:
+ added, ~ changed, - deleted, = written with the same value. Old and new values are shown on a
terminal, or with --values. The end says how far back the history reaches; `kvorum retention` makes
it last.

A revision with many changes is listed as one line with its counts, if they would crowd out earlier
revisions. That line counts once towards --limit. JSON lists every change.

A changeset is all that one command wrote, and has the number of its first revision. --changesets
lists one line for each, and counts only the selected keys. Neither option needs a KEY or a prefix.

--author, --message, --since and --until filter either list. --author takes what the column USER
shows: a user's name, '(anonymous)', '(admin socket)' or '(expired)'.

examples:
  kvorum history shop/settings/rate_limit
  kvorum history --prefix shop/settings/
  kvorum history --prefix shop/settings/ --since '2h ago'
  kvorum history --prefix shop/settings/ --changesets
  kvorum history --changesets --author ci --message deploy --until 'yesterday 18:00'
  kvorum history --changeset 46
  kvorum history --prefix shop/settings/ --values -o json
"""

REVERT = """\
Undo a changeset, and nothing else. A changeset is all that one command wrote; `kvorum history
--changesets` lists them. Each key that still has the value that the changeset gave it returns to
its earlier bytes and content type, or is deleted if it was new.

A key comes back with its lease, or with the time to live that it would have left. If it would have
expired by now, it is deleted or stays missing. Three kinds of keys are left alone, and listed (!):
those that have changed since, those of locks and elections, and those whose lease was revoked.
The exit code is 4 if a lease was revoked, or if changed keys leave nothing to revert.

The command shows its changes, asks on a terminal, and writes up to 512 keys per transaction. If it
is interrupted, repeat it within an hour. To start, it needs the whole changeset in the history, and
permission to read and write each of its keys. A revert is a changeset too.

examples:
  kvorum revert 46 --dry-run
  kvorum revert 46 -m 'the new rate limit is too low'
"""

ROLLBACK = """\
Give keys, a prefix or a range the values that they had at a revision or a time, and delete the keys
that were added since. Exact bytes and content types are restored. Keys with a lease, now or then,
are left alone. This also takes back other clients' changes, which are listed first. To undo only
one command, use `kvorum revert`.

The command shows its changes, asks on a terminal, and writes them in one transaction of at most 511
keys. If another client has changed a selected key since the preview, nothing is written, and the
exit code is 4. With --batched, a larger rollback takes several transactions, so readers can see a
part of it. The command ends with the one that undoes it.

With --from, read the state from a backup, as `kvorum export --from` does. --to then selects a point
of a continuous backup, like --until and --until-revision.

examples:
  kvorum rollback shop/settings/rate_limit --to 40
  kvorum rollback shop/banner shop/theme --to 40
  kvorum rollback --prefix shop/settings/ --to '20m ago' --dry-run
  kvorum rollback --prefix shop/settings/ --from /var/backups/kvorum --to 'yesterday 14:30'
"""

_ROUNDING_MS = 1000
"""`kvorum history` rounds times up, so they can be this far in the future."""


def _point(text: str) -> tuple[int, None] | tuple[None, int]:
    """Parse a revision, or else a Unix time in milliseconds."""
    if text.isdigit():
        return number("revision", 0)(text), None
    return None, _past_ms(text, "neither a revision nor a time")


def _since(text: str) -> int:
    """Parse the start of a period. A whole second includes every change that is shown with it."""
    point_ms = _past_ms(text, "not a time")
    return point_ms - _ROUNDING_MS + 1 if is_whole_second(text) else point_ms


def _until(text: str) -> int:
    return _time_ms(text, "not a time")


def _time_ms(text: str, complaint: str) -> int:
    """Parse a time to Unix milliseconds. ``complaint`` says what an invalid text is."""
    try:
        return time_ms(text)
    except NotATime:
        raise ArgumentTypeError(f"{text!r} is {complaint} such as {EXAMPLES}") from None


def _past_ms(text: str, complaint: str) -> int:
    point_ms = _time_ms(text, complaint)
    if point_ms > time.time() * 1000 + _ROUNDING_MS:
        raise ArgumentTypeError(f"{text!r} is in the future; give a past date, or use 'yesterday'")
    return point_ms


_SOURCE = optional(
    "--from BACKUP",
    "read a backup file, the DEST of `kvorum backup --follow`, or a data directory",
    type=backup_source,
)
_DRY_RUN = flag("--dry-run", "only show the changes")
_YES = flag("--yes", "do not ask for confirmation")


class ValuesArguments(ClientArguments):
    """The options of a command that prints a change set."""

    values = flag("--values", "show the values of changed keys, also in JSON or without a terminal")


@COMMANDS.add(
    "history", "list the changes of a key or prefix", HISTORY, ".changes.history:run_history"
)
class HistoryArguments(ValuesArguments):
    key = optional("KEY")
    prefix = optional("--prefix PREFIX", PREFIX_HELP, type=prefix_to_read)
    changesets = flag("--changesets", "list one line for each changeset")
    changeset = optional(
        "--changeset N", "list only the changes of changeset N", type=number("changeset")
    )
    since = optional(
        "--since TIME",
        "list only the changes from TIME on, such as '2h ago' or 'yesterday 14:30'",
        type=_since,
    )
    until = optional("--until TIME", "list only the changes up to TIME", type=_until)
    author = optional("--author NAME", "list only the changes by this user")
    message = optional(
        "-m --message TEXT",
        "list only the changes whose message contains TEXT, in any case",
        default="",
    )
    limit = optional(
        "--limit N", "list at most N changes (default: 50, or all in JSON)", type=COUNT
    )


@COMMANDS.add("revert", "undo a changeset", REVERT, ".changes.revert:run_revert")
class RevertArguments(ValuesArguments):
    changeset = required(
        "CHANGESET",
        "the number that `kvorum history` shows, or that a command has printed",
        type=number("changeset"),
    )
    dry_run = _DRY_RUN
    yes = _YES
    message = MESSAGE
    keep_rejected = KEEP_REJECTED


@COMMANDS.add(
    "rollback", "restore the earlier values of keys", ROLLBACK, ".changes.rollback:run_rollback"
)
class RollbackArguments(ValuesArguments, PointArguments):
    keys = repeated("KEY")
    prefix = optional("--prefix PREFIX", PREFIX_HELP)
    start = optional("--start KEY", START_HELP)
    end = END
    all = flag("--all", "select all keys")
    to = optional(
        "--to POINT",
        "a revision, or a time such as '20m ago', 'yesterday 14:30' or 2026-11-23T14:30:00Z",
        type=_point,
    )
    dry_run = _DRY_RUN
    batched = flag("--batched", "use several transactions if the changes do not fit one")
    yes = _YES
    message = MESSAGE
    keep_rejected = KEEP_REJECTED
    _values = Inherited(ValuesArguments)
    source = _SOURCE


# --- Import and export -----------------------------------------------------------------------

EXPORT_FORMATS = ("json", "jsonl", "env", "yaml")
IMPORT_FORMATS = (*EXPORT_FORMATS, "toml", "ini", "properties")
_FORMAT = "file format (default: detected from the file name, or jsonl)"


class Everything(str):
    """The type of the default --prefix, which selects all keys.

    It distinguishes the default from an empty value, as from an unset shell variable.
    """

    __slots__ = ()


def _imported_prefix(text: str) -> str:
    if "*" in text:
        way = "If the keys contain the *, omit the option, and import them by their full names"
        raise ArgumentTypeError(f"{pattern_problem(text)}. {way}")
    return text


IMPORT = """\
Import keys from a file, in batches. The format is detected from the file name, or set by --format:

  json        one object: {"key": value, ...}, which may have comments and trailing commas; a
              *.json file may also contain the output of `kvorum export`, `ls -o json`,
              `get -o json`, `consul kv export`, Consul's `/v1/kv/?recurse` or `etcdctl get -w json`
  jsonl       one object per key: {"key": ..., "value": ...}, or for bytes
              {"key": ..., "valueBase64": ..., "contentType": ...};
              {"key": ..., "delete": true} deletes a key
  env         KEY=value lines; values are strings, and a variable needs --expand or single quotes
  yaml        one mapping, read as YAML 1.2: `no`, `1:30` and `010` are strings
  toml        one table, read as TOML 1.1; dates and times become strings
  ini         sections are folders, and values are strings; see also --extended-ini
  properties  read as by Java; values are strings

A file with an invalid line or a repeated name imports nothing. Only in jsonl, invalid lines and
rejected keys are reported with their line numbers, and the rest is imported.

An import is one changeset, which `kvorum revert` undoes. To resume an interrupted import, run the
same command again: its position is saved in FILE.kvorum-import. It continues the changeset, and
skips what that has written, whatever other clients have done to those keys since.

With --replace, the keys under --prefix become equal to the file: changed keys are written, and the
others are deleted. A key of the file loses its TTL. Other keys with a TTL or a lease are left
alone, and the exit code is 4 if the file has another value for one. This is one transaction if at
most 511 keys differ, they fit in one request, and the prefix has at most 10,000 keys. If the file
has an invalid line or no keys, nothing is changed. If its keys have the prefix already, as after
`kvorum export --prefix`, use --only instead of --prefix.

--merge is a --replace that writes only what the file has changed since the last deploy to the
prefix, and the keys that have expired. Keys that were changed only in the store are kept (!). If
both have changed a key, nothing is written, and the exit code is 4. A key whose deploy was reverted
is no conflict: it stays until the file changes it again.

The running applications check an import as a whole before its first write, up to 50,000 keys and
8 MiB. A --dry-run asks them too, if you may write the keys.

--replace and --dry-run list the keys that are added (+), changed (~) and deleted (-). Without a
cluster or credentials, a plain --dry-run and one with --type or --schema only check the file.

--flatten keeps a mapping in one key if one of its names contains `/`. An import of settings
fails if a stored key, such as `cache`, conflicts with a new one, such as `cache/size`; use
--replace then.

With --from-etcd, copy the keys of a running etcd cluster and then mirror its changes until Ctrl-C,
so that applications can migrate without downtime.

examples:
  kvorum import config.json
  kvorum import settings.env --prefix app/
  kvorum import .env.example --expand --prefix app/
  kvorum import app.yaml --flatten          # db: {port: 5432} becomes db/port
  kvorum import app.yaml --flatten --prefix app/ --merge
  kvorum import exported.jsonl --only app/ --replace
  consul kv export | kvorum import - --raw  # for programs that use the etcd API
  kvorum import users.jsonl --dry-run       # only show the changes
  kvorum import app.yaml --prefix app/ --replace --dry-run --exit-code
  kvorum import app.json --prefix app/ --replace --schema schema.json --dry-run
  zcat users.jsonl.gz | kvorum import -
  kvorum import --from-etcd localhost:2379          # copy, then mirror changes
  kvorum import --from-etcd localhost:2379 --once   # copy and exit
"""

EXPORT = """\
Export keys and values at one revision, as json, jsonl, env or yaml (see `kvorum import`). FILE is
replaced only when the export is complete and has a key. Only its owner can read a new FILE.

In yaml, folders are nested mappings, which `kvorum import --flatten` reads back. If a format cannot
represent a key, the export fails and names it.

Keys with a lease are skipped unless you pass --leased, because they would never expire after an
import. Lock and election keys and mirrors' records are always skipped, but your own keys below
`_mirrors/` are not. Internal keys (`_backups/`, `_deploy_bases/`, `_moves/`) are skipped unless
--prefix selects them.

Each page of 500 keys may take up to 60 s (--timeout), so an export survives a node restart. It
fails if no node responds for that long, or if its revision is compacted. If that keeps happening,
export smaller prefixes, raise the nodes' HISTORY_* settings, or use `kvorum snapshot save` or
`kvorum backup`, which do not need the history.

With --from, read a backup or a data directory, which is not modified. If damage hides the end of
the directory's log, the keys from before it are exported, and the exit code is 1.

With --changes, export only what that source wrote or deleted after its history and the cluster's
diverged, for `kvorum import`. A key that both sides changed is a conflict, and is left out unless
you pass --take or --take-all.

With --to-etcd, copy the keys to a running etcd cluster and then mirror changes until Ctrl-C.
Without --prefix, add the users and roles that etcd lacks. At the end, list what was not copied,
such as passwords and revisions.

examples:
  kvorum export backup.jsonl
  kvorum export config.json --prefix config/
  kvorum export app.env --prefix app/ --strip
  kvorum export app.yaml --prefix app/ --strip
  kvorum export --revision 120 | wc -l
  kvorum export acct.jsonl --prefix acct/ --from /var/backups/kvorum --until '15m ago'
  kvorum export lost.jsonl --from /var/lib/kvorum/before-restore-1 --changes
  kvorum export --to-etcd localhost:2379            # copy, then mirror changes
"""


class EtcdAddresses(NamedTuple):
    """The client addresses of an etcd cluster. ``by_tls`` is true if they use https://."""

    addresses: tuple[tuple[str, int], ...]
    by_tls: bool


def _addresses(text: str) -> EtcdAddresses:
    """Parse comma-separated etcd addresses, each with an optional http:// or https:// scheme."""
    if "@" in text:
        raise ArgumentTypeError("an address takes no credentials; use --etcd-user NAME")
    parts = [part.strip() for part in text.split(",")]
    schemes = {part.partition("://")[0] if "://" in part else "http" for part in parts}
    if len(schemes) > 1 or not schemes <= {"http", "https"}:
        raise ArgumentTypeError("all addresses must use the same scheme, http:// or https://")
    try:
        addresses = tuple(split_address(part.rpartition("://")[2].rstrip("/")) for part in parts)
    except ValueError as error:
        raise ArgumentTypeError(str(error)) from error
    return EtcdAddresses(addresses, schemes == {"https"})


def _target(text: str) -> str:
    """Validate the name of the export file. Reject ``config/``, which is probably a key prefix."""
    if text.endswith("/"):
        selection = option_text("--prefix", text)
        raise ArgumentTypeError(
            f"expected a file, not a directory; to select keys, use {selection}"
        )
    return text


_ETCD = "etcd migration options"


def _etcd_option(name: str, summary: str) -> Argument[EtcdAddresses | None]:
    summary += "; addresses are tried in order"
    return optional(f"{name} HOST:PORT,…", summary, type=_addresses, section=_ETCD)


class MigrationArguments(ClientArguments):
    """The options of `import --from-etcd` and `export --to-etcd`."""

    etcd_cacert = optional(
        "--etcd-cacert FILE",
        "PEM file with the CA of an https:// etcd (default: SSL_CERT_FILE, or the public CAs)",
        section=_ETCD,
    )
    etcd_cert = optional(
        "--etcd-cert FILE", "PEM file with a client certificate for etcd", section=_ETCD
    )
    etcd_key = optional("--etcd-key FILE", "private key of that certificate", section=_ETCD)
    etcd_user = optional(
        "--etcd-user NAME[:PASSWORD]",
        "log in to etcd as this user; without a password or password file, prompt for it",
        section=_ETCD,
    )
    etcd_password_file = optional(
        "--etcd-password-file FILE", "file with the password of that user", section=_ETCD
    )
    once = flag("--once", "exit after the initial copy", section=_ETCD)
    replace: Argument[bool]


def has_etcd_options(arguments: MigrationArguments) -> bool:
    files = arguments.etcd_cacert, arguments.etcd_cert, arguments.etcd_key
    return any((*files, arguments.etcd_user, arguments.etcd_password_file))


@COMMANDS.add(
    "import", "import keys from a file or from etcd", IMPORT, ".changes.importing:run_import"
)
class ImportArguments(MigrationArguments, ValuesArguments):
    file = optional("FILE", "file to import, or `-` for standard input")
    format = optional("--format", _FORMAT, choices=IMPORT_FORMATS)
    etcd = _etcd_option(
        "--from-etcd", "copy the keys of this etcd cluster, then mirror its changes"
    )
    _migration = Inherited(MigrationArguments)
    only = optional(
        "--only PREFIX", "import only keys that already start with PREFIX", type=_imported_prefix
    )
    prefix = optional(
        "--prefix PREFIX",
        "prepend PREFIX, such as app/, to each key",
        type=_imported_prefix,
        default="",
    )
    expand = flag(
        "--expand", "replace ${NAME} and $NAME in an env file with the values of its earlier lines"
    )
    extended_ini = flag(
        "--extended-ini",
        "in INI, ` ;` and ` # ` start a comment, repeated names and name[] are lists, a name "
        'without a value is "true", and a name may contain a colon',
    )
    flatten = flag("--flatten", "store each nested member as a key, such as db/port")
    raw = flag(
        "--raw", "store strings as raw bytes, so that etcd clients read them without JSON quotes"
    )
    replace = flag(
        "--replace",
        "delete the keys under --prefix or --only that the file lacks; with --from-etcd, overwrite "
        "or delete the keys that already exist in kvorum",
    )
    merge = flag(
        "--merge", "as --replace, but keep what was changed in the store since the last deploy"
    )
    document = optional(
        "--document N",
        "read the Nth of several documents of YAML or properties, from 1",
        type=COUNT,
    )
    dry_run = flag("--dry-run", "validate the file and show its changes, without importing it")
    exit_code = flag("--exit-code", "with --dry-run: exit with 4 if a key would change")
    message = MESSAGE
    _values = Inherited(ValuesArguments)
    type = Argument[list[str] | None](
        "--type MODULE:CLASS",
        "validate the resulting settings with this type, and write nothing if they are invalid "
        "(repeatable)",
        action="append",
    )
    schema = repeated(
        "--schema FILE",
        "validate the resulting settings with this JSON Schema, as a mirror does (repeatable)",
        type=path,
    )
    keep_rejected = KEEP_REJECTED
    again = flag("--again", "start from the beginning instead of resuming")
    yes = flag("--yes", "with --from-etcd --replace: do not ask for confirmation")
    batch = optional(
        "--batch N",
        "keys per batch, at most 512; 500 is faster for small values (default: 100)",
        type=COUNT,
        default=100,
    )
    parallel = optional(
        "--parallel N", "concurrent batches, at most 64 (default: 4)", type=COUNT, default=4
    )


def replaces(arguments: ImportArguments) -> bool:
    """Return whether an import has --replace, which --merge implies."""
    return arguments.replace or arguments.merge


def is_cluster_optional(arguments: ImportArguments) -> bool:
    """Return whether an import checks only its file if it cannot use a cluster."""
    is_only_comparison = replaces(arguments) and not (arguments.type or arguments.schema)
    return arguments.dry_run and not (arguments.etcd or arguments.exit_code or is_only_comparison)


@COMMANDS.add("export", "export keys to a file or to etcd", EXPORT, ".changes.exporting:run_export")
class ExportArguments(MigrationArguments, ValuesArguments, PointArguments):
    file = optional(
        "FILE", "output file (default or `-`: standard output)", type=_target, default="-"
    )
    format = optional("--format", _FORMAT, choices=EXPORT_FORMATS)
    etcd = _etcd_option("--to-etcd", "copy the keys to this etcd cluster, then mirror changes")
    _migration = Inherited(MigrationArguments)
    replace = flag(
        "--replace", "overwrite or delete keys that already exist in the target", section=_ETCD
    )
    prefix: Argument[str] = optional(
        "--prefix PREFIX",
        "export only keys that start with PREFIX",
        type=prefix_to_read,
        default=Everything(),
    )
    strip = flag("--strip", "remove PREFIX from the keys")
    leased = flag("--leased", "include keys with a lease")
    revision = optional("--revision N", "export the data at revision N", type=REVISION)
    source = _SOURCE
    changes = flag(
        "--changes", "with --from: export only the writes and deletes that the cluster missed"
    )
    take = repeated(
        "--take KEY",
        "with --changes: resolve the conflict of KEY with the source's version (repeatable)",
    )
    take_all = flag(
        "--take-all", "with --changes: resolve all conflicts with the source's versions"
    )
