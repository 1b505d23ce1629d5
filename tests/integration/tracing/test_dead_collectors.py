"""A node serves and stops normally while its trace collector is unavailable."""

import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

import pytest

from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.telemetry.otlp_receiver import PROTOCOLS


@contextmanager
def closed_port() -> Iterator[int]:
    """Yield a port on which nothing listens."""
    yield free_port()


@contextmanager
def silent() -> Iterator[int]:
    """Yield a port that accepts connections but never responds."""
    with socket.create_server(("localhost", 0)) as listening:
        yield listening.getsockname()[1]


@pytest.mark.parametrize("protocol", PROTOCOLS)
@pytest.mark.parametrize("collector", [closed_port, silent])
def test_a_node_serves_and_stops_with_a_dead_collector(
    collector: Callable[[], AbstractContextManager[int]], protocol: str, tmp_path: Path
) -> None:
    node = NodeProcess(tmp_path)
    with collector() as port:
        node.environ |= {
            "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://localhost:{port}",
            "OTEL_TRACES_SAMPLER": "always_on",
            "OTEL_EXPORTER_OTLP_PROTOCOL": protocol,
            "OTEL_EXPORTER_OTLP_TIMEOUT": "0",  # The node must not wait for an export.
        }
        try:
            node.start()
            for number in range(10):
                assert node.put(f"k{number}", number).status_code == 200
            assert node.stop() == 0
        finally:
            node.close()
    assert node.log.count("cannot export spans") <= 1
    assert "Traceback" not in node.log
    assert "opentelemetry" not in node.log


def test_an_invalid_otlp_endpoint_only_disables_tracing(tmp_path: Path) -> None:
    node = NodeProcess(tmp_path)
    try:
        node.start(OTEL_EXPORTER_OTLP_ENDPOINT="collector:4317")
        assert node.put("k", 1).status_code == 200
        assert node.stop() == 0
        assert "'collector:4317' does not start with http://" in node.log
        assert "tracing is disabled" in node.log
    finally:
        node.close()


def test_injected_packages_that_break_the_node_are_named(tmp_path: Path) -> None:
    (tmp_path / "grpc.py").write_text("raise RuntimeError('too old')\n")
    (tmp_path / "sitecustomize.py").write_text("import os\ndel os.environ['PYTHONPATH']\n")
    injected = f"{tmp_path}/opentelemetry/instrumentation/auto_instrumentation:{tmp_path}"
    done = subprocess.run(
        [sys.executable, "-m", "kvorum.cli.main", "serve"],
        env={"PYTHONPATH": injected},
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 1
    assert "too old" in done.stderr
    assert 'inject-python: "false"' in done.stderr
    assert "Traceback" not in done.stderr
