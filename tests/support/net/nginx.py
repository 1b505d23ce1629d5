"""nginx in front of a node, with the configuration that the manual shows, or with a test's."""

import os
import re
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.net.tls_proxy import LOCAL, make_certificate
from tests.support.processes.ports import free_port
from tests.support.wait import eventually
from tools.ensure_programs import SYSTEM_DIRECTORIES
from tools.generated_files import ROOT

HOST = "tools.example"
"""The host name in the manual. A browser must resolve it to this machine."""
PATH = "/kvorum"
_TEMPORARY_FILES = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")


def _site(node_address: str, port: int, directory: Path) -> str:
    """Return the manual's configuration, with this machine's addresses and files."""
    manual = (ROOT / "deploy" / "README.md").read_text(encoding="utf-8")
    [site] = re.findall(r"```nginx\n(.*?)```", manual, re.DOTALL)
    certificate, key = make_certificate(directory)
    for pattern, local in (
        (r"node\d:8081", node_address),
        (r"listen 443", f"listen {LOCAL}:{port}"),
        (r"/etc/ssl/\S+\.crt", str(certificate)),
        (r"/etc/ssl/\S+\.key", str(key)),
    ):
        site, replaced = re.subn(pattern, local, site)
        assert replaced, f"the manual's configuration has no {pattern}"
    return site


def nginx_program() -> str:
    program = shutil.which("nginx", path=os.pathsep.join([os.environ["PATH"], *SYSTEM_DIRECTORIES]))
    assert program, "nginx is missing; run: make programs"
    return program


def temporary_paths() -> str:
    """Return the directives that keep nginx's temporary files below its prefix."""
    return "".join(f"{name}_temp_path {name};\n" for name in _TEMPORARY_FILES)


def _is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((LOCAL, port)) == 0


@contextmanager
def nginx(node_address: str, directory: Path) -> Iterator[str]:
    """Run nginx as the manual shows, and yield the URL at which it serves the node."""
    port = free_port()
    with running_nginx(_site(node_address, port, directory), port, directory):
        yield f"https://{HOST}:{port}{PATH}"


@contextmanager
def running_nginx(site: str, port: int, directory: Path) -> Iterator[None]:
    """Run nginx for the duration of the block. ``site`` configures it to listen on ``port``."""
    program, file = nginx_program(), directory / "nginx.conf"
    file.write_text(
        "daemon off; master_process off; pid nginx.pid; error_log stderr; events {}\n"
        f"http {{\naccess_log off;\n{temporary_paths()}{site}}}\n"
    )
    with subprocess.Popen([program, "-e", "stderr", "-p", directory, "-c", file]) as process:
        try:
            eventually("nginx listens", lambda: process.poll() is not None or _is_listening(port))
            assert process.poll() is None, "nginx has rejected its configuration"
            yield
        finally:
            process.kill()
