"""`kvorum dev` serves the etcd API for env files that do not mention it, as `make cluster` does."""

import base64
import re
import subprocess
import sys
from pathlib import Path

import httpx

from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import EXIT_S_MAX, NodeProcess
from tests.support.wait import eventually


def test_a_key_written_by_rest_is_read_at_the_printed_etcd_endpoint(tmp_path: Path) -> None:
    node, log = NodeProcess(tmp_path), tmp_path / "dev.log"
    (tmp_path / "1.env").write_text("".join(f"{k}={v}\n" for k, v in node.environ.items()))
    command = [sys.executable, "-m", "kvorum.cli.main", "dev"]
    with log.open("w") as output:
        dev = subprocess.Popen(command, cwd=tmp_path, stdout=output, stderr=output)
    try:
        printed = eventually(
            "the banner is printed", lambda: re.search(r"ETCDCTL_ENDPOINTS=(.+)\n", log.read_text())
        )
        node.await_ready()
        assert f"; etcd {printed[1].rpartition(':')[2]}; peer " in log.read_text()
        assert node.request("GET", "/cluster/load").json()["clients"] == [], "polls are not load"
        node_log = Path(f"{node.environ['DATA_DIR']}.log").read_text()
        for path in ("/swagger/index.html", "/console/", "/metrics"):
            assert node_log.count(node.url + path) == 1
            assert node.request("GET", path).is_success
        assert node.put("greeting", "hi").is_success
        request = {"key": base64.b64encode(b"greeting").decode()}
        url = f"http://{printed[1]}/v3/kv/range"
        response = httpx.post(url, json=request, verify=NO_TLS, trust_env=False)
        assert base64.b64decode(response.json()["kvs"][0]["value"]) == b'"hi"'
    finally:
        dev.terminate()
        dev.wait(EXIT_S_MAX)
