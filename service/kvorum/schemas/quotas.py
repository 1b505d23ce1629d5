"""A prefix that has a quota, as the REST API describes it."""

from typing import Annotated

from msgspec import Struct

from kvorum.schemas.member_status import doc


class QuotaItem(Struct, frozen=True, rename="camel", kw_only=True):
    """A prefix that has a quota, and how much of it is used."""

    prefix: Annotated[str, doc("The declared prefix.", "shop/")]
    bytes_max: Annotated[int, doc("The quota.", 67108864)]
    size_bytes: Annotated[int, doc("What its keys count toward the quota.", 8123)]
    keys: Annotated[int, doc("Number of its keys.", 17)]
    is_counting: Annotated[
        bool, doc("Whether `sizeBytes` still lacks some keys, as it does for a moment.", False)
    ]
