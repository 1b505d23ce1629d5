"""The tables of `kvorum top`."""

import pytest
from msgspec.structs import replace

from kvorum.cli.cluster.top import render
from kvorum.cli.output import width_of
from kvorum.schemas.load_report import ClusterLoad, LoadItem, LoadMemberItem


def load_of(prefix: str | None, rows: int = 1) -> ClusterLoad:
    item = LoadItem(
        user="ann\x1b[2J",
        address="10.0.0.7",
        prefix=prefix,
        key=prefix,
        requests_per_second=12,
        writes_per_second=0,
        received_bytes_per_second=0,
        sent_bytes_per_second=9e7,
        seconds_per_second=0.4,
        errors_per_second=0,
        watches=900,
        leases=0,
        share=0.93,
        share_of="watches",
        is_estimate=True,
    )
    members = [LoadMemberItem("Node-1", 7, True), LoadMemberItem("Node-2", 0, False)]
    return ClusterLoad(members, item, [item] * rows, [item] * rows, [item] * rows)


def test_estimates_hidden_keys_and_missing_members_are_marked() -> None:
    lines = render(load_of(None), "client")
    assert lines[3].split()[:4] == [r"ann\x1b[2J@10.0.0.7", "(hidden)", "~100%", "12"]
    assert lines[-1].startswith("not included: Node-2")


def test_a_client_that_holds_all_of_a_few_watches_has_the_whole_share() -> None:
    load = load_of("a/")
    only = replace(load.clients[0], watches=120, share=0.12, share_of="watches")
    assert render(replace(load, total=only, clients=[only]), "client")[3].split()[2] == "~100%"


@pytest.mark.parametrize("width", [80, 120])
def test_the_tables_fit_a_terminal_and_keep_the_columns_with_load(width: int) -> None:
    lines = render(load_of("長" * 100, rows=50), None, (width, 24))
    assert len(lines) < 24
    assert max(map(width_of, lines[1:])) <= width
    assert "WATCHES" in lines[2]
