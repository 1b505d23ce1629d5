"""What ``KvorumSettingsSource`` supplies, during a validation and outside one."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import timedelta
from decimal import Decimal
from pathlib import Path
from traceback import format_exception
from typing import Annotated, Any, Literal, NamedTuple, Self

import pytest
from pydantic import (
    AfterValidator,
    AliasChoices,
    AliasPath,
    BaseModel,
    BeforeValidator,
    Field,
    PlainValidator,
    SecretStr,
    ValidationError,
    ValidationInfo,
    WrapValidator,
    field_validator,
    model_validator,
)
from pydantic_core import PydanticUseDefault, core_schema
from pydantic_settings import BaseSettings

from kvorum.client.model import KeyValue
from kvorum.client.settings import KvorumSettingsSource
from kvorum.util.reporting import ToolError
from tests.support.client.settings_types import (
    check,
    from_source,
    import_warnings,
    imported,
    read_field,
    stored,
    value_of,
)


class Cluster:
    """Stands in for a client, and records what it is asked for."""

    def __init__(self, **texts: str) -> None:
        self.reads: list[str] = []
        self._items = stored(**texts)

    def range(self, prefix: str) -> list[KeyValue]:
        self.reads.append(prefix)
        return [item for item in self._items if item.key.startswith(prefix)]


def with_sources(cluster: Cluster, *order: str) -> Any:
    """Return a base class with these sources: "init", "env", "dotenv" or a prefix."""

    class Base(BaseSettings):
        @classmethod
        def settings_customise_sources(cls, settings_cls: Any, **defaults: Any) -> Any:
            return tuple(
                defaults.get(f"{name}_settings")
                or KvorumSettingsSource(settings_cls, name, cluster)
                for name in order
            )

    return Base


# --- During a validation ---------------------------------------------------------------------


@pytest.mark.parametrize("order", [("init", "env", "app/"), ("env", "app"), ("app/", "init")])
def test_a_validation_sees_only_its_own_keys(order: tuple[str, ...]) -> None:
    cluster = Cluster(version='"live"', rate="9")

    class Settings(with_sources(cluster, *order)):
        version: str
        rate: int = 1

    checked = check(Settings, stored(version="1.10"))
    assert checked.value.model_dump() == {"version": "1.10", "rate": 1}
    assert not checked.warnings
    assert check(Settings, []).error.key == "app/version"
    assert not cluster.reads
    assert Settings().version == "live"


def test_a_nested_class_gets_the_keys_below_its_own_prefix() -> None:
    cluster = Cluster(**{"db/host": '"live"'})

    class Database(with_sources(cluster, "app/db/")):
        host: str = "localhost"

    class Settings(BaseModel):
        db: Database = Field(default_factory=Database)

    assert value_of(stored(**{"db/host": "10"}), Settings).db.host == "10"
    assert value_of([], Settings).db.host == "localhost"
    assert not cluster.reads


def test_a_source_for_another_prefix_is_not_read() -> None:
    cluster = Cluster()

    class Settings(with_sources(cluster, "production/")):
        rate: int

    checked = check(Settings, stored(rate="2"))
    assert checked.value.rate == 2
    assert checked.warnings == [
        "the source for 'production/' is skipped, because it is not below 'app/'"
    ]
    assert not cluster.reads


def test_another_thread_reads_the_cluster_during_a_validation() -> None:
    class Other(with_sources(Cluster(rate="9"), "app/")):
        rate: int

    @dataclass
    class Settings:
        rate: int

        def __post_init__(self) -> None:
            with ThreadPoolExecutor() as pool:
                self.rate = pool.submit(Other).result().rate

    assert value_of(stored(rate="2"), Settings).rate == 9


def test_a_mirror_runs_an_after_validator_as_often_as_the_constructor() -> None:
    class Settings(BaseSettings):
        url: str

        @model_validator(mode="after")
        def add_path(self) -> Self:
            self.url += "/api"
            return self

    assert value_of(imported("url=a"), Settings).url == Settings(url="a").url == "a/api"


# --- import --type ---------------------------------------------------------------------------


class Database(BaseModel):
    host: str
    password: str


class Mail(BaseSettings, env_prefix="TEST_MAIL_"):
    sender: str = ""


@pytest.mark.parametrize(
    ("order", "names"),
    [
        (("init", "env", "app/"), "db.password, quotas, mail.sender"),
        (("env", "app/"), "rate, db.password, quotas, mail.sender"),
    ],
)
def test_an_import_names_the_fields_from_the_environment(
    order: tuple[str, ...], names: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    base = with_sources(Cluster(), *order)

    class Settings(base, env_prefix="TEST_", env_nested_delimiter="__"):
        rate: int
        db: Database
        quotas: dict[str, int]
        debug: bool = False
        mail: Mail = Field(default_factory=Mail)

    monkeypatch.setenv("TEST_RATE", "1")
    monkeypatch.setenv("TEST_DB__PASSWORD", "hunter2")
    monkeypatch.setenv("TEST_QUOTAS", '{"hunter2": 1}')
    monkeypatch.setenv("TEST_MAIL_SENDER", "a")
    assert import_warnings(Settings, imported("rate=2\ndb/host=a")) == [
        f"{names} came from the environment, not from the keys"
    ]


def test_a_rejected_import_names_the_fields_from_a_dotenv_file(tmp_path: Path) -> None:
    (tmp_path / ".env").write_text("test_rate=many")

    class Settings(BaseSettings, env_file=tmp_path / ".env"):
        test_rate: int

    assert import_warnings(Settings, imported("test_rate=1")) == []
    with pytest.raises(ToolError, match="integer; test_rate came from the environment"):
        import_warnings(Settings, imported(""))


def test_an_import_and_the_constructor_agree_on_a_number() -> None:
    class Settings(with_sources(Cluster(read="5"), "init", "app/"), Timeouts):
        pass

    assert import_warnings(Settings, stored(read="5")) == []
    assert Settings().read == 5
    with pytest.raises(ToolError, match="read is rejected"):
        import_warnings(Settings, stored(read="true"))


# --- Outside a validation --------------------------------------------------------------------


def test_the_code_of_a_class_runs_once_on_the_complete_settings() -> None:
    calls = []

    def note(name: str, value: Any = None) -> Any:
        calls.append(name)
        return value

    @dataclass
    class Plain:
        name: str

        def __post_init__(self) -> None:
            note("nested __post_init__")

    class Nested(BaseModel):
        plain: Plain

        @model_validator(mode="after")
        def after(self) -> Self:
            return note("nested after", self)

    class Settings(
        with_sources(Cluster(pin="1234", nested='{"plain": {"name": 1}}'), "init", "app/")
    ):
        pin: Annotated[str, AfterValidator(lambda pin: note("annotated", pin))]
        region: str
        nested: Nested
        token: str = Field(default_factory=lambda: note("factory", ""))

        @model_validator(mode="before")
        @classmethod
        def before(cls, values: Any) -> Any:
            return note(f"before {values['region']}", values)

        @field_validator("pin", mode="wrap")
        @classmethod
        def wrap(cls, pin: Any, handler: Any) -> Any:
            return note("wrap", handler(pin))

        def model_post_init(self, context: Any) -> None:
            note(f"post_init {self.region}")

    settings = Settings(region="eu")
    assert (settings.pin, settings.nested.plain.name) == ("1234", "1")
    assert calls == [
        *("before eu", "annotated", "wrap", "nested __post_init__", "nested after"),
        *("factory", "post_init eu"),
    ]


class Address(NamedTuple):
    host: str
    port: int


class ByNumber(BaseModel):
    type: Literal["number"]
    default: int


class ByName(BaseModel):
    type: Literal["name"]
    default: str


class Tree(BaseModel):
    address: Address
    children: list[Tree] = []

    @model_validator(mode="after")
    def after(self) -> Self:
        return self


LEAF = Tree(address=Address("10", 1))


@pytest.mark.parametrize(
    ("annotation", "text", "expected"),
    [
        (
            Tree,
            '{"address": [10, 1], "children": [{"address": [10, 1]}]}',
            Tree(address=LEAF.address, children=[LEAF]),
        ),
        (Address, "[10, 1]", Address("10", 1)),
        (Annotated[str, PlainValidator(str.strip)], "1.10", "1.10"),
        (
            Annotated[ByNumber | ByName, Field(discriminator="type")],
            '{"type": "name", "default": 1}',
            ByName(type="name", default="1"),
        ),
    ],
)
def test_text_reaches_any_field_that_needs_it(annotation: Any, text: str, expected: object) -> None:
    assert read_field("source", annotation, text) == expected


def test_text_reaches_a_field_through_an_alias_path() -> None:
    class Settings(BaseSettings):
        admin: str = Field(validation_alias=AliasPath("admins", 0))

    assert from_source(Settings, stored(admins="[7]")).admin == "7"


def test_a_validator_gets_the_stored_number_that_the_type_would_reject() -> None:
    class Settings(BaseSettings):
        timeout_ms: Annotated[int, Field(ge=1000)]

        @field_validator("timeout_ms", mode="before")
        @classmethod
        def from_seconds(cls, seconds: float) -> float:
            return seconds * 1000

    assert from_source(Settings, stored(timeout_ms="1.5")).timeout_ms == 1500


def seconds(text: str) -> int:
    return int(text.removesuffix("s"))


class Timeouts(BaseModel):
    read: Annotated[int, BeforeValidator(seconds)]


@pytest.mark.parametrize("form", ["source", "model"])
@pytest.mark.parametrize(
    ("annotation", "text", "expected"),
    [
        (dict[str, Timeouts], '{"a": {"read": 3}}', {"a": Timeouts(read="3")}),
        (Annotated[Any, BeforeValidator(seconds)], "3", 3),
        (Annotated[Decimal, BeforeValidator(str.strip)], "1.10", Decimal("1.10")),
        (Annotated[int, BeforeValidator(lambda number: number * 2)], "3", 6),
    ],
)
def test_a_validator_gets_text_only_if_it_raises_on_the_number(
    form: str, annotation: Any, text: str, expected: object
) -> None:
    assert repr(read_field(form, annotation, text)) == repr(expected)


@pytest.mark.parametrize("alias", ["wait", AliasChoices("delay", "wait"), AliasPath("waits", 0)])
def test_a_validator_gets_text_through_an_alias(alias: Any) -> None:
    class Settings(BaseSettings):
        timeout: Annotated[int, BeforeValidator(seconds)] = Field(validation_alias=alias)
        fallback: Settings | None = None  # It moves the class's schema into the definitions.

    assert from_source(Settings, stored(wait="3", waits="[3]")).timeout == 3


def test_a_subclass_gets_text_from_a_source_that_names_its_parent() -> None:
    class Settings(Timeouts, BaseSettings):
        @classmethod
        def settings_customise_sources(cls, _settings_cls: Any, **_others: Any) -> Any:
            return (KvorumSettingsSource(Settings, "app/", Cluster(read="3")),)

    class Production(Settings):
        pass

    assert Production().read == 3


def test_only_stored_numbers_become_text() -> None:
    class Both(Timeouts):
        write: Annotated[int, BeforeValidator(seconds)]

    class Settings(with_sources(Cluster(timeouts='{"read": 3, "write": 4}'), "init", "app/")):
        timeouts: Both

    assert Settings(timeouts={"write": "5s"}).model_dump() == {"timeouts": {"read": 3, "write": 5}}
    with pytest.raises(AttributeError):
        Settings(timeouts={"write": 5})


def test_a_class_that_needs_text_keeps_its_defaults_and_errors() -> None:
    def default_if_zero(value: Any) -> Any:
        if value == 0:
            raise PydanticUseDefault
        return value

    class Settings(BaseSettings):
        timeout: Annotated[int, BeforeValidator(seconds)] = "7s"
        workers: Annotated[int, BeforeValidator(default_if_zero)] = 4

    assert from_source(Settings, stored(workers="0")).model_dump() == {"timeout": 7, "workers": 4}
    with pytest.raises(ValidationError, match=r"1 validation error for .*\nworkers\n") as raised:
        from_source(Settings, stored(timeout="3", workers='"secret"'))
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize(
    ("annotation", "texts", "expected"),
    [
        (int, {}, "x\n  Field required"),
        (int, {"x": '"hunter2"'}, "x\n  Input should be a valid integer"),
        (list[int], {"x": '[1, "hunter2"]'}, "x.1\n  Input should be a valid integer"),
    ],
)
def test_the_traceback_of_a_class_shows_no_value(
    annotation: Any, texts: dict[str, str], expected: str
) -> None:
    class Settings(with_sources(Cluster(password='"hunter2"', **texts), "app/")):
        password: SecretStr
        x: annotation

    for _ in range(2):
        with pytest.raises(ValidationError, match=expected) as raised:
            Settings()
        assert "hunter2" not in "".join(format_exception(raised.value))
    assert "hide_input_in_errors" not in BaseSettings.model_config


def test_a_class_can_ask_for_the_input_in_its_errors() -> None:
    class Settings(with_sources(Cluster(rate='"many"'), "app/"), hide_input_in_errors=False):
        rate: int

    with pytest.raises(ValidationError, match="many"):
        Settings()


def test_a_class_can_replace_its_schema() -> None:
    class Settings(Timeouts, BaseSettings):
        @classmethod
        def __get_pydantic_core_schema__(cls, source: Any, handler: Any) -> Any:
            own = handler(source)
            return core_schema.json_or_python_schema(json_schema=own, python_schema=own)

    assert from_source(Settings, stored(read='"3s"')).read == 3


def test_model_validators_run_once_beside_a_validator_that_needs_text() -> None:
    calls = []

    class Settings(BaseSettings):
        timeout: Annotated[int, BeforeValidator(seconds)]

        @model_validator(mode="after")
        def after(self) -> Self:
            calls.append("after")
            return self

    assert from_source(Settings, stored(timeout="30")).timeout == 30
    assert calls == ["after"]


@pytest.mark.parametrize("form", ["source", "mirror"])
def test_a_model_validator_gets_the_number_that_it_rewrites_for_a_field(form: str) -> None:
    class Settings(BaseSettings):
        read: int

        @model_validator(mode="before")
        @classmethod
        def from_minutes(cls, values: dict[str, Any]) -> dict[str, Any]:
            return {"read": values["read"] * 60}

    items = stored(read="1.5")
    assert (
        from_source(Settings, items) if form == "source" else value_of(items, Settings)
    ).read == 90


@pytest.mark.parametrize("mode", ["before", "wrap"])
def test_a_model_validator_gets_a_number_although_the_field_needs_text(mode: Any) -> None:
    calls = []

    def from_minutes(values: dict[str, Any]) -> dict[str, Any]:
        calls.append(values["read"])
        return {"read": f"{values['read'] * 60}s"}

    def around(values: dict[str, Any], handler: Any) -> Any:
        return handler(from_minutes(values))

    class Old(Timeouts):
        rewrite = model_validator(mode=mode)(
            staticmethod(around if mode == "wrap" else from_minutes)
        )

    class Flat(Old, BaseSettings):
        pass

    class Nested(BaseSettings):
        first: Old
        second: Old
        timeout: Annotated[int, BeforeValidator(seconds)]

    assert from_source(Flat, stored(read="5")).read == 300
    nested = from_source(Nested, stored(first='{"read": 1}', second='{"read": 2}', timeout="3"))
    assert (nested.first.read, nested.second.read, nested.timeout) == (60, 120, 3)
    assert calls == [5, 1, 2]


def test_a_wrap_validator_that_needs_an_after_validator_gets_the_number() -> None:
    def total(value: Any, handler: Any) -> Any:
        return value if isinstance(value, str) else handler(value).total_seconds()

    annotation = Annotated[int, AfterValidator(lambda n: timedelta(days=n)), WrapValidator(total)]
    assert read_field("source", annotation, "1") == 86400


def test_a_validator_gets_the_number_that_it_rewrites_with_another_field() -> None:
    def with_unit(value: Any, info: ValidationInfo) -> Any:
        return f"{value * info.data['factor']}s" if isinstance(value, int) else value

    class Settings(BaseSettings):
        factor: int = 60
        read: Annotated[int, BeforeValidator(seconds), BeforeValidator(with_unit)]

    assert from_source(Settings, stored(read="5")).read == 300


def test_a_validator_that_lacks_another_field_is_not_taken_to_need_text() -> None:
    factors = {"minutes": 60}

    def scaled_number(value: Any, info: ValidationInfo) -> Any:
        return value * factors[info.data["unit"]] if isinstance(value, int) else value

    class Settings(BaseSettings):
        unit: str = "minutes"
        read: Annotated[int, BeforeValidator(scaled_number)]

    assert from_source(Settings, stored(read="2")).read == 120


@pytest.mark.parametrize("target", ["variable", "alias", "all"])
@pytest.mark.parametrize("step", [1, -1])
def test_env_prefix_target_selects_the_names(target: str, step: int, tmp_path: Path) -> None:
    class Settings(
        BaseSettings,
        env_prefix="APP_",
        env_prefix_target=target,
        env_nested_delimiter="__",
        extra="ignore",
    ):
        port: int = Field(alias="test_port")
        test_db: dict[str, str]

    lines = ["TEST_PORT=1", "TEST_DB__HOST=bare", "APP_TEST_DB__HOST=prefixed"]
    if target != "variable":
        lines.append("APP_TEST_PORT=2")
    text = "\n".join(lines[::step])
    (tmp_path / ".env").write_text(text)
    expected = Settings(_env_file=tmp_path / ".env").model_dump()
    assert value_of(imported(text), Settings).model_dump() == expected
    assert from_source(Settings, imported(text)).model_dump() == expected
