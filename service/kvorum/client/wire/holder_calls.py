"""The calls that list holders and release an acquisition. Nothing here performs I/O."""

from msgspec import Struct

from kvorum.client.model import Acquisition, HeldQueue, Page
from kvorum.client.request import Call, Response, decoded
from kvorum.client.wire.calls import read_call, write_call


class _Listed(Struct):
    items: tuple[HeldQueue, ...]
    cursor: str | None


class _Released(Struct):
    revision: int


def list_holders(prefix: str, cursor: str, limit: int) -> Call[Page[HeldQueue]]:
    def read(response: Response) -> Page[HeldQueue]:
        listed = decoded(response, _Listed)
        return Page(listed.items, listed.cursor or "")

    given = {"prefix": prefix, "cursor": cursor, "limit": str(limit)}
    query = tuple((name, value) for name, value in given.items() if value)
    return read_call("list_holders", "/holders", read, query)


def release_holder(queue: HeldQueue, holder: Acquisition, *, request_id: str) -> Call[int]:
    def read(response: Response) -> int:
        return decoded(response, _Released).revision

    query = (
        ("kind", queue.kind),
        ("name", queue.name),
        ("lease", holder.lease),
        ("token", str(holder.token)),
    )
    return write_call(
        "release_holder", "DELETE", "/holders", read, query=query, request_id=request_id
    )
