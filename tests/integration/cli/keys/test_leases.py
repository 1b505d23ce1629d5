"""`kvorum lease` against a real node."""

import json
import re
import signal

import pytest

from tests.support.cli.command_line import CommandLine, ended, line_of


@pytest.fixture
def lease(own: str) -> str:
    return own.rstrip("/")


def test_grant_show_renew_and_revoke(kvorum: CommandLine, own: str, lease: str) -> None:
    assert kvorum("lease", "grant", "5m", "--id", lease).out == (
        f"lease {lease} expires in 300 s\n"
    )
    kvorum("put", own, "1", "--lease", lease)
    heading, row, key = kvorum("lease", "show", lease).lines
    assert heading.split() == ["ID", "TTL", "REMAINING", "KEYS", "OWNER"]
    assert (row.split()[:3], row.split()[-2:]) == ([lease, "300", "s"], ["1", "-"])
    assert key == f"  {own}"
    assert kvorum("lease", "show", lease, "-o", "raw").lines == [own]
    shown = kvorum("lease", "show", lease, "-o", "json").json
    assert (shown["id"], shown["ttlSeconds"], shown["keys"]) == (lease, 300, [own])
    assert lease in kvorum("lease", "list", "-o", "raw").lines
    assert re.search(rf"^{lease} +300 s", kvorum("lease", "list").out, re.MULTILINE)
    assert lease in [one["id"] for one in kvorum("lease", "list", "-o", "json").json_lines]
    assert kvorum("lease", "keepalive", lease).out.startswith(f"lease {lease} expires in ")
    renewed = kvorum("lease", "keepalive", lease, "-o", "json").json
    assert renewed.keys() == {"id", "ttlSeconds", "remainingSeconds"}
    assert kvorum("lease", "revoke", lease).out == f"revoked lease {lease}; deleted 1 key\n"
    kvorum("get", own, code=3)


def test_the_node_makes_an_id(kvorum: CommandLine) -> None:
    made = kvorum("lease", "grant", "60s", "-o", "raw").out.strip()
    revoked = kvorum("lease", "revoke", made, "-o", "json").json
    assert revoked == {"id": made, "deleted": 0, "replayed": False}
    assert kvorum("lease", "grant", "60s", "-o", "json").json["ttlSeconds"] == 60


@pytest.mark.parametrize("command", ["show", "keepalive", "revoke"])
def test_no_such_lease(kvorum: CommandLine, lease: str, command: str) -> None:
    assert lease in kvorum("lease", command, lease, code=3).err
    kvorum("put", "x", "1", "--lease", lease, code=3)


def test_wrong_times(kvorum: CommandLine, capsys: pytest.CaptureFixture[str]) -> None:
    kvorum("lease", "grant", "500ms", code=1)
    with pytest.raises(SystemExit):
        kvorum("lease", "grant", "soon")
    assert "'soon' is not a positive duration" in capsys.readouterr().err


class TestForever:
    def test_renews_until_terminated(self, kvorum: CommandLine, lease: str) -> None:
        kvorum("lease", "grant", "6s", "--id", lease)
        words = ("lease", "keepalive", lease, "--forever", "--revoke", "-o", "json")
        with kvorum.started(*words) as keeping:
            for _ in range(2):
                assert json.loads(line_of(keeping))["id"] == lease
            kvorum("lease", "grant", "1h", "--id", lease, code=4)
            keeping.send_signal(signal.SIGTERM)
            assert ended(keeping)[0] == 143
        kvorum("lease", "show", lease, code=3)

    def test_reports_a_revoked_lease(self, kvorum: CommandLine, lease: str) -> None:
        kvorum("lease", "grant", "6s", "--id", lease)
        with kvorum.started("lease", "keepalive", lease, "--forever") as keeping:
            assert line_of(keeping)
            kvorum("lease", "revoke", lease)
            code, _, err = ended(keeping)
        assert code == 3
        assert lease in err
