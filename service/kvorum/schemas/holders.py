"""The holders of a lock, a semaphore or an election, as the REST API lists them."""

from typing import Annotated, Final

from msgspec import Struct

from kvorum.schemas.lock_keys import Kind
from kvorum.schemas.member_status import doc

WAITERS_MAX: Final = 20
PREVIEW_CHARACTERS: Final = 200


class Acquisition(Struct, frozen=True):
    """A holder or a waiter."""

    lease: Annotated[str, doc("Its lease.", "worker-7")]
    token: Annotated[int, doc("Its fencing token.", 42)]
    preview: Annotated[
        str, doc(f"The first {PREVIEW_CHARACTERS} characters of its value, as JSON text.", '"w7"')
    ]


class HeldQueue(Struct, frozen=True):
    """A lock, semaphore or election, with its holders and its first waiters, in order."""

    kind: Kind
    name: Annotated[str, doc("Its name.", "reports/daily")]
    holders: list[Acquisition]
    waiters: list[Acquisition]
    waiting: Annotated[
        int, doc(f"Number of waiters, of which at most {WAITERS_MAX} are listed.", 0)
    ]
