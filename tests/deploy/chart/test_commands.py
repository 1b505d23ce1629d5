"""The real CLI accepts the commands that the chart's jobs, hooks and test run."""

from argparse import Namespace
from urllib.parse import SplitResult, urlsplit

import pytest

from kvorum.cli.arguments import parse
from tests.deploy.chart.helm import (
    Manifest,
    environment,
    expanded,
    node,
    one,
    pod_templates,
    render,
    settings,
)

PATTERN = "prod-kvorum-{}.prod-kvorum-headless.data.svc.cluster.local:8001"


def understood(pod: Manifest) -> Namespace:
    """Parse the pod's arguments with the real CLI. Raises SystemExit if they are invalid."""
    container = pod["spec"]["containers"][0]
    reported = {
        name: value for name, value in environment(container).items() if isinstance(value, str)
    }
    return parse(container["args"], reported)


def test_every_pod_runs_a_valid_command(manifests: list[Manifest]) -> None:
    for name, pod in pod_templates(manifests):
        if name.startswith("StatefulSet/"):
            assert pod["spec"]["containers"][0]["args"] == ["serve"]
            assert parse(["serve"], {}).run
        else:
            assert understood(pod).run, name


def endpoints(pod: Manifest) -> list[SplitResult]:
    variables = environment(pod["spec"]["containers"][0])["KVORUM_ENDPOINT"]
    return [urlsplit(each) for each in variables.split(",")]


def test_backups_and_the_test_use_the_client_service(manifests: list[Manifest]) -> None:
    names = {
        each["metadata"]["name"]: {port["port"] for port in each["spec"]["ports"]}
        for each in manifests
        if each["kind"] == "Service"
    }
    for name, pod in pod_templates(manifests):
        if not name.startswith(("StatefulSet/", "Job/")):
            for endpoint in endpoints(pod):
                service, namespace, _ = str(endpoint.hostname).split(".")
                assert namespace == "data"
                assert endpoint.port in names[service], name


def test_hooks_connect_to_the_pods_directly() -> None:
    """Before an upgrade or a rollback, the Service still has another revision's port."""
    found = dict(pod_templates(render({"service.port": 80})))
    pods = [PATTERN.replace("8001", "8081").format(ordinal) for ordinal in range(3)]
    for phase in ("pre-upgrade", "pre-rollback", "post-upgrade"):
        hook = found[f"Job/prod-kvorum-{phase}"]
        assert [endpoint.netloc for endpoint in endpoints(hook)] == pods


@pytest.mark.parametrize(
    ("job", "run"),
    [
        ("pre-upgrade", ["rollout", "before", "--timeout", "240s", "--drain", "10s"]),
        ("pre-rollback", ["rollout", "before", "--timeout", "240s", "--drain", "10s", "--force"]),
        ("post-upgrade", ["rollout", "after", "--timeout", "270s"]),
    ],
)
def test_hooks(default: list[Manifest], job: str, run: list[str]) -> None:
    pod = dict(pod_templates(default))[f"Job/prod-kvorum-{job}"]
    members = ["--replicas", "3", "--members", PATTERN]
    readers = ["--read-replicas", "0", "--read-members", PATTERN.replace("kvorum", "kvorum-read")]

    assert pod["spec"]["containers"][0]["args"] == [
        *run[:2],
        *members,
        *run[2:4],
        *readers,
        *run[4:],
    ]
    assert understood(pod).replicas == 3


def test_extra_arguments_override_the_charts_options() -> None:
    values = {
        "rollout.before.extraArgs": ["--drain", "2s"],
        "rollout.after.extraArgs": ["--timeout=9s"],
        "backup.enabled": True,
        "backup.follow.enabled": True,
        "backup.persistence.enabled": True,
        "backup.extraArgs": ["--keep", "2", "--max-lag=3s"],
    }
    pods = dict(pod_templates(render(values)))

    for hook in ("pre-upgrade", "pre-rollback"):
        assert understood(pods[f"Job/prod-kvorum-{hook}"]).drain == 2
    assert understood(pods["Job/prod-kvorum-post-upgrade"]).timeout == 9
    backup = understood(pods["Deployment/prod-kvorum-backup"])
    assert (backup.keep, backup.max_lag) == (2, 3)


def test_when_hooks_run(default: list[Manifest]) -> None:
    hooks = {
        each["metadata"]["name"]: each["metadata"]["annotations"]
        for each in default
        if "helm.sh/hook" in each["metadata"].get("annotations", {})
    }

    assert {name: reported["helm.sh/hook"] for name, reported in hooks.items()} == {
        "prod-kvorum-secrets": "pre-install,pre-upgrade",
        "prod-kvorum-pre-upgrade": "pre-upgrade",
        "prod-kvorum-pre-rollback": "pre-rollback",
        "prod-kvorum-post-upgrade": "post-upgrade,post-rollback",
        "prod-kvorum-selftest": "test",
    }
    for reported in hooks.values():
        assert "before-hook-creation" in reported["helm.sh/hook-delete-policy"]


def test_hooks_ask_for_their_logs_only_on_request(
    default: list[Manifest], full: list[Manifest]
) -> None:
    """Flux's helm-controller crashes on the annotation, so no upgrade would be applied."""

    def policies(found: list[Manifest]) -> set[str | None]:
        jobs = [each["metadata"].get("annotations", {}) for each in found if each["kind"] == "Job"]
        return {job.get("helm.sh/hook-output-log-policy") for job in jobs if "helm.sh/hook" in job}

    assert policies(default) == policies(full) == {None}
    assert policies(render({"hookLogs": True})) == {"hook-succeeded,hook-failed"}


def test_hooks_end_before_helm_gives_up(default: list[Manifest]) -> None:
    """Helm waits five minutes per hook by default. The hook should fail first, with a reason."""
    for job in [each for each in default if each["kind"] == "Job"]:
        arguments = job["spec"]["template"]["spec"]["containers"][0]["args"]
        has_timeout = arguments[1] != "secrets"
        own = int(arguments[arguments.index("--timeout") + 1][:-1]) if has_timeout else 0
        assert own < job["spec"]["activeDeadlineSeconds"] < 300


def test_pre_upgrade_hooks_use_no_resource_of_the_release(
    full: list[Manifest],
) -> None:
    """The hooks need no ServiceAccount, ConfigMap or Secret that Helm applies after them."""
    for phase in ("pre-upgrade", "pre-rollback"):
        spec = dict(pod_templates(full))[f"Job/prod-kvorum-{phase}"]["spec"]
        assert "serviceAccountName" not in spec
        assert all(each["configMapRef"]["optional"] for each in spec["containers"][0]["envFrom"])
        assert [volume["name"] for volume in spec["volumes"]] == ["tmp", "users"]


def backup(manifests: list[Manifest]) -> Namespace:
    return understood(one(manifests, "CronJob")["spec"]["jobTemplate"]["spec"]["template"])


def test_the_backup_destination_follows_the_values(renders: dict[str, list[Manifest]]) -> None:
    into_bucket = one(renders["full"], "CronJob")["spec"]["jobTemplate"]["spec"]["template"]
    container = into_bucket["spec"]["containers"][0]

    assert container["args"][:2] == ["backup", "s3://backups/kvorum/production"]
    assert environment(container)["S3_ENDPOINT"] == "https://minio.example:9000"
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        reference = {"name": "kvorum-backup", "key": name}
        assert environment(container)[name] == {"secretKeyRef": reference}
    assert backup(renders["full"]).keep == 14
    assert backup(renders["even"]).prefix == "nightly"
    assert backup(renders["volume-backup"]).prefix == "store"


def test_a_continuous_backup_replaces_the_cron_job(renders: dict[str, list[Manifest]]) -> None:
    manifests = renders["continuous-backup"]
    deployment = one(manifests, "Deployment")["spec"]
    pod = deployment["template"]
    arguments, labels = understood(pod), pod["metadata"]["labels"].items()

    assert not [each for each in manifests if each["kind"] == "CronJob"]
    assert (arguments.run, arguments.encrypt_to) == (
        ".backups.scheduled:run_follow",
        ["age1example"],
    )
    assert (arguments.max_lag, arguments.full_every, arguments.keep) == (10, 86_400, 14)
    assert (deployment["replicas"], pod["spec"]["restartPolicy"]) == (1, "Always")
    assert deployment["selector"]["matchLabels"].items() <= labels
    to_bucket = one(manifests, "NetworkPolicy", "prod-kvorum-backup")["spec"]["podSelector"]
    assert to_bucket["matchLabels"].items() <= labels


def test_a_continuous_backup_has_probes_and_reads_its_keys_from_files(
    renders: dict[str, list[Manifest]],
) -> None:
    pod = one(renders["continuous-backup"], "Deployment")["spec"]["template"]
    [container], variables = pod["spec"]["containers"], environment(pod["spec"]["containers"][0])
    [volume] = (each for each in pod["spec"]["volumes"] if each["name"] == "s3-keys")
    [mount] = (each for each in container["volumeMounts"] if each["name"] == "s3-keys")

    assert container["ports"] == [{"name": "probes", "containerPort": understood(pod).probe_port}]
    assert container["livenessProbe"]["httpGet"] == {"path": "/livez", "port": "probes"}
    assert container["readinessProbe"]["httpGet"] == {"path": "/readyz", "port": "probes"}
    for item in volume["secret"]["items"]:
        assert variables[f"{item['key']}_FILE"] == f"{mount['mountPath']}/{item['path']}"
        assert item["key"] not in variables


def test_backups_never_overlap_and_their_volume_is_kept_on_uninstall(
    renders: dict[str, list[Manifest]],
) -> None:
    assert one(renders["full"], "CronJob")["spec"]["concurrencyPolicy"] == "Forbid"
    claim = one(renders["volume-backup"], "PersistentVolumeClaim", "store-backup")
    assert claim["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"
    made = [each for each in renders["even"] if each["kind"] == "PersistentVolumeClaim"]
    assert not made, "one that is there already"


@pytest.mark.parametrize(
    ("bucket", "prefix", "destination"),
    [("b", "", "s3://b"), ("b", "/x/", "s3://b/x"), ("b", "x/y", "s3://b/x/y")],
)
def test_a_bucket_and_a_prefix_make_one_url(bucket: str, prefix: str, destination: str) -> None:
    values = {
        "backup.enabled": True,
        "backup.s3.workloadIdentity": True,
        "backup.s3.bucket": bucket,
        "backup.s3.prefix": prefix,
    }
    job = one(render(values), "CronJob")["spec"]["jobTemplate"]["spec"]["template"]
    assert job["spec"]["containers"][0]["args"][1] == destination


@pytest.mark.parametrize("peers", [[], [{"ipBlock": {"cidr": "10.20.0.0/16"}}]])
def test_backups_reach_the_store_whatever_port_is_behind_its_service(peers: list[Manifest]) -> None:
    values = {
        "backup.enabled": True,
        "backup.s3.workloadIdentity": True,
        "backup.s3.bucket": "b",
        "backup.s3.endpoint": "https://minio",
        "networkPolicy.egress.s3To": peers,
    }
    policy = one(render(values), "NetworkPolicy", "prod-kvorum-backup")
    assert policy["spec"]["egress"] == [{"to": peers} if peers else {}]


SECRET = {"secretRef": {"name": "own"}}
PROTOCOL = {
    "name": "OTEL_EXPORTER_OTLP_PROTOCOL",
    "valueFrom": {"secretKeyRef": {"name": "own", "key": "protocol"}},
}


def _otlp(**variables: str) -> dict[str, object]:
    return {"config": {f"OTEL_EXPORTER_OTLP_{name}": text for name, text in variables.items()}}


@pytest.mark.parametrize(
    ("values", "ports"),
    [
        (_otlp(ENDPOINT="https://otel:443/"), [443, 4317]),
        (_otlp(ENDPOINT="http://otel:4317"), [4317]),
        (_otlp(ENDPOINT="http://otel2/otlp", PROTOCOL="http/protobuf"), [80, 4318]),
        (_otlp(TRACES_ENDPOINT="https://otel/v1/traces", PROTOCOL="http/protobuf"), [443, 4318]),
        ({"networkPolicy.egress.otlpTo": [{"podSelector": {}}]}, [4317, 4318]),
        (_otlp(ENDPOINT="http://[$(HOST_IP)]:14317"), [14317, 4317]),
        (_otlp(ENDPOINT="http://otel/otlp") | {"existingSecret": "own"}, [80, 4318]),
        (_otlp(ENDPOINT="http://otel/") | {"existingSecret": "own"}, [4317]),
        (_otlp(ENDPOINT="https://otel/a:1") | {"extraEnvFrom": [SECRET]}, [443, 4318]),
        (_otlp(ENDPOINT="http://otel:81/otlp") | {"extraEnv": [PROTOCOL]}, [81, 4318]),
    ],
)
def test_traces_reach_a_collector_behind_a_service(
    values: dict[str, object], ports: list[int]
) -> None:
    *_, collector = one(render(values), "NetworkPolicy", "prod-kvorum")["spec"]["egress"]
    assert [each["port"] for each in collector["ports"]] == ports


def test_the_collectors_url_can_refer_to_variables() -> None:
    values = _otlp(ENDPOINT="http://$(NODE_NAME):4317", TRACES_ENDPOINT="http://$(HOST_IP):4317")
    found = render(values | {"extraEnv": [{"name": "HOST_IP", "value": "10.0.0.7"}]})
    variables = environment(node(found))

    assert expanded(found)["OTEL_EXPORTER_OTLP_ENDPOINT"] == "http://worker:4317"
    assert variables["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"] == "http://$(HOST_IP):4317"
    order = list(variables).index  # Kubernetes expands only references to earlier variables.
    assert order("NODE_NAME") < order("OTEL_EXPORTER_OTLP_ENDPOINT")
    assert order("HOST_IP") < order("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")


def test_a_secret_can_override_a_collectors_url_without_references(full: list[Manifest]) -> None:
    assert "OTEL_EXPORTER_OTLP_ENDPOINT" in settings(full).keys() - environment(node(full)).keys()
