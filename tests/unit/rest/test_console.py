"""``/console/`` serves the console's static files, compressed and cacheable."""

import os
from gzip import decompress
from pathlib import Path
from urllib.parse import urljoin

import pytest
from litestar.types import ASGIApp

from kvorum.rest.controllers.site import CONSOLE_FILES
from tests.support.rest.asgi import Reply, call

GZIP = (b"accept-encoding", b"br, gzip")


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    files = tmp_path / "files"
    files.mkdir()
    (files / "index.html").write_text("<!doctype html>")
    (files / "console.js").write_text("let a = 1;" * 100)
    (tmp_path / "secret.txt").write_text("not for you")
    return files


@pytest.fixture
def site(folder: Path, app: ASGIApp, monkeypatch: pytest.MonkeyPatch) -> ASGIApp:
    monkeypatch.setattr("kvorum.rest.controllers.site.CONSOLE_FILES", folder)
    return app


async def get(site: ASGIApp, path: bytes, *headers: tuple[bytes, bytes]) -> Reply:
    return await call(site, "GET", path, headers=[*headers])


async def test_the_page_is_the_folder_itself(site: ASGIApp) -> None:
    reply = await get(site, b"/console/")
    assert (reply.status, reply.body) == (200, b"<!doctype html>")
    assert reply.headers[b"content-type"] == b"text/html; charset=utf-8"
    assert reply.headers[b"cache-control"] == b"no-cache"
    policy = reply.headers[b"content-security-policy"].decode()
    assert policy.startswith("default-src 'none'; script-src 'self';")
    assert "require-trusted-types-for 'script'" in policy
    assert "unsafe" not in policy


@pytest.mark.parametrize("prefix", ["", "/kv"])
async def test_without_its_slash_it_leads_to_the_page(site: ASGIApp, prefix: str) -> None:
    reply = await get(site, b"/console")
    assert reply.status == 308
    location = reply.headers[b"location"].decode()
    assert urljoin(f"{prefix}/console", location) == f"{prefix}/console/"


async def test_files_are_compressed_if_accepted(site: ASGIApp) -> None:
    plain = await get(site, b"/console/console.js")
    small = await get(site, b"/console/console.js", GZIP)
    assert small.headers[b"content-encoding"] == b"gzip"
    assert decompress(small.body) == plain.body
    assert len(small.body) < len(plain.body) / 5
    assert small.headers[b"vary"] == b"accept-encoding"
    assert small.headers[b"etag"] != plain.headers[b"etag"]
    refused = await get(site, b"/console/console.js", (b"accept-encoding", b"gzip;q=0"))
    assert b"content-encoding" not in refused.headers


async def test_a_file_is_sent_again_when_it_has_changed(site: ASGIApp, folder: Path) -> None:
    first = await get(site, b"/console/console.js", GZIP)
    known = (b"if-none-match", first.headers[b"etag"])
    again = await get(site, b"/console/console.js", GZIP, known)
    assert (again.status, again.body) == (304, b"")
    (folder / "console.js").write_text("let b = 2;")
    os.utime(folder / "console.js", ns=(1, 1))
    changed = await get(site, b"/console/console.js", GZIP, known)
    assert (changed.status, decompress(changed.body)) == (200, b"let b = 2;")


@pytest.mark.parametrize(
    "name", [b"none.js", b"..", b".", b"..%2Fsecret.txt", b"%2Fetc%2Fpasswd", b"../secret.txt"]
)
async def test_nothing_else_is_served(site: ASGIApp, name: bytes) -> None:
    assert (await get(site, b"/console/" + name)).status == 404


async def test_the_built_page_is_there(app: ASGIApp) -> None:
    page = await get(app, b"/console/")
    assert (page.status, b"<title>kvorum</title>" in page.body) == (200, True)
    for file in CONSOLE_FILES.iterdir():
        reply = await get(app, b"/console/" + file.name.encode())
        assert reply.body == file.read_bytes()
        assert reply.headers[b"content-type"] != b"application/octet-stream"
    assert (await get(app, b"/")).json["links"]["console"] == "/console/"
