"""`kvorum ls --folders`: the names of one level below a prefix, as a node groups them."""

from argparse import Namespace
from collections.abc import Iterator
from heapq import merge
from itertools import islice
from operator import itemgetter

from msgspec import Struct

from kvorum.cli.common.command_failed import wrong_usage
from kvorum.cli.common.console import Console
from kvorum.cli.common.exit_codes import Exit
from kvorum.cli.common.output import as_fields, json_line, printable
from kvorum.client import Client
from kvorum.client.calls import reading
from kvorum.client.request import Answer, Call, WireKeyValue, decoded

Named = tuple[str, dict[str, object]]
"""A key, or a folder with its slash; and the same for programs."""


class _Folder(Struct):
    prefix: str
    keys: int


class _Level(Struct):
    """A part of a level."""

    items: tuple[WireKeyValue, ...]
    folders: tuple[_Folder, ...]
    more: bool = False
    cursor: str = ""


def show_level(client: Client, arguments: Namespace, console: Console) -> int:
    chosen = (arguments.start, arguments.end, arguments.revision)
    if chosen != (None, None, None) or arguments.reverse:
        raise wrong_usage("--folders takes only a PREFIX, --limit and --stale")
    for name, fields in islice(_names(client, arguments), arguments.limit):
        if arguments.output == "json":
            console.say(json_line(fields))
        else:
            say_key(name, arguments, console)
    return Exit.DONE


def say_key(key: str, arguments: Namespace, console: Console) -> None:
    """On one line; as it is for programs, since joiners are a part of many words."""
    is_plain = key.splitlines() == [key] and not console.stdout.isatty()
    console.say(key if is_plain or arguments.output == "raw" else printable(key))


def _names(client: Client, arguments: Namespace) -> Iterator[Named]:
    cursor = ""
    while True:
        level = client.run(_level_call(arguments.prefix or "", cursor, stale=arguments.stale))
        keys = ((item.key, as_fields(item.item())) for item in level.items)
        folders = (
            (each.prefix, {"prefix": each.prefix, "keys": each.keys}) for each in level.folders
        )
        yield from merge(keys, folders, key=itemgetter(0))
        if not level.more:
            return
        cursor = level.cursor


def _level_call(prefix: str, cursor: str, *, stale: bool) -> Call[_Level]:
    def read(answer: Answer) -> _Level:
        return decoded(answer, _Level)

    begin = ("cursor", cursor) if cursor else ("prefix", prefix)
    query = (("delimiter", "/"), ("keysOnly", "true"), begin)
    return reading("range", "/keys", read, query, stale=stale)
