"""How `kvorum dev` generates, finds and validates the configuration of its nodes."""

import shlex
import socket
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from kvorum.cli.node.dev import find_env_files, generated_files, plan_nodes, ports_of, with_etcd_api
from kvorum.errors import ConfigurationError
from kvorum.util.addresses import rest_url
from tests.support.cli.command_line import CommandLine
from tests.support.cli.dev_directory import Directory
from tests.support.overlap import overlapping

# --- Generated clusters ----------------------------------------------------------------------


def test_nodes_know_each_other_and_share_nothing(tmp_path: Path) -> None:
    files, is_new = generated_files(tmp_path / "dev", 3, lambda _: False)
    assert is_new
    nodes = plan_nodes(files, {})
    assert [node.name for node in nodes] == ["Node-1", "Node-2", "Node-3"]
    assert {node.settings.members for node in nodes} == {
        ("localhost:8001", "localhost:8002", "localhost:8003")
    }
    assert [node.settings.rest_address for node in nodes] == [
        f"localhost:{port}" for port in (8081, 8082, 8083)
    ]
    assert nodes[2].settings.data_dir == tmp_path / "dev" / "data" / "Node-3"


def test_of_two_commands_that_overlap_only_one_generates_the_cluster(tmp_path: Path) -> None:
    def generate() -> tuple[list[Path], bool]:
        return generated_files(tmp_path / "dev", 3, lambda _: False)

    (files, is_new), second = overlapping(generate, generate, at=(Path, "replace"))
    assert (len(files), is_new, second) == (3, True, (files, False))


def test_an_empty_directory_is_as_good_as_none(tmp_path: Path) -> None:
    files, is_new = generated_files(tmp_path, 2, lambda _: False)
    assert is_new
    assert [file.parent for file in files] == [tmp_path] * 2


def test_the_current_directory_can_be_the_cluster_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / ".unfinished").mkdir()  # left by a killed run
    files, is_new = generated_files(Path(), 2, lambda _: False, has_users=True)
    assert is_new
    assert [file.name for file in files] == ["1.env", "2.env"]
    assert {one.name for one in Path.cwd().iterdir()} == {"1.env", "2.env", "users"}


def test_one_node_is_alone(tmp_path: Path) -> None:
    files, _ = generated_files(tmp_path / "dev", 1, lambda _: False)
    assert plan_nodes(files, {})[0].settings.members == ("localhost:8001",)


@pytest.mark.parametrize(
    ("taken", "ports", "moved"),
    [
        (8002, "REST 8081, 8082; etcd 2379, 2380; peer 8101, 8102", "peer ports start at 8101"),
        (8081, "REST 8181, 8182; etcd 2379, 2380; peer 8001, 8002", "REST ports start at 8181"),
        (2379, "REST 8081, 8082; etcd 2479, 2480; peer 8001, 8002", "etcd ports start at 2479"),
    ],
)
def test_a_port_in_use_moves_only_its_kind_and_is_reported(
    tmp_path: Path, taken: int, ports: str, moved: str
) -> None:
    reported: list[str] = []
    files, _ = generated_files(
        tmp_path, 2, lambda address: address == f"localhost:{taken}", report=reported.append
    )
    assert ports_of(plan_nodes(files, {})) == ports
    assert reported == [f"port {taken} is in use, so the {moved}"]


def test_the_users_option_creates_a_private_root_password(tmp_path: Path) -> None:
    files, _ = generated_files(tmp_path / "dev", 3, lambda _: False, has_users=True)
    nodes = plan_nodes(files, {})
    password = tmp_path / "dev" / "users" / "root"
    assert {node.password_file for node in nodes} == {password}
    assert len(password.read_text().strip()) >= 12
    assert password.stat().st_mode & 0o077 == 0
    generated_files(tmp_path / "open", 1, lambda _: False)
    with pytest.raises(ConfigurationError, match="a cluster without users"):
        generated_files(tmp_path / "open", 1, lambda _: False, has_users=True)


def test_without_free_ports_there_is_no_cluster(tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match="no ports are free for 2 nodes"):
        generated_files(tmp_path / "dev", 2, lambda _: True)
    assert list(tmp_path.iterdir()) == []


def test_the_next_time_nothing_has_changed_even_if_ports_are_in_use(tmp_path: Path) -> None:
    directory = tmp_path / "dev"
    first, _ = generated_files(directory, 3, lambda _: False)
    (directory / "1.env").write_text((directory / "1.env").read_text() + "LOG_LEVEL=debug\n")
    again, is_new = generated_files(directory, 3, lambda _: True)
    assert (again, is_new) == (first, False)
    assert plan_nodes(again, {})[0].settings.log_level == "debug"


def test_a_cluster_keeps_its_size(tmp_path: Path) -> None:
    generated_files(tmp_path / "dev", 3, lambda _: False)
    with pytest.raises(
        ConfigurationError, match=r"already has a 3-node cluster.*kvorum dev 3.*--dir"
    ):
        generated_files(tmp_path / "dev", 5, lambda _: False)


def test_leftovers_of_an_interrupted_run_are_ignored(tmp_path: Path) -> None:
    leftover = tmp_path / "dev" / ".unfinished"
    leftover.mkdir(parents=True)
    (leftover / "4.env").touch()
    files, _ = generated_files(tmp_path / "dev", 3, lambda _: False)
    assert [file.name for file in files] == ["1.env", "2.env", "3.env"]


def test_a_place_where_nothing_can_be_written(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(ConfigurationError, match="cannot be created: Not a directory"):
        generated_files(tmp_path / "file" / "dev", 3, lambda _: False)


def test_with_tls_there_are_certificates_beside_them(tmp_path: Path) -> None:
    files, _ = generated_files(tmp_path / "dev", 2, lambda _: False, by_tls=True)
    plans = plan_nodes(files, {})
    assert [plan.url for plan in plans] == ["https://localhost:8081", "https://localhost:8082"]
    assert plans[0].ca_file == tmp_path / "dev" / "ca.crt"
    assert plans[0].settings.peer_tls_mode == "required"
    assert plans[0].settings.tls_cert_file == tmp_path / "dev" / "tls.crt"
    assert generated_files(tmp_path / "dev", 2, lambda _: True, by_tls=True) == (files, False)


def test_tls_cannot_be_added_to_an_existing_cluster(tmp_path: Path) -> None:
    generated_files(tmp_path / "dev", 2, lambda _: False)
    with pytest.raises(ConfigurationError, match="without certificates"):
        generated_files(tmp_path / "dev", 2, lambda _: False, by_tls=True)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("3 --env-file 1.env", "either a number of nodes or env files"),
        ("--dir dev", "--dir requires a number of nodes: kvorum dev 3 --dir DIR"),
        ("--tls", "--tls requires a number of nodes: kvorum dev 3 --tls"),
        ("--users", "--users requires a number of nodes: kvorum dev 3 --users"),
    ],
)
def test_conflicting_options_are_a_usage_error(line: str, expected: str) -> None:
    assert expected in CommandLine("")("dev", *line.split(), code=2).err


# --- Node plans ------------------------------------------------------------------------------


def test_files_come_in_the_order_of_their_numbers(tmp_path: Path) -> None:
    for name in ("10.env", "2.env", "1.env", "prod.env", "3.txt"):
        (tmp_path / name).touch()
    assert [path.name for path in find_env_files(tmp_path)] == ["1.env", "2.env", "10.env"]


def test_script_beside_the_file_starts_the_node(directory: Directory) -> None:
    directory.write_script(1, "true")
    node, _, _ = plan_nodes(find_env_files(directory.path), {})
    assert node.command == (str(directory.path / "run1.sh"),)
    assert node.restart_command == str(directory.path / "run1.sh")
    assert node.log_file == directory.path / "data" / "Node-1.log"


def test_without_a_script_this_interpreter_does(
    directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(directory.path.parent)
    node, *_ = plan_nodes([Path(directory.path.name, "1.env")], {})
    assert node.command[:2] == (sys.executable, "-m")
    assert node.command[-2:] == ("--env-file", str(directory.path / "1.env"))
    assert node.restart_command == f"kvorum serve --env-file {directory.path}/1.env"
    assert node.log_file == directory.path / "data" / "Node-1.log"


def test_the_command_to_type_fits_a_directory_with_spaces(tmp_path: Path) -> None:
    (tmp_path / "my nodes").mkdir()
    directory = Directory(tmp_path / "my nodes", 1)
    (node,) = plan_nodes(find_env_files(directory.path), {})
    assert shlex.split(node.restart_command)[-1] == str(directory.path / "1.env")


def test_data_directory_elsewhere_takes_the_log_along(directory: Directory) -> None:
    directory.write_env(1, DATA_DIR="/var/lib/kvorum/one")
    node, _, _ = plan_nodes(find_env_files(directory.path), {})
    assert node.log_file == Path("/var/lib/kvorum/one.log")


def test_wildcard_rest_address_is_reached_over_loopback() -> None:
    assert rest_url("0.0.0.0:8081") == "http://localhost:8081"
    assert rest_url("[::]:8081") == "http://localhost:8081"
    assert rest_url("[fe80::1]:8081") == "http://[fe80::1]:8081"


def test_nodes_without_an_etcd_address_get_a_free_one(directory: Directory) -> None:
    nodes = plan_nodes(find_env_files(directory.path), {})
    reported: list[str] = []
    served = with_etcd_api(nodes, lambda address: address == "localhost:23792", reported.append)
    assert reported == ["port 23792 is in use, so the etcd ports start at 23891"]
    assert [node.etcd_address for node in served] == [f"localhost:2389{n}" for n in (1, 2, 3)]


def test_a_configured_etcd_address_is_kept_even_if_empty(directory: Directory) -> None:
    directory.write_env(2, ETCD_ADDRESS="localhost:23791")
    directory.write_env(3, ETCD_ADDRESS="")
    nodes = with_etcd_api(plan_nodes(find_env_files(directory.path), {}), lambda _: False)
    assert [node.etcd_address for node in nodes] == ["localhost:23891", "localhost:23791", ""]
    assert [node.added_environ for node in nodes[1:]] == [{}, {}]


# --- Errors before any node starts -----------------------------------------------------------


@pytest.fixture
def refused(directory: Directory, monkeypatch: pytest.MonkeyPatch) -> Callable[[int], str]:
    """Return a function that expects `kvorum dev` to start nothing, and returns its error."""
    monkeypatch.chdir(directory.path)

    def run(code: int) -> str:
        message = CommandLine("")("dev", code=code).err
        assert not (directory.path / "data").exists()
        return message

    return run


def test_port_in_use_is_named_before_anything_starts(
    directory: Directory, refused: Callable[[int], str]
) -> None:
    port = directory.rest_ports[0]
    with socket.create_server(("127.0.0.1", port)):
        assert f"port {port} is in use (REST_ADDRESS of 1.env)" in refused(1)


def test_wrong_setting_is_explained(directory: Directory, refused: Callable[[int], str]) -> None:
    directory.write_env(2, BROADCAST_TIME_MS="soon")
    reported = refused(2)
    assert "2.env: 1 problem" in reported
    assert "BROADCAST_TIME_MS 'soon' is not a whole number" in reported


def test_two_nodes_with_one_id_are_rejected(
    directory: Directory, refused: Callable[[int], str]
) -> None:
    directory.write_env(2, SELF_ID="Node-1")
    assert "SELF_ID Node-1 is used by more than one node" in refused(2)


def test_directory_without_env_files(directory: Directory, refused: Callable[[int], str]) -> None:
    for number in (1, 2, 3):
        (directory.path / f"{number}.env").unlink()
    assert "no env files (1.env" in refused(2)


def test_a_majority_of_the_members_does_not_wait_for_the_others(directory: Directory) -> None:
    files = find_env_files(directory.path)
    assert plan_nodes(files, {})[0].added_environ == {}
    assert plan_nodes(files[:2], {})[0].added_environ == {"WAIT_FOR_ALL_NODES": "false"}
    assert plan_nodes(files[:2], {"WAIT_FOR_ALL_NODES": "true"})[0].added_environ == {}
