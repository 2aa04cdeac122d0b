"""The interface through which the store reads an origin. writing.py has the one through which it writes."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Generator, Mapping, Sequence
from typing import NamedTuple, Self

from bleepstore.config.values.origins import Origin
from bleepstore.core.objects.blobs import OpenBody
from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable
from bleepstore.domain.types import Attributes, Checksum, Tags
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.sources.writing import Writer


class OriginUnavailable(ServiceUnavailable):
    """The origin as a whole cannot be used. Clients see only the message; `reason` may name paths, but no secrets."""

    def __init__(self, reason: str, state: str = "unavailable") -> None:
        super().__init__(f"The bucket's origin, which has the object's bytes, is {state}.")
        self.reason = reason


class ObjectChanged(BlobMissing):
    """The origin no longer has the content that a token names."""

    default = "The object has been changed or deleted in the bucket's origin."


class Unreadable(InternalError):
    """One object exists but cannot be read. `reason` is a clause such as "it is archived", and clients see it."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"The object cannot be read from the bucket's origin: {reason}.")
        self.reason = reason


class Description(NamedTuple):
    """The data for an object's row. If `entry.etag` has the form of an MD5, it is the MD5 of the bytes."""

    entry: Entry
    attributes: Attributes = Attributes()
    tags: Tags = ()
    checksum: Checksum | None = None  # of the whole object
    exact_token: str = ""  # for a write's condition, if `entry.token` is not enough, as for a service's empty object


class Source(ABC):
    """Reads one origin. The constructor does no I/O.

    Many greenlets call the methods at once, so they must not block the hub (I8). They retry transient failures, and
    then raise OriginUnavailable. A missing bucket or root directory is such a failure, and never a missing object.
    """

    has_exact_tokens = True  # false if a token is an ETag, which a service may keep although the bytes change
    has_cheap_sizes = True  # false if `sizes_of` costs more than finding out which objects have copies

    def __init__(self, settings: Origin) -> None:
        self.settings = settings

    @abstractmethod
    def pages(self) -> Generator[Sequence[Entry]]:
        """Yield all objects in any order, up to a few thousand at a time. An incomplete listing raises (I16)."""

    @abstractmethod
    def describe(self, key: str) -> Description | None:
        """Return an object's present state, or None if it does not exist. Raises: Unreadable."""

    @abstractmethod
    def is_alias(self, entry: Entry) -> bool:
        """Return whether `describe` has found an object only because the origin merges its name with another spelling."""

    @abstractmethod
    def names_in(self, folder: str, limit: int) -> Sequence[str]:
        """Return up to `limit` names of the objects and folders in a folder, which ends with "/". Raises: Unreadable."""

    def is_rounded(self, token: str, new_token: str) -> bool:
        """Return whether a token has changed only because a copy, as by tar, has cut the object's time to seconds."""
        return False

    def attributes_of(self, key: str) -> Attributes | None:
        """Return an object's attributes without I/O if they follow from its name and it has no tags. Otherwise None."""
        return None

    @abstractmethod
    def sizes_of(self, keys: Sequence[str]) -> Mapping[str, int]:
        """Return the current sizes of those of the objects that exist. `keys` are sorted."""

    def is_worth_examining(self, key: str) -> bool:
        """Return whether to read an object's first bytes, to find out if it is an export."""
        return key.lower().endswith((".jsonl", ".ndjson", ".json", ".gz"))

    @abstractmethod
    def read(self, key: str, token: str, start: int, length: int) -> OpenBody:
        """Open a range that is not empty, as bytes or as an iterator with `close`, but never as a `FileSpan`.

        Raises: ObjectChanged, Unreadable. An iterator raises them before it yields its last chunk.
        """

    def has_folder(self, key: str) -> bool:
        """Return whether the key ends with a slash, and names a folder that is no object but can stand for one."""
        return False

    def can_hold(self, header: str, value: str) -> bool:
        """Return whether a write sends a header, so that `describe` returns it unchanged. This does no I/O.

        `header` is in lower case, such as "cache-control" or "x-amz-meta-colour". Only the row keeps the others.
        """
        return False

    def can_hold_tags(self, tags: Tags) -> bool:
        """Like `can_hold`, for a whole set of tags, which may be empty."""
        return False

    @abstractmethod
    def writer(self, mark: str) -> Writer:
        """Return a writer, without I/O. Call this only if the origin's settings make it writable (I19)."""

    @abstractmethod
    def below(self, settings: Origin, folder: str) -> Self:
        """Return the source of a folder at the top, which shares this one's threads and connections. This does no I/O.

        `settings` has the folder's own path or prefix.
        """
