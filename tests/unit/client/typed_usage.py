"""Input for type checkers. Each line that ends in "rejected" must be reported, and no other."""

from dataclasses import dataclass, replace
from typing import Annotated, Any, Literal, assert_type

from kvorum.client import (
    AsyncClient,
    AsyncLeadership,
    AsyncMirror,
    Client,
    KeyValue,
    Leadership,
    Mirror,
)


@dataclass
class Cart:
    total: int = 0


type Carts = list[Cart]


def takes_cart(cart: Cart) -> None: ...
def takes_text(text: str) -> None: ...
def lead(leadership: Leadership) -> None: ...
async def lead_async(leadership: AsyncLeadership) -> None: ...
async def keep(cart: Cart) -> Cart:
    return cart


def blocking(kv: Client) -> tuple[Mirror[Cart], KeyValue]:
    takes_cart(kv.update("k", lambda cart: replace(cart, total=cart.total + 1), type=Cart))
    takes_cart(kv.update("k", lambda cart: Cart(cart.total), Cart()))
    kv.update("k", lambda tags: [*tags, "new"], default=[])
    kv.update("k", lambda count: (count or 0) + 1, None)
    kv.update("k", lambda cart: cart or Cart(), type=Cart | None)
    kv.update("k", lambda cart: Cart(cart.total), type=Cart | None)  # rejected
    assert_type(kv.value("k", type=int | None), int | None)
    assert_type(kv.value("k", type=Literal["on", "off"]), Literal["on", "off"])
    assert_type(kv.value("k", type=Carts), list[Cart])
    assert_type(kv.value("k", type=Cart), Cart)
    assert_type(kv.value("k"), Any)
    assert_type(kv.mirror("s/", type=Annotated[Cart, "doc"]).current, Cart)
    kv.value("k", type=3)  # rejected
    kv.update("k", lambda cart: Cart(cart.totl), type=Cart)  # rejected
    kv.update("k", lambda cart: Cart(cart.totl), Cart())  # rejected
    kv.update("k", takes_cart, type=Cart)  # rejected
    kv.leader_job("job", lead).start().stop()
    kv.leader_job("job", takes_text)  # rejected
    kv.run_as_leader("job", lead_async)  # rejected
    kv.lock("job", on_lost=takes_text)  # rejected
    kv.mirror("s/", type=Cart, on_change=takes_text)  # rejected
    kv.mirror("s/", on_change=takes_cart)  # rejected
    kv.mirror("s/", type=Cart, on_error=takes_cart)  # rejected
    return kv.mirror("s/", type=Cart, on_change=takes_cart).start(), kv.get("k")


async def asynchronous(kv: AsyncClient) -> AsyncMirror[Cart]:
    takes_cart(await kv.update("k", keep, type=Cart))
    takes_cart(await kv.update("k", lambda cart: Cart(cart.total), type=Cart))
    await kv.update("k", lambda cart: Cart(cart.totl), type=Cart)  # rejected
    await kv.leader_job("job", lead_async).start()
    kv.leader_job("job", lead)  # rejected
    kv.mirror("s/", type=Cart).on_change(takes_text)  # rejected
    return await kv.mirror("s/", type=Cart).start()
