"""The reasons why something on MinIO's drives cannot be copied."""

from __future__ import annotations

from typing import Final

from msgpack import BufferFull, OutOfData, UnpackException

from bleepstore.s3_client.errors import Rejected

DAMAGED: Final = "damaged"
UNDECRYPTABLE: Final = "undecryptable"
SSE_C: Final = "sse-c"
TIERED: Final = "tiered"
BUCKET_NAMES: Final = "bucket-names"
OBJECT_TAGS: Final = "object-tags"
UNKNOWN_FORMATS: Final = "unknown-formats"
OBJECT_KINDS: Final = (BUCKET_NAMES, DAMAGED, OBJECT_TAGS, SSE_C, TIERED, UNDECRYPTABLE, UNKNOWN_FORMATS)

_OF_PARSERS: Final = (
    ValueError,
    LookupError,
    TypeError,
    AttributeError,
    OverflowError,
    RecursionError,
    UnpackException,
)
_DETAILS: Final[dict[type, str]] = {
    BufferFull: "an item is too large",
    OutOfData: "it ends too early",
    RecursionError: "it has too many levels",
}


class Obstacle(Rejected):
    """`kind` is the name with which the operator can accept the loss, or "" if there is none."""

    def __init__(self, reason: str, kind: str = "") -> None:
        super().__init__(reason)
        self.kind = kind

    @property
    def advice(self) -> str:
        return f"{self.message}; --skip {self.kind} leaves it out" if self.kind else self.message


class parsing:  # noqa: N801 - used as `suppress` is; a generator would cost as much as a small parser
    """Turns the errors that unexpected bytes cause in a parser into an Obstacle."""

    def __init__(self, what: str) -> None:
        self._what = what

    def __enter__(self) -> None:
        pass

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if isinstance(error, _OF_PARSERS):
            detail = f"{error} is missing" if isinstance(error, KeyError) else str(error) or type(error).__name__
            raise Obstacle(f"{self._what} is damaged: {_DETAILS.get(type(error), detail)}", DAMAGED) from None
