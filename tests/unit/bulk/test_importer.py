"""Concurrent import batches: ordering, progress and rejected entries."""

import threading
from collections.abc import Iterable, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.writing.batching import BATCH_BYTES_MAX, Batch, batches
from kvorum.bulk.writing.import_batches import (
    Failure,
    Importer,
    ImportState,
    Job,
    load_state,
    save_state,
)
from kvorum.client import Client
from kvorum.client.errors import ClientError, Full, InvalidRequest, NotSignedIn, Unavailable
from kvorum.client.txn import Put
from kvorum.util.reporting import ToolError

JOB = Job(1, 2, "", "jsonl", "c")


def entries(*keys: str) -> list[tuple[int, Entry]]:
    return [(at, Entry(at + 1, key, b"%d" % at)) for at, key in enumerate(keys)]


def shapes(found: Iterable[Batch]) -> list[tuple[int, str]]:
    return [(batch.first, "".join(entry.key for entry in batch.entries)) for batch in found]


class TestBatches:
    def test_are_limited_by_count(self) -> None:
        assert shapes(batches(entries(*"abcde"), 2)) == [(0, "ab"), (2, "cd"), (4, "e")]

    def test_no_key_twice(self) -> None:
        assert shapes(batches(entries(*"abacc"), 9)) == [(0, "ab"), (2, "ac"), (4, "c")]

    def test_are_limited_by_size(self) -> None:
        large = b"x" * (BATCH_BYTES_MAX // 2)
        given_ = [(at, Entry(at, str(at), large)) for at in range(3)]
        assert shapes(batches(given_, 9)) == [(0, "0"), (1, "1"), (2, "2")]

    @given(st.lists(st.sampled_from("abcd")), st.integers(1, 5))
    @example([], 1)
    def test_nothing_is_lost_and_the_order_stays(self, keys: list[str], count_max: int) -> None:
        found = list(batches(entries(*keys), count_max))
        assert [entry for batch in found for entry in batch.entries] == [
            entry for _, entry in entries(*keys)
        ]
        for batch in found:
            assert 0 < len(batch.keys) == len(batch.entries) <= count_max
            assert batch.entries[0].line == batch.first + 1


class FakeClient:
    """A fake client that stores its writes, and fails for the keys in ``refused``."""

    def __init__(self, **refused: ClientError) -> None:
        self.store: dict[str, str] = {}
        self.requests = 0
        self.most_at_once = 0
        self.is_closed = False
        self._refused = refused
        self._at_once = 0
        self._lock = threading.Lock()

    def batch(self, operations: Iterable[Put], changeset: None) -> SimpleNamespace:
        writes = [operation.fields for operation in operations]
        with self._lock:
            self.requests += 1
            self._at_once += 1
            self.most_at_once = max(self.most_at_once, self._at_once)
        try:
            for fields in writes:
                if fields["key"] in self._refused:
                    raise self._refused[str(fields["key"])]
            for fields in writes:
                self.store[str(fields["key"])] = bytes(cast("bytes", fields["value"])).decode()
        finally:
            with self._lock:
                self._at_once -= 1
        return SimpleNamespace(revision=self.requests)

    def close(self) -> None:
        self.is_closed = True


class Kit:
    def __init__(self, client: FakeClient, *, done: int = 0, parallel: int = 3) -> None:
        self.client = client
        self.told: list[Failure] = []
        self.saved: list[int] = []
        self.importer = Importer(
            cast("Client", client),
            ImportState(JOB, done=done),
            parallel=parallel,
            on_failure=self.told.append,
            save=lambda state: self.saved.append(state.done),
        )

    @property
    def state(self) -> ImportState:
        return self.importer.state

    def run(self, keys: Sequence[str], count_max: int = 2) -> None:
        self.importer.run(batches(entries(*keys), count_max), lambda _done: None)


class TestImporter:
    @pytest.mark.parametrize("parallel", [1, 2, 5])
    def test_the_last_value_of_a_repeated_key_wins(self, parallel: int) -> None:
        kit = Kit(FakeClient(), parallel=parallel)
        keys = [str(at % 5) for at in range(100)]
        kit.run(keys)
        assert kit.client.store == {str(at % 5): str(at) for at in range(95, 100)}
        assert (kit.state.done, kit.state.imported, kit.state.failed) == (100, 100, 0)

    def test_concurrency_is_limited(self) -> None:
        kit = Kit(FakeClient(), parallel=3)
        kit.run([str(at) for at in range(100)], count_max=1)
        assert 1 <= kit.client.most_at_once <= 3

    def test_rejected_entries_are_found_by_bisection(self) -> None:
        refused = {key: InvalidRequest(f"no {key}") for key in ("3", "60")}
        kit = Kit(FakeClient(**refused))
        kit.run([str(at) for at in range(64)], count_max=32)
        assert sorted(kit.told, key=lambda failure: failure.line) == [
            Failure(4, "no 3", "3"),
            Failure(61, "no 60", "60"),
        ]
        assert len(kit.client.store) == 62
        assert (kit.state.imported, kit.state.failed, kit.state.done) == (62, 2, 64)
        assert kit.client.requests < 30

    @pytest.mark.parametrize("error", [Full("full"), NotSignedIn("who?"), Unavailable("nobody")])
    def test_a_general_error_stops_the_import_and_saves_the_position(
        self, error: ClientError
    ) -> None:
        kit = Kit(FakeClient(**{"50": error}), parallel=1)
        with pytest.raises(type(error)):
            kit.run([str(at) for at in range(100)], count_max=1)
        assert kit.told == []
        assert kit.client.is_closed
        assert kit.saved[-1] == kit.state.done == 50

    def test_the_position_never_passes_an_unfinished_batch(self) -> None:
        """A slow batch delays the progress count, but not the other batches."""
        release = threading.Event()

        class Slow(FakeClient):
            def batch(self, operations: Iterable[Put], changeset: None) -> SimpleNamespace:
                given_ = list(operations)
                if given_[0].fields["key"] == "0":
                    assert release.wait(30)
                if given_[0].fields["key"] == "9":
                    release.set()
                return super().batch(given_, changeset)

        seen: list[int] = []
        kit = Kit(Slow(), parallel=2)
        kit.importer.run(batches(entries(*map(str, range(10))), 1), seen.append)
        assert seen[:8] == [0] * 8
        assert kit.state.done == 10

    def test_resumes_from_the_saved_position(self) -> None:
        kit = Kit(FakeClient(), done=7)
        kit.importer.run(batches(entries(*"abcdefghij")[7:], 2), lambda _done: None)
        assert kit.client.store.keys() == {"h", "i", "j"}
        assert kit.state.done == 10


class TestState:
    def test_round_trip(self, tmp_path: Path) -> None:
        state = ImportState(JOB, 7, 6, 1, [Failure(3, "no", "k")])
        save_state(tmp_path / "s", state)
        save_state(tmp_path / "s", state)
        assert load_state(tmp_path / "s", JOB) == state
        assert [one.name for one in tmp_path.iterdir()] == ["s"]

    def test_a_missing_file_gives_no_state(self, tmp_path: Path) -> None:
        assert load_state(tmp_path / "s", JOB) is None

    @pytest.mark.parametrize(
        ("other", "words"),
        [
            (Job(9, 2, "", "jsonl", "c"), "another file"),
            (Job(1, 9, "", "jsonl", "c"), "another file"),
            (Job(1, 2, "p", "jsonl", "c"), "another prefix or format"),
            (Job(1, 2, "", "env", "c"), "another prefix or format"),
            (Job(1, 2, "", "jsonl", "d"), "another cluster"),
        ],
    )
    def test_the_state_of_another_import_is_rejected(
        self, tmp_path: Path, other: Job, words: str
    ) -> None:
        save_state(tmp_path / "s", ImportState(JOB, done=3))
        with pytest.raises(ToolError, match=words):
            load_state(tmp_path / "s", other)


def test_a_state_file_that_is_not_utf8_is_reported(tmp_path: Path) -> None:
    path = tmp_path / "state"
    path.write_bytes(b'{"job": {"prefix": "\xff"}}')
    with pytest.raises(ToolError, match="Use --again"):
        load_state(path, Job(0, 0, "", "jsonl", ""))
