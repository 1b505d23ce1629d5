"""``/compact`` and ``/snapshot``: forgetting history, and a copy of everything."""

from collections.abc import AsyncGenerator

from msgspec import UNSET

from kvorum.errors import Compacted, InvalidRequest
from kvorum.mvcc.auth import OPERATOR
from kvorum.mvcc.types import Status
from kvorum.node.service import KvService
from kvorum.node.snapshots import Backup
from kvorum.node.types import Action
from kvorum.rest.cluster.schemas import CompactAnswer, CompactBody
from kvorum.rest.http.answer import Answer, Headers, json_answer, replay_headers
from kvorum.rest.http.asgi import HTTPScope
from kvorum.rest.http.json_body import Shape, decoded
from kvorum.rest.http.problems import refusal_of
from kvorum.rest.http.query import REVISION_MAX, Query
from kvorum.rest.http.request_handler import Exchange, Routes
from kvorum.rest.http.streaming import Streamed

_CHUNK_BYTES = 256 << 10

_REFUSALS = (Status.FUTURE_REVISION, Status.EXPIRED)

_COMPACT = Shape(CompactBody, '{"revision": number} or {"keepRevisions": number}', choice=True)


async def _compact(exchange: Exchange) -> Answer:
    """200 once it is done, and if there is nothing left to forget; raises ``Compacted``."""
    service = exchange.service
    revision, keep_revisions = parse_compact(await exchange.json_body())
    request_id = exchange.begin()
    service.check_role(OPERATOR, Action("compact"))
    is_chosen = bool(revision)
    if not is_chosen:
        await service.catch_up()
        revision = max(0, service.store_info().revision - keep_revisions)
    headers: Headers = ()
    if is_chosen or revision > service.store_info().compacted_revision:
        outcome = await service.compact(request_id, revision)
        oldest_revision = service.store_info().compacted_revision
        if outcome.status is Status.COMPACTED and is_chosen:
            raise Compacted(
                f"revision {revision} is compacted already; the oldest one is {oldest_revision}",
                oldest_revision=oldest_revision,
            )
        is_other = bool(outcome.changed)  # keys, which compacting does not
        if is_other or outcome.status not in (Status.SUCCESS, Status.COMPACTED):
            context = exchange.context()
            return refusal_of(outcome, context, possible=() if is_other else _REFUSALS)
        headers = replay_headers(outcome)
    body = CompactAnswer(
        **exchange.common(),
        compacted_revision=service.store_info().compacted_revision,
    )
    return json_answer(body, headers=headers)


COMPACT_ROUTES: Routes = (("POST", "/compact", _compact),)


def parse_compact(body: bytes) -> tuple[int, int]:
    """To a revision, or, if that is 0, to so many before the present; raises ``InvalidRequest``."""
    fields = decoded(body, _COMPACT)
    if (fields.revision is UNSET) == (fields.keep_revisions is UNSET):
        raise InvalidRequest("give either revision, the oldest to keep, or keepRevisions")
    if fields.revision is not UNSET:
        return _in_range(fields.revision, "revision", 1), 0
    assert fields.keep_revisions is not UNSET, "one of them is there"
    return 0, _in_range(fields.keep_revisions, "keepRevisions", 0)


def _in_range(number: int, name: str, low: int) -> int:
    if not low <= number <= REVISION_MAX:
        raise InvalidRequest(f"{name} must be {low} to {REVISION_MAX}, not {str(number)[:40]}")
    return number


async def open_snapshot(scope: HTTPScope, service: KvService) -> Streamed:
    """The whole store as a file. Raises ``Rejected`` and, for a disk that fails, ``OSError``."""
    backup = await service.open_backup(stale=Query(scope["query_string"]).is_stale())
    headers = (
        (b"content-length", b"%d" % backup.size_bytes),
        (b"content-disposition", b'attachment; filename="%b"' % backup.name.encode("ascii")),
        (b"cache-control", b"no-store"),
        (b"kvorum-revision", b"%d" % backup.revision),
    )
    return Streamed(b"application/octet-stream", _parts(backup), backup.close, headers)


async def _parts(backup: Backup) -> AsyncGenerator[bytes, None]:
    offset = 0
    while offset < backup.size_bytes:
        part = await backup.read(offset, min(_CHUNK_BYTES, backup.size_bytes - offset))
        if not part:
            raise OSError(f"{backup.name} ends at byte {offset} of {backup.size_bytes}")
        offset += len(part)
        yield part
