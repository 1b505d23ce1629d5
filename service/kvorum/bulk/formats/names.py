"""The formats that file names imply."""

from pathlib import PurePath

from kvorum.util.reporting import InvalidOption
from kvorum.util.text import printable

_FORMATS = {
    ".json": "json",
    ".jsonc": "json",
    ".jsonl": "jsonl",
    ".ndjson": "jsonl",
    ".env": "env",
    ".yaml": "yaml",
    ".yml": "yaml",
    ".toml": "toml",
    ".ini": "ini",
    ".properties": "properties",
}
JSON_FORMATS = frozenset({"json", "jsonl"})


def named_format(name: str) -> str | None:
    """Return the format that a file name implies, if any."""
    path = PurePath(name.lower())
    is_env = path.name == ".env" or path.name.startswith(".env.")
    return _FORMATS.get(path.suffix, "env" if is_env else None)


def format_of(name: str, chosen: str | None = None) -> str:
    """Return a file's format. Raise ``InvalidOption`` if its name contradicts the chosen one."""
    named = named_format(name)
    if chosen and named and chosen != named and not {chosen, named} <= JSON_FORMATS:
        raise InvalidOption(
            printable(
                f"--format {chosen} contradicts the name {name}, which means {named}. Omit "
                "--format, or rename the file"
            )
        )
    return chosen or named or "jsonl"
