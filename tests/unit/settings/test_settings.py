"""An env file and the environment produce frozen settings or a list of all problems."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import ValidationError

from kvorum.errors import ConfigurationError
from kvorum.settings import Settings, describe_variables, load_settings
from kvorum.settings.load import ETCD_VARIABLES
from kvorum.settings.model import FIELDS
from kvorum.util.addresses import split_address

ROOT = Path(__file__).parents[3]
CONTRACT = {
    "EXECUTED_COMMANDS_KEY": "_executed",
    "SELF_ADDRESS": "localhost:8001",
    "SELF_ID": "Node-1",
    "OTHER_NODES": "localhost:8002,localhost:8003",
    "BROADCAST_TIME_MS": "100",
    "MIN_ELECTION_TIMEOUT_MS": "500",
    "MAX_ELECTION_TIMEOUT_MS": "700",
    "REST_ADDRESS": "localhost:8081",
}

type WriteEnv = Callable[[str], Path]


@pytest.fixture
def write_env(tmp_path: Path) -> WriteEnv:
    def write(text: str) -> Path:
        path = tmp_path / "1.env"
        path.write_text(text, encoding="utf-8")
        return path

    return write


def load(**changes: str) -> Settings:
    return load_settings(None, CONTRACT | changes)


def complaint(**changes: str) -> str:
    with pytest.raises(ConfigurationError) as caught:
        load(**changes)
    return str(caught.value)


def file_complaint(path: Path) -> str:
    with pytest.raises(ConfigurationError) as caught:
        load_settings(path, CONTRACT)
    return str(caught.value)


class TestValues:
    @pytest.mark.parametrize(
        ("name", "value", "meant"),
        [
            ("LOG_LEVEL", "INFO", "info"),
            ("LOG_LEVEL", "Warning", "warning"),
            ("LOG_LEVEL", "warn", "warning"),
            ("LOG_LEVEL", "WARN", "warning"),
            ("LOG_FORMAT", "JSON", "json"),
            ("TLS_MODE", "Off", "off"),
            ("PEER_TLS_MODE", "OFF", "off"),
            ("OTEL_TRACES_SAMPLER", "Always_On", "always_on"),
        ],
    )
    def test_names_from_a_list_may_be_in_any_case(self, name: str, value: str, meant: str) -> None:
        assert getattr(load(**{name: value}), name.lower()) == meant

    @pytest.mark.parametrize("number", [1, 2, 3, 4, 5])
    def test_shipped_files_hold_the_contract(self, number: int) -> None:
        settings = load_settings(ROOT / f"{number}.env", {})
        assert settings.self_id == f"Node-{number}"
        assert settings.self_address == f"localhost:800{number}"
        assert settings.rest_address == f"localhost:808{number}"
        assert settings.members == tuple(f"localhost:800{n}" for n in range(1, 6))
        assert settings.executed_commands_key == "_executed"
        assert settings.broadcast_time_ms == 100
        assert (settings.min_election_timeout_ms, settings.max_election_timeout_ms) == (500, 700)

    def test_shipped_files_set_the_eight_variables_and_nothing_else(self) -> None:
        text = (ROOT / "1.env").read_text(encoding="utf-8")
        assert re.findall(r"^(\w+)=", text, re.MULTILINE) == list(CONTRACT)

    def test_the_queue_must_hold_the_largest_write_with_the_default_sizes(self) -> None:
        smallest = 4096 + 2 * 1_572_864
        assert load(PENDING_BYTES_MAX=str(smallest)).pending_bytes_max == smallest
        with pytest.raises(ConfigurationError, match=f"the largest write, {smallest}"):
            load(PENDING_BYTES_MAX=str(smallest - 1))

    def test_eight_variables_suffice(self) -> None:
        settings = load()
        assert settings.data_dir == Path("data/Node-1")
        assert settings.listen_address == "localhost:8001"
        assert settings.key_bytes_max == 4096
        assert settings.value_bytes_max == 1_572_864
        assert settings.pending_bytes_max == 64 << 20
        assert (settings.snapshot_entries, settings.snapshot_bytes) == (100_000, 64 << 20)
        assert (settings.snapshot_keep_entries, settings.state_check_interval_s) == (10_000, 10)
        assert (settings.log_level, settings.log_format) == ("info", "auto")

    def test_environment_wins_over_the_file(self, write_env: WriteEnv) -> None:
        path = write_env("SELF_ID=from-file\nLOG_LEVEL=debug\n")
        settings = load_settings(path, CONTRACT | {"SELF_ID": "from-environment"})
        assert (settings.self_id, settings.log_level) == ("from-environment", "debug")

    def test_an_environment_override_causes_a_warning(self, write_env: WriteEnv) -> None:
        path = write_env("DATA_DIR=/data\nREST_ADDRESS=localhost:8081\nLOG_FORMAT=json\n")
        environ = CONTRACT | {"DATA_DIR": "/var/lib/kvorum", "LOG_FORMAT": "human"}
        message = f"DATA_DIR in {path} is overridden by the environment: DATA_DIR=/var/lib/kvorum"
        assert load_settings(path, environ).warnings == (message,)
        assert load_settings(None, environ).warnings == ()

    def test_foreign_variables_of_the_environment_are_ignored(self) -> None:
        assert load(HOME="/root", SELF_IDENTITY="x").self_id == "Node-1"

    def test_process_environment_is_not_read_behind_the_callers_back(
        self, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setenv("LOG_LEVEL", "debug")
        assert load().log_level == "info"

    def test_comments_quotes_export_and_byte_order_mark(self, write_env: WriteEnv) -> None:
        path = write_env(
            "\ufeff# a node\n\nexport SELF_ID='Node-9'  # its name\nDATA_DIR=\"/var/my data\"\n"
        )
        others = {name: value for name, value in CONTRACT.items() if name != "SELF_ID"}
        settings = load_settings(path, others)
        assert (settings.self_id, settings.data_dir) == ("Node-9", Path("/var/my data"))

    def test_settings_are_frozen(self) -> None:
        with pytest.raises(ValidationError, match="frozen"):
            load().self_id = "other"

    def test_own_address_among_the_others_is_left_out(self) -> None:
        """One list serves every pod of a StatefulSet."""
        settings = load(OTHER_NODES="localhost:8002, LOCALHOST:8001 ,localhost:8003")
        assert settings.other_nodes == ("localhost:8002", "localhost:8003")

    def test_members_are_the_same_on_every_node(self) -> None:
        one = load(SELF_ADDRESS="b:1", OTHER_NODES="c:1,a:1")
        other = load(SELF_ADDRESS="c:1", OTHER_NODES="a:1,b:1")
        assert one.members == other.members == ("a:1", "b:1", "c:1")

    @pytest.mark.parametrize(("others", "warned"), [("a:1,b:1", 0), ("a:1,b:1,c:1", 1)])
    def test_even_cluster_is_a_warning_only(self, others: str, warned: int) -> None:
        assert len(load(OTHER_NODES=others).warnings) == warned


class TestForeignVariables:
    """Variables that may be set for every program on a host or in a namespace."""

    @pytest.mark.parametrize(
        "name",
        [
            *("OTEL_SERVICE_NAME", "OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG"),
            *("OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_RESOURCE_ATTRIBUTES"),
            *("QUOTA_BYTES", "LOG_LEVEL", "BROADCAST_TIME_MS"),
        ],
    )
    def test_empty_is_not_set(self, name: str) -> None:
        for empty in ("", " "):
            settings = load(**{name: empty})
            assert settings == load()
            assert settings.warnings == ()

    @pytest.mark.parametrize(
        ("name", "value", "warning"),
        [
            ("OTEL_TRACES_SAMPLER", "jaeger_remote", "OTEL_TRACES_SAMPLER 'jaeger_remote' is not"),
            ("OTEL_TRACES_SAMPLER_ARG", "endpoint=http://a", "it is ignored"),
            ("OTEL_RESOURCE_ATTRIBUTES", "nonsense", "'nonsense' is not name=value"),
            (
                "OTEL_TRACES_EXPORTER",
                "otlp,console",
                "only otlp and none are supported; others are ignored",
            ),
        ],
    )
    def test_an_invalid_value_causes_a_warning(self, name: str, value: str, warning: str) -> None:
        settings = load(OTEL_EXPORTER_OTLP_ENDPOINT="http://c:4317", **{name: value})
        assert settings.otel_exporter_otlp_endpoint == "http://c:4317"
        [reported] = settings.warnings
        assert warning in reported

    @pytest.mark.parametrize(
        ("changes", "warnings"),
        [
            ({"OTEL_EXPORTER_OTLP_ENDPOINT": "http://c:4318/otlp"}, 1),
            ({"OTEL_EXPORTER_OTLP_PROTOCOL": "http/json"}, 1),
            ({"OTEL_SDK_DISABLED": "true"}, 0),
            ({"OTEL_TRACES_EXPORTER": "none"}, 0),
            ({"OTEL_TRACES_EXPORTER": "zipkin"}, 1),
            ({"OTEL_TRACES_EXPORTER": "console"}, 1),
        ],
    )
    def test_no_traces(self, changes: dict[str, str], warnings: int) -> None:
        settings = load(**{"OTEL_EXPORTER_OTLP_ENDPOINT": "http://c:4317", **changes})
        assert settings.otel_exporter_otlp_endpoint == ""
        assert len(settings.warnings) == warnings

    def test_the_traces_endpoint_takes_precedence(self) -> None:
        settings = load(
            OTEL_EXPORTER_OTLP_ENDPOINT="http://all:4317",
            OTEL_EXPORTER_OTLP_TRACES_ENDPOINT="https://otel.example",
        )
        assert settings.collector_url == "https://otel.example:443"
        [warning] = load(OTEL_EXPORTER_OTLP_TRACES_ENDPOINT="http://c:4318/v1/traces").warnings
        assert warning.startswith("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT 'http://c:4318/v1/traces' ")


class TestSingleNode:
    """The defaults of a node with missing or partial configuration."""

    def test_no_settings_give_a_single_node_with_default_timing(self) -> None:
        settings = load_settings(None, {}, name_in=lambda directory: f"in-{directory}")
        assert settings == load(SELF_ID="in-kvorum-data", OTHER_NODES="", DATA_DIR="kvorum-data")

    def test_its_data_is_beside_the_file(self, write_env: WriteEnv) -> None:
        path = write_env("LOG_LEVEL=debug\n")
        asked: list[Path] = []

        def name_in(directory: Path) -> str:
            asked.append(directory)
            return "here"

        settings = load_settings(path, {}, name_in=name_in)
        assert settings.data_dir == path.parent / "kvorum-data"
        assert asked == [settings.data_dir]
        settings = load_settings(path, {"DATA_DIR": "/var/lib/kvorum"}, name_in=name_in)
        assert asked[1:] == [settings.data_dir] == [Path("/var/lib/kvorum")]

    @pytest.mark.parametrize(
        ("written", "found"),
        [("audit.jsonl", "{}/audit.jsonl"), ("/var/a", "/var/a"), ("-", "-"), ("", "")],
    )
    def test_the_audit_log_is_relative_to_the_env_file(
        self, write_env: WriteEnv, written: str, found: str
    ) -> None:
        path = write_env(f"AUDIT_LOG={written}\n")
        assert load_settings(path, CONTRACT).audit_log == found.format(path.parent)

    def test_an_explicit_name_is_not_looked_up(self) -> None:
        def name_in(directory: Path) -> str:
            raise AssertionError(f"asked for {directory}")

        assert load_settings(None, CONTRACT, name_in=name_in) == load()

    @pytest.mark.parametrize(
        ("given", "missing"),
        [
            ("OTHER_NODES", ("SELF_ADDRESS", "SELF_ID")),
            ("OTHER_NODES SELF_ID", ("SELF_ADDRESS",)),
            ("OTHER_NODES SELF_ADDRESS", ("SELF_ID",)),
            ("SELF_ADDRESS", ("OTHER_NODES",)),
            ("SELF_ID REST_ADDRESS", ("OTHER_NODES",)),
            ("SELF_ID SELF_ADDRESS BROADCAST_TIME_MS", ("OTHER_NODES",)),
        ],
    )
    def test_partial_cluster_settings_are_rejected(
        self, given: str, missing: tuple[str, ...]
    ) -> None:
        environ = {name: CONTRACT[name] for name in given.split()}
        with pytest.raises(ConfigurationError) as caught:
            load_settings(None, environ, name_in=lambda _: "host")
        assert [name for name in CONTRACT if f"  {name} is missing, but" in str(caught.value)] == [
            name for name in CONTRACT if name in missing
        ]
        assert f"{len(missing)} problem" in str(caught.value)

    def test_a_listen_address_requires_cluster_settings(self) -> None:
        with pytest.raises(ConfigurationError, match="OTHER_NODES is missing, but LIST"):
            load_settings(None, {"LISTEN_ADDRESS": "0.0.0.0:8001"}, name_in=lambda _: "host")

    @pytest.mark.parametrize("others", ["", " "])
    def test_other_nodes_may_be_explicitly_empty(self, others: str) -> None:
        environ = {"SELF_ADDRESS": "localhost:9001", "OTHER_NODES": others}
        settings = load_settings(None, environ, name_in=lambda _: "host")
        assert (settings.members, settings.warnings) == (("localhost:9001",), ())


class TestProblems:
    @pytest.mark.parametrize(
        ("name", "value", "what"),
        [
            ("BROADCAST_TIME_MS", "soon", "'soon' is not a whole number"),
            ("BROADCAST_TIME_MS", "0", "0 is less than 1"),
            ("KEY_BYTES_MAX", "65536", "65536 is greater than 65535"),
            ("LOG_LEVEL", "loud", "'loud' is not one of 'debug', 'info', 'warning' or 'error'"),
            ("SELF_ID", "a b", "'a b' is not 1 to 64 letters"),
            ("SELF_ID", "..", "'..' is not 1 to 64 letters"),
            ("SELF_ID", "x" * 65, "is not 1 to 64 letters"),
            ("SELF_ID", "", "'' is not 1 to 64 letters"),
            ("EXECUTED_COMMANDS_KEY", "", "is empty"),
            ("EXECUTED_COMMANDS_KEY", "я" * 2049, "has 4098 bytes, more than KEY_BYTES_MAX, 4096"),
            ("DATA_DIR", "", "is empty"),
            ("SELF_ADDRESS", "localhost", "must end in a port"),
            ("SELF_ADDRESS", "0.0.0.0:8001", "cannot be reached from another node"),
            ("SELF_ADDRESS", "[::]:8001", "wildcard in LISTEN_ADDRESS"),
            ("PEER_ALIAS", "peer.example", "must be a host name that contains {}"),
            ("PEER_ALIAS", "{}.example:8001", "must be a host name that contains {}"),
            ("OTHER_NODES", "a:1,,b:1", "an address is empty"),
            ("OTHER_NODES", "a:1,b:1,A:1", "a:1 is listed more than once"),
            ("REST_ADDRESS", "localhost:8001", "is taken by SELF_ADDRESS"),
            ("REST_ADDRESS", "0.0.0.0:8001", "is taken by SELF_ADDRESS"),
            ("REST_ADDRESS", "localhost:70000", "1 to 65535"),
            ("ETCD_ADDRESS", "0.0.0.0:8001", "is taken by SELF_ADDRESS"),
            ("ETCD_ADDRESS", "localhost:8081", "is taken by REST_ADDRESS"),
            ("ETCD_ADDRESS", "localhost", "must end in a port"),
            ("REST_URL", "node1.kv.example", "is not a base URL"),
            ("REST_URL", "ftp://node1.kv.example", "is not a base URL"),
            ("PENDING_BYTES_MAX", "1000", "is less than the largest write"),
            ("LISTEN_ADDRESS", "0.0.0.0:8081", "localhost:8081 is taken by LISTEN_ADDRESS"),
            ("MIN_ELECTION_TIMEOUT_MS", "800", "800 is not less than MAX_ELECTION_TIMEOUT_MS, 700"),
            ("MAX_ELECTION_TIMEOUT_MS", "x", "'x' is not a whole number"),
            ("SNAPSHOT_ENTRIES", "0", "0 is less than 1"),
            ("SNAPSHOT_BYTES", "64X", "'64X' is not a whole number"),
            ("SNAPSHOT_KEEP_ENTRIES", "-1", "-1 is less than 0"),
            ("STATE_CHECK_INTERVAL_S", "-1", "-1 is less than 0"),
        ],
    )
    def test_wrong_value_is_explained(self, name: str, value: str, what: str) -> None:
        text = complaint(**{name: value})
        assert "1 problem in" in text
        assert name in text
        assert what in text

    @pytest.mark.parametrize("url", ["https://kv.example/one", "https://kv.example/one/"])
    def test_a_url_is_that_of_a_folder(self, url: str) -> None:
        assert load(REST_URL=url).rest_url == "https://kv.example/one/"

    def test_election_timeout_too_near_to_the_broadcast_time(self) -> None:
        text = complaint(BROADCAST_TIME_MS="251")
        assert "500 is less than twice BROADCAST_TIME_MS, 251" in text
        assert "1255 to 2510" in text

    def test_a_read_replica_requires_other_nodes(self) -> None:
        assert load(READ_REPLICA="true").read_replica
        assert "READ_REPLICA" in complaint(READ_REPLICA="true", OTHER_NODES="")

    def test_comparisons_survive_an_unrelated_problem(self) -> None:
        text = complaint(SELF_ID="", LOG_LEVEL="loud", MIN_ELECTION_TIMEOUT_MS="800")
        assert "3 problems" in text


class TestFile:
    def test_missing_file(self, tmp_path: Path) -> None:
        text = file_complaint(tmp_path / "6.env")
        assert "6.env" in text
        assert "does not exist" in text

    def test_directory_instead_of_a_file(self, tmp_path: Path) -> None:
        assert "cannot be read" in file_complaint(tmp_path)

    def test_other_encoding(self, tmp_path: Path) -> None:
        path = tmp_path / "1.env"
        path.write_bytes("SELF_ID=узел".encode("cp1251"))
        assert "byte 8 is not UTF-8" in file_complaint(path)

    def test_as_windows_saves_it(self, write_env: WriteEnv) -> None:
        path = write_env("")
        path.write_bytes("SELF_ID=Node-9\r\n# узел\r\n".encode("utf-16"))
        others = {name: value for name, value in CONTRACT.items() if name != "SELF_ID"}
        assert load_settings(path, others).self_id == "Node-9"

    @pytest.mark.parametrize(
        ("text", "words"),
        [
            ("\n\nOTHER_NODE=a:1\n", "OTHER_NODE in line 3 is unknown"),
            ("OTHER_NODE=a:1\n", "Did you mean OTHER_NODES?"),
            ("self_id=a\n", "Did you mean SELF_ID?"),
            ("XYZZY=1\n", "`kvorum variables`"),
            ("SELF_ID=a\n\n# again\nSELF_ID=b\n", "SELF_ID is set a second time in line 4"),
            ("OTEL_TRACES_SAMPLER=xray\n", "'xray' is not one of"),
            ('DATA_DIR="/a\nAUDIT_LOG=/b"\n', "DATA_DIR in line 1 includes AUDIT_LOG in its value"),
        ],
    )
    def test_a_wrong_line_is_explained(self, write_env: WriteEnv, text: str, words: str) -> None:
        assert words in file_complaint(write_env(text))

    @pytest.mark.parametrize("line", ["SELF_ID", "what is this", "=5", "SELF_ID='open"])
    def test_syntax_error_has_its_line(self, write_env: WriteEnv, line: str) -> None:
        text = file_complaint(write_env(f"# first\nLOG_LEVEL=info\n{line}\n"))
        assert "line 3 cannot be read: expected NAME=value" in text
        assert line not in text


class TestAddresses:
    @pytest.mark.parametrize(
        ("address", "parts"),
        [
            ("localhost:8001", ("localhost", 8001)),
            ("Node_1.Example.COM:1", ("node_1.example.com", 1)),
            ("kvorum-0.kvorum.default.svc:65535", ("kvorum-0.kvorum.default.svc", 65535)),
            ("127.0.0.1:80", ("127.0.0.1", 80)),
            ("[::1]:8001", ("::1", 8001)),
            ("[0:0::1]:8001", ("::1", 8001)),
        ],
    )
    def test_valid(self, address: str, parts: tuple[str, int]) -> None:
        assert split_address(address) == parts

    @pytest.mark.parametrize(
        "address",
        ["", "a", ":1", "a:", "a:0", "a:01", "a:65536", "a:x", "::1:80", "[a]:1", "[127.0.0.1]:1",
         "a b:1", "-a:1", "a..b:1", "http://a:1", "[::1:1", "a:1:2", f"{'a' * 64}:1", "a:١"],
    )  # fmt: skip
    def test_invalid(self, address: str) -> None:
        with pytest.raises(ValueError, match=r"port|brackets|host|empty"):
            split_address(address)

    @given(st.ip_addresses(), st.integers(1, 65535))
    def test_every_ip_address_round_trips(self, ip: object, port: int) -> None:
        host = f"[{ip}]" if ":" in str(ip) else str(ip)
        assert split_address(f"{host}:{port}") == (str(ip), port)


def test_every_variable_is_described_in_an_env_file(tmp_path: Path) -> None:
    text = describe_variables()
    for name in Settings.model_fields:
        assert f"{name.upper()}=" in text
    file = tmp_path / "1.env"
    file.write_text(text)
    settings = load_settings(file, {})
    assert settings.self_id == "Node-1"
    assert not settings.etcd_address
    with_all = re.sub(r"(?m)^# (?=[A-Z_]+=)", "", text)
    (tmp_path / "all.env").write_text(with_all)
    changed = load_settings(tmp_path / "all.env", {})
    assert changed.token_ttl_s == settings.token_ttl_s
    assert changed.etcd_address == "localhost:2379"


class TestTls:
    def test_a_certificate_makes_tls_required_by_default(self) -> None:
        assert load().tls_mode == "off"
        assert load().peer_tls_mode == "off"
        with_files = load(TLS_CERT_FILE="a", TLS_KEY_FILE="b")
        assert with_files.tls_mode == "required"
        assert with_files.peer_tls_mode == "off"
        assert load(TLS_CERT_FILE="a", TLS_KEY_FILE="b", TLS_MODE="optional").tls_mode == "optional"

    @pytest.mark.parametrize(
        ("changes", "words"),
        [
            ({"TLS_MODE": "required"}, "TLS_CERT_FILE is missing, but TLS_MODE=required"),
            ({"TLS_CERT_FILE": "a"}, "TLS_KEY_FILE is missing, but TLS_MODE=required"),
            ({"TLS_CLIENT_CA_FILE": "a"}, "TLS_CERT_FILE is missing, but TLS_CLIENT_CA"),
            (
                {"PEER_TLS_CERT_FILE": "a", "PEER_TLS_KEY_FILE": "b"},
                "PEER_TLS_CA_FILE is missing, but PEER_TLS_MODE=required",
            ),
            ({"TLS_CLIENT_CERT_REQUIRED": "true"}, "TLS_CLIENT_CA_FILE is missing, but TLS_CLIENT"),
            (
                {
                    "TLS_CLIENT_CERT_REQUIRED": "true",
                    "TLS_CLIENT_CA_FILE": "a",
                    "TLS_MODE": "optional",
                },
                "TLS_CLIENT_CERT_REQUIRED is true, but TLS_MODE is optional",
            ),
            ({"TLS_MODE": "on"}, "TLS_MODE 'on' is not one of"),
        ],
    )
    def test_dependent_settings_are_required_together(
        self, changes: dict[str, str], words: str
    ) -> None:
        assert words in complaint(**changes)

    def test_files_are_looked_for_beside_the_env_file(self, write_env: WriteEnv) -> None:
        files = "TLS_CERT_FILE=tls.crt\nTLS_KEY_FILE=/etc/tls.key\n"
        path = write_env(f"SELF_ID=a\nOTHER_NODES=\n{files}")
        settings = load_settings(path, {})
        assert settings.tls_cert_file == path.parent / "tls.crt"
        assert settings.tls_key_file == Path("/etc/tls.key")


ETCD_TABLE = "docs/reference/etcd.md#server-settings"


def etcd_equivalents() -> dict[str, str]:
    """Return what the manual says to use instead of each of etcd's variables."""
    page = (Path(__file__).parents[3] / ETCD_TABLE.partition("#")[0]).read_text()
    section = page.partition("## Server settings\n")[2].partition("\n## ")[0]
    rows = re.findall(r"^\| (`.+?) \| (.+) \|$", section, re.MULTILINE)
    return {f"ETCD_{name}": ours for names, ours in rows for name in re.findall(r"\w+", names)}


class TestVariablesOfEtcd:
    def test_each_one_in_the_environment_causes_a_warning(self) -> None:
        settings = load(
            ETCD_INITIAL_CLUSTER="a=https://a:2380",
            ETCD_CLIENT_CERT_AUTH="false",
            ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL="5s",
            ETCD_DISCOVERY_PASSWORD="hunter2",
        )
        assert [text.split()[0] for text in settings.warnings] == [
            "ETCD_DISCOVERY_PASSWORD",
            "ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL",
            "ETCD_INITIAL_CLUSTER",
        ]
        assert all(ETCD_TABLE in text and "hunter2" not in text for text in settings.warnings)

    @pytest.mark.parametrize(
        ("name", "ours"),
        [
            ("ETCD_CLIENT_CERT_AUTH", "TLS_CLIENT_CERT_REQUIRED"),
            ("ETCD_CERT_FILE", "TLS_CERT_FILE"),
            ("ETCD_AUTO_TLS", "TLS_CERT_FILE"),
            ("ETCD_TRUSTED_CA_FILE", "TLS_CLIENT_CA_FILE"),
            ("ETCD_CLIENT_CRL_FILE", "TLS_CLIENT_CA_FILE"),
            ("ETCD_PEER_KEY_FILE", "PEER_TLS_KEY_FILE"),
            ("ETCD_PEER_CLIENT_CERT_AUTH", "PEER_TLS_CA_FILE"),
            ("ETCD_PEER_CERT_ALLOWED_CN", "PEER_TLS_CA_FILE"),
            ("ETCD_HOST_WHITELIST", "ALLOWED_HOSTS"),
            ("ETCD_ROOT_PASSWORD", "AUTH_SETUP_DIR"),
        ],
    )
    def test_one_for_security_stops_the_start(self, name: str, ours: str) -> None:
        with pytest.raises(ConfigurationError, match=f"{name} is a security") as error:
            load(**{name: "hunter2"})
        assert "hunter2" not in str(error.value)
        assert ETCD_TABLE in str(error.value)
        assert ours in etcd_equivalents()[name]

    @pytest.mark.parametrize(
        ("name", "ours"),
        [
            ("ETCD_LISTEN_CLIENT_URLS", "TLS_CERT_FILE"),
            ("ETCD_LISTEN_CLIENT_HTTP_URLS", "TLS_CERT_FILE"),
            ("ETCD_LISTEN_METRICS_URLS", "TLS_CERT_FILE"),
            ("ETCD_LISTEN_PEER_URLS", "PEER_TLS_CERT_FILE"),
        ],
    )
    def test_a_listener_with_tls_stops_the_start(self, name: str, ours: str) -> None:
        with pytest.raises(ConfigurationError, match=f"(?s){name} is a security.*set {ours}"):
            load(**{name: "http://localhost:2379,HTTPS://a:2379"})
        assert len(load(**{name: "http://localhost:2379"}).warnings) == 1

    def test_one_in_the_env_file_is_a_warning_but_a_typo_is_an_error(
        self, write_env: WriteEnv
    ) -> None:
        [warning] = load_settings(write_env("ETCD_NAME=infra1\n"), CONTRACT).warnings
        assert warning.startswith("ETCD_NAME is a setting of etcd and has no effect")
        assert "Did you mean ETCD_ADDRESS?" in file_complaint(write_env("ETCD_ADRESS=a:1\n"))

    def test_variables_of_kvorum_kubernetes_and_clients_cause_no_warning(self) -> None:
        settings = load(
            ETCD_ADDRESS="localhost:2379",
            ETCD_PROGRESS_INTERVAL_S="5",
            ETCD_PORT="tcp://10.0.0.1:2379",
            ETCD_PORT_2379_TCP_ADDR="10.0.0.1",
            ETCD_SERVICE_HOST="10.0.0.1",
            ETCD_METRICS_SERVICE_PORT="2381",
            ETCD_ENDPOINTS="localhost:2379",
            ETCD_INITIAL_CLUSTER="",
        )
        assert settings.warnings == ()

    def test_the_table_names_only_variables_that_exist(self) -> None:
        table = etcd_equivalents()
        assert table["ETCD_NAME"] == "`SELF_ID`"
        assert table.keys() <= ETCD_VARIABLES
        assert set(re.findall(r"[A-Z]+_[A-Z_]+", " ".join(table.values()))) <= set(FIELDS)


class TestUnits:
    @pytest.mark.parametrize(
        ("name", "text", "expected"),
        [
            ("QUOTA_BYTES", "2GiB", 2 << 30),
            ("QUOTA_BYTES", "1.5 gb", 1_500_000_000),
            ("HISTORY_BYTES_MAX", "512Mi", 512 << 20),
            ("KEY_BYTES_MAX", "200B", 200),
            ("TOKEN_TTL_S", "1h30m", 5400),
            ("HISTORY_AGE_S_MAX", "7d", 604_800),
            ("REQUEST_TIMEOUT_MS", "1.1s", 1100),
        ],
    )
    def test_are_converted(self, name: str, text: str, expected: int) -> None:
        assert getattr(load(**{name: text}), name.lower()) == expected

    def test_every_size_and_duration_takes_one(self) -> None:
        for name, field in FIELDS.items():
            units = {"BYTES": "B", "MS": "ms", "S": "s"}
            for word in units.keys() & set(name.replace("PER_S", "").split("_")):
                settings = load(**{name: f"{field.default}{units[word]}"})
                assert getattr(settings, name.lower()) == field.default

    @pytest.mark.parametrize(
        ("name", "text", "words"),
        [
            ("QUOTA_BYTES", "1h", "a size such as 64MiB"),
            ("TOKEN_TTL_S", "2GiB", "a duration such as 30s"),
            ("TOKEN_TTL_S", "1h30", "a duration such as 30s"),
            ("TOKEN_TTL_S", "-1h", "a duration such as 30s"),
            ("HISTORY_AGE_S_MAX", "1500ms", "not a multiple of 1s"),
            ("VALUE_BYTES_MAX", "1GiB", "is greater than 4194304"),
            ("USER_REQUESTS_PER_S_MAX", "1m", "is not a whole number"),
        ],
    )
    def test_invalid_ones_are_rejected(self, name: str, text: str, words: str) -> None:
        assert words in complaint(**{name: text})


class TestPathExpansion:
    @pytest.mark.parametrize("start", ["~", "$HOME", "${HOME}"])
    def test_applies_to_every_path(self, write_env: WriteEnv, start: str) -> None:
        names = [name for name in FIELDS if name.endswith(("_FILE", "_DIR", "AUDIT_LOG"))]
        path = write_env("".join(f"{name}={start}/x\n" for name in names))
        oidc = {"OIDC_ISSUER": "https://issuer.invalid", "OIDC_AUDIENCE": "kvorum"}
        settings = load_settings(path, CONTRACT | oidc | {"HOME": "/home/ann"})
        assert {str(getattr(settings, name.lower())) for name in names} == {"/home/ann/x"}

    @pytest.mark.parametrize("start", ["$UNSET", "${UNSET}", "${A:-b}", "~no-such-user"])
    def test_an_undefined_name_is_rejected(self, start: str) -> None:
        assert f"DATA_DIR contains {start}, which is not" in complaint(DATA_DIR=f"{start}/kv")

    def test_existing_data_is_not_abandoned(self, write_env: WriteEnv, tmp_path: Path) -> None:
        (tmp_path / "~/kv").mkdir(parents=True)
        settings = load_settings(write_env("DATA_DIR=~/kv"), CONTRACT | {"HOME": "/home/ann"})
        assert settings.data_dir == tmp_path / "~/kv"
        assert "DATA_DIR is not expanded" in settings.warnings[0]


@pytest.mark.parametrize("name", ["DATA_DIR", "AUTH_SETUP_DIR", "AUDIT_LOG"])
@pytest.mark.parametrize("text", ['"a"', "'$HOME/a'", "“a”", "a # the data", "# none", "a ", "a\r"])
def test_a_path_with_env_file_syntax_is_used_only_if_it_exists(
    name: str, text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert f"{name} {text!r} includes quotes" in complaint(**{name: text})
    Path(text).mkdir(parents=True)
    settings = load(**{name: text})
    assert str(getattr(settings, name.lower())) == text
    assert [warning.split()[0] for warning in settings.warnings] == [name]


def test_a_path_may_contain_spaces_and_punctuation() -> None:
    assert load(DATA_DIR="/ann's data/node#1").data_dir == Path("/ann's data/node#1")


@pytest.mark.parametrize(
    "origin", ["https://*.app.test", "http://*:8080", "https://.app.test", "https://bücher.test"]
)
def test_an_origin_that_never_matches_is_warned_of(origin: str) -> None:
    valid = "https://App.test:8443,http://[::1],http://10.0.0.1,https://xn--bcher-kva.test"
    (warning,) = load(ALLOWED_ORIGINS=f"{valid},{origin}").warnings
    assert warning.startswith(f"ALLOWED_ORIGINS has {origin}, which never matches")
