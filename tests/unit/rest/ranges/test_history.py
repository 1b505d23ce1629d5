"""``/history``: changes of a key, the newest first."""

import pytest
from litestar.types import ASGIApp

from kvorum.mvcc.commands import Compact, Delete, Put
from tests.unit.rest.asgi import Reply, call
from tests.unit.rest.fake_service import FakeService


async def history(app: ASGIApp, query: bytes = b"") -> Reply:
    return await call(app, "GET", b"/history?key=k" + query)


def write(service: FakeService, *values: bytes | None) -> None:
    """Ten seconds apart; None deletes."""
    for value in values:
        service.skip_time(10)
        name = service.new_request_id()
        service.append(Delete(name, b"k") if value is None else Put(name, b"k", value))


async def test_changes_come_with_deletions(app: ASGIApp, service: FakeService) -> None:
    write(service, b"1", b"[2]", None, b"3")
    reply = (await history(app)).json
    assert (reply["more"], reply["revision"]) == (False, 4)
    told = [(item["revision"], item.get("value"), item.get("version")) for item in reply["items"]]
    assert told == [(4, 3, 1), (3, None, None), (2, [2], 2), (1, 1, 1)]
    assert [item["deleted"] for item in reply["items"]] == [False, True, False, False]
    ages = [item["ageMs"] for item in reply["items"]]
    assert [age - ages[0] for age in ages] == [0, 10_000, 20_000, 30_000]


async def test_history_comes_in_pages(app: ASGIApp, service: FakeService) -> None:
    write(service, b"1", None, b"3", b"4", None)
    found, before = list[int](), b""
    while True:
        reply = (await history(app, b"&limit=2" + before)).json
        found += [item["revision"] for item in reply["items"]]
        if not reply["more"]:
            break
        before = b"&before=%d" % found[-1]
    assert found == [5, 4, 3, 2, 1]


async def test_a_page_of_large_values_ends_early(
    app: ASGIApp, service: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.rest.controllers.keys.RANGE_BYTES_MAX", 100)
    write(service, b"1", b'"%s"' % (b"x" * 200), b'"%s"' % (b"y" * 98), b'"%s"' % (b"z" * 90), None)
    pages = {b"": [5, 4, 3], b"&before=3": [2], b"&before=2": [1], b"&preview=2": [5, 4, 3, 2, 1]}
    for query, revisions in pages.items():
        reply = (await history(app, query)).json
        assert [item["revision"] for item in reply["items"]] == revisions
        assert reply["more"] is (revisions[-1] > 1)


async def test_what_is_forgotten_leaves_its_value(app: ASGIApp, service: FakeService) -> None:
    write(service, b"1", b"2", b"3")
    service.append(Compact("compact", 2))
    newest, oldest = (await history(app, b"&preview=9")).json["items"]
    assert (newest["revision"], newest["preview"]) == (3, "3")
    assert (oldest["revision"], oldest["preview"], oldest["ageMs"]) == (2, "2", None)
    reply = await history(app, b"&before=2")
    assert (reply.status, reply.json["oldestRevision"]) == (410, 2)


async def test_a_key_that_never_was_has_none(app: ASGIApp) -> None:
    reply = await history(app, b"&consistency=stale")
    assert (reply.status, reply.json["items"]) == (200, [])


@pytest.mark.parametrize(
    ("target", "status"),
    [
        (b"/history", 400),
        (b"/history?key=", 400),
        (b"/history?key=k&before=0", 400),
        (b"/history?key=k&before=9", 400),
        (b"/history?key=" + b"k" * 65, 413),
        (b"/history?key=_executed", 403),
    ],
)
async def test_what_cannot_be_told(app: ASGIApp, target: bytes, status: int) -> None:
    assert (await call(app, "GET", target)).status == status
