"""The wait for a key between two refreshes of a live view."""

from kvorum.cli.cluster import live
from kvorum.cli.signals import SIGNAL_POLL_S


def test_a_long_interval_is_split_so_that_ctrl_c_is_noticed(monkeypatch):
    waits_s = []

    def select(_read, _write, _error, timeout_s):
        waits_s.append(timeout_s)
        return [], [], []

    monkeypatch.setattr(live, "select", select)
    monkeypatch.setattr(live, "monotonic", lambda: sum(waits_s))

    assert not live._quits_within(0, 10)
    assert round(sum(waits_s), 6) == 10
    assert max(waits_s) <= SIGNAL_POLL_S
