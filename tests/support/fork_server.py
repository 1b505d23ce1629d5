"""The work that the fork server of :mod:`tests.support.forked_node` does once for all nodes."""

import gc
import os
from importlib import import_module

from kvorum.cli.serve import GRPC_ENVIRONMENT

os.environ.update(GRPC_ENVIRONMENT)  # before gRPC is imported
for name in ("app.process", "cli.arguments", "cli.errors", "cli.node_setup"):
    import_module(f"kvorum.{name}")
import_module("kvorum.rest.api").create_api()
gc.freeze()
