"""The audit log records who did what, and never contains values or secrets."""

import json
from base64 import b64encode
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.support.processes.nodes import SERVE, NodeProcess
from tests.support.processes.ports import free_port
from tests.support.telemetry.otlp_receiver import otlp_receiver

TRACE = "0af7651916cd43dd8448eb211c80319c"
TELLING = ("/key/x", "/metrics", "/cluster/log", "/auth/tokens", "/auth/users", "/nowhere")
ROOT, ANN = "correct horse battery", "incorrect donkey battery"
VALUE = "a value that nobody else may see"


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path)
    try:
        yield node
    finally:
        node.close()


def basic(user: str, password: str) -> dict[str, str]:
    pair = b64encode(f"{user}:{password}".encode()).decode()
    return {"authorization": f"Basic {pair}"}


@pytest.mark.parametrize("wanted", ["false", "true"])
def test_reads_are_audited_only_if_enabled(node: NodeProcess, tmp_path: Path, wanted: str) -> None:
    """Audited reads carry their trace ID. Lease renewals count as reads."""
    file, etcd = tmp_path / "audit.jsonl", f"localhost:{free_port()}"
    with otlp_receiver() as collector:
        node.start(
            AUDIT_LOG=str(file),
            AUDIT_READS=wanted,
            ETCD_ADDRESS=etcd,
            OTEL_EXPORTER_OTLP_ENDPOINT=collector.endpoint,
        )
        read_in_every_way(node, etcd)
        assert node.stop() == 0
    assert VALUE not in file.read_text()
    lines = [json.loads(line) for line in file.read_text().splitlines()]
    found = [line for line in lines if line["kind"] == "reads"]
    reported = {(line["operation"], *line.get("keys", ())) for line in found}
    several = "jobs/ … jobs0"
    expected = {
        ("get", "jobs/1"),
        ("range", several),
        ("count", several),
        ("history", "jobs/1"),
        ("watch", "jobs/1"),
        ("renewLease",),
        ("read", several),
        ("txn", "jobs/1"),
    }
    assert reported == (expected if wanted == "true" else set())
    assert not found or TRACE in {line.get("traceId") for line in found}


def read_in_every_way(node: NodeProcess, etcd: str) -> None:
    assert node.put("jobs%2F1", VALUE).status_code == 200
    traced = {"traceparent": f"00-{TRACE}-{'1' * 16}-01"}
    node.request("GET", "/key/jobs%2F1", headers=traced)
    node.request("GET", "/key/jobs%2F1?consistency=stale")
    node.request("GET", "/keys?prefix=jobs/")
    node.request("GET", "/keys?prefix=jobs/&countOnly=true")
    node.request("GET", "/history?key=jobs/1")
    with httpx.stream("GET", f"http://{node.environ['REST_ADDRESS']}/watch?key=jobs/1") as watch:
        assert watch.status_code == 200
    lease = node.request("POST", "/leases", json={"ttlSeconds": 60}).json()["id"]
    assert node.request("POST", f"/leases/{lease}/keepalive").status_code == 200
    both = {
        "then": [{"get": {"key": "jobs/1"}}, {"put": {"key": "new", "value": 1}}],
        "else": [{"get": {"key": "not read"}}],
    }
    assert node.request("POST", "/txn", json=both).status_code == 200
    keys = {"key": "am9icy8=", "range_end": "am9iczA="}  # jobs/ and jobs0
    assert httpx.post(f"http://{etcd}/v3/kv/range", json=keys).json()["count"] == "1"


def test_secrets_never_appear_in_output_or_files(node: NodeProcess, tmp_path: Path) -> None:
    """Secrets appear in no response, log, trace, metric, file or process listing."""
    users, audit = tmp_path / "users", tmp_path / "audit.jsonl"
    users.mkdir()
    for name, password in (("root", ROOT), ("ann", ANN)):
        (users / name).write_text(password)
    node.command = SERVE
    reported = []
    with otlp_receiver() as collector:
        node.start(
            AUTH_SETUP_DIR=str(users),
            AUDIT_LOG=str(audit),
            AUDIT_READS="true",
            LOG_LEVEL="debug",
            OTEL_EXPORTER_OTLP_ENDPOINT=collector.endpoint,
            OTEL_TRACES_SAMPLER="always_on",
        )
        root = basic("root", ROOT)
        login = node.request("POST", "/auth/login", json={"user": "ann", "password": ANN}).json()
        program = {"name": "nightly", "user": "ann"}
        token = node.request("POST", "/auth/tokens", json=program, headers=root).json()["token"]
        secrets = [ROOT, ANN, root["authorization"][6:]]
        secrets += [each.rpartition("_")[2] for each in (login["token"], token)]
        for sent in (root, basic("ann", ANN), {"authorization": f"Bearer {token}"}):
            reported += [node.request("GET", path, headers=sent).text for path in TELLING]
        wrong = {"authorization": f"Bearer {token}x"}
        reported.append(node.request("PUT", "/key/x", json={"value": 1}, headers=wrong).text)
        reported.append(Path(f"/proc/{node.process.pid}/cmdline").read_text())
        reported.append(Path(f"/proc/{node.process.pid}/environ").read_text())
        assert node.stop() == 0
        assert collector.spans
        assert '"operation":"setUp"' in audit.read_text()
        reported.append(repr(collector.spans))
    disk = [file for file in (tmp_path / "data").rglob("*") if file.is_file()]
    reported += [file.read_bytes().decode("latin-1") for file in (audit, *disk)]
    found = {secret for secret in secrets for text in (*reported, node.log) if secret in text}
    assert not found


def test_lines_name_user_key_and_result(node: NodeProcess, tmp_path: Path) -> None:
    file = tmp_path / "audit.jsonl"
    node.start(AUDIT_LOG=str(file))

    def ask(method: str, path: str, body: Any = None, **headers: str) -> Any:
        return node.request(method, path, json=body, headers=headers).json()

    ask("PUT", "/auth/users/root", {"password": ROOT, "roles": ["root"]})
    ask("PUT", "/auth/roles/jobs")
    ask("POST", "/auth/roles/jobs/permissions", {"access": "both", "prefix": "jobs/"})
    ask("PUT", "/auth/users/ann", {"password": ANN, "roles": ["jobs"]})
    ask("PUT", "/auth/users/ann/roles/backup")
    nightly = ask("POST", "/auth/tokens", {"name": "nightly", "user": "ann"})["id"]
    ask("DELETE", f"/auth/tokens/{nightly}")
    ask("PUT", "/auth/mode", {"mode": "on", "password": ROOT})
    ann = ask("POST", "/auth/login", {"user": "ann", "password": ANN})["token"]
    ask("POST", "/auth/login", {"user": "ann", "password": "guessed by somebody"})
    authorization = f"Bearer {ann}"
    ask("PUT", "/key/jobs/1", {"value": VALUE}, authorization=authorization)
    ask("PUT", "/key/jobs/1?previous=true", {"value": VALUE}, authorization=authorization)
    ask("PUT", "/key/other", {"value": VALUE}, authorization=authorization)
    ask("GET", "/key/other")
    ask("GET", "/key/other", **basic("ann", "guessed by somebody"))
    ask("POST", "/compact", {"revision": 1}, **basic("root", ROOT))
    assert node.stop() == 0

    text = file.read_text()
    found = [json.loads(line) for line in text.splitlines()]
    reported = {
        (
            each["kind"],
            each["operation"],
            each.get("user", ""),
            each.get("subject") or ",".join(each.get("keys", ())),
            each["status"],
        )
        for each in found
    }
    assert {
        ("administration", "addUser", "", "ann", "success"),
        ("administration", "setMode", "root", "ON", "success"),
        ("administration", "compact", "root", "", "success"),
        ("logins", "login", "ann", "", "success"),
        ("logins", "login", "ann", "", "refused"),
        ("writes", "put", "ann", "jobs/1", "success"),
        ("refusals", "ask", "ann", "other", "refused"),
        ("refusals", "signIn", "", "", "refused"),
        ("refusals", "signIn", "ann", "", "refused"),
    } <= reported
    given = {
        (
            each["operation"],
            each.get("subject", ""),
            ",".join((*each.get("roles", ()), *each.get("tokens", ()))),
            each.get("access", ""),
            each.get("name", ""),
        )
        for each in found
        if each["kind"] == "administration"
    }
    assert {
        ("addUser", "ann", "jobs", "", ""),
        ("grantRole", "ann", "backup", "", ""),
        ("grantPermission", "jobs", "", "both", ""),
        ("addToken", "ann", nightly, "", "nightly"),
        ("revokeTokens", "", nightly, "", ""),
    } <= given
    (login,) = (each for each in found if each["kind"] == "logins" and each["status"] == "success")
    vias = {each.get("via") for each in found if each.get("keys") or each["operation"] == "ask"}
    assert vias >= {login["via"]}
    assert {each["address"] for each in found if each["kind"] == "writes"} <= {"127.0.0.1", "::1"}
    for secret in (ROOT, ANN, "guessed by somebody", VALUE, ann, "argon2", "Basic", "Bearer"):
        assert secret not in text, secret
        assert secret not in node.log, secret
