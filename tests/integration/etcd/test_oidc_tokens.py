"""OIDC tokens on a node: the mapping to users, expiry, revocation, and the etcd API."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

import pytest

from kvorum.errors import Unauthenticated, WatchEnded
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import AddRole, GrantRole, RevokeRole
from kvorum.net.http2.calls import CallFailed, Status
from kvorum.node.auth.login import Caller
from kvorum.node.authenticator import OIDC_CHECK_S
from tests.integration.etcd.secured_node import LEASE, SecuredNode, secured_node
from tests.integration.node.users_bench import JOBS
from tests.support.virtual_time import in_virtual_time

FIRST, SECOND, ROLE = "eyJh.first.x", "eyJh.second.x", "oidc:shop"
BEARER = Caller(f"Bearer {FIRST}".encode())


@dataclass
class Token:
    subject: str = "shop"
    left_s: float = 3600


@asynccontextmanager
async def oidc_node() -> AsyncIterator[tuple[SecuredNode, Token]]:
    """Yield a node on which ann logs in with ``FIRST`` or ``SECOND``, and the first token."""
    tokens = {FIRST: Token(), SECOND: Token()}

    async def verify(text: bytes) -> Token:
        if not tokens[text.decode()].left_s:
            raise Unauthenticated("the OIDC token has expired")
        return tokens[text.decode()]

    async with secured_node() as node:
        await node.auth.internal.users.change(AddRole(ROLE))
        await node.add_user("ann", [JOBS], ROLE)
        await node.prepare()
        node.tokens["ann"] = FIRST
        node.auth.accept_oidc(verify)
        expiry = asyncio.create_task(node.auth.expire_oidc_tokens())
        yield node, tokens[FIRST]
        expiry.cancel()


@in_virtual_time
async def test_streams_end_retryably_at_expiry_and_resume_with_the_next_token() -> None:
    async with oidc_node() as (node, first):
        create = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"jobs/1"))
        renewal = pb.LeaseKeepAliveRequest(ID=LEASE)
        watch, watching = node.stream("Watch", "ann")
        renewals, renewing = node.stream("LeaseKeepAlive", "ann")
        watch.request(create)
        renewals.request(renewal)
        assert not (await watch.next_response(pb.WatchResponse)).canceled
        assert (await renewals.next_response(pb.LeaseKeepAliveResponse)).TTL
        node.tokens["ann"] = SECOND
        other, other_watching = node.stream("Watch", "ann")
        other.request(create)
        await other.next_response(pb.WatchResponse)

        first.left_s = 0
        with pytest.raises(CallFailed) as ended:
            await asyncio.wait_for(watching, 2 * OIDC_CHECK_S)
        assert ended.value.status is Status.UNAVAILABLE
        renewals.request(renewal)
        with pytest.raises(CallFailed, match="invalid auth token"):
            await renewing

        assert (await node.ask("LeaseKeepAlive", "ann", renewal)).TTL
        await node.ask("Put", "ann", pb.PutRequest(key=b"jobs/1", value=b"2"))
        assert (await other.next_response(pb.WatchResponse)).events
        other_watching.cancel()


@in_virtual_time
async def test_a_watch_added_just_after_the_expiry_fails_as_unavailable() -> None:
    async with oidc_node() as (node, first):
        first.left_s = OIDC_CHECK_S / 10
        create = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"jobs/1"))
        watch, watching = node.stream("Watch", "ann")
        watch.request(create)
        await watch.next_response(pb.WatchResponse)
        await asyncio.sleep(2 * first.left_s)
        first.left_s = 0
        watch.request(create)
        with pytest.raises(CallFailed) as ended:
            await asyncio.wait_for(watching, OIDC_CHECK_S / 10)
        assert ended.value.status is Status.UNAVAILABLE


@in_virtual_time
async def test_an_etcd_client_logs_in_with_the_token_as_its_password() -> None:
    async with oidc_node() as (node, _):
        login = pb.AuthenticateRequest(name="ann", password=FIRST)
        assert (await node.ask("Authenticate", "stranger", login)).token == FIRST
        for login.name in ("root", "unknown"):
            with pytest.raises(CallFailed, match="authentication failed"):
                await node.ask("Authenticate", "stranger", login)


@in_virtual_time
async def test_revoking_the_role_rejects_the_token_and_ends_its_watches() -> None:
    async with oidc_node() as (node, _):
        watch = (await node.auth.service_for(BEARER)).watch(JOBS.keys)
        await node.auth.internal.users.change(RevokeRole("ann", ROLE))
        with pytest.raises(WatchEnded):
            await watch.next(1)
        with pytest.raises(Unauthenticated, match="0 users have the role 'oidc:shop'"):
            await node.auth.service_for(BEARER)


@in_virtual_time
async def test_a_subject_of_two_users_is_rejected() -> None:
    async with oidc_node() as (node, _):
        await node.auth.internal.users.change(GrantRole("root", ROLE))
        with pytest.raises(Unauthenticated, match="2 users have the role"):
            await node.auth.service_for(BEARER)


@in_virtual_time
async def test_an_api_token_does_not_outlive_the_oidc_token_that_created_it() -> None:
    async with oidc_node() as (node, first):
        service = await node.auth.service_for(BEARER)
        made = await service.users.create_token("ann", "longer", lasts_ms=0)
        assert made.ends_in_ms is not None
        assert made.ends_in_ms <= first.left_s * 1000


@in_virtual_time
async def test_a_node_without_an_issuer_names_the_missing_setting() -> None:
    async with secured_node() as node:
        with pytest.raises(Unauthenticated, match="OIDC_ISSUER is not set"):
            await node.auth.service_for(BEARER)
