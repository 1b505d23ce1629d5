"""The OTLP client's retries and failures, with real receivers and a virtual clock."""

import socket
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from email.utils import formatdate
from pathlib import Path

import pytest
from google.rpc.error_details_pb2 import RetryInfo
from google.rpc.status_pb2 import Status
from grpc import StatusCode
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceResponse

from kvorum.telemetry.otlp import ATTEMPTS_MAX, RESPONSE_BYTES_MAX, ExportFailed, OtlpClient
from kvorum.telemetry.spans import CollectorOptions
from tests.support.net.certificates import Authority
from tests.support.net.dead_endpoint import dead_endpoint
from tests.support.net.proxy import set_proxy_variables
from tests.support.telemetry.otlp_receiver import (
    DISCONNECT,
    PROTOCOLS,
    OtlpReceiver,
    Reply,
    ServerTls,
    otlp_receiver,
)

HTTP = "http/protobuf"


class Sender:
    """A client whose clock advances only while it pauses."""

    def __init__(self, url: str, protocol: str, timeout_s: float = 60, **options: object) -> None:
        self.pauses: list[float] = []
        self._client = OtlpClient(
            CollectorOptions(url=url, protocol=protocol, timeout_s=timeout_s, **options),
            clock_s=lambda: sum(self.pauses),
            pause=self.pauses.append,
        )
        self.close = self._client.close

    def export(self) -> None:
        self._client.export(b"")

    def failure(self) -> ExportFailed:
        with pytest.raises(ExportFailed) as caught:
            self.export()
        return caught.value


@contextmanager
def scripted(*replies: Reply, timeout_s: float = 60) -> Iterator[tuple[Sender, OtlpReceiver]]:
    protocol = "grpc" if isinstance(replies[0].status, StatusCode) else HTTP
    with (
        otlp_receiver(protocol) as receiver,
        closing(Sender(receiver.endpoint, protocol, timeout_s)) as sender,
    ):
        receiver.replies += replies
        yield sender, receiver


def retry_info(seconds: int) -> dict[str, bytes]:
    status = Status()
    status.details.add().Pack(RetryInfo(retry_delay={"seconds": seconds}))
    return {"grpc-status-details-bin": status.SerializeToString()}


@pytest.mark.parametrize(
    "status",
    [429, 502, 503, 504, DISCONNECT, StatusCode.UNAVAILABLE, StatusCode.ABORTED],
    ids=str,
)
def test_transient_failures_are_retried_with_exponential_backoff(status: int | StatusCode) -> None:
    with scripted(Reply(status), Reply(status)) as (sender, receiver):
        sender.export()
    assert receiver.exports == 1
    assert sender.pauses == [pytest.approx(1, rel=0.2), pytest.approx(2, rel=0.2)]


@pytest.mark.parametrize(
    ("reply", "why"),
    [
        (Reply(400, body=Status(message="bad span").SerializeToString()), "400 Bad Request: bad"),
        (Reply(401, {"content-type": "text/html"}, b"<html>"), "HTTP 401 Unauthorized"),
        (Reply(500, {"retry-after": "1"}, b"\xff"), "HTTP 500"),
        (Reply(302, {"location": "/login"}), "HTTP 302"),
        (Reply(307, {"location": "http://localhost:1/"}), "HTTP 307"),
        (Reply(200, body=bytes(RESPONSE_BYTES_MAX + 1)), "the response exceeds"),
        (Reply(StatusCode.UNAUTHENTICATED), "UNAUTHENTICATED: scripted failure"),
        (Reply(StatusCode.RESOURCE_EXHAUSTED), "RESOURCE_EXHAUSTED"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_other_failures_are_reported_without_a_retry(reply: Reply, why: str) -> None:
    with scripted(reply) as (sender, receiver):
        assert why in str(sender.failure())
        assert len(receiver.attempts) == 1
        sender.export()
    assert sender.pauses == []


@pytest.mark.parametrize(
    "reply",
    [
        Reply(429, {"retry-after": "7"}),
        Reply(StatusCode.UNAVAILABLE, retry_info(7)),
        Reply(StatusCode.RESOURCE_EXHAUSTED, retry_info(7)),
    ],
)
@pytest.mark.parametrize("timeout_s", [60, 6])
def test_a_requested_pause_is_kept_even_beyond_the_timeout(reply: Reply, timeout_s: int) -> None:
    with scripted(reply, timeout_s=timeout_s) as (sender, receiver):
        if timeout_s < 7:
            sender.failure()
        sender.export()
    assert (sender.pauses, receiver.exports) == ([7], 1)


def test_retry_after_may_be_a_date_or_invalid() -> None:
    date = formatdate(time.time() + 200, usegmt=True)
    replies = [Reply(503, {"retry-after": text}) for text in ("soon", "nan", date)]
    with scripted(*replies, timeout_s=0) as (sender, _):
        sender.export()
    assert sender.pauses[:2] == [pytest.approx(1, rel=0.2), pytest.approx(2, rel=0.2)]
    assert 100 < sender.pauses[2] <= 200


@pytest.mark.parametrize("status", [200, StatusCode.OK], ids=str)
def test_a_partial_success_is_not_retried(status: int | StatusCode) -> None:
    def reply(rejected: int) -> Reply:
        partial = {"rejected_spans": rejected, "error_message": "too old"}
        response = ExportTraceServiceResponse(partial_success=partial)
        return Reply(status, body=response.SerializeToString())

    with scripted(reply(2), reply(0)) as (sender, receiver):
        failure = sender.failure()
        sender.export()
    assert (failure.rejected, len(receiver.attempts)) == (2, 2)
    assert "too old" in str(failure)


def test_an_idle_connection_that_the_collector_has_closed_costs_no_retry() -> None:
    with scripted(Reply(200)) as (sender, receiver):
        sender.export()
        [connection] = receiver.connections
        sender.export()
        assert len(receiver.connections) == 1, "it is kept alive"
        connection.shutdown(socket.SHUT_RDWR)
        sender.export()
    assert (sender.pauses, receiver.exports) == ([], 2)


@pytest.mark.parametrize("is_exempt", [False, True])
def test_the_proxy_variables_apply(is_exempt: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    with otlp_receiver(HTTP) as proxy, otlp_receiver(HTTP) as collector:
        monkeypatch.setenv("http_proxy", proxy.endpoint.replace("//", "//ann:secret@"))
        monkeypatch.setenv("no_proxy", "127.0.0.1" if is_exempt else "")
        with closing(Sender(f"{collector.endpoint}/a b", HTTP)) as sender:
            sender.export()
    [attempt] = collector.attempts if is_exempt else proxy.attempts
    assert attempt.path == ("" if is_exempt else collector.endpoint) + "/a%20b"
    assert ("proxy-authorization" in attempt.headers) is not is_exempt


@pytest.mark.parametrize("protocol", PROTOCOLS)
@pytest.mark.parametrize(
    "variables",
    [
        {"no_proxy": ".svc, 127.0.0.0/8"},
        {"NO_PROXY": "fd01::/48,127.0.0.1/32"},
        {"no_proxy": "", "NO_PROXY": "127.0.0.0/255.0.0.0"},
        {"NO_PROXY": "localhost,*"},
    ],
)
def test_no_proxy_exempts_a_range_of_addresses(
    protocol: str, variables: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with dead_endpoint() as proxy, otlp_receiver(protocol) as collector:
        set_proxy_variables(monkeypatch, http_proxy=proxy, **variables)
        with closing(Sender(collector.endpoint, protocol)) as sender:
            sender.export()
    assert collector.exports == 1


def test_a_redirect_that_keeps_the_method_is_followed() -> None:
    with scripted(Reply(308, {"location": "/moved"})) as (sender, receiver):
        sender.export()
    assert [attempt.path for attempt in receiver.attempts] == ["/", "/moved"]


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_retries_end_at_the_timeout_or_after_the_last_attempt(protocol: str) -> None:
    for timeout_s, pauses in ((4.5, 2), (0, ATTEMPTS_MAX - 1)):
        with dead_endpoint() as url, closing(Sender(url, protocol, timeout_s)) as sender:
            why = str(sender.failure())
        assert url in why
        assert "Connection refused" in why
        assert len(sender.pauses) == pauses


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_silent_collector_times_out(protocol: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        with closing(Sender(url, protocol, 0.1)) as sender:
            why = str(sender.failure())
    assert "DEADLINE_EXCEEDED" in why or "timed out" in why


def test_a_password_in_the_url_is_sent_but_not_reported() -> None:
    with otlp_receiver(HTTP) as receiver:
        receiver.replies.append(Reply(403))
        with closing(Sender(receiver.endpoint.replace("//", "//ann:secret@"), HTTP)) as sender:
            assert "secret" not in str(sender.failure())
    assert receiver.attempts[0].headers["authorization"] == "Basic YW5uOnNlY3JldA=="


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_the_ca_is_checked_and_read_again_after_a_failure(protocol: str, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    ca_file = tmp_path / "given.crt"
    with (
        otlp_receiver(protocol, ServerTls(authority.node())) as receiver,
        closing(Sender(receiver.endpoint, protocol, 0, ca_file=str(ca_file))) as sender,
    ):
        assert f"cannot load {ca_file}: No such file" in str(sender.failure())
        ca_file.write_bytes(Authority(tmp_path, "other").ca.read_bytes())
        assert "CERTIFICATE_VERIFY_FAILED" in str(sender.failure())
        ca_file.write_bytes(authority.ca.read_bytes())
        sender.export()
    assert len(receiver.attempts) == 1


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_incomplete_client_certificates_are_survived(protocol: str, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    certificate, key = map(str, authority.user("node"))
    empty = tmp_path / "empty"
    empty.touch()
    with otlp_receiver(protocol, ServerTls(authority.node())) as receiver:

        def sender(**files: str) -> closing[Sender]:
            return closing(Sender(receiver.endpoint, protocol, ca_file=str(authority.ca), **files))

        for files in (
            {"certificate_file": certificate},
            {"certificate_file": certificate, "key_file": str(empty)},
            {"certificate_file": str(empty), "key_file": key},
        ):
            with sender(**files) as incomplete:
                assert "cannot load" in str(incomplete.failure())
        with sender(key_file=key) as without_certificate:
            without_certificate.export()


def test_a_closed_client_sends_nothing() -> None:
    with scripted(Reply(200)) as (sender, receiver):
        sender.close()
        sender.failure()
    assert not receiver.attempts
