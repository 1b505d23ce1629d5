"""A project directory for `kvorum dev`."""

from pathlib import Path

from tests.support.processes.ports import free_port


class Directory:
    """A project directory with an N.env and a runN.sh for each node."""

    def __init__(self, path: Path, size: int) -> None:
        self.path = path
        ports = [free_port() for _ in range(2 * size)]
        self.peer_ports, self.rest_ports = ports[:size], ports[size:]
        for number in range(1, size + 1):
            self.write_env(number)

    def write_env(self, number: int, **changes: str) -> Path:
        values = {
            "EXECUTED_COMMANDS_KEY": "_executed",
            "SELF_ADDRESS": f"127.0.0.1:{self.peer_ports[number - 1]}",
            "SELF_ID": f"Node-{number}",
            "OTHER_NODES": ",".join(f"127.0.0.1:{port}" for port in self.peer_ports),
            "BROADCAST_TIME_MS": "100",
            "MIN_ELECTION_TIMEOUT_MS": "500",
            "MAX_ELECTION_TIMEOUT_MS": "700",
            "REST_ADDRESS": f"127.0.0.1:{self.rest_ports[number - 1]}",
        } | changes
        path = self.path / f"{number}.env"
        path.write_text("".join(f"{name}={value}\n" for name, value in values.items()))
        return path

    def write_script(self, number: int, command: str) -> None:
        path = self.path / f"run{number}.sh"
        path.write_text(f"#!/bin/sh\n{command}\n")
        path.chmod(0o755)
