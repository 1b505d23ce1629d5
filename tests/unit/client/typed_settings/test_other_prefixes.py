"""Sources that read beyond the keys under validation, and a mirror whose sources cannot."""

import json
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from pydantic_settings import BaseSettings

from kvorum.client import Unavailable
from kvorum.client.mirrors.mirror_cache import SourceCluster
from kvorum.client.mirrors.mirror_state import MirrorState, typed_state
from kvorum.client.model import KeyValue
from kvorum.client.settings import KvorumSettingsSource
from tests.support.client.settings_types import check, import_warnings, stored, value_of


class Cluster:
    """Stands in for a client."""

    is_for_tests = False

    def __init__(self) -> None:
        self.is_down = False
        self.reads: list[str] = []
        self.values = {"app/rate": 9, "shared/db_host": "db-prod", "db_host": "db-top"}

    def range(self, prefix: str) -> list[KeyValue]:
        self.reads.append(prefix)
        if self.is_down:
            raise Unavailable("no node responds")
        return [
            KeyValue(key, json.dumps(value).encode(), 1, 1, 1)
            for key, value in self.values.items()
            if key.startswith(prefix)
        ]

    def origin(self) -> SourceCluster:
        return SourceCluster(("http://node",), "uid")


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


def settings_class(cluster: Cluster, *prefixes: str) -> Any:
    class Settings(BaseSettings):
        rate: int = 1
        db_host: str = "localhost"
        app: dict[str, int] | None = None

        @classmethod
        def settings_customise_sources(cls, settings_cls: Any, **_usual: Any) -> Any:
            return tuple(KvorumSettingsSource(settings_cls, each, cluster) for each in prefixes)

    return Settings


def type_that_calls(get_settings: Any) -> Any:
    @dataclass
    class Live:
        rate: int = 1

        def __post_init__(self) -> None:
            self.static = get_settings()

    return Live


def started(cluster: Cluster, kind: Any, cache_file: Path | None = None) -> MirrorState[Any]:
    state = typed_state("app/", kind, 5, cache_file, cluster)
    state.fall_back()
    return state


def load(state: MirrorState[Any], rate: str) -> None:
    state.publish(state.load(stored(rate=rate), 2))


@pytest.mark.parametrize("prefixes", [("app/", "shared/"), ("shared", "app")])
def test_a_second_prefix_is_read_from_the_cluster(cluster: Cluster, prefixes: Any) -> None:
    kind = settings_class(cluster, *prefixes)
    checked = check(kind, stored(rate="2"))
    assert (checked.value.rate, checked.value.db_host, checked.warnings) == (2, "db-prod", [])
    assert check(kind, stored(rate='"many"')).error.key == "app/rate"
    assert cluster.reads == ["shared/"] * 2
    assert import_warnings(kind, stored(rate="2")) == []


def test_a_wider_prefix_has_the_keys_under_validation_instead_of_the_stored_ones(
    cluster: Cluster,
) -> None:
    settings = value_of(stored(new="2"), settings_class(cluster, "app/", ""))
    assert (settings.db_host, settings.app) == ("db-top", {"new": 2})


def test_a_failed_read_is_neither_a_default_nor_a_rejection(cluster: Cluster) -> None:
    cluster.is_down = True
    state = started(cluster, settings_class(cluster, "app/", "shared/"))
    assert not cluster.reads
    with pytest.raises(Unavailable, match="no node responds"):
        load(state, "2")
    assert cluster.reads == ["shared/"]
    with pytest.raises(Unavailable, match="have not been read yet"):
        state.current()
    assert state.error is None


@pytest.mark.parametrize("is_direct", [True, False])
def test_the_cache_file_has_the_second_prefix_in_an_outage(
    cluster: Cluster, tmp_path: Path, is_direct: bool
) -> None:
    def new_type() -> Any:
        if is_direct:
            return settings_class(cluster, "app/", "shared/")
        return type_that_calls(cache(settings_class(cluster, "shared/")))

    first = started(cluster, new_type(), tmp_path / "cache")
    load(first, "2")
    load(first, "3")
    cluster.is_down = True
    value = started(cluster, new_type(), tmp_path / "cache").current()
    assert (value.rate, (value if is_direct else value.static).db_host) == (3, "db-prod")


def test_a_cache_file_without_the_second_prefix_is_used_once_that_is_read(
    cluster: Cluster, tmp_path: Path
) -> None:
    load(started(cluster, settings_class(cluster, "app/"), tmp_path / "cache"), "2")
    state = started(cluster, settings_class(cluster, "app/", "shared/"), tmp_path / "cache")
    with pytest.raises(Unavailable):
        state.current()
    load(state, '"many"')
    assert (state.current().rate, state.current().db_host) == (2, "db-prod")


def test_a_cache_file_does_not_outlast_a_change_of_the_second_prefix(
    cluster: Cluster, tmp_path: Path
) -> None:
    kind = settings_class(cluster, "app/", "shared/")
    load(started(cluster, kind, tmp_path / "cache"), "2")
    cluster.values["shared/db_host"] = "db-new"
    state = started(cluster, kind, tmp_path / "cache")
    load(state, '"many"')
    assert (state.current().rate, state.current().db_host) == (2, "db-new")
    cluster.is_down = True
    assert started(cluster, kind, tmp_path / "cache").current().db_host == "db-new"


@pytest.mark.parametrize(("host", "rate", "valid"), [([], "3", 0), ("db", '"many"', 2)])
def test_no_write_is_blamed_for_an_invalid_second_prefix(
    cluster: Cluster, host: object, rate: str, valid: int
) -> None:
    kind = settings_class(cluster, "app/", "shared/")
    state = typed_state("app/", kind, 5, None, cluster, application=("shop", "v1"))
    load(state, "2")
    cluster.values["shared/db_host"] = host
    state.publish(state.load(stored(rate=rate), 3))
    verdict = state.report.verdict
    assert verdict.problems
    assert verdict.valid_revision == valid


@pytest.mark.parametrize("prefixes", [("app/", "shared/"), ("shared/", "app/")])
def test_a_class_can_catch_the_error_of_an_optional_source(cluster: Cluster, prefixes: Any) -> None:
    class Settings(settings_class(cluster)):
        @classmethod
        def settings_customise_sources(cls, settings_cls: Any, **_usual: Any) -> Any:
            sources = []
            for prefix in prefixes:
                with suppress(Unavailable):
                    sources.append(KvorumSettingsSource(settings_cls, prefix, cluster))
            return tuple(sources)

    cluster.is_down = True
    assert value_of(stored(rate="2"), Settings).rate == 2
    assert cluster.reads == ["shared/"]
    assert import_warnings(Settings, stored(rate="2")) == []
