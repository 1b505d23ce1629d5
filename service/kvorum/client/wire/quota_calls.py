"""The calls that manage the quotas of prefixes. Nothing here performs I/O."""

from msgspec import Struct

from kvorum.client.model import PrefixQuota
from kvorum.client.request import Call, Response, decoded, flag
from kvorum.client.wire.calls import read_call, write_call


class _Listed(Struct):
    items: tuple[PrefixQuota, ...]


class _Changed(Struct):
    quota: PrefixQuota | None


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
