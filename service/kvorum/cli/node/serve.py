"""The `kvorum serve` and `kvorum variables` commands.

The server is imported only after its signal handler and gRPC's environment are set up.
"""

import faulthandler
import gc
import os
import sys

from kvorum.app.signals import install_early_sighup_handler
from kvorum.cli.parsers.common import CommandArguments
from kvorum.cli.parsers.node import ServeArguments
from kvorum.cli.stdio import Console, Exit
lazy from kvorum.settings import describe_variables

GRPC_ENVIRONMENT = {
    # gRPC's own stderr output is not in our log format. Relevant failures arrive as exceptions.
    # This also silences the error about an experiment that the installed release has dropped.
    "GRPC_VERBOSITY": "NONE",
    # Let the thread that passes completions to the event loop also read the sockets. gRPC's event
    # engine uses two more threads for that. For small messages, their wake-ups cause half of all
    # context switches and a third of the latency to a peer.
    "GRPC_EXPERIMENTS": "-event_engine_client",
}
"""Defaults for the environment variables that gRPC reads when it is imported."""

_INJECTED = "opentelemetry/instrumentation/auto_instrumentation"
"""The directory that the OpenTelemetry Operator and ``opentelemetry-instrument`` add first.

It removes itself from PYTHONPATH when it is loaded, but stays in ``sys.path``.
"""


def run_serve(arguments: ServeArguments, console: Console) -> int:
    install_early_sighup_handler()
    faulthandler.enable()  # Otherwise a crash in an extension module would leave no trace.
    for name, value in GRPC_ENVIRONMENT.items():
        os.environ.setdefault(name, value)
    gc.disable()  # imported objects live forever, and scanning them slows start-up by a fifth
    try:
        from kvorum.app.process import run  # noqa: PLC0415  # must happen at this point
        from kvorum.cli.node_setup import serve  # noqa: PLC0415  # so must this
    except Exception as error:
        if not any(_INJECTED in directory for directory in sys.path):
            raise
        console.warn(
            f"kvorum: the packages that OpenTelemetry's Python injection has put on PYTHONPATH "
            f"do not work with kvorum ({type(error).__name__}: {error})\n"
            'Annotate the pod with instrumentation.opentelemetry.io/inject-python: "false", or '
            "remove them from PYTHONPATH."
        )
        return Exit.FAILED
    gc.freeze()
    gc.enable()
    return serve(arguments.env_file, os.environ, run=run, stderr=console.stderr)


def run_variables(_arguments: CommandArguments, console: Console) -> int:
    console.say(describe_variables())
    return 0
