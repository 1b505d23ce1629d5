"""The child process that validates with a schema: its limits, its failures and its end."""

import json
import os
import resource
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kvorum.bulk.settings_types import schema_process
from kvorum.bulk.settings_types.documents import CannotCheck, Document, InvalidSettings
from kvorum.bulk.settings_types.json_schema import Schema
from kvorum.bulk.settings_types.schema_check import check_schema
from kvorum.cli.process_tree import descendants
from kvorum.client.model import KeyValue
from kvorum.util.cpu_limit import TookTooLong
from kvorum.util.reporting import ToolError

RULES = {"word": {"pattern": r"^(?=a)(a+)+\1$"}, "number": {"type": "integer", "maximum": 9}}
ENDLESS = json.dumps("a" * 80 + "!")


def document_of(name: str, raw: str) -> Document:
    return Document("app/", [KeyValue(f"app/{name}", raw.encode(), 1, 1, 1)])


@pytest.fixture
def path(tmp_path: Path) -> Path:
    (path := tmp_path / "schema.json").write_text(json.dumps({"properties": RULES}))
    return path


def with_child(path: Path) -> tuple[Schema, int]:
    before = descendants([os.getpid()])
    schema = Schema(path)
    [child] = descendants([os.getpid()]) - before
    return schema, child


def test_native_code_is_stopped_in_any_thread(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    schema = Schema(path)
    with ThreadPoolExecutor(1) as thread, monkeypatch.context() as patch:
        patch.setattr(schema_process, "VALIDATION_CPU_S", 0.1)
        with pytest.raises(TookTooLong):
            thread.submit(schema.validate, document_of("word", ENDLESS)).result()
    with pytest.raises(InvalidSettings):
        schema.validate(document_of("number", "10"))


def test_each_thread_gets_its_own_result(path: Path) -> None:
    schema = Schema(path)

    def is_valid(number: int) -> bool:
        items = [KeyValue("app/number", b'"%d"' % number, 1, 1, 1)]
        return not check_schema(schema, "app/", items).reason

    numbers = [5, 50] * 100
    with ThreadPoolExecutor(8) as threads:
        assert list(threads.map(is_valid, numbers)) == [number == 5 for number in numbers]


def test_a_killed_child_is_replaced(path: Path) -> None:
    schema, child = with_child(path)
    os.kill(child, signal.SIGKILL)
    os.waitpid(child, 0)  # As the first process of a container does.
    schema.validate(document_of("number", "1"))


def test_a_crash_during_a_validation_rejects_nothing(path: Path) -> None:
    schema, child = with_child(path)
    resource.prlimit(child, resource.RLIMIT_CPU, (1, 1))
    with pytest.raises(CannotCheck, match="was ended by signal 9"):
        schema.validate(document_of("word", ENDLESS))


def test_an_error_of_the_library_shows_no_value(path: Path) -> None:
    items = [KeyValue("app/number", b"1e77777777777777777777777", 1, 1, 1)]
    with pytest.raises(ToolError, match=r"^cannot check the settings below app/: [^7]*$"):
        check_schema(Schema(path), "app/", items)


def test_the_child_ends_with_its_schema(path: Path) -> None:
    schema, child = with_child(path)
    del schema
    assert child not in descendants([os.getpid()])


def test_the_child_ends_when_its_input_does() -> None:
    command = [sys.executable, "-m", "kvorum.bulk.settings_types.schema_worker"]
    done = subprocess.run(command, input=b"10 {}\n10 1\n", capture_output=True, check=True)
    assert len(done.stdout.splitlines()) == 2
