"""A resumed import has the result of an uninterrupted one, wherever it was stopped."""

import inspect
import io
import json
import sys
import threading
from contextlib import nullcontext
from itertools import count
from types import SimpleNamespace

import pytest

from kvorum.bulk import importing
from kvorum.bulk.formats.source import Source, SourceOptions
from kvorum.bulk.importing import FileImport, ImportOptions
from kvorum.bulk.writing import import_batches
from kvorum.bulk.writing.import_batches import FAILURES_KEPT
from kvorum.bulk.writing.journal import Journal
from kvorum.client.errors import InvalidRequest, Unavailable
from kvorum.client.wire.cluster_tag import KnownCluster

ENTRIES = [
    "invalid",
    {"key": "a", "value": 1},
    {"key": "leased", "value": 1, "lease": "x"},
    {"key": "b", "value": 1},
    "invalid",
    {"key": "rejected", "value": 1},
    "invalid",
    {"key": "c", "delete": True},
    {"key": "d", "value": 1},
    "invalid",
]


class Cluster:
    """The client's calls that an import makes. ``before_write`` receives each batch's keys."""

    def __init__(self, before_write=lambda _keys: None):
        self.before_write = before_write
        self.written = set()
        self.checks = SimpleNamespace(mode="skip")
        self.cluster = SimpleNamespace(members=lambda: SimpleNamespace(cluster_id="c"))
        self.quotas = SimpleNamespace(list=tuple)
        self.executor = SimpleNamespace(
            router=SimpleNamespace(cluster=KnownCluster()), run=lambda _call, _timeout_s: None
        )

    def changeset(self, _message, number):
        return SimpleNamespace(number=number or 1, is_whole=True, is_recorded=True)

    def batch(self, operations, changeset):
        keys = {operation.fields["key"] for operation in operations}
        self.before_write(keys)
        if "rejected" in keys:
            raise InvalidRequest("no")
        self.written.update(keys)
        return SimpleNamespace(revision=2)

    def close(self):
        pass


def file_of(entries, folder):
    path = folder / "keys.jsonl"
    path.write_text("\n".join(map(json.dumps, entries)))
    return path


@pytest.fixture
def path(tmp_path):
    return file_of(ENTRIES, tmp_path)


@pytest.fixture(autouse=True)
def _without_a_history(monkeypatch):
    """Resume at the saved position alone, whose counts these tests check."""
    monkeypatch.setattr(importing, "written_positions", lambda *_arguments: set())


def run_import(path, cluster, *, batch=2, parallel=1, on_progress=lambda _done: None):
    reporter = SimpleNamespace(
        warn=lambda _text: None,
        failure=lambda *_details: None,
        progress=lambda *_details: nullcontext(on_progress),
    )
    source = Source(str(path), SourceOptions(), io.StringIO())
    options = ImportOptions(batch=batch, parallel=parallel)
    return FileImport(source, options, lambda: cluster, reporter, Journal()).run()


def check_resumes(path, stopped):
    resumed = Cluster()
    result = run_import(path, resumed)
    assert stopped.written | resumed.written == set("abcd")
    assert (result.imported, result.deleted, result.failed, result.skipped.leased) == (3, 1, 5, 1)
    assert sorted(failure.line for failure in result.failures) == [1, 5, 6, 7, 10]


def failing_at(key):
    def before_write(keys):
        if key in keys:
            raise Unavailable("no leader")

    return Cluster(before_write)


@pytest.mark.parametrize("parallel", [1, 3])
@pytest.mark.parametrize("batch", [1, 2, 3])
@pytest.mark.parametrize("key", "abcd")
def test_after_an_outage(path, key, batch, parallel):
    cluster = failing_at(key)
    with pytest.raises(Unavailable):
        run_import(path, cluster, batch=batch, parallel=parallel)
    check_resumes(path, cluster)


@pytest.mark.parametrize("slow_batch_fails", [True, False])
def test_after_later_batches_have_overtaken_a_slow_one(path, slow_batch_fails):
    overtaken = threading.Event()

    def before_write(keys):
        if "d" in keys:
            overtaken.set()
        if "b" in keys:
            assert overtaken.wait(30)
            if slow_batch_fails:
                raise Unavailable("no leader")

    def stop_after_slow_batch(done):
        if done > 3:
            raise KeyboardInterrupt

    cluster = Cluster(before_write)
    with pytest.raises(Unavailable if slow_batch_fails else KeyboardInterrupt):
        run_import(path, cluster, batch=1, parallel=2, on_progress=stop_after_slow_batch)
    check_resumes(path, cluster)


def test_the_list_of_failures_is_limited_across_runs(tmp_path):
    entries = []
    for key in "abd":
        entries += [{"key": key, "value": 1}, *["invalid"] * FAILURES_KEPT]
    path = file_of(entries, tmp_path)
    with pytest.raises(Unavailable):
        run_import(path, failing_at("d"), batch=1)
    result = run_import(path, Cluster())
    assert (result.imported, result.failed) == (3, 3 * FAILURES_KEPT)
    assert [failure.line for failure in result.failures] == list(range(2, FAILURES_KEPT + 2))


def test_a_small_import_starts_only_the_threads_that_it_needs(path):
    """Each thread reserves address space, which ``ulimit -v`` can limit."""
    before = set(threading.enumerate())
    started = set()
    cluster = Cluster(lambda _keys: started.update(set(threading.enumerate()) - before))
    run_import(path, cluster, batch=len(ENTRIES), parallel=64)
    assert len(started) == 1


def is_interrupted(path, cluster, *, call, parallel):
    """Import until the given call after the first batch, and return whether it was reached.

    Python runs a signal's handler when a function starts or a built-in returns. The calls of the
    standard library count too, because an exception there can leave a lock acquired.
    """
    calls = count()
    outcome = []

    def profile(frame, event, _argument):
        if event == "return" and frame.f_code is import_batches.Importer.run.__code__:
            sys.setprofile(None)
        # Python ignores an exception in a generator that it is finalizing.
        is_start = event == "call" and not frame.f_code.co_flags & inspect.CO_GENERATOR
        if (is_start or event == "c_return") and next(calls) == call:
            raise KeyboardInterrupt

    def run():
        try:
            run_import(
                path, cluster, parallel=parallel, on_progress=lambda _done: sys.setprofile(profile)
            )
        except KeyboardInterrupt:
            outcome.append(True)
        else:
            outcome.append(False)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    thread.join(30)
    assert outcome, f"the import hangs or fails after Ctrl-C at call {call}"
    return outcome[0]


@pytest.mark.parametrize("parallel", [1, 2])
def test_after_ctrl_c_at_any_call(path, parallel):
    for call in count():
        cluster = Cluster()
        if not is_interrupted(path, cluster, call=call, parallel=parallel):
            break
        check_resumes(path, cluster)
    assert call > 20
