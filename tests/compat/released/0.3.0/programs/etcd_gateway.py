"""A program made for etcd that knows nothing but HTTP: docs/etcd.md of 0.3.0."""

import os
from base64 import b64decode, b64encode
from typing import Any

import httpx

URL = os.environ["KVORUM_ETCD"]


def text(value: str) -> str:
    return b64encode(value.encode()).decode()


def ask(path: str, status: int = 200, **fields: object) -> Any:
    answer = httpx.post(f"{URL}/v3/{path}", json=fields, timeout=30)
    assert answer.status_code == status, answer.text
    return answer.json()


def value_of(key: str) -> str | None:
    found = ask("kv/range", key=text(key)).get("kvs")
    return b64decode(found[0].get("value", "")).decode() if found else None


def main() -> None:
    first = int(ask("kv/put", key=text("greeting"), value=text("hello"))["header"]["revision"])
    assert value_of("greeting") == "hello"
    compare = {"key": text("greeting"), "target": "MOD", "result": "EQUAL", "mod_revision": first}
    put = {"request_put": {"key": text("greeting"), "value": text("bye")}}
    for succeeded in (True, False):
        assert ask("kv/txn", compare=[compare], success=[put]).get("succeeded", False) is succeeded
    past = ask("kv/range", key=text("greeting"), revision=first)
    assert past["kvs"][0]["value"] == text("hello")
    lease = ask("lease/grant", TTL=60)["ID"]
    ask("kv/put", key=text("leased"), value=text("1"), lease=lease)
    assert ask("lease/keepalive", ID=lease)["result"]["TTL"] == "60"
    lock = ask("lock/lock", name=text("job"), lease=lease)["key"]
    assert b64decode(lock) == f"job/{int(lease):x}".encode()
    ask("lease/revoke", ID=lease)
    assert value_of("leased") is None
    assert ask("lease/revoke", 404, ID=lease)["code"] == 5
    assert ask("kv/deleterange", key=text("greeting"))["deleted"] == "1"
    assert ask("cluster/member/list")["members"][0]["clientURLs"]
    assert httpx.get(f"{URL}/health").json()["health"] == "true"


if __name__ == "__main__":
    main()
