"""With authentication enabled, users sign in and see only the actions that they may perform."""

import signal
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
from selenium.webdriver.common.keys import Keys

from tests.integration.console.conftest import FOUNDERS
from tests.integration.console.console_page import ConsolePage
from tests.integration.console.signing_in import PASSWORDS, sign_in, sign_out
from tests.support.processes.nodes import NodeProcess, PodCluster
from tests.support.wait import eventually


@pytest.fixture(scope="module")
def root(nodes: PodCluster) -> Iterator[httpx.Client]:
    """Enable authentication for this module. The user ann may read and write ``jobs/``."""
    auth = ("root", PASSWORDS["root"])
    with httpx.Client(base_url=nodes.url(1), timeout=30, auth=auth) as client:

        def ask(method: str, path: str, body: object = None) -> None:
            response = client.request(method, path, json=body)
            assert response.is_success, (path, response.text)

        for name, role in (("root", "root"), ("ann", "jobs")):
            if role == "jobs":
                ask("PUT", "/auth/roles/jobs", {})
                ask("POST", "/auth/roles/jobs/permissions", {"access": "both", "prefix": "jobs/"})
            ask("PUT", f"/auth/users/{name}", {"password": PASSWORDS[name], "roles": [role]})
        ask("PUT", "/auth/mode", {"mode": "on", "password": PASSWORDS["root"]})
        yield client
        ask("PUT", "/auth/mode", {"mode": "off"})


def test_a_user_sees_only_permitted_actions(page: ConsolePage, root: httpx.Client) -> None:
    root.put("/key/jobs/one", json={"value": 1}).raise_for_status()
    root.put("/key/secret", json={"value": 1}).raise_for_status()
    page.expects_failures = True
    page.open("keys")
    for _ in range(3):
        page.find("dialog [name=user]").send_keys(Keys.ESCAPE)
    page.browser.execute_script("window.realNow = Date.now; Date.now = () => realNow() + 60_000")
    outdated = "return document.querySelector('main.old')"
    page.wait("the status is outdated", lambda: page.browser.execute_script(outdated))
    assert "not responding" not in page.text, "a screen reader would announce it"
    page.browser.execute_script("Date.now = realNow")
    sign_in(page, "ann", "not her password")
    page.sees("Incorrect user name or password")
    assert page.violations() == []
    sign_in(page, "ann", PASSWORDS["ann"])
    page.sees("You have access to these keys and folders", "jobs/")
    assert "secret" not in page.text
    assert "Locks" not in page.text
    root.put("/key/jobs/large", json={"value": "x" * 1024}).raise_for_status()
    root.put("/quotas?prefix=jobs/", json={"bytesMax": 1024}).raise_for_status()
    page.sees("The prefix 'jobs/' is at its quota")
    root.delete("/quotas?prefix=jobs/").raise_for_status()
    root.delete("/key/jobs/large").raise_for_status()
    page.click("jobs/")
    page.sees("1 key\n")
    page.click("New")
    page.write("dialog input", "jobs/two")
    page.write("dialog textarea", "2")
    page.click("Create")
    page.sees("2 keys\n", "version 1")
    page.open("cluster")
    page.sees("All 3 members are healthy")
    assert "NaN" not in page.text
    assert "Add a member" not in page.text
    assert "Download a backup" not in page.text
    sign_out(page)
    sign_in(page, "root", PASSWORDS["root"])
    page.sees("Add a member", "Download a backup", "Locks")
    sign_out(page)


def test_a_user_who_loses_a_role_sees_the_rejection(page: ConsolePage, root: httpx.Client) -> None:
    root.put("/key/jobs/kept", json={"value": "confidential"}).raise_for_status()
    user = {"password": PASSWORDS["ben"], "roles": ["jobs", "kvorum:backup"]}
    root.put("/auth/users/leaver", json=user).raise_for_status()
    page.expects_failures = True
    page.open("keys", "jobs/", key="jobs/kept")
    sign_in(page, "leaver", PASSWORDS["ben"])
    page.sees("confidential", "version 1")
    root.delete("/auth/users/leaver/roles/jobs").raise_for_status()
    page.sees("You do not have permission to read jobs/kept")
    assert "confidential" not in page.text

    page.open("cluster")
    button = page.button("Download a backup")
    root.delete(f"{page.origin}/auth/users/leaver/roles/kvorum:backup").raise_for_status()
    button.click()
    page.sees("No backup was saved", "lacks the role kvorum:backup")
    sign_out(page)
    root.delete("/auth/users/leaver").raise_for_status()
    root.delete("/key/jobs/kept").raise_for_status()


def test_a_user_who_becomes_root_sees_all_users(page: ConsolePage, root: httpx.Client) -> None:
    root.put("/auth/users/riser", json={"password": PASSWORDS["ben"]}).raise_for_status()
    assert "root" not in [role["name"] for role in root.get("/auth/roles").json()["roles"]]
    assert root.get("/auth/roles/root").json()["isFixed"]
    page.expects_failures = True
    page.open("access")
    sign_in(page, "riser", PASSWORDS["ben"])
    page.sees("no roles")
    # The session is otherwise read again after 30 s.
    page.browser.execute_script("const stopped = Date.now(); Date.now = () => stopped")
    root.put("/auth/users/riser/roles/root").raise_for_status()
    page.sees("Add a user", "ann")
    assert "not found" not in page.text
    sign_out(page)
    root.delete("/auth/users/riser").raise_for_status()


def test_a_lease_is_shown_with_its_owner(page: ConsolePage, root: httpx.Client) -> None:
    lease = {"id": "worker-7", "ttlSeconds": 600}
    root.post("/leases", json=lease, auth=("ann", PASSWORDS["ann"])).raise_for_status()
    page.expects_failures = True
    page.open("locks")
    sign_in(page, "root", PASSWORDS["root"])
    page.sees("worker-7 of ann")
    sign_out(page)
    root.delete("/leases/worker-7").raise_for_status()


def test_a_user_sees_only_permitted_locks(page: ConsolePage, root: httpx.Client) -> None:
    root.put("/auth/roles/locks", json={}).raise_for_status()
    for prefix in ("_locks/jobs%2F", "_elections/jobs%2F"):
        may = {"access": "both", "prefix": prefix}
        root.post("/auth/roles/locks/permissions", json=may).raise_for_status()
    user = {"password": PASSWORDS["ben"], "roles": ["locks"]}
    root.put("/auth/users/ben", json=user).raise_for_status()
    for name in ("jobs%2Fdaily", "secret"):
        claim = {"ttlSeconds": 600, "value": "worker 9"}
        root.post(f"/locks/{name}", json=claim).raise_for_status()
        root.post(f"/elections/{name}", json=claim).raise_for_status()
    page.expects_failures = True
    page.open("locks")
    sign_in(page, "ben", PASSWORDS["ben"])
    page.sees("jobs/daily", "holder", "leader")
    assert "secret" not in page.text
    sign_out(page)


def set_up_application(page: ConsolePage) -> str:
    """Create a role, a user and a token, starting on the Roles tab. Return the token."""
    page.click("Add a role")
    page.write("dialog [name=name]", "my Shop")
    page.click("Add")
    page.button_after("my Shop", "Grant…").click()
    page.write("dialog [name=keys]", "shop/**")
    page.click("Grant")
    page.sees("is not a pattern")
    page.write("dialog [name=keys]", "shop/")
    page.click("Grant")
    page.sees("read and write shop/*", "_elections/shop%2F*")
    assert "Authentication is" not in page.text
    page.click("Users")
    page.sees("Password…")
    deletable = {row.text.split()[0] for row in page.all(".accounts li:has(.danger)")}
    assert "ann" in deletable
    assert "root" not in deletable
    page.click("Add a user")
    page.write("dialog [name=name]", "shop ")
    page.find("dialog [value='my Shop']").click()
    assert page.violations() == []
    page.click("Add")
    page.sees("my Shop · no password")
    page.click("Tokens")
    page.click("Create a token")
    page.write("dialog [name=name]", "production")
    page.find("dialog select").send_keys("shop")
    page.click("Create")
    token = page.value("dialog textarea")
    page.click("Close")
    page.sees("expires in 90 days")
    return token


def test_an_application_is_set_up_and_signs_in_by_token(
    page: ConsolePage, root: httpx.Client
) -> None:
    page.expects_failures = True
    page.open("access", tab="roles")
    sign_in(page, "root", PASSWORDS["root"])
    token = set_up_application(page)
    assert root.get("/auth/users/shop").is_success, "the space after the name is dropped"

    sign_out(page)
    page.click("Use a token")
    page.write("dialog [name=token]", "kvt_wrong")
    page.click("Sign in")
    page.sees("This token is invalid")
    page.write("dialog [name=token]", token)
    page.click("Sign in")
    page.sees("production", "Locks")
    assert "root" not in page.text
    sign_out(page)
    bearer = {"Authorization": f"Bearer {token}"}
    assert root.get("/locks/shop%2Fa", headers=bearer, auth=None).status_code == 200

    everything = {"access": "read", "all": True}
    root.post("/auth/roles/jobs/permissions", json=everything).raise_for_status()
    sign_in(page, "root", PASSWORDS["root"])
    page.button_after("production", "Revoke…").click()
    page.click("Revoke")
    page.wait("the token is gone", lambda: "production" not in page.text)
    page.click("Roles")
    page.button_after("read and write shop/*", "Revoke…").click()
    page.click("Revoke")
    page.wait("the permission is gone", lambda: "shop/*" not in page.text)
    page.button_after("read all keys", "Revoke…").click()
    page.click("Revoke")
    page.wait("the permission on every key is gone", lambda: "read all keys" not in page.text)
    page.click("Users")
    page.button_after("shop", "Delete…").click()
    page.click("Delete")
    page.wait("the user is gone", lambda: "shop" not in page.text)
    sign_out(page)


def test_an_edit_survives_a_revoked_session(page: ConsolePage, root: httpx.Client) -> None:
    root.put("/key/jobs/text", json={"value": "old"}).raise_for_status()
    page.expects_failures = True
    page.open("keys", "jobs/", key="jobs/text")
    sign_in(page, "ann", PASSWORDS["ann"])
    page.click("Edit")
    page.write("textarea", "new")
    root.patch("/auth/users/ann", json={"password": PASSWORDS["ann"]}).raise_for_status()
    page.sees("Your session has expired or was revoked")
    sign_in(page, " ann ", PASSWORDS["ann"])
    page.sees("live")
    page.click("Save")
    page.sees("version 2")
    assert root.get("/key/jobs/text").json()["value"] == "new"
    sign_out(page)


@pytest.mark.long
@pytest.mark.usefixtures("root")
def test_a_new_password_is_given_as_the_reason_to_sign_in(page: ConsolePage) -> None:
    page.expects_failures = True
    page.open("access")
    sign_in(page, "ann", PASSWORDS["ann"])
    page.click("Password…")
    page.write("dialog [name=current]", PASSWORDS["ann"])
    page.write("dialog [name=password]", PASSWORDS["ann"])
    page.click("Change")
    page.sees("Your password was changed, which ended your session")
    sign_in(page, "ann", PASSWORDS["ann"])
    page.sees("ann Sign out")
    sign_out(page)
    assert "session" not in page.text


def test_an_expired_session_leaves_nothing_for_the_next_user(
    page: ConsolePage, root: httpx.Client
) -> None:
    root.put("/key/payroll", json={"value": "for root only"}).raise_for_status()
    token = root.post("/auth/tokens", json={"name": "brief", "user": "root"}).json()
    page.expects_failures = True
    page.open("keys", key="payroll")
    page.click("Use a token")
    page.write("dialog [name=token]", token["token"])
    page.click("Sign in")
    page.sees("for root only")
    page.click("Edit")
    page.write("textarea", "a draft of root")
    # The secret in the cookie expires a second later.
    root.post(f"/auth/tokens/{token['id']}/rotate", json={"overlapSeconds": 1}).raise_for_status()
    page.find("dialog [name=user]")
    assert "payroll" not in page.text
    assert page.all("textarea") == []
    sign_in(page, "ann", PASSWORDS["ann"])
    page.sees("ann Sign out", "live")
    assert "for root only" not in page.browser.page_source
    assert "payroll" not in page.browser.current_url
    assert page.browser.execute_script("return document.querySelector('textarea')") is None

    # The user changes in another tab.
    page.open("keys", "jobs/")
    page.sees("ann Sign out")
    first = page.browser.current_window_handle
    page.browser.switch_to.new_window("tab")
    try:
        page.open("cluster")
        sign_out(page)
        sign_in(page, "root", PASSWORDS["root"])
        page.sees("root Sign out")
    finally:
        page.browser.close()
        page.browser.switch_to.window(first)
    page.sees("root Sign out")
    assert "jobs" not in page.browser.current_url
    sign_out(page)


@pytest.mark.long  # A login lasts at least three minutes. In CI, the previous test has an expiry.
@pytest.mark.timeout(480)
def test_an_unused_login_expires(page: ConsolePage, tmp_path: Path) -> None:
    users = tmp_path / "users"
    users.mkdir()
    (users / "root").write_text(PASSWORDS["root"])
    node, auth = NodeProcess(tmp_path), ("root", PASSWORDS["root"])
    page.expects_failures = True

    def logins() -> list[object]:
        return httpx.get(f"{node.url}/auth/tokens", auth=auth, timeout=30).json()["tokens"]

    try:
        node.start(AUTH_SETUP_DIR=str(users), TOKEN_TTL_S="60")
        page.origin = node.url
        page.open("keys")
        sign_in(page, *auth)
        page.sees("No keys yet")
        assert len(logins()) == 1
        first = page.browser.current_window_handle
        page.browser.switch_to.new_window("tab")  # A hidden console sends no requests.
        try:
            eventually("the login expires", lambda: not logins(), within_s=300)
        finally:
            page.browser.close()
            page.browser.switch_to.window(first)
        page.find("dialog [name=user]")
        assert "No keys yet" not in page.text
        sign_in(page, *auth)
        page.sees("No keys yet")
    finally:
        node.close()


@pytest.mark.usefixtures("root")
def test_without_a_leader_a_user_signs_out_and_is_told_what_to_do(
    page: ConsolePage, nodes: PodCluster
) -> None:
    page.expects_failures = True
    page.open("cluster")
    sign_in(page, "ann", PASSWORDS["ann"])
    page.sees("live", "ann Sign out")
    followers = FOUNDERS[1:]
    try:
        for number in followers:
            nodes[number].stop(signal.SIGKILL)
        page.sees("Writes to this node fail", "most voters do not respond")
        assert page.find("main > *").text.startswith("Writes to this node fail")
        page.sees("ann Sign out")
        page.open("cluster")  # A page that loads now cannot learn who is signed in.
        page.click("Download a backup")
        page.sees("No backup was saved")
        nodes[0].process.send_signal(signal.SIGSTOP)
        try:
            page.sees("is not responding. The data shown", "Sign out")
        finally:
            nodes[0].process.send_signal(signal.SIGCONT)
        sign_out(page)
        sign_in(page, "ann", PASSWORDS["ann"])
        page.sees("Signing in needs a leader", "kvorum status")
        page.find("dialog a").click()
        page.sees("KvorumQuorumLost")
    finally:
        for number in followers:
            nodes.start(number)
        nodes.await_ready(FOUNDERS)
