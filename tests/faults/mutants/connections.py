"""Mutants of the servers: leaks, abandoned requests and tracebacks. Real nodes run them."""

from kvorum.app.web import WebServer
from kvorum.etcd.gateway import JsonUnaryCall
from kvorum.etcd.kv import KeyRequests
from kvorum.etcd.slicing import Scheduler
from kvorum.net.asgi import ConnectionRequests
from kvorum.net.http2.connection import ConnectionProtocol
from kvorum.rest.fastpath import FastRequest
from kvorum.rest.probes import Probes
from tests.faults.mutants.mutant import Edit, Mutant

CONNECTIONS = (
    Mutant(
        "range-read-leaks",
        "the state of each etcd range read stays in memory",
        ("soak",),
        (
            Edit(
                Scheduler,
                "start_later",
                "call.on_end(work.cancel)",
                "call.on_end(work.cancel); vars(self).setdefault('all', []).append(work)",
            ),
        ),
    ),
    Mutant(
        "abandoned-fast-write-applied",
        "the fast path applies a write whose client has disconnected",
        ("abandoned",),
        (Edit(FastRequest, "done", " or self._is_cancelled", ""),),
    ),
    Mutant(
        "abandoned-rest-write-applied",
        "a disconnect does not cancel a request in Litestar",
        ("abandoned",),
        (Edit(ConnectionRequests, "cancel", "task.cancel()", "pass"),),
    ),
    Mutant(
        "abandoned-grpc-write-applied",
        "the etcd API applies a write whose call was cancelled",
        ("abandoned",),
        (Edit(KeyRequests, "_write", "call.on_end(waiter.cancel)", "pass"),),
    ),
    Mutant(
        "abandoned-gateway-write-applied",
        "the JSON gateway does not report a disconnect to the handler",
        ("abandoned",),
        (Edit(JsonUnaryCall, "response", "if self.result.cancelled():", "if False:"),),
    ),
    Mutant(
        "flush-on-closed-connection",
        "a cancelled dial logs a traceback",
        ("abandoned",),
        (Edit(ConnectionProtocol, "flush", "except RuntimeError:", "except KeyError:"),),
    ),
    Mutant(
        "probe-delays-shutdown",
        "a readiness probe keeps waiting while the node shuts down",
        ("abandoned",),
        (Edit(Probes, "readyz", " or is_stopping", ""),),
    ),
    Mutant(
        "request-cancelled-at-shutdown",
        "uvicorn cancels the requests that outlast the grace period, and logs a traceback for each",
        ("abandoned",),
        (Edit(WebServer, "_abort_all", "connection.transport.abort()", "pass"),),
    ),
)
