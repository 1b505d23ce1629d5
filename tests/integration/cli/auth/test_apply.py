"""`kvorum auth apply`, and the logins of its applications, on a real node with an OIDC issuer."""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from kvorum.cli.auth.applications import Application
from kvorum.cli.auth.user_plan import Planner
from kvorum.client import Client, NotSignedIn, PermissionDenied
from kvorum.schemas.verdicts import record_folder
from kvorum.util.reporting import ToolError
from tests.support.cli.command_line import CommandLine, Ran
from tests.support.oidc_issuer import (
    DISCOVERY,
    JWKS,
    SUBJECT,
    IssuerServer,
    SigningKey,
    serving_issuer,
)
from tests.support.processes.nodes import NodeProcess
from tests.support.wait import eventually

PASSWORD = "correct horse battery"
KEY = SigningKey("first")
SHOP = {"serviceAccount": "shop/web", "readWrite": ["shop/"], "read": ["shared/"], "locks": True}
ROLE = f"oidc:{SUBJECT}"


@dataclass
class OidcNode:
    node: NodeProcess
    issuer: IssuerServer
    root: Client

    def apply(
        self,
        applications: dict[str, object],
        *options: str,
        name: str = "",
        removes: bool = True,
        code: int = 0,
    ) -> Ran:
        file = self.node.directory / "applications.yaml"
        file.write_text(
            json.dumps({"applications": applications} | ({"name": name} if name else {}))
        )
        run = CommandLine(self.node.url)
        options += ("--remove-unlisted",) * removes
        password = self.node.directory / "users/root"
        run.environ |= {"KVORUM_USER": "root", "KVORUM_PASSWORD_FILE": str(password)}
        return run("auth", "apply", str(file), *options, code=code)

    def metrics(self) -> str:
        return self.node.request("GET", "/metrics", auth=("root", PASSWORD)).text

    def state(self) -> object:
        return self.root.users.list(), self.root.users.roles.list()


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OidcNode]:
    directory = tmp_path_factory.mktemp("apply")
    (directory / "users").mkdir()
    (directory / "users/root").write_text(PASSWORD)
    node = NodeProcess(directory)
    with serving_issuer(directory) as issuer:
        issuer.publish(KEY)
        issuer.bearer = "token-of-the-node"
        (directory / "token").write_text(issuer.bearer)
        node.environ |= {
            "AUTH_SETUP_DIR": str(directory / "users"),
            "AUDIT_LOG": "-",
            "OIDC_AUDIENCE": "kvorum",
            "OIDC_DISCOVERY_URL": issuer.url + DISCOVERY,
            "OIDC_CA_FILE": str(issuer.ca),
            "OIDC_TOKEN_FILE": str(directory / "token"),
        }
        try:
            node.start()
            with Client(node.url, user="root", password=PASSWORD, timeout_s=60) as root:
                yield OidcNode(node, issuer, root)
        finally:
            node.close()


@pytest.fixture
def cluster(shared: OidcNode) -> Iterator[OidcNode]:
    """Check that applying an empty list removes all that the test has applied, and nothing else."""
    before = shared.state()
    yield shared
    shared.apply({})
    assert shared.state() == before


def test_apply_is_idempotent_and_a_dry_run_prints_the_same_changes(cluster: OidcNode) -> None:
    before, applications = cluster.state(), {"shop": SHOP, "all": {"read": ["*"]}}
    planned = cluster.apply(applications, "--dry-run").lines
    assert cluster.state() == before
    assert cluster.apply(applications).lines[:-1] == planned[:-1]
    assert cluster.apply(applications).lines == ["2 applications: 0 changes made"]
    changed = SHOP | {"readWrite": ["shared/"], "read": ["shop/a/"], "locks": False}
    assert cluster.apply({"shop": changed}, "-o", "json").json["changes"] == [
        "- user all",
        "- role applied:all",
        "+ role applied:shop: read shop/a/*",
        "~ role applied:shop: read and write shared/*",
        "+ role applied:shop: read and write _mirrors/shop/a/@shop/*",
        "- role applied:shop: read and write _elections/shop%2F*",
        "- role applied:shop: read and write _locks/shop%2F*",
        "- role applied:shop: read and write _mirrors/shop/*",
        "- role applied:shop: read and write shop/*",
    ]


def test_a_service_account_gets_exactly_the_listed_access(cluster: OidcNode) -> None:
    cluster.apply({"shop": SHOP})
    with Client(cluster.node.url, token=KEY.token(), timeout_s=60) as shop:
        with shop.lock("shop/checkout"):
            shop.put("shop/a", shop.value("shared/a", 1))
        with pytest.raises(PermissionDenied, match="kvorum auth apply FILE"):
            shop.put("shared/a", 1)
        eventually("the audit line", lambda: f'"via":"oidc {SUBJECT}"' in cluster.node.log)
        cluster.apply({"renamed": SHOP})
        assert shop.users.me().user == "renamed"
        cluster.apply({"renamed": SHOP | {"serviceAccount": "shop/other"}})
        with pytest.raises(NotSignedIn, match=f"0 users have the role '{ROLE}'"):
            shop.users.me()


def test_a_password_is_set_only_when_it_differs(cluster: OidcNode) -> None:
    file, applications = cluster.node.directory / "password", {"a": {"passwordFile": "password"}}
    file.write_text("short")
    assert "fewer than 12" in cluster.apply(applications, code=2).err
    file.write_text(PASSWORD)
    cluster.apply(applications)
    assert cluster.apply(applications, "-o", "raw").lines == []
    assert not cluster.root.users.tokens.list("a")
    file.write_text(PASSWORD.upper())
    assert cluster.apply(applications, "-o", "raw").lines == ["~ user a: password"]
    cluster.root.users.tokens.login("a", PASSWORD.upper())
    cluster.root.users.grant("a", "kvorum:backup")
    cluster.apply({"a": SHOP})
    user = cluster.root.users.show("a")
    assert (user.has_password, user.roles) == (False, ("applied:a", "kvorum:backup", ROLE))


def test_other_users_and_administrators_are_never_changed(cluster: OidcNode) -> None:
    users = cluster.root.users
    users.roles.add(ROLE)
    users.add("ann", roles=[ROLE])
    before = cluster.state()
    assert "did not create it" in cluster.apply({"a": {}, "ann": {}}, code=1).err
    assert "user ann has it" in cluster.apply({"shop": SHOP}, code=1).err
    cluster.apply({})
    assert cluster.state() == before
    users.roles.add("applied:ann")
    users.grant("ann", "applied:ann")
    users.grant("ann", "root")
    assert "is an administrator" in cluster.apply({}, code=1).err
    users.revoke("ann", "root")
    cluster.apply({"ann": SHOP})


def test_a_file_removes_only_what_a_file_of_its_name_created(cluster: OidcNode) -> None:
    users = cluster.root.users
    cluster.apply({"plain": {}})
    cluster.apply({"shop": SHOP}, name="web")
    cluster.apply({"billing": {}}, name="web2")
    assert cluster.apply({"plain": {}}, "-o", "raw").lines == []
    assert {user.name for user in users.list()} == {"root", "plain", "shop", "billing"}
    shop = Client(cluster.node.url, token=KEY.token(), timeout_s=60)
    with shop, pytest.raises(PermissionDenied, match="kvorum auth apply FILE"):
        shop.put("shared/a", 1)
    before = cluster.state()
    for name in ("", "web2"):
        cluster.apply({"shop": {}}, name=name, code=1)
        cluster.apply({"other": SHOP}, name=name, code=1)
    assert cluster.state() == before
    cluster.apply({}, name="web")
    assert {user.name for user in users.list()} == {"root", "plain", "billing"}
    cluster.apply({}, name="web2")


@pytest.mark.parametrize("is_old_file_first", [False, True])
def test_a_user_moves_to_another_file_with_its_tokens(
    cluster: OidcNode, is_old_file_first: bool
) -> None:
    users = cluster.root.users
    cluster.apply({"shop": SHOP})
    users.tokens.create("production", user="shop")
    assert (
        "belongs to a file without a name" in cluster.apply({"shop": SHOP}, name="web", code=1).err
    )
    users.roles.add("applied/web:shop")
    users.grant("shop", "applied/web:shop")
    if is_old_file_first:
        cluster.apply({})
    cluster.apply({"shop": SHOP}, name="web")
    assert users.show("shop").roles == ("applied/web:shop", ROLE)
    assert len(users.tokens.list("shop")) == 1
    cluster.apply({}, name="web")


ON_CALL: dict[str, object] = {"shop": {"existing": True, "readWrite": ["search/"]}}


@pytest.fixture
def two_files(cluster: OidcNode) -> Iterator[OidcNode]:
    """Let the file ``web`` own the user ``shop``, with a token, and ``oncall`` add a role."""
    cluster.apply({"shop": SHOP}, name="web")
    cluster.root.users.tokens.create("main", user="shop")
    cluster.apply(ON_CALL, name="oncall", removes=False)
    yield cluster
    for name in ("web", "oncall"):
        cluster.apply({}, name=name)


def test_a_second_file_is_told_who_has_the_user(two_files: OidcNode) -> None:
    before = two_files.state()
    for name in ("oncall", "third"):
        error = two_files.apply({"shop": {"read": ["a/"]}}, name=name, code=1).err
        assert "belongs to the file named web" in error
        assert "`existing: true`" in error
    assert two_files.state() == before


@pytest.mark.parametrize("removes", [False, True])
def test_both_files_keep_the_user_as_it_is(two_files: OidcNode, removes: bool) -> None:
    for name, file in (("web", {"shop": SHOP}), ("oncall", ON_CALL)) * 2:
        assert two_files.apply(file, "-o", "raw", name=name, removes=removes).lines == []
    with Client(two_files.node.url, token=KEY.token(), timeout_s=60) as shop:
        shop.put("shop/a", 1)
        shop.put("search/a", 1)


@pytest.mark.parametrize("removes", [False, True])
def test_an_unlisted_existing_user_loses_only_that_role(two_files: OidcNode, removes: bool) -> None:
    users = two_files.root.users
    done = two_files.apply({}, "-o", "raw", name="oncall", removes=removes)
    assert done.lines == ["- role applied/oncall:+shop"]
    assert users.show("shop").roles == ("applied/web:shop", ROLE)
    assert len(users.tokens.list("shop")) == 1


def test_the_added_role_survives_changes_of_the_password(two_files: OidcNode) -> None:
    users = two_files.root.users
    (two_files.node.directory / "password").write_text(PASSWORD)
    two_files.apply({"shop": {"passwordFile": "password"}}, name="web")
    assert two_files.apply(ON_CALL, "-o", "raw", name="oncall").lines == []
    assert users.show("shop").has_password
    two_files.apply({"shop": {}}, name="web")
    assert users.show("shop").roles == ("applied/oncall:+shop", "applied/web:shop")


@pytest.mark.parametrize(
    ("name", "file", "role"),
    [("web", ON_CALL, "applied/oncall:+shop"), ("oncall", {"shop": {}}, "applied/oncall:shop")],
    ids=["added again", "created by the second file"],
)
def test_only_its_owner_removes_the_user(
    two_files: OidcNode, name: str, file: dict[str, object], role: str
) -> None:
    users, shown = two_files.root.users, "shop (also listed in the file named oncall)"
    assert shown in two_files.apply({}, name="web", removes=False, code=2).err
    assert f"- user {shown}" in two_files.apply({}, name="web").lines
    before = two_files.state()
    assert "no such user" in two_files.apply(ON_CALL, name="oncall", code=1).err
    assert two_files.state() == before

    two_files.apply({"shop": {}}, name=name)
    assert users.show("shop").roles == (f"applied/{name}:shop",)
    two_files.apply(file, name="oncall")
    assert [each.name for each in users.roles.list() if "oncall" in each.name] == [role]
    assert role in users.show("shop").roles


def test_the_owner_gives_a_user_up_and_the_second_file_takes_it(two_files: OidcNode) -> None:
    users = two_files.root.users
    given_up: dict[str, object] = {"shop": {"existing": True}}
    assert "user shop has it" in two_files.apply(given_up | {"next": SHOP}, name="web", code=1).err
    assert "no longer manages" in two_files.apply(given_up, name="web", removes=False).out
    two_files.apply({}, name="web")
    assert users.show("shop").roles == ("applied/oncall:+shop", ROLE)

    users.roles.add("applied/oncall:shop")
    users.grant("shop", "applied/oncall:shop")
    two_files.apply({"shop": SHOP}, name="oncall")
    assert users.show("shop").roles == ("applied/oncall:shop", ROLE)
    assert len(users.tokens.list("shop")) == 1


def test_a_team_replaces_its_leaked_token_without_root(cluster: OidcNode, tmp_path: Path) -> None:
    """These are the commands of docs/how-to/connect-an-application.md."""

    def using(secret: str) -> CommandLine:
        file, run = tmp_path / secret[-8:], CommandLine(cluster.node.url)
        file.write_text(secret)
        run.environ["KVORUM_TOKEN_FILE"] = str(file)
        return run

    (cluster.node.directory / "password").write_text(PASSWORD)
    cluster.apply({"shop": {"passwordFile": "password"}})
    leaked = using(cluster.root.users.tokens.create("main", user="shop").text)
    second_copy = using(leaked("token", "rotate", "main", "--overlap", "1d").out.strip())
    fresh = using(leaked("token", "rotate", "main").out.strip())
    for former in (leaked, second_copy):
        former("whoami", code=1)
    fresh("whoami")

    by_password = CommandLine(cluster.node.url)
    by_password.environ["KVORUM_PASSWORD_FILE"] = str(cluster.node.directory / "password")
    for others in (("--for", "root"), ("--all",)):
        assert "role root" in by_password("token", "revoke", *others, "--user", "shop", code=1).err
    by_password("token", "revoke", "--for", "shop", "--user", "shop")
    fresh("whoami", code=1)
    using(by_password("token", "create", "main", "--user", "shop").out.strip())("whoami")


@pytest.mark.parametrize("name", ["", "copied"])
def test_users_are_removed_only_on_request(cluster: OidcNode, name: str) -> None:
    cluster.apply({"a": {}}, name=name, removes=False)
    cluster.apply({"a": {}, "b": {}}, name=name, removes=False)
    before = cluster.state()
    for options in ((), ("--dry-run",)):
        error = cluster.apply({"c": {}}, *options, name=name, removes=False, code=2).err
        assert "the users a, b " in error
    assert cluster.state() == before
    assert "- user a" in cluster.apply({"b": {}}, name=name).lines
    cluster.apply({}, name=name)


def test_mirrors_may_keep_their_records(cluster: OidcNode) -> None:
    cluster.apply({"shop": SHOP})
    with Client(cluster.node.url, token=KEY.token(), timeout_s=60) as shop:
        for prefix in ("shop/", "shop/settings/", "shared/"):
            shop.delete_range(prefix=record_folder(prefix, "shop"))
        with pytest.raises(PermissionDenied):
            shop.delete_range(prefix=record_folder("shared/", "billing"))


def test_a_password_in_place_of_its_file_is_not_shown(cluster: OidcNode) -> None:
    error = cluster.apply({"a": {"passwordFile": "hunter2"}}, code=2).err
    assert ("passwordFile of application a cannot be read" in error, "hunter2" in error) == (
        True,
        False,
    )


def accounts(count: int) -> dict[str, object]:
    return {f"a{at}": {"serviceAccount": f"ns/a{at}"} for at in range(count)}


def prefixes(count: int) -> list[str]:
    return [f"p{at}/" for at in range(count)]


@pytest.mark.parametrize(
    ("file_of", "count", "limit"),
    [
        (accounts, 499, "1,001 roles, but the limit is 1,000"),
        (lambda count: {"a": {"read": prefixes(count)}}, 500, "1,002 permissions for a"),
        (
            lambda count: {"a": {"retention": {name: {"bytes": 1024} for name in prefixes(count)}}},
            64,
            "65 retained prefixes, but the limit is 64",
        ),
    ],
    ids=["roles", "permissions", "retention"],
)
def test_the_plan_counts_towards_the_limits(
    cluster: OidcNode, file_of: Callable[[int], dict[str, object]], count: int, limit: str
) -> None:
    before = cluster.state()
    cluster.apply(file_of(count), "--dry-run")
    for options in ((), ("--dry-run",)):
        assert limit in cluster.apply(file_of(count + 1), *options, code=1).err
    assert cluster.state() == before


def test_the_plan_counts_the_size_of_all_roles(cluster: OidcNode) -> None:
    long = Application(read=tuple(f"{'x' * 3000}{number}/" for number in range(100)))
    users = cluster.root.users
    assert Planner(users, {f"a{number}": long for number in range(50)}).plan({})
    with pytest.raises(ToolError, match="bytes for all users, roles and tokens, but the limit"):
        Planner(users, {f"a{number}": long for number in range(56)}).plan({})


def test_a_prefix_that_is_too_long_changes_no_user(cluster: OidcNode) -> None:
    before = cluster.state()
    file = {"a": {"read": ["a/"]}, "b": {"read": ["b/" * 2500]}}
    assert "bytes for a prefix, but the limit" in cluster.apply(file, code=1).err
    assert cluster.state() == before


def test_a_rejected_retention_changes_no_user(cluster: OidcNode) -> None:
    before = cluster.state()
    cluster.apply({"a": {"retention": {"a/": {"bytes": "900GiB"}}}}, code=1)
    assert cluster.state() == before


def test_the_longest_subject_logs_in(cluster: OidcNode) -> None:
    subject = "repo:" + "a/" * 125
    cluster.apply({"ci": {"subject": subject, "read": ["ci/"]}})
    with Client(cluster.node.url, token=KEY.token(sub=subject), timeout_s=60) as job:
        assert job.users.me().user == "ci"


def test_an_interrupted_apply_is_completed_by_the_next(cluster: OidcNode) -> None:
    wanted = {"b": Application(subject="x", read=("b/",)), "c": Application(subject="y")}
    for count in (1, 2, 3, 4, 5, 8):
        cluster.apply({"a": {"subject": "x"}, "b": {"subject": "y", "read": ["a/"]}})
        steps = Planner(cluster.root.users, wanted).plan({})
        for step in steps[:count]:
            step.run()
        rest = Planner(cluster.root.users, wanted).plan({})
        assert [step.text for step in rest] == [step.text for step in steps[count:]]
        for step in rest:
            step.run()


def test_a_watch_and_a_lease_survive_rotations_and_a_restart_during_an_outage(
    cluster: OidcNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.apply({"shop": SHOP})
    file, second = tmp_path / "token", SigningKey("second")
    file.write_text(KEY.token())
    monkeypatch.setenv("KVORUM_TOKEN_FILE", str(file))
    run = CommandLine(cluster.node.url)
    run.environ["KVORUM_TOKEN_FILE"] = str(file)
    with Client.from_env(endpoints=cluster.node.url, timeout_s=60) as shop:
        with shop.register("shop/worker", 1, ttl_s=120), shop.mirror("shop/") as mirror:
            lease = shop.get("shop/worker").lease
            cluster.issuer.publish(second)
            file.write_text(second.token())
            assert run("whoami", "-o", "raw", "--timeout", "60s").lines == ["shop"]
            eventually("the old token's watch ends", lambda: '"forbidden"} 1' in cluster.metrics())
            cluster.root.put("shop/after", 1)
            eventually("the watch resumes", lambda: "after" in mirror.current)
            shop.leases.keep_alive(lease)
        del cluster.issuer.documents[JWKS]
        cluster.node.stop()
        cluster.node.start()
        eventually("a failed fetch", lambda: "responded with 503" in cluster.node.log)
        assert shop.users.me().user == "shop"
    cluster.issuer.publish(KEY)


def test_apply_waits_for_the_initial_users(tmp_path: Path) -> None:
    """Otherwise a Job that ran early would make the nodes ignore AUTH_SETUP_DIR."""
    node = NodeProcess(tmp_path)
    try:
        node.start()
        run = CommandLine(node.url)
        assert (
            "no user root" in run("auth", "apply", "-", stdin=b"applications: {a: {}}", code=1).err
        )
        assert run("user", "list", "-o", "raw").out.strip() == ""
    finally:
        node.close()


def test_budgets_above_half_of_the_quota_get_a_warning(shared: OidcNode) -> None:
    for size, is_large in (("512MiB", False), ("513MiB", True)):
        retention = {"a/": {"bytes": "512MiB"}, "b/": {"bytes": size}}
        done = shared.apply({"keeper": {"retention": retention}}, "--dry-run", name="large")
        assert ("more than half of the quota" in done.err) == is_large
        assert ("warning: retention budgets" in done.err) == is_large


def test_no_warning_precedes_a_json_error(shared: OidcNode) -> None:
    def apply(retention: dict[str, dict[str, str]], code: int) -> str:
        file = {"keeper": {"retention": retention}}
        return shared.apply(file, "--dry-run", "-o", "json", name="json", code=code).err

    assert "warning: retention budgets" in apply({"a/": {"bytes": "1.5GiB"}}, 0)
    assert json.loads(apply({"a/": {"bytes": "900GiB"}}, 1))["kind"] == "full"


def test_a_quota_is_set_to_the_files_size_and_never_removed(shared: OidcNode) -> None:
    def apply(quota: dict[str, str], *options: str) -> list[str]:
        done = shared.apply({"limited": {"quota": quota}}, *options, name="limited")
        return [line for line in done.lines if "quota" in line]

    assert apply({"team/": "2MiB"}, "--dry-run") == ["+ quota team/: 2.0 MiB"]
    assert shared.root.quotas.list() == ()
    assert len(apply({"team/": "2MiB"})) == 1
    assert apply({"team/": "1MiB"}) == ["~ quota team/: 2.0 MiB -> 1.0 MiB"]
    assert apply({"team/": "1MiB"}) == apply({}) == []
    assert [quota.bytes_max for quota in shared.root.quotas.list()] == [1 << 20]
    shared.apply({}, "--remove-unlisted", name="limited")


@pytest.mark.parametrize(
    ("quota", "problem"),
    [("shop/", "may not write 'shop/'"), ("pay", "end it with a separator")],
)
def test_a_quota_that_could_stop_another_team_is_rejected(
    shared: OidcNode, quota: str, problem: str
) -> None:
    def apply(prefix: str, code: int) -> str:
        pay = {"readWrite": ["pay/"], "read": ["shop/"], "locks": True, "quota": {prefix: "1MiB"}}
        return shared.apply({"pay": pay}, "--dry-run", name="pay", code=code).err

    assert problem in apply(quota, 2)
    for own in ("pay/", "pay/cards/", "_locks/pay%2F"):
        apply(own, 0)


def test_retention_is_only_declared_and_raised(shared: OidcNode) -> None:
    def apply(limits: dict[str, str] | None, *options: str) -> list[str]:
        retention = {} if limits is None else {"kept/": limits}
        done = shared.apply({"keeper": {"retention": retention}}, *options, name="kept")
        return [line for line in done.lines if "retention" in line]

    first = {"age": "30d", "bytes": "2MiB"}
    assert apply(first, "--dry-run") == ["+ retention kept/: age 30d, budget 2.0 MiB"]
    assert shared.root.retention.list() == ()
    assert len(apply(first)) == 1
    assert apply(first) == apply({"age": "1d"}) == apply({}) == apply(None) == []
    assert apply({"age": "1d", "bytes": "4MiB"}) == ["~ retention kept/: age 30d, budget 4.0 MiB"]
    shared.apply({"other": {"retention": {"kept/inner/": {}}}}, "--dry-run", name="other", code=4)
    shared.apply({}, name="kept")
    (item,) = shared.root.retention.list()
    assert (item.age_seconds_max, item.bytes_max) == (30 * 86_400, 4 << 20)
    shared.root.retention.remove("kept/")
