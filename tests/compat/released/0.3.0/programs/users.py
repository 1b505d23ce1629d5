"""A program that closes a cluster and signs in: ``client.users``, as docs/client.md has it."""

import asyncio
import os

from kvorum.client import AsyncClient, Client
from kvorum.client.errors import Conflict, NotSignedIn, PermissionDenied

ENDPOINT = os.environ["KVORUM_ENDPOINT"]
ROOT = "correct horse battery"
DAY_S = 86_400


def add_users(client: Client) -> str:
    """A token of ann's."""
    users = client.users
    users.add("root", ROOT, roles=["root"])
    users.roles.add("jobs")
    users.roles.grant("jobs", "both", prefix="jobs/")
    users.add("ann", "a long password", roles=["jobs"])
    try:
        users.add("ann", "another password")
    except Conflict:
        pass
    else:
        raise AssertionError("two are called ann")
    token = users.tokens.create("nightly backup", user="ann", lasts_s=30 * DAY_S)
    assert token.text.startswith("kvt_")
    assert [(user.name, user.roles) for user in users.list()] == [
        ("ann", ("jobs",)),
        ("root", ("root",)),
    ]
    assert users.roles.show("jobs").permissions[0].prefix == "jobs/"
    assert users.tokens.list("ann")[0].name == "nightly backup"
    return token.text


def use_rights(token: str) -> None:
    with Client(ENDPOINT, token=token) as ann:
        assert ann.users.me().user == "ann"
        ann.put("jobs/1", "done")
        assert ann.value("jobs/1") == "done"
        try:
            ann.put("other", 1)
        except PermissionDenied:
            return
    raise AssertionError("ann may write everything")


async def sign_in() -> None:
    async with AsyncClient(ENDPOINT) as nobody:
        try:
            await nobody.get("jobs/1")
        except NotSignedIn:
            login = await nobody.users.tokens.login("ann", "a long password")
        else:
            raise AssertionError("the cluster is open")
    async with AsyncClient(ENDPOINT, token=login.text) as ann:
        assert await ann.value("jobs/1") == "done"
        await ann.users.tokens.logout()


def main() -> None:
    with Client(ENDPOINT) as client:
        token = add_users(client)
        client.users.set_mode("on", root_password=ROOT)
    use_rights(token)
    asyncio.run(sign_in())
    with Client(ENDPOINT, user="root", password=ROOT) as root:
        root.users.tokens.revoke_all("ann")
        root.users.revoke("ann", "jobs")
        root.users.delete("ann")
        assert root.users.set_mode("off") is not None
    with Client(ENDPOINT) as client:
        assert client.value("jobs/1") == "done"


if __name__ == "__main__":
    main()
