"""A seed produces a byte-identical trace in every process."""

import os
import subprocess
import sys
from functools import cache

import pytest

SEEDS = (3, 10)  # The second runs all workloads.


@cache
def trace_of(seed: int, hash_seed: str) -> bytes:
    command = [sys.executable, "-m", "tests.simulator.simulate", f"--seed={seed}", "--seconds=12"]
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
    result = subprocess.run(command, env=environment, capture_output=True, check=False)
    assert result.returncode == 0, result.stdout[-2000:] + result.stderr
    return result.stdout


@pytest.mark.parametrize("seed", [pytest.param(SEEDS[0], marks=pytest.mark.long), SEEDS[1]])
def test_one_seed_in_two_processes(seed: int) -> None:
    one, other = trace_of(seed, "1"), trace_of(seed, "4242")
    assert one == other
    assert one.count(b"\n") > 500


@pytest.mark.long  # It needs the trace of the first seed.
def test_another_seed_gives_another_trace() -> None:
    assert trace_of(SEEDS[0], "1") != trace_of(SEEDS[1], "1")
