"""Runs cases against one server, and compares its responses with the recorded ones."""

import difflib
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from tests.compat.etcd.case_files import Case, text_of
from tests.compat.etcd.conversation import Conversation, Server, Unimplemented


class Difference(Exception):
    """A response differs from the recorded one. The message is a diff."""


class Result(NamedTuple):
    """The totals of a run. ``unimplemented`` counts the aborted cases by missing method."""

    agreed: int
    differences: Sequence[str]
    unimplemented: Counter[str]


def run_case(server: Server, case: Case, *, is_recording: bool = False) -> Case:
    """Run a case, and return it with this server's responses. Raises ``Unimplemented``."""
    conversation = Conversation(server, server.clean(), is_recording=is_recording)
    return case._replace(lines=tuple(conversation.run(case.lines)))


def check(server: Server, case: Case) -> None:
    """Run a case, and raise ``Difference`` if a response differs. Raises ``Unimplemented`` too."""
    seen = run_case(server, case)
    if seen != case:
        expected, actual = (text_of([each]).splitlines() for each in (case, seen))
        raise Difference("\n".join(difflib.ndiff(expected, actual)))


def compare(server: Server, cases: Sequence[Case]) -> Result:
    """Run all cases, continuing after failures."""
    differences: list[str] = []
    unimplemented: Counter[str] = Counter()
    for case in cases:
        try:
            check(server, case)
        except Unimplemented as method:
            unimplemented[str(method)] += 1
        except Difference as difference:
            differences.append(f"{case.name}\n{difference}")
    return Result(len(cases) - len(differences) - unimplemented.total(), differences, unimplemented)
