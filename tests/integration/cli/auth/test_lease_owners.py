"""The owners of leases in the commands, the Python client and the load report of a real node."""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from kvorum.client import Client, PermissionDenied
from kvorum.client.txn import put
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess

PASSWORD = "correct horse battery"


class Teams:
    """A node with the users shop and billing. Both may write ``shared/``, and their own folder."""

    def __init__(self, node: NodeProcess, stack: ExitStack) -> None:
        self.node = node
        self.root = stack.enter_context(Client(node.url, user="root", password=PASSWORD))
        self.shop, self.billing = (stack.enter_context(self._add(n)) for n in ("shop", "billing"))
        self.admin = CommandLine(f"unix:{node.environ['DATA_DIR']}/kvorum.sock")

    def _add(self, name: str) -> Client:
        users = self.root.users
        users.roles.add(name)
        for prefix in (f"{name}/", "shared/"):
            users.roles.grant(name, "both", prefix=prefix)
        users.add(name, roles=[name])
        return Client(self.node.url, token=users.tokens.create("test", user=name).text)


@pytest.fixture
def teams(tmp_path: Path) -> Iterator[Teams]:
    (users := tmp_path / "users").mkdir()
    (users / "root").write_text(PASSWORD)
    with closing(NodeProcess(tmp_path)) as node, ExitStack() as stack:
        node.start(AUTH_SETUP_DIR=str(users))
        yield Teams(node, stack)


def test_owners_are_shown_after_a_restart_and_their_leases_revoked(teams: Teams) -> None:
    for name in "ab":
        teams.shop.leases.grant(600, lease_id=name)
    teams.billing.leases.grant(600, lease_id="c")
    teams.shop.put("shop/a", 1, lease="a")

    def counted() -> dict[tuple[str, str], int]:
        rows = teams.node.request("GET", "/cluster/load", auth=("root", PASSWORD)).json()["clients"]
        return {(row["user"], row["address"]): row["leases"] for row in rows if row["leases"]}

    assert counted() == {("shop", "127.0.0.1"): 2, ("billing", "127.0.0.1"): 1}
    teams.node.stop()
    teams.node.start()
    assert counted() == {("shop", "unknown"): 2, ("billing", "unknown"): 1}
    assert teams.root.leases.show("c").owner == "billing"
    listed = teams.admin("lease", "list").lines
    assert [line.split()[-1] for line in listed] == ["OWNER", "shop", "shop", "billing"]

    revoked = teams.admin("lease", "revoke", "--for", "shop", "-o", "json").json
    assert revoked == {"owner": "shop", "revoked": 2, "deleted": 1}
    assert teams.admin("lease", "list", "-o", "json").json["owner"] == "billing"
    teams.admin("lease", "revoke", "--for", "shop", code=3)


def test_no_other_user_can_block_the_renewals_of_a_lease(teams: Teams) -> None:
    teams.shop.leases.grant(600, lease_id="l")
    with pytest.raises(PermissionDenied, match="belongs to user 'shop'"):
        teams.billing.put("billing/a", 1, lease="l")
    with pytest.raises(PermissionDenied, match="belongs to user 'shop'"):
        teams.billing.txn(then=[put("shared/a", 1, lease="l"), put("billing/a", 1, lease="l")])
    teams.billing.put("shared/a", 1, lease="l")
    teams.root.put("shop/a", 1, lease="l")
    teams.shop.leases.keep_alive("l")
    assert teams.shop.leases.revoke("l") == 2


def test_root_attaches_any_key_to_the_lease_of_another_user(teams: Teams) -> None:
    teams.shop.leases.grant(600, lease_id="l")
    teams.root.put("billing/a", 1, lease="l")
    teams.root.txn(then=[put("billing/b", 1, lease="l")])
    teams.admin("put", "billing/c", "1", "--lease", "l")
    assert teams.root.leases.revoke("l") == 3


def test_only_its_owner_or_root_revokes_a_lease_without_keys(teams: Teams) -> None:
    for name in "abc":
        teams.shop.leases.grant(600, lease_id=name)
    for message in ("", "in a changeset"):
        with pytest.raises(PermissionDenied, match="belongs to user 'shop'"):
            teams.billing.leases.revoke("a", message=message)
    teams.shop.leases.revoke("a")
    teams.root.leases.revoke("b")
    teams.admin("lease", "revoke", "c")
    assert not list(teams.root.leases.list())
