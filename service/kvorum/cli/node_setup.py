"""Node start-up for `kvorum serve`: load the settings, configure logging and run the node."""

import logging
import re
import socket
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TextIO

import google_crc32c

from kvorum.cli.stdio import Exit
from kvorum.errors import ConfigurationError, DataDirectoryError, StartError
from kvorum.settings import Settings, load_settings
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import read_identity
from kvorum.telemetry.logs import configure_logs
from kvorum.util.addresses import rest_url
from kvorum.util.shell import option_text

_WELCOME = """\
kvorum: node {name}
  clients      {url}
  peers        {peers}
  data         {data_dir}
  try          kvorum put greeting hello{endpoint}
               kvorum get greeting{endpoint}
  stop         Ctrl-C (the data is kept)
"""
_NAME_CHARACTERS_MAX = 64
_USUAL_URL = "http://localhost:8081"
"""The default endpoint of the client commands."""
_log = logging.getLogger("kvorum.node")


def serve(
    env_file: Path | None,
    environ: Mapping[str, str],
    *,
    run: Callable[[Settings], int],
    stderr: TextIO,
) -> int:
    """Run a node and return its exit code. Start-up errors go to the log once it is configured."""
    # LocalCluster sets the variable. Its data is temporary, so a sync need not be durable.
    if sys.platform != "linux" and "KVORUM_TEST_NODE" not in environ:
        print(f"kvorum: this node cannot start: {_LINUX_ONLY}", file=stderr)
        return Exit.FAILED
    try:
        settings = node_settings(env_file, environ)
    except ConfigurationError as error:
        print(f"kvorum: {error}", file=stderr)
        return Exit.USAGE
    fields = {"node": settings.self_id}
    configure_logs(settings.log_level, settings.log_format, stderr, fields=fields)
    for warning in settings.warnings:
        logging.getLogger("kvorum.settings").warning(warning)
    if google_crc32c.implementation != "c":
        _log.warning(_SLOW_CHECKSUMS)
    if stderr.isatty() and not settings.other_nodes:
        stderr.write(_welcome(settings))
    try:
        return run(settings)
    except StartError as error:
        _log.critical("this node cannot start: %s", error)
        return Exit.USAGE if isinstance(error, ConfigurationError) else Exit.FAILED


_SLOW_CHECKSUMS = (
    "google-crc32c was installed without its C extension. Checksums are so slow that large "
    "writes can trigger an election. Use a Linux with glibc, or the container image"
)
_LINUX_ONLY = (
    "nodes run on Linux only; on other systems, use the container image (`make image`). "
    "The client library and client commands work here"
)


def node_settings(env_file: Path | None, environ: Mapping[str, str]) -> Settings:
    """Load a node's settings, which default to a single-node cluster. Raises ConfigurationError."""
    return load_settings(env_file, environ, name_in=node_name)


def _welcome(settings: Settings) -> str:
    """Return the getting-started banner for a single node."""
    url = rest_url(settings.rest_address, by_tls=settings.tls_mode == "required")
    return _WELCOME.format(
        name=settings.self_id,
        url=url,
        peers=settings.self_address,
        data_dir=settings.data_dir,
        endpoint="" if url == _USUAL_URL else f" {option_text('--endpoint', url)}",
    )


def node_name(data_dir: Path) -> str:
    """Return the default SELF_ID: the name in the data directory, or else the host name.

    Preferring the stored name lets a laptop or container keep its data when its host name changes.
    """
    try:
        return read_identity(OsFileSystem(), data_dir).node_id
    except OSError, DataDirectoryError:  # reported later, when the node opens the directory
        return name_of_host(socket.gethostname())


def name_of_host(host_name: str) -> str:
    """Convert the first label of a host name to a valid node name."""
    first = host_name.partition(".")[0]
    name = re.sub(r"[^A-Za-z0-9_-]+", "-", first).strip("-")[:_NAME_CHARACTERS_MAX]
    return name or "node"
