"""No failed file operation loses data, ends a quarantined node, or goes unexplained."""

import errno
from functools import cache
from random import Random

import pytest
from msgspec.structs import replace

from tests.faults.file_errors.cases import CASES
from tests.faults.file_errors.injector import Fault, Lasting
from tests.faults.file_errors.trial import Sweep

NAMED = {case.name: case for case in CASES}
SAMPLE_SIZE = 20


@pytest.fixture(scope="module")
def sweep_of(tmp_path_factory):
    return cache(lambda name: Sweep(NAMED[name], tmp_path_factory.mktemp("files")))


def check(sweep, faults):
    problems = list(filter(None, map(sweep.problem_with, faults)))
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize("name", NAMED)
def test_a_sample_of_the_faults(sweep_of, name):
    sweep = sweep_of(name)
    check(sweep, Random(name).sample(sweep.all_faults(), SAMPLE_SIZE))


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("name", NAMED)
def test_every_fault(sweep_of, name):
    sweep = sweep_of(name)
    check(sweep, sweep.all_faults())


@pytest.mark.parametrize(
    ("name", "call", "ending", "number", "lasting"),
    [
        ("start", "preadv", ".snap", errno.ESTALE, Lasting.ONCE),
        ("start with a damaged log", "rmdir", "snapshots", errno.EACCES, Lasting.CALL),
        ("quarantine", "stat", "wal", errno.EACCES, Lasting.ONCE),
        ("quarantine", "rename", "outdated.json.tmp", errno.ENOSPC, Lasting.ONCE),
        ("repair on several disks", "preadv", ".wal", errno.EIO, Lasting.CALL),
        ("scrub in quarantine", "open", ".wal.tmp", errno.EROFS, Lasting.CALL),
        ("scrub in quarantine", "unlink", ".wal", errno.EROFS, Lasting.ONCE),
        ("recover with a snapshot ahead", "preadv", ".snap", errno.EIO, Lasting.CALL),
        ("switch", "open", "restore.staged/identity.json", errno.EIO, Lasting.ONCE),
        ("switch on several disks", "preadv", ".wal", errno.EIO, Lasting.CALL),
    ],
)
def test_faults_that_have_done_harm(sweep_of, *, name, call, ending, number, lasting):
    sweep = sweep_of(name)
    positions = [
        position
        for position, (called, path) in enumerate(sweep.calls)
        if called == call and path.endswith(ending)
    ]
    assert positions, "the case makes this call"
    check(sweep, [Fault(position, number, lasting) for position in positions[:4]])


@pytest.mark.parametrize(
    ("reported", "problem"),
    [(None, "PermissionError"), ("it failed", "no message names the path and the error")],
)
def test_an_unhandled_or_unexplained_error_is_found(tmp_path, reported, problem):
    async def run(trial):
        with trial.failing():
            try:
                trial.data.stat()
            except OSError:
                if reported is None:
                    raise
                trial.note_failure(reported)

    sweep = Sweep(replace(NAMED["start"], run=run), tmp_path)
    assert problem in sweep.problem_with(Fault(0, errno.EACCES, Lasting.ONCE))
