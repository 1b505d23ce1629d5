"""Sample benchmark results."""

from bench.report.results import (
    Machine,
    Results,
    Row,
)

ROW = Row("put", "64 connections", "per second", {"kvorum": [3.0, 2.0], "etcd": [1.0, 2.0]})
RESULTS = Results(
    began="2026-01-02 03:04 UTC",
    commit="abc1234+",
    is_quick=True,
    rounds=2,
    seconds=1,
    versions={"kvorum": "0.1.0", "etcd": "3.5.1"},
    machine=Machine("A processor", 2, 23.5, "Linux 6", "3.11.7"),
    rows=[ROW],
)
