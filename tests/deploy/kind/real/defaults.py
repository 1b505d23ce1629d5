"""The check of the chart's default values, with backups, monitoring and a scale-out."""

import base64
import json
import re
import subprocess
from urllib.parse import quote

import yaml

from tests.deploy.kind.real.cluster import create, get, kubectl, run_documented, wait_for
from tests.deploy.kind.real.release import (
    CHART,
    OWN_VALUES,
    TIMEOUT,
    Release,
    Shop,
    helm,
    pod_uids,
    secret_data,
    wait_for_rollout,
    wait_until_healthy,
)
from tests.deploy.kind.stand_ins import KIND, ROOT


def defaults(image):
    """Install without `values-production.yaml`, and use the release as its notes say."""
    release = Release(image)
    release.set(backup={"enabled": True, "persistence": {"enabled": True}})
    notes = helm("install", "kvorum", CHART, *OWN_VALUES, TIMEOUT).partition("NOTES:")[2]
    secrets = secret_data()
    assert secrets.keys() == {"kvorum-users", "kvorum-peers", "kvorum-tls"}, secrets.keys()
    assert not get("roles,rolebindings")["items"], "the hook has kept its permission"
    output = _paste(notes)
    assert '"value":"hello"' in output, output
    yield "installed; the commands in the notes work, and `helm test` passed"

    shop = Shop(image)
    shop.wait_for_writes()
    assert not shop.is_served_anonymously()
    yield "the application logged in, and a client without credentials was rejected"

    job = run_documented("create job --from=cronjob").split()[0]
    kubectl("wait", job, "--for=condition=Complete", TIMEOUT)
    yield f"backed up: {kubectl('logs', job).splitlines()[-1]}"

    _install_prometheus(base64.b64decode(secrets["kvorum-users"]["prometheus"]).decode())
    wait_for("three scraped nodes", lambda: _nodes_that_require_a_login() == 3)
    yield "Prometheus scraped all nodes with its password"

    before = pod_uids()
    release.set(replicaCount=5, readReplicas=1)
    # The backup's volume is bound by now, so `--wait` does not wait for it.
    helm("upgrade", "kvorum", CHART, *OWN_VALUES, "--wait", TIMEOUT)
    status = wait_for("six members", lambda: _status_with(6))
    assert (status["voters"], before <= pod_uids()) == (5, True), status
    wait_for("five scraped voters", lambda: _nodes_that_require_a_login() == 5)
    yield f"scaled to five voters and a read replica, without a restart; {shop.verify()}"

    helm("uninstall", "kvorum", "--wait", TIMEOUT)
    release.set(readReplicas=0)
    helm("install", "kvorum", CHART, *OWN_VALUES, TIMEOUT)
    wait_for_rollout()
    assert secret_data() == secrets, "a Secret was replaced"
    yield f"reinstalled with the same credentials; {shop.verify()}"


def _paste(notes):
    """Run all commands of the notes in one shell, and then end its port-forward."""
    commands = re.findall(r"(?m)^  ((?:kubectl |helm |curl |password=)(?:.*\\\n)*.*)$", notes)
    script = "\n".join(["trap 'kill $!' EXIT", *commands])
    done = subprocess.run(["bash", "-ec", script], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done
    return done.stdout


def _status_with(members):
    status = wait_until_healthy()
    return len(status["nodes"]) == members and status


def _install_prometheus(password):
    """Install the Prometheus of `make kind`, with a login."""
    kubectl("delete", "all,configmap", "--all", TIMEOUT, namespace="monitoring")
    configuration = yaml.safe_load((KIND / "monitoring/prometheus.yml").read_text())
    login = {"username": "prometheus", "password": password}
    configuration["scrape_configs"][0]["basic_auth"] = login
    rules = (ROOT / CHART / "rules/kvorum.rules.yaml").read_text(encoding="utf-8")
    data = {"prometheus.yml": json.dumps(configuration), "kvorum.rules.yaml": rules}
    metadata = {"name": "prometheus", "namespace": "monitoring"}
    manifests = yaml.safe_load_all((KIND / "monitoring/monitoring.yaml").read_text())
    create(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data},
        *(each for each in manifests if each["metadata"]["name"] == "prometheus"),
    )
    kubectl("rollout", "status", "deployment/prometheus", TIMEOUT, namespace="monitoring")


def _nodes_that_require_a_login():
    proxy = "/api/v1/namespaces/monitoring/services/prometheus:9090/proxy"
    query = quote("kvorum_users_mode == 2")
    response = json.loads(kubectl("get", f"--raw={proxy}/api/v1/query?query={query}"))
    return len(response["data"]["result"])
