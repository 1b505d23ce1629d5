"""The work that the fork server of ``forked_node`` does once for all nodes."""

import gc
import os
from functools import cache
from importlib import import_module

from kvorum.cli import arguments
from kvorum.cli.node.serve import GRPC_ENVIRONMENT

os.environ.update(GRPC_ENVIRONMENT)  # before gRPC is imported
for name in ("app.etcd", "app.process", "cli.errors", "cli.node_setup"):
    import_module(f"kvorum.{name}")
import_module("kvorum.rest.app").create_api()
arguments.make_parser = cache(arguments.make_parser)
arguments.parse(["serve"], {})
gc.freeze()
