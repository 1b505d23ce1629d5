"""The calls that manage the quotas of prefixes. Nothing here performs I/O."""

from collections.abc import Sequence

from msgspec import Struct, json

from kvorum.client.model import PrefixQuota
from kvorum.client.request import Call, Response, decoded, flag
from kvorum.client.wire.calls import read_call, write_call
from kvorum.schemas.quotas import PlannedWrite


class _Listed(Struct):
    items: tuple[PrefixQuota, ...]


class _Changed(Struct):
    quota: PrefixQuota | None


class CheckedRoom(Struct):
    problem: str
    cursor: str


def check_room(
    transactions: Sequence[Sequence[PlannedWrite]], cursor: str, *, may_fill: bool
) -> Call[CheckedRoom]:
    def read(response: Response) -> CheckedRoom:
        return decoded(response, CheckedRoom)

    content = json.encode({"transactions": transactions, "cursor": cursor, "mayFill": may_fill})
    return Call("check_room", "POST", "/quotas/check", read, content=content)


def list_quotas() -> Call[tuple[PrefixQuota, ...]]:
    def read(response: Response) -> tuple[PrefixQuota, ...]:
        return decoded(response, _Listed).items

    return read_call("list_quotas", "/quotas", read)


def set_quota(prefix: str, bytes_max: int, *, dry_run: bool) -> Call[PrefixQuota | None]:
    query = (("prefix", prefix), *flag("dryRun", dry_run))
    body = {"bytesMax": bytes_max}
    return write_call("set_quota", "PUT", "/quotas", _read_changed, body, query=query)


def remove_quota(prefix: str, *, dry_run: bool) -> Call[PrefixQuota | None]:
    query = (("prefix", prefix), *flag("dryRun", dry_run))
    return write_call("remove_quota", "DELETE", "/quotas", _read_changed, query=query)


def _read_changed(response: Response) -> PrefixQuota | None:
    return decoded(response, _Changed).quota
