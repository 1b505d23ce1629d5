"""Asks each endpoint for the cluster status, for `kvorum status`."""

from collections.abc import Mapping
from functools import partial

from msgspec import Struct

from kvorum.cli.members import ClusterStatus, status_call
from kvorum.cli.old_nodes import status_of_old_node
from kvorum.client import Client
from kvorum.client.errors import ClientError, NotSignedIn, PermissionDenied
from kvorum.client.retry import Cause, causes_of


class Endpoint(Struct, frozen=True):
    """The status that an endpoint returned, or in ``error`` and ``cause`` why it returned none.

    ``name`` is that of its node, or "" if it has never responded.
    """

    url: str
    name: str = ""
    status: ClusterStatus | None = None
    error: str = ""
    cause: Cause = Cause.OTHER


def take_sample(client: Client, timeout_s: float, names: Mapping[str, str]) -> list[Endpoint]:
    """Query all endpoints concurrently, with ``timeout_s`` per request.

    ``names`` maps URLs to the nodes that responded there earlier. Raises NotSignedIn or
    PermissionDenied if no endpoint returns a status and one gave that error.
    """
    shell = client._shell
    auth_errors: list[ClientError] = []

    def ask(url: str) -> Endpoint:
        run = partial(shell.run, timeout_s=timeout_s, router=shell.status_router(url))
        try:
            status = run(status_call()) or status_of_old_node(run)
        except ClientError as error:
            if isinstance(error, NotSignedIn | PermissionDenied):
                auth_errors.append(error)
            reason, cause = error.reasons.get(url, error.detail), causes_of(error).get(url)
            return Endpoint(url, names.get(url, ""), None, reason, cause or Cause.OTHER)
        except (KeyError, ValueError) as error:
            return Endpoint(url, error=f"not a kvorum node: {error}")
        return Endpoint(url, status.node_id, status)

    endpoints = list(shell.each(ask, shell.router.endpoints))
    if auth_errors and not any(each.status for each in endpoints):
        raise auth_errors[0]
    return endpoints
