"""Type parameters without an argument, and annotations that Python evaluates late."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest

from kvorum.client.recipes import takes_argument
from tests.support.client.settings_types import check, stored

if TYPE_CHECKING:
    from kvorum.client import Leadership


@dataclass
class Database:
    port: int


@dataclass
class Bounded[T: Database]:
    db: T


@dataclass
class WithDefault[T = Database]:
    db: T


@dataclass
class Constrained[T: (Database, int)]:
    db: T


@pytest.mark.parametrize("kind", [Bounded, WithDefault, Constrained])
def test_a_type_parameter_without_an_argument_still_limits_the_values(kind):
    assert check(kind, stored(db='{"port": 1}')).value == kind(Database(1))
    assert check(kind, stored(db='{"port": "junk"}')).problems


def test_a_job_may_name_a_type_that_only_a_type_checker_imports():
    def job(leadership: Leadership): ...

    def without_argument() -> Leadership: ...

    assert takes_argument(job)
    assert not takes_argument(without_argument)
