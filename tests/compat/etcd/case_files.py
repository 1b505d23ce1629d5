"""Reads and writes the files in ``cases/``, which have requests and etcd's responses."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

DIRECTORY = Path(__file__).parent / "cases"
_INDENT = "  "
NEWER = "newer"
"""The file with responses of etcd 3.6, which is newer than the etcd that the tests run."""
THEIRS = "theirs"
"""The file with behaviour from which kvorum differs on purpose (see docs/reference/etcd.md)."""


class Exchange(NamedTuple):
    """One line of requests, and one line for each response that is worth showing."""

    line: str
    responses: tuple[str, ...]


class Case(NamedTuple):
    """A test case. ``place`` is its file's name, and ``title`` is its comment line."""

    place: str
    title: str
    lines: tuple[Exchange, ...]

    @property
    def name(self) -> str:
        return f"{self.place}: {self.title}"


def read(path: Path) -> Sequence[Case]:
    blocks = path.read_text(encoding="utf-8").strip().split("\n\n")
    return [_case(path.stem, block.splitlines()) for block in blocks]


def _case(place: str, lines: Sequence[str]) -> Case:
    title, *rest = lines
    assert title.startswith("# "), f"{place}: a case must start with a title, not {title!r}"
    exchanges: list[Exchange] = []
    for line in rest:
        if line.startswith(_INDENT):
            last = exchanges.pop()
            exchanges.append(Exchange(last.line, (*last.responses, line.removeprefix(_INDENT))))
        else:
            exchanges.append(Exchange(line, ()))
    return Case(place, title.removeprefix("# "), tuple(exchanges))


def text_of(cases: Sequence[Case]) -> str:
    return "\n\n".join("\n".join(_lines(case)) for case in cases) + "\n"


def _lines(case: Case) -> Iterator[str]:
    yield f"# {case.title}"
    for line, responses in case.lines:
        yield line
        yield from (f"{_INDENT}{response}" for response in responses)


def all_cases() -> Sequence[Case]:
    return [case for path in sorted(DIRECTORY.glob("*.txt")) for case in read(path)]
