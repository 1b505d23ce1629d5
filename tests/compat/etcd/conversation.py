"""Sends the requests of one case to a server, and formats the responses."""

import base64
import hashlib
import re
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

import grpc
import httpx

from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from tests.compat.etcd import websocket
from tests.compat.etcd.answers import error_text, json_text, shown
from tests.compat.etcd.case_files import Exchange
from tests.compat.etcd.commands import run_command
from tests.compat.etcd.requests import Request, Scope, parse, split
from tests.compat.etcd.watching import LAST_KEY, LAST_WATCH, Watches
from tests.support.net.plain_http import NO_TLS

TIMEOUT_S = 10.0
_RECORDING_S = 4.0
_ENDLESS = 1 << 30
_EVERYTHING: Mapping[str, Any] = {"key": b"\0", "range_end": b"\0"}
_QUIET = (pb.PutResponse, pb.DeleteRangeResponse)
"""Responses that are shown only if the request has ``prev_kv``."""
_UNLIMITED = (("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1))


class Unimplemented(Exception):
    """The server returned UNIMPLEMENTED. The message is the method's name."""


class Server:
    """A gRPC connection to the server at ``address`` (``host:port``)."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.channel = grpc.insecure_channel(address, options=_UNLIMITED)

    def call(self, name: str, message: Any, within_s: float = TIMEOUT_S) -> Any:
        """Call a unary method. Raises ``grpc.RpcError`` or ``Unimplemented``."""
        method = METHODS[name]
        ask = self.channel.unary_unary(
            method.path, method.request.SerializeToString, method.response.FromString
        )
        try:
            return ask(message, timeout=within_s)
        except grpc.RpcError as error:
            raise _known(error, name) from error

    def responses(self, name: str, message: Any, within_s: float) -> Iterator[Any]:
        """Send one request to a streaming method, and yield the responses."""
        method = METHODS[name]
        ask = self.channel.stream_stream(
            method.path, method.request.SerializeToString, method.response.FromString
        )
        try:
            yield from ask(iter((message,)), timeout=within_s)
        except grpc.RpcError as error:
            raise _known(error, name) from error

    def clean(self) -> int:
        """Delete all leases and keys, and return the store's revision."""
        with suppress(Unimplemented):  # then there are no leases
            self._revoke_leases()
        self.call("DeleteRange", pb.DeleteRangeRequest(**_EVERYTHING))
        response = self.call("Range", pb.RangeRequest(**_EVERYTHING, count_only=True))
        revision: int = response.header.revision
        return revision

    def _revoke_leases(self) -> None:
        for lease in self.call("LeaseLeases", pb.EmptyRequest()).leases:
            self.call("LeaseRevoke", pb.LeaseRevokeRequest(ID=lease.ID))

    def close(self) -> None:
        self.channel.close()


def _known(error: grpc.RpcError, name: str) -> Exception:
    return Unimplemented(name) if error.code() is grpc.StatusCode.UNIMPLEMENTED else error


class Conversation:
    """Runs the lines of one case."""

    def __init__(self, server: Server, base: int, *, is_recording: bool = False) -> None:
        """Start a case.

        With ``is_recording``, the number of watch events is not known in advance.
        """
        self._server = server
        self._base = base
        self._watch_lines_min = _ENDLESS if is_recording else 0
        self._names: dict[str, str] = {}
        self._watches: Watches | None = None

    def run(self, case: Sequence[Exchange]) -> list[Exchange]:
        """Return the lines with this server's responses. Watch events follow the last line."""
        try:
            seen = [Exchange(line, tuple(self._line(line, responses))) for line, responses in case]
            if self._watches is not None:
                expected = sum(
                    response.startswith("#") for _, responses in case for response in responses
                )
                watched = self._watched(self._watches, max(expected, self._watch_lines_min))
                seen[-1] = Exchange(seen[-1].line, (*seen[-1].responses, *watched))
            return seen
        finally:
            if self._watches is not None:
                self._watches.close()

    def _line(self, line: str, expected: Sequence[str]) -> Iterator[str]:
        if line.startswith("$ "):
            yield from self._command(line.removeprefix("$ "))
            return
        if line.startswith("soon "):
            yield self._soon(line.removeprefix("soon "), expected)
            return
        if line.startswith("WS "):
            yield from self._websocket(line)
            return
        if line.startswith(("GET ", "POST ", "OPTIONS ")):
            yield self._http(line)
            return
        for text in split(line, ";"):
            response = self._respond(text)
            if response:
                yield response

    def _command(self, line: str) -> Sequence[str]:
        seen = tuple(run_command(line, self._server.address, self._base))
        missing = re.search(r"unknown method \S+/(\w+)", " ".join(seen))
        if missing:
            raise Unimplemented(missing[1])
        return seen

    def _soon(self, text: str, expected: Sequence[str]) -> str:
        """Repeat a request until it gets the expected response or times out."""
        deadline_s = time.monotonic() + TIMEOUT_S
        while (response := self._respond(text)) not in expected and time.monotonic() < deadline_s:
            threading.Event().wait(0.05)
        return response

    def _respond(self, text: str) -> str:
        if text == "ask for progress":
            self._watching().ask_for_progress()
            return ""
        if text.startswith("cancel "):
            self._watching().cancel(int(text.removeprefix("cancel ")))
            return ""
        if "$MEMBER" in text or "$URL" in text:
            member = self._server.call("MemberList", pb.MemberListRequest()).members[0]
            self._names |= {"MEMBER": str(member.ID), "URL": member.peerURLs[0]}
        request = parse(text, Scope(self._base, self._names))
        if isinstance(request.message, pb.WatchRequest):
            self._watching().create(request.message)
            return ""
        return self._called(text, request)

    def _called(self, text: str, request: Request) -> str:
        name = request.method.path.rpartition("/")[2]
        try:
            if name == "Snapshot":
                return self._snapshot()
            if name in ("LeaseKeepAlive", "Observe"):
                return self._streamed(name, request)
            response = self._server.call(name, request.message, request.within_s)
        except grpc.RpcError as error:
            return error_text(error)
        if isinstance(request.message, pb.LeaseGrantRequest) and not request.message.ID:
            self._names["LEASE"] = str(response.ID)
        is_quiet = isinstance(response, _QUIET) and "prev_kv" not in text
        return "" if is_quiet or _is_as_asked(request.message, response) else self._shown(response)

    def _shown(self, response: Any) -> str:
        text = shown(response, self._base)
        lease = self._names.get("LEASE")
        return text.replace(lease, "$LEASE") if lease else text

    def _streamed(self, name: str, request: Request) -> str:
        responses: list[str] = []
        try:
            for response in self._server.responses(name, request.message, request.within_s):
                responses.append(shown(response, self._base))  # noqa: PERF401 - keep partial results
        except grpc.RpcError as error:
            if not responses:  # otherwise it is the client's own deadline
                return error_text(error)
        return "; ".join(responses)

    def _snapshot(self) -> str:
        """Download a snapshot, and describe whether its hash, size and byte counts are right."""
        parts = list(self._server.responses("Snapshot", pb.EmptyRequest(), TIMEOUT_S))
        content = b"".join(part.blob for part in parts[:-1])
        is_whole = hashlib.sha256(content).digest() == parts[-1].blob
        left = [part.remaining_bytes for part in parts]
        counts_down = left == sorted(left, reverse=True) and left[-1] == 0
        whole = f"{'whole' if is_whole else 'damaged'}, {len(content) % 512} bytes above blocks"
        return whole if counts_down else f"{whole}, remaining bytes are wrong"

    # --- watches -----------------------------------------------------------------------

    def _watching(self) -> Watches:
        if self._watches is None:
            self._watches = Watches(self._server.channel, self._base)
        return self._watches

    def _watched(self, watches: Watches, expected: int) -> Sequence[str]:
        create = pb.WatchCreateRequest(key=LAST_KEY, watch_id=LAST_WATCH)
        watches.create(pb.WatchRequest(create_request=create))
        self._server.call("Put", pb.PutRequest(key=LAST_KEY))
        watches.finish(expected, within_s=_RECORDING_S if expected == _ENDLESS else TIMEOUT_S)
        if watches.error() == grpc.StatusCode.UNIMPLEMENTED.name:
            raise Unimplemented("Watch")
        return watches.lines()

    # --- HTTP --------------------------------------------------------------------------

    def _http(self, line: str) -> str:
        """Send ``METHOD /path JSON``."""
        method, path, *body = line.split(" ", 2)
        content = self._expanded("".join(body))
        url = f"http://{self._server.address}{path}"
        response = httpx.request(
            method, url, content=content or None, timeout=TIMEOUT_S, verify=NO_TLS
        )
        if response.status_code == httpx.codes.NOT_IMPLEMENTED:
            raise Unimplemented(path)
        allow = f" (Allow: {response.headers['allow']})" if "allow" in response.headers else ""
        return f"{response.status_code} {json_text(response.content, self._base)}{allow}".strip()

    def _websocket(self, line: str) -> Iterator[str]:
        """Send the messages of ``WS /path JSON; JSON``, and read one response after each."""
        _, path, messages = line.split(" ", 2)
        with websocket.connect(self._server.address, path) as socket:
            for message in messages.split("; "):
                if message != "read":
                    socket.send(self._expanded(message))
                text = socket.receive()
                yield "closed" if text is None else json_text(text.encode(), self._base)

    def _expanded(self, body: str) -> str:
        """Expand ``<a>`` to Base64, and ``"r+1"`` to a revision."""
        body = re.sub(r"<(\w+)>", lambda m: _base64(m[1]), body)
        return re.sub(r'"r([+-]\d+)"', lambda m: f'"{self._base + int(m[1])}"', body)


def _is_as_asked(request: Any, response: Any) -> bool:
    """Return whether a lease was granted with the requested ID and TTL."""
    return isinstance(response, pb.LeaseGrantResponse) and (request.ID, request.TTL) == (
        response.ID,
        response.TTL,
    )


def _base64(text: str) -> str:
    return f'"{base64.b64encode(text.encode()).decode()}"'
