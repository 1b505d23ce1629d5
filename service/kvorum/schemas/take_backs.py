"""A node's decision on the take-back of a changeset."""

from typing import Annotated, Literal

from msgspec import Meta, Struct

from kvorum.schemas.verdicts import Verdict

Declined = Literal["notRejected", "otherCause", "laterDeploy"]


class TakeBackDecision(Struct, frozen=True, rename="camel"):
    """Whether a changeset is taken back. Once a step has written, all fields are empty."""

    declined: Annotated[
        Declined | None,
        Meta(
            description="Why the changeset stays: no application rejects its keys now, another "
            "write may be the cause, or a later deploy of its keys has started."
        ),
    ] = None
    rejections: Annotated[
        list[Verdict], Meta(description="The rejections that the changeset has caused.")
    ] = []
    taken_back_by: Annotated[
        int, Meta(description="The changeset of an earlier take-back of it, or 0.")
    ] = 0
