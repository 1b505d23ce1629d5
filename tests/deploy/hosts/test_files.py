"""Static checks of deploy/compose and deploy/systemd. The `try_` modules run them for real."""

import configparser
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from kvorum.cli.arguments import parse
from kvorum.cli.stdio import Exit
from kvorum.settings import load_settings
from tests.deploy.rules.rule_file import promtool

ROOT = Path(__file__).resolve().parents[3]
COMPOSE = ROOT / "deploy/compose"
UNIT = ROOT / "deploy/systemd/kvorum.service"
SERVICES = yaml.safe_load((COMPOSE / "compose.yaml").read_text())["services"]
NODES = {name: service for name, service in SERVICES.items() if "profiles" not in service}


def test_the_compose_nodes_form_one_cluster_on_separate_volumes() -> None:
    assert len(NODES) == 3
    for name, service in NODES.items():
        settings = load_settings(None, service["environment"])
        assert not settings.warnings
        assert settings.wait_for_all_nodes
        assert settings.allow_anonymous, "published ports do not connect from loopback"
        assert set(NODES) <= set(settings.allowed_hosts), "Prometheus uses these names"
        assert (settings.self_id, settings.self_address) == (name, f"{name}:8001")
        assert sorted(settings.members) == [f"{node}:8001" for node in NODES]
        assert service["volumes"] == [f"{name}:/var/lib/kvorum"]
        published = {port.split(":")[2]: port.split(":")[1] for port in service["ports"]}
        assert f":{published['8081']}" in settings.rest_url
        assert settings.etcd_address == "0.0.0.0:2379"
        assert settings.etcd_advertise_address == f"localhost:{published['2379']}"
        assert 23791 <= int(published["2379"]) <= 23793
    assert "etcd API on 23791 to 23793" in (ROOT / "deploy/README.md").read_text()


def test_compose_publishes_ports_only_on_localhost() -> None:
    ports = [port for service in SERVICES.values() for port in service["ports"]]
    assert [port for port in ports if not port.startswith("127.0.0.1:")] == []


def test_the_files_that_compose_mounts_exist() -> None:
    """Docker would create an empty directory in place of a missing one."""
    sources = [each.split(":")[0] for service in SERVICES.values() for each in service["volumes"]]
    paths = [COMPOSE / source for source in sources if source.startswith(".")]
    assert paths
    assert [path for path in paths if not path.exists()] == []


def test_compose_builds_the_image_of_all_nodes_once() -> None:
    (builder,) = (service for service in NODES.values() if "build" in service)
    assert {service["image"] for service in NODES.values()} == {builder["image"]}
    dockerfile = (COMPOSE / builder["build"]["context"] / "Dockerfile").read_text()
    assert all(f"ARG {name}=" in dockerfile for name in builder["build"]["args"])


def test_compose_and_kind_use_the_same_monitoring_images() -> None:
    kind = (ROOT / "deploy/kind/monitoring/monitoring.yaml").read_text()
    images = {SERVICES[name]["image"] for name in SERVICES.keys() - NODES.keys()}
    assert images == {f"docker.io/{image}" for image in re.findall(r"image: (\S+)", kind)}


def test_prometheus_scrapes_all_nodes_and_finds_the_rules(tmp_path: Path) -> None:
    text = (COMPOSE / "prometheus.yml").read_text()
    (job,) = yaml.safe_load(text)["scrape_configs"]
    assert job["static_configs"] == [{"targets": [f"{node}:8081" for node in NODES]}]
    for volume in SERVICES["prometheus"]["volumes"]:
        source, target = volume.split(":")[:2]
        if target.startswith("/etc/prometheus/"):
            (tmp_path / Path(target).name).symlink_to(COMPOSE / source)
    promtool("check", "config", str(tmp_path / "prometheus.yml"))


@pytest.mark.parametrize("unit", sorted(UNIT.parent.glob("*.service")), ids=lambda unit: unit.name)
def test_systemd_rates_the_unit_3_or_less(unit: Path) -> None:
    command = ["systemd-analyze", "security", "--offline=true", "--threshold=30", str(unit)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "ignoring" not in done.stderr.lower(), "systemd only warns of a misspelled line"


def test_the_unit_and_the_env_file_match() -> None:
    unit = configparser.ConfigParser(interpolation=None)
    unit.read(UNIT)
    service = unit["Service"]
    assert parse(service["ExecStart"].split()[1:], {}).env_file == Path("/etc/kvorum/node.env")
    assert int(service["RestartPreventExitStatus"]) == Exit.USAGE
    settings = load_settings(UNIT.with_name("node.env"), {})
    assert not settings.warnings
    assert settings.wait_for_all_nodes
    assert (settings.peer_tls_mode, settings.allow_anonymous) == ("required", False)
    assert settings.auth_setup_dir
    assert settings.etcd_address
    assert settings.data_dir == Path("/var/lib", service["StateDirectory"])
    assert Path(settings.audit_log).parent == Path("/var/log", service["LogsDirectory"])
    assert f"\n{settings.audit_log} {{" in UNIT.with_name("logrotate.conf").read_text()
