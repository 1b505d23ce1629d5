"""A program made for etcd that guards its disk: docs/etcd.md of 0.4.0."""

import os
from base64 import b64encode
from typing import Any

import httpx

URL = os.environ["KVORUM_ETCD"]
RESOURCE_EXHAUSTED = 8


def text(value: str) -> str:
    return b64encode(value.encode()).decode()


def ask(path: str, status: int = 200, **fields: object) -> Any:
    answer = httpx.post(f"{URL}/v3/{path}", json=fields, timeout=30)
    assert answer.status_code == status, answer.text
    return answer.json()


def revision_of(answer: Any) -> int:
    return int(answer["header"]["revision"])


def main() -> None:
    assert revision_of(ask("kv/range", key=text("a"))) == 1, "of a new cluster"
    assert revision_of(ask("kv/put", key=text("a"), value=text("1"))) == 2
    member = ask("cluster/member/list")["members"][0]["ID"]
    alarm = {"memberID": member, "alarm": "NOSPACE"}
    assert ask("maintenance/alarm", action="ACTIVATE", **alarm)["alarms"] == [alarm]
    assert ask("maintenance/alarm", action="GET")["alarms"] == [alarm]
    refused = ask("kv/put", 429, key=text("a"), value=text("2"))
    assert refused["code"] == RESOURCE_EXHAUSTED
    assert ask("kv/deleterange", key=text("a"))["deleted"] == "1", "to make room"
    ask("maintenance/alarm", action="DEACTIVATE", **alarm)
    assert not ask("maintenance/alarm", action="GET").get("alarms")
    ask("kv/put", key=text("a"), value=text("3"))
    lease = ask("lease/grant", TTL=60)["ID"]
    lock = ask("lock/lock", name=text("job"), lease=lease)
    again = ask("lock/lock", name=text("job"), lease=lease)
    assert (again["key"], revision_of(again)) == (lock["key"], revision_of(lock))


if __name__ == "__main__":
    main()
