"""The `get`, `put`, `cas`, `increment`, `ls`, `watch` and `compact` commands."""

import shutil
from collections.abc import Iterator
from heapq import merge
from itertools import chain, groupby, islice
from operator import itemgetter
from typing import cast

import msgspec
from msgspec import Raw, Struct
from msgspec.structs import replace

from kvorum.bulk.caller import AFTER_ALL, end_of_prefix, readable_spans
from kvorum.cli.errors import CommandFailed
from kvorum.cli.keys.encodings import StoredEncodings
from kvorum.cli.keys.starred_prefixes import check_starred
from kvorum.cli.keys.values import from_word, given, new_value, read_value, text_of
from kvorum.cli.mirrors.writes import await_rollout
from kvorum.cli.output import (
    Result,
    as_fields,
    columns,
    json_block,
    json_line,
    printable,
    printable_key,
    printable_lines,
    shortened,
    value_text,
)
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.parsers.keys import (
    CasArguments,
    CompactArguments,
    GetArguments,
    IncrementArguments,
    ListArguments,
    PutArguments,
    WatchArguments,
)
from kvorum.cli.session import note_replay, send, with_client, with_writer
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit
from kvorum.client.errors import ClientError, NotFound, PermissionDenied, ValueMismatch
from kvorum.client.model import Event, KeyValue, Written
from kvorum.client.request import Call, WireKeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import compact, increment, read_call, reader
from kvorum.util.reporting import InvalidOption
from kvorum.util.shell import option_text

# --- put, cas and increment ------------------------------------------------------------------


def key_not_found_error(key: str, *, hint: str = "") -> CommandFailed:
    return CommandFailed(Exit.NOT_FOUND, f"key not found: {printable_key(key)}", hint=hint, key=key)


def prefix_hint(key: str) -> str:
    """Return a hint to use --prefix if the key ends in ``/`` or ``/*``, else ""."""
    if not key.endswith(("/", "/*")):
        return ""
    return f"To select all keys under it, use {option_text('--prefix', key.removesuffix('*'))}"


@with_writer
def run_put(client: ToolClient, arguments: PutArguments, console: Console) -> None:
    value = given(arguments, console)
    if not arguments.if_absent:
        value = StoredEncodings(client, arguments.connection).kept(arguments.key, value)
    written = client.put(
        arguments.key,
        value.raw,
        content_type=value.content_type,
        ttl_s=arguments.ttl,
        lease=arguments.lease or "",
        if_revision=arguments.if_revision,
        if_absent=arguments.if_absent,
        previous=arguments.previous,
        request_id=arguments.request_id,
        message=arguments.message,
    )
    show_written(
        "put", arguments.key, written, arguments, console, wants_previous=arguments.previous
    )
    await_rollout(client, arguments, console, keys=[arguments.key], revision=written.revision)


@with_writer
def run_cas(client: ToolClient, arguments: CasArguments, console: Console) -> None:
    if (arguments.value is None) == (arguments.file is None):
        raise InvalidOption("give exactly one of NEW or --file FILE")
    expected = Raw(from_word(arguments.expected, arguments).raw)
    word = text_of(read_value(arguments, console)) if arguments.value is None else arguments.value
    value = Raw(new_value(word, arguments).raw)
    try:
        written = client.cas(
            arguments.key,
            expected,
            value,
            request_id=arguments.request_id,
            message=arguments.message,
        )
    except NotFound as error:
        raise key_not_found_error(arguments.key) from error
    except ValueMismatch as error:
        text = f"{printable_key(arguments.key)} does not have the expected value"
        hint = ""
        if StoredEncodings(client, arguments.connection).plain_type(arguments.key):
            text += ": it is stored as plain text, and cas compares JSON"
            hint = "Read its modRevision with `get -o json`, and use `put --if-revision N`."
        raise CommandFailed(Exit.CONFLICT, text, hint=hint, key=arguments.key) from error
    show_written("put", arguments.key, written, arguments, console, wants_previous=False)
    await_rollout(client, arguments, console, keys=[arguments.key], revision=written.revision)


class _Counter(Struct):
    value: int
    revision: int


@with_writer
def run_increment(client: ToolClient, arguments: IncrementArguments, console: Console) -> None:
    call = increment(
        arguments.key, arguments.by, ttl_s=arguments.ttl, request_id=arguments.request_id
    )
    with_revision = cast("Call[_Counter]", replace(call, read=reader(_Counter)))
    done, replayed = send(client, with_revision, arguments, console)
    fields = {"key": arguments.key, "value": done.value, "replayed": replayed}
    Result(fields, str(done.value)).print(arguments.output, console.outliving_reader())
    await_rollout(client, arguments, console, keys=[arguments.key], revision=done.revision)


def show_written(
    verb: str,
    key: str,
    written: Written,
    arguments: CommandArguments,
    console: Console,
    *,
    wants_previous: bool,
) -> None:
    replayed = note_replay(arguments, console, is_replay=written.replayed)
    before = None
    try:
        before = written.previous if wants_previous else None
    except ClientError as forgotten:
        console.warn(f"kvorum: {forgotten}")
        wants_previous = False
    fields = {"key": key, "revision": written.revision, "requestId": written.request_id}
    fields["replayed"] = replayed
    text = f"{verb} {printable_key(key)} at revision {written.revision}"
    if wants_previous:
        fields["previous"] = as_fields(before) if before else None
        text += f"\nbefore: {_before(before)}"
    Result(fields, text, raw=written.revision).print(arguments.output, console.outliving_reader())


def _before(item: KeyValue | None) -> str:
    return printable(value_text(item)) if item else "no such key"


# --- ls --folders ----------------------------------------------------------------------------

type Named = tuple[str, dict[str, object]]
"""A key or folder name (with its trailing slash), and its JSON fields."""


class _Folder(Struct):
    prefix: str
    keys: int


class _Level(Struct):
    """One page of a directory listing."""

    items: tuple[WireKeyValue, ...]
    folders: tuple[_Folder, ...]
    more: bool = False
    cursor: str = ""


def _listed_prefix(arguments: ListArguments) -> str | None:
    """Return the prefix of `kvorum ls`, which is either its argument or --prefix."""
    return arguments.prefix if arguments.same_prefix is None else arguments.same_prefix


def show_level(client: ToolClient, arguments: ListArguments, console: Console) -> None:
    chosen = (arguments.start, arguments.end, arguments.revision)
    if chosen != (None, None, None) or arguments.reverse:
        raise InvalidOption("--folders can be combined only with PREFIX, --limit and --stale")
    names = _visible_names(client, arguments, console)
    for name, fields in islice(names, arguments.limit):
        if arguments.output == "json":
            console.say(json_line(fields))
        else:
            say_keys([name], arguments, console)


def say_keys(keys: list[str], arguments: CommandArguments, console: Console) -> None:
    """Print each key on one line.

    Keys written to a pipe are not escaped unless they contain a line break, because many scripts
    use unprintable characters such as zero-width joiners.
    """
    if arguments.output != "raw":
        is_pipe = not console.stdout.isatty()
        keys = [
            key if is_pipe and key.splitlines() == [key] else printable_key(key) for key in keys
        ]
    console.say("\n".join(keys))


def _visible_names(
    client: ToolClient, arguments: ListArguments, console: Console
) -> Iterator[Named]:
    """List one level. If that is denied, build it from the keys that the caller may read."""
    prefix, names = _listed_prefix(arguments) or "", _names(client, arguments)
    try:
        yield from islice(names, 1)
    except PermissionDenied as denied:
        items = chain.from_iterable(
            client.range(start=start, end=end, keys_only=True, stale=arguments.stale)
            for _, start, end in own_ranges(client, denied, arguments, console, prefix=prefix)
        )
        for folder, group in groupby(
            items, lambda item: item.key[: item.key.find("/", len(prefix)) + 1]
        ):
            if folder:
                yield folder, {"prefix": folder, "keys": sum(1 for _ in group)}
            else:
                yield from ((item.key, as_fields(item)) for item in group)
    else:
        yield from names


def _names(client: ToolClient, arguments: ListArguments) -> Iterator[Named]:
    begin = ("prefix", _listed_prefix(arguments) or "")
    while True:
        query = (("delimiter", "/"), ("keysOnly", "true"), begin)
        call = read_call("range", "/keys", reader(_Level), query, stale=arguments.stale)
        level = client.executor.run(call)
        keys = ((item.key, as_fields(item.item())) for item in level.items)
        folders = (
            (folder.prefix, {"prefix": folder.prefix, "keys": folder.keys})
            for folder in level.folders
        )
        yield from merge(keys, folders, key=itemgetter(0))
        if not level.more:
            return
        begin = ("cursor", level.cursor)


# --- get and ls ------------------------------------------------------------------------------
#
# Keys are printed page by page, so memory use does not depend on their number.

type KeySpan = tuple[str | None, str | None, str | None]
"""A prefix, or a start and an end."""
_CHUNK = 500
_HEADINGS = ("KEY", "VERSION", "CREATED", "CHANGED", "LEASE", "VALUE")


@with_client
def run_get(client: ToolClient, arguments: GetArguments, console: Console) -> None:
    if (arguments.key is None) == (arguments.prefix is None):
        raise InvalidOption("give either a KEY or --prefix PREFIX")
    if arguments.key is None:
        _get_range(client, arguments, console)
        return
    try:
        item = client.get(arguments.key, revision=arguments.revision or 0, stale=arguments.stale)
    except NotFound as error:
        raise key_not_found_error(arguments.key, hint=prefix_hint(arguments.key)) from error
    match arguments.output:
        case "json":
            console.say(json_block(as_fields(item)))
        case "table":
            console.say("\n".join(columns([_HEADINGS, _row(item)])))
        case "raw":
            console.write(item.raw)
        case _:
            _show_value(item, console)


def _get_range(client: ToolClient, arguments: GetArguments, console: Console) -> None:
    """Print all keys with a prefix, read at one revision. An empty result is not an error."""
    if arguments.output == "raw":
        raise InvalidOption("-o raw requires a single KEY")
    check_starred(client, arguments.prefix, revision=arguments.revision, stale=arguments.stale)
    items = client.range(
        prefix=arguments.prefix, revision=arguments.revision or 0, stale=arguments.stale
    )
    if arguments.output == "table":
        _show_table(items, console)
        return
    for item in items:
        if arguments.output == "json":
            console.say(json_line(as_fields(item)))
        else:
            console.say(f"{printable_key(item.key)} = {printable(value_text(item))}")


def _show_value(item: KeyValue, console: Console) -> None:
    """Print a value. On a terminal, summarize binary data and escape control characters."""
    is_terminal = console.stdout.isatty()
    if not item.is_json:
        if is_terminal:
            console.say(printable_lines(value_text(item)))
        else:
            console.write(item.raw)
        return
    text = item.raw.decode()
    if text.startswith('"'):
        text = msgspec.json.decode(item.raw, type=str)
    if is_terminal:
        console.say(printable_lines(text))
    else:
        console.print_verbatim(text)


@with_client
def run_ls(client: ToolClient, arguments: ListArguments, console: Console) -> None:
    if arguments.prefix is not None and arguments.same_prefix is not None:
        raise InvalidOption("give PREFIX as an argument or with --prefix, not both")
    prefix = _listed_prefix(arguments)
    if prefix is not None and (arguments.start, arguments.end) != (None, None):
        raise InvalidOption("give either a PREFIX or --start and --end, not both")
    check_starred(
        client,
        prefix,
        revision=arguments.revision,
        stale=arguments.stale,
        has_range=not arguments.folders,
    )
    if arguments.folders:
        show_level(client, arguments, console)
        return
    chosen = (prefix, arguments.start, arguments.end)
    try:
        _list(client, [chosen], arguments, console)
    except PermissionDenied as denied:
        if chosen != (None, None, None):
            raise
        _list(client, own_ranges(client, denied, arguments, console), arguments, console)


def own_ranges(
    client: ToolClient,
    denied: PermissionDenied,
    arguments: CommandArguments,
    console: Console,
    *,
    prefix: str = "",
) -> list[KeySpan]:
    """Return the ranges below a prefix that the caller may read, sorted and without overlaps.

    Warn that the result is partial, or raise ``denied`` if there is no such range.
    """
    readable = readable_spans(client.users.me())
    spans = [(start, min(end, end_of_prefix(prefix))) for start, end in readable]
    found: list[KeySpan] = []
    reached = prefix
    for start, end in sorted(spans):
        if end > max(start, reached):
            found.append((None, max(start, reached), None if end == AFTER_ALL else end))
            reached = end
    if not found:
        raise denied
    if arguments.output != "json":
        console.warn("kvorum: showing only what you may read; see `kvorum whoami`")
    return found


def _list(
    client: ToolClient, ranges: list[KeySpan], arguments: ListArguments, console: Console
) -> None:
    revision, stale = arguments.revision or 0, arguments.stale
    if arguments.count:
        found = sum(
            client.count(prefix=prefix, start=start, end=end, revision=revision, stale=stale)
            for prefix, start, end in ranges
        )
        console.say(json_line({"count": found}) if arguments.output == "json" else str(found))
        return
    parts = (
        client.range(
            prefix=prefix,
            start=start,
            end=end,
            limit=arguments.limit,
            reverse=arguments.reverse,
            keys_only=arguments.keys_only or arguments.output == "raw",
            revision=revision,
            stale=stale,
        )
        for prefix, start, end in (reversed(ranges) if arguments.reverse else ranges)
    )
    items = islice(chain.from_iterable(parts), arguments.limit)
    if arguments.output == "json":
        for item in items:
            console.say(json_line(as_fields(item)))
    elif arguments.keys_only or arguments.output == "raw":
        while keys := [item.key for item in islice(items, _CHUNK)]:
            say_keys(keys, arguments, console)
    else:
        _show_table(items, console)


def _row(item: KeyValue) -> tuple[str, ...]:
    """Return a key's table cells, in the order of :data:`_HEADINGS`."""
    numbers = map(str, (item.version, item.create_revision, item.mod_revision))
    return printable_key(item.key), *numbers, item.lease or "-", value_text(item)


def _show_table(items: Iterator[KeyValue], console: Console) -> None:
    """Print keys as a table, in chunks. Columns can widen from one chunk to the next."""
    width = shutil.get_terminal_size().columns if console.stdout.isatty() else 0
    widths, heading = [0] * len(_HEADINGS), [_HEADINGS]
    while chunk := list(islice(items, _CHUNK)):
        lines = columns(heading + [_row(item) for item in chunk], widths)
        console.say("\n".join([shortened(line, width) for line in lines] if width else lines))
        heading = []


# --- watch -----------------------------------------------------------------------------------


@with_client
def run_watch(client: ToolClient, arguments: WatchArguments, console: Console) -> None:
    choices = (arguments.key, arguments.prefix, arguments.start or arguments.end)
    if sum(choice is not None for choice in choices) != 1:
        raise InvalidOption("give exactly one of: KEY, --prefix, or --start and --end")
    with graceful_termination():
        is_resumed = arguments.from_revision is not None
        check_starred(client, arguments.prefix, has_range=True, reads_history=is_resumed)
        if not is_resumed:
            _reject_pattern(client, arguments)
        for revision, event in islice(_events(client, arguments), arguments.changes):
            _show(revision, event, arguments, console)
            console.flush()


def _reject_pattern(client: ToolClient, arguments: WatchArguments) -> None:
    """Reject a folder or a pattern as KEY, unless a key really has that name."""
    key = arguments.key
    if key and prefix_hint(key) and not client.count(start=key, end=f"{key}\0", stale=True):
        raise key_not_found_error(key, hint=prefix_hint(key))


def _events(client: ToolClient, arguments: WatchArguments) -> Iterator[tuple[int, Event]]:
    types = arguments.types or ("put", "delete")
    with client.watch(
        arguments.key,
        prefix=arguments.prefix,
        start=arguments.start,
        end=arguments.end,
        from_revision=arguments.from_revision,
        previous=arguments.previous,
        puts="put" in types,
        deletes="delete" in types,
    ) as changes:
        for change in changes:
            for event in change.events:
                yield change.revision, event


def _show(revision: int, event: Event, arguments: WatchArguments, console: Console) -> None:
    item = event.item
    if arguments.output == "json":
        kind = "delete" if item is None else "put"
        fields = {"revision": revision, "type": kind, "key": event.key}
        fields |= {} if item is None else as_fields(item)
        if arguments.previous:
            fields["previous"] = as_fields(event.previous) if event.previous else None
        console.say(json_line(fields))
    elif arguments.output != "raw":
        key = printable_key(event.key)
        change = f"delete  {key}" if item is None else f"put  {key} = {printable(value_text(item))}"
        before = f"  (before: {_before(event.previous)})" if arguments.previous else ""
        console.say(f"{revision}  {change}{before}")
    elif item is not None:
        console.write(item.raw + b"\n")


# --- compact ---------------------------------------------------------------------------------


@with_client
def run_compact(client: ToolClient, arguments: CompactArguments, console: Console) -> Result:
    call = compact(
        arguments.revision, keep_revisions=arguments.keep, request_id=arguments.request_id
    )
    oldest, replayed = send(client, call, arguments, console)
    text = f"compacted; the oldest available revision is {oldest}"
    return Result({"compactedRevision": oldest, "replayed": replayed}, text, raw=oldest)
