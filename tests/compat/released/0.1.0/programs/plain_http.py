"""A program that speaks HTTP by itself, with what docs/rest.md of b8f27a7 promises."""

import http.client
import json
import os
from typing import Any
from urllib.parse import urlsplit

HOST = urlsplit(os.environ["KVORUM_ENDPOINT"]).netloc
JSON = {"Content-Type": "application/json"}
ANSWER = {"isLeader", "leaderId", "requestId"}
PROBLEM = {"type", "title", "status", "detail", "instance", "error", "isLeader", "leaderId"}


class Answer:
    """A status, headers by lower-case name, and the body."""

    def __init__(self, response: http.client.HTTPResponse) -> None:
        self.status = response.status
        self.headers = {name.lower(): value for name, value in response.getheaders()}
        self.content = response.read()

    @property
    def body(self) -> Any:
        return json.loads(self.content)


def ask(method: str, path: str, body: object = None, **headers: str) -> Answer:
    """``headers``: with underscores for dashes."""
    connection = http.client.HTTPConnection(HOST, timeout=20)
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    content = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    connection.request(method, path, content, {**(JSON if body is not None else {}), **named})
    answer = Answer(connection.getresponse())
    connection.close()
    return answer


def expect(answer: Answer, status: int, kind: str = "") -> Any:
    """The body; ``kind`` ends the type of a problem."""
    assert answer.status == status, (answer.status, answer.content)
    if kind:
        assert answer.headers["content-type"].startswith("application/problem+json")
        assert answer.body.keys() >= PROBLEM
        assert answer.body["type"] == f"urn:kvorum:problem:{kind}"
        assert answer.body["status"] == status
    return answer.body if answer.content else None


def use_keys() -> None:
    written = expect(ask("POST", "/key/greeting", {"value": "hello"}), 200)
    assert written.keys() >= ANSWER
    assert (written["success"], written["message"], written["revision"]) == (True, "success", 1)
    found = ask("GET", "/key/greeting")
    body = expect(found, 200)
    assert (body["value"], body["createRevision"], body["modRevision"]) == ("hello", 1, 1)
    assert (body["version"], body["revision"], found.headers["etag"]) == (1, 1, '"1"')
    stale = expect(ask("GET", "/key/greeting?consistency=stale"), 200)
    assert stale.keys() >= {"lastContactMs", "appliedIndex", "commitIndex"}
    again = {"oldValue": "hi", "newValue": "hey"}
    mismatch = expect(ask("PATCH", "/key/greeting", again), 409, "value-mismatch")
    assert (mismatch["success"], mismatch["revision"]) == (False, 1)
    expect(ask("PATCH", "/key/greeting", {"oldValue": "hello", "newValue": "hey"}), 200)
    previous = expect(ask("PUT", "/key/greeting?previous=true", {"value": {"a": [1, 2.5]}}), 200)
    assert previous["revision"] == 3
    assert expect(ask("GET", "/key/greeting?revision=1"), 200)["value"] == "hello"
    expect(ask("DELETE", "/key/greeting"), 200)
    expect(ask("GET", "/key/greeting"), 404)
    expect(ask("DELETE", "/key/greeting"), 404)


def use_bytes() -> None:
    expect(ask("PUT", "/key/logo", b"\x89PNG", Content_Type="image/png"), 200)
    raw = ask("GET", "/key/logo", Accept="application/octet-stream")
    assert (raw.status, raw.content) == (200, b"\x89PNG")
    assert raw.headers["content-type"] == "image/png"
    assert raw.headers["vary"].lower() == "accept"
    for name in ("kvorum-revision", "kvorum-mod-revision", "kvorum-create-revision"):
        assert int(raw.headers[name]) > 0
    assert raw.headers["kvorum-version"] == "1"
    assert raw.headers["x-content-type-options"] == "nosniff"
    shown = expect(ask("GET", "/key/logo"), 200)
    assert (shown["valueBase64"], shown["contentType"]) == ("iVBORw==", "image/png")


def repeat_requests() -> None:
    first = expect(ask("PUT", "/key/cpu", {"value": 2}, Idempotency_Key='"deploy-42"'), 200)
    again = expect(ask("PUT", "/key/cpu", {"value": 4}, Idempotency_Key="deploy-42"), 200)
    assert first["requestId"] == again["requestId"] == "deploy-42"
    assert first["revision"] == again["revision"]
    info = expect(ask("GET", "/command/deploy-42"), 200)["info"]
    assert (info["found"], info["success"], info["message"]) == (True, True, "success")
    assert info["revision"] == first["revision"]
    assert not expect(ask("GET", "/command/never-sent"), 200)["info"]["found"]
    later = ask("PUT", "/key/later", {"value": 8}, Prefer="respond-async")
    assert later.headers["location"] == f"/command/{expect(later, 202)['requestId']}"


def use_conditions() -> None:
    tag = ask("GET", "/key/cpu").headers["etag"]
    assert ask("GET", "/key/cpu", If_None_Match=tag).status == 304
    expect(ask("PUT", "/key/cpu", {"value": 1}, If_Match=tag), 200)
    late = ask("PUT", "/key/cpu", {"value": 1}, If_Match=tag)
    assert expect(late, 412, "precondition-failed")["modRevision"] > 0
    expect(ask("PUT", "/key/cpu", {"value": 1}, If_None_Match="*"), 412, "precondition-failed")


def use_ranges_and_transactions() -> None:
    for name in ("colour", "size", "title"):
        expect(ask("PUT", f"/key/app/{name}", {"value": name}), 200)
    page = expect(ask("GET", "/keys?prefix=app/&limit=2"), 200)
    assert ([item["key"] for item in page["items"]], page["more"]) == (
        ["app/colour", "app/size"],
        True,
    )
    rest = expect(ask("GET", f"/keys?cursor={page['cursor']}"), 200)
    assert ([item["value"] for item in rest["items"]], rest["more"]) == (["title"], False)
    assert rest["revision"] == page["revision"]
    names = expect(ask("GET", "/keys?start=app/&end=app0&keysOnly=true&reverse=true"), 200)
    assert [item["key"] for item in names["items"]] == ["app/title", "app/size", "app/colour"]
    transaction = {
        "compare": [{"key": "stock/nuts", "target": "exists", "value": False}],
        "then": [
            {"put": {"key": "stock/nuts", "value": 12}},
            {"get": {"prefix": "app/", "limit": 1}},
        ],
        "else": [{"get": {"key": "stock/nuts"}}],
    }
    done = expect(ask("POST", "/txn", transaction), 200)
    assert (done["succeeded"], done["results"][0]) == (True, {"put": {}})
    assert done["results"][1]["get"]["items"][0]["key"] == "app/colour"
    done = expect(ask("POST", "/txn", transaction), 200)
    assert (done["succeeded"], done["results"][0]["get"]["items"][0]["value"]) == (False, 12)
    operations = [
        {"put": {"key": "sessions/7", "value": {}, "ttlSeconds": 30}},
        {"delete": {"key": "app/title"}},
    ]
    assert expect(ask("POST", "/batch", {"operations": operations}), 200)["changed"] == 2
    gone = expect(ask("DELETE", "/keys?prefix=app/"), 200)
    assert (gone["deleted"], gone["more"]) == (2, False)
    expect(ask("DELETE", "/keys"), 400)


def watch() -> None:
    connection = http.client.HTTPConnection(HOST, timeout=20)
    connection.request("GET", "/watch?prefix=stock/&fromRevision=1&heartbeatSeconds=1")
    response = connection.getresponse()
    assert response.status == 200
    assert response.headers["content-type"].startswith("text/event-stream")
    event, told = "", {}
    while event != "change":
        line = response.readline().decode().rstrip("\n")
        name, _, text = line.partition(": ")
        event = text if name == "event" else event
        told[name] = text
    change = json.loads(response.readline().decode().partition(": ")[2])
    assert int(told["id"]) == change["revision"]
    assert (change["events"][0]["type"], change["events"][0]["key"]) == ("put", "stock/nuts")
    response.close()
    connection.close()


def use_leases_and_locks() -> None:
    granted = expect(ask("POST", "/leases", {"ttlSeconds": 10, "id": "worker-7"}), 201)
    assert (granted["id"], granted["ttlSeconds"]) == ("worker-7", 10)
    expect(ask("PUT", "/key/workers/7", {"value": "up", "lease": "worker-7"}), 200)
    assert expect(ask("POST", "/leases/worker-7/keepalive"), 200)["remainingSeconds"] > 0
    assert expect(ask("GET", "/leases/worker-7?keys=true"), 200)["keys"] == ["workers/7"]
    assert expect(ask("DELETE", "/leases/worker-7"), 200)["deleted"] == 1
    expect(ask("POST", "/leases/worker-7/keepalive"), 404)
    lock = "/locks/reports%2Fdaily"
    first = expect(ask("POST", lock, {"ttlSeconds": 30, "value": "worker 7"}), 200)
    assert (first["name"], first["held"], first["position"]) == ("reports/daily", True, 0)
    second = expect(ask("POST", lock, {"ttlSeconds": 30, "waitSeconds": 0}), 200)
    assert (second["held"], second["position"]) == (False, 1)
    assert second["token"] > first["token"]
    expect(ask("POST", lock, {"ttlSeconds": 30, "queue": False}), 409)
    queue = expect(ask("GET", lock), 200)
    assert (queue["holder"]["lease"], len(queue["queue"])) == (first["lease"], 1)
    expect(ask("DELETE", f"{lock}?lease={first['lease']}"), 200)
    assert expect(ask("GET", lock), 200)["holder"]["lease"] == second["lease"]
    chief = expect(ask("POST", "/elections/chief", {"ttlSeconds": 30, "value": "a"}), 200)
    proclaimed = {"lease": chief["lease"], "value": "b"}
    expect(ask("PUT", "/elections/chief", proclaimed), 200)
    assert expect(ask("GET", "/elections/chief"), 200)["leader"]["value"] == "b"


def look_at_the_cluster() -> None:
    info = expect(ask("GET", "/cluster/info"), 200)
    assert info["info"].keys() >= {
        *("nodeId", "role", "currentTerm", "commitIndex", "lastApplied", "lastIndex"),
        *("clusterId", "members", "peers", "revision"),
    }
    assert info["store"].keys() >= {"keys", "leases", "revision", "sizeBytes", "isFull"}
    members = expect(ask("GET", "/cluster/members"), 200)
    assert members["members"][0].keys() >= {"id", "name", "address", "role", "isLeader"}
    log = expect(ask("GET", "/cluster/log?from=1&limit=5"), 200)
    assert log["firstIndex"] == 1
    for path in ("/livez", "/readyz", "/swagger/index.html"):
        assert ask("GET", path).status == 200
    assert b"kvorum_is_leader" in ask("GET", "/metrics").content
    backup = ask("GET", "/snapshot")
    assert int(backup.headers["content-length"]) == len(backup.content)
    assert "attachment" in backup.headers["content-disposition"]
    assert int(backup.headers["kvorum-revision"]) > 0
    oldest = expect(ask("POST", "/compact", {"keepRevisions": 2}), 200)["compactedRevision"]
    expect(ask("GET", "/key/cpu?revision=1"), 410, "compacted")
    assert oldest > 1


def be_refused() -> None:
    malformed = expect(ask("PUT", "/key/x", b'{"value": 1,}'), 400, "malformed-json")
    assert malformed["position"].keys() == {"byte", "line", "column"}
    expect(ask("GET", "/key/_executed"), 403, "internal-key")
    expect(ask("GET", "/key/x?revision=999999"), 400)
    expect(ask("GET", "/keys?nonsense=1"), 400)
    expect(ask("GET", "/nowhere"), 404)
    expect(ask("PUT", "/keys", {"value": 1}), 405)
    form = "application/x-www-form-urlencoded"
    expect(ask("PUT", "/key/x", b"a=b", Content_Type=form), 415)


if __name__ == "__main__":
    use_keys()
    use_bytes()
    repeat_requests()
    use_conditions()
    use_ranges_and_transactions()
    watch()
    use_leases_and_locks()
    look_at_the_cluster()
    be_refused()
