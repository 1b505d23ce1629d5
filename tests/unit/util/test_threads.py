"""No thread is left unstarted, which would abort Python before 3.11.6 if the process exits."""

import logging
import sys

import pytest

from kvorum.util.dns import AddressBook, Resolver
from kvorum.util.threads import start_thread
from tests.support.net.fake_dns import fake_dns


@pytest.fixture(autouse=True)
def without_preemption():
    """Let another thread run only when the current one blocks."""
    interval_s = sys.getswitchinterval()
    sys.setswitchinterval(60)
    yield
    sys.setswitchinterval(interval_s)


def test_a_refresh_returns_when_its_lookups_have_started():
    names = [("a.test", 1), ("b.test", 2)]
    with fake_dns() as dns:
        dns.mode = "silent"
        Resolver(AddressBook(logging.getLogger(__name__)), names).refresh()
        assert dns.asked == {"a.test": 1, "b.test": 1}


def test_the_wait_ends_if_the_thread_never_runs(monkeypatch):
    """A child that is forked during the wait has no such thread."""
    lost = []
    monkeypatch.setattr("_thread.start_new_thread", lambda run, _arguments: lost.append(run))
    monkeypatch.setattr("kvorum.util.threads._START_TIMEOUT_S", 0.01)
    start_thread(lambda: None)
    assert len(lost) == 1
