"""`kvorum serve` and `kvorum variables`, which import only what they need, and only then."""

import gc
import os
from argparse import Namespace

from kvorum.app.hang_up import heed_early
from kvorum.cli.console import Console

GRPC_ENVIRONMENT = {
    # gRPC's own lines on stderr are no log lines of ours; what matters reaches us as errors.
    "GRPC_VERBOSITY": "ERROR",
    # The thread that hands completions to the event loop reads the sockets itself. With gRPC's
    # event engine two other threads do, which wake each other and then that one: for messages
    # as small as ours that is half of all thread switches and a third of the way to a peer.
    "GRPC_EXPERIMENTS": "-event_engine_client,-event_engine_listener",
}
"""Defaults of what gRPC reads from the environment when it is imported."""


def run_serve(arguments: Namespace, console: Console) -> int:
    heed_early()
    for name, value in GRPC_ENVIRONMENT.items():
        os.environ.setdefault(name, value)
    gc.disable()  # all that is made now stays: looking at it again and again takes a fifth longer
    from kvorum.app.process import run
    from kvorum.cli.node_setup import serve

    gc.freeze()
    gc.enable()
    return serve(arguments.env_file, os.environ, run=run, stderr=console.stderr)


def run_variables(_arguments: Namespace, console: Console) -> int:
    from kvorum.settings import describe_variables

    console.say(describe_variables())
    return 0
