"""A delay between the nodes of a local cluster, as between the zones of a cloud region.

Each node listens for peers on a hidden port. Its advertised port belongs to ``delay_relay.go``,
which needs neither root nor a kernel with netem. Clients reach the nodes directly.
"""

import subprocess
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from bench.programs import go_program

DELAY_MS = 1
"""The delay in each direction."""
_HIDDEN_PORTS = 30


def listen_port(advertised: int, *, is_delayed: bool) -> int:
    """Return the port on which a node must listen for the peers that dial ``advertised``."""
    return advertised + _HIDDEN_PORTS if is_delayed else advertised


@contextmanager
def delayed(ports: Iterable[int]) -> Iterator[None]:
    """Relay connections from these advertised peer ports to the nodes, with the delay."""
    program = go_program(Path(__file__).with_name("delay_relay.go"))
    routes = [f"127.0.0.1:{port}=127.0.0.1:{listen_port(port, is_delayed=True)}" for port in ports]
    command, pipe = [str(program), f"{DELAY_MS}ms", *routes], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe) as relay:  # It exits when stdin closes.
        assert relay.stdout is not None
        if not relay.stdout.readline():
            raise RuntimeError("the relay between the nodes did not start, see above")
        yield
