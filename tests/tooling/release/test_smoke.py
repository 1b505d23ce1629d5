"""The smoke test rejects each kind of broken image. A stub stands in for the container engine."""

from pathlib import Path

import pytest

from tools.release.common import ReleaseError
from tools.release.smoke import smoke_test

ENGINE = """#!/bin/sh
echo "$1" >>"$0.calls"
echo "a warning" >&2
case "$*" in
  image*) echo "${STUB_LABEL-abc}" ;;
  start*) exit "${STUB_START-0}" ;;
  */readyz) exit "${STUB_PROBE-0}" ;;
  inspect*) echo "${STUB_RUNNING-true}" ;;
  *" put "*) exit "${STUB_PUT-0}" ;;
  *" get "*) echo "${STUB_VALUE-hello}" ;;
  wait*) echo "${STUB_EXIT-0}" ;;
esac
"""


@pytest.fixture
def engine(tmp_path: Path) -> Path:
    program = tmp_path / "podman"
    program.write_text(ENGINE)
    program.chmod(0o755)
    return program


def check(engine: Path) -> None:
    smoke_test(str(engine), Path("image.oci.tar"), "localhost/kvorum:1", "abc", timeout_s=0)


def calls(engine: Path) -> list[str]:
    return engine.with_suffix(".calls").read_text().split()


def test_a_working_image_passes_and_its_container_is_removed(engine):
    check(engine)
    assert calls(engine)[-3:] == ["stop", "wait", "rm"]


@pytest.mark.parametrize("label", ["old", "abc-dirty"])
def test_an_image_of_other_source_is_rejected(engine, monkeypatch, label):
    monkeypatch.setenv("STUB_LABEL", label)
    with pytest.raises(ReleaseError, match=f"revision label {label},"):
        check(engine)


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        ({"START": "125"}, "exited with 125"),
        ({"PROBE": "1", "RUNNING": "false"}, "exited before it was ready"),
        ({"PROBE": "1"}, "not ready after"),
        ({"PUT": "3"}, "exited with 3"),
        ({"VALUE": ""}, "instead of 'hello'"),
        ({"EXIT": "137"}, "137 when it was stopped"),
    ],
)
def test_a_broken_image_is_rejected_with_its_log(engine, monkeypatch, fault, message):
    for name, value in fault.items():
        monkeypatch.setenv(f"STUB_{name}", value)
    with pytest.raises(ReleaseError, match=message):
        check(engine)
    assert calls(engine)[-2:] == ["logs", "rm"]
