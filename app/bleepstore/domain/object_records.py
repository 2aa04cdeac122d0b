"""What was done to one object, for the audit log and access logs."""

from __future__ import annotations

from typing import Final, NamedTuple, Self

from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Published, Removed, Versioning

# The events of the audit log.
READ: Final = "object.read"
WRITE: Final = "object.write"
DELETE: Final = "object.delete"
TRANSITION: Final = "object.transition"
ABORT: Final = "upload.abort"


class ObjectRecord(NamedTuple):
    key: str
    version_id: str | None = None  # the version that was named or written
    error: S3Error | None = None
    size_bytes: int | None = None
    marker_id: str | None = None  # the delete marker that was created or, if it is `version_id`, removed
    rule: str = ""  # the id of a lifecycle rule

    @classmethod
    def of_delete(cls, key: str, version_id: str | None, result: Removed | S3Error) -> Self:
        if isinstance(result, S3Error):
            return cls(key, version_id, result)
        return cls(key, version_id, marker_id=result.version_id if result.is_delete_marker else None)

    @classmethod
    def of_write(cls, key: str, size_bytes: int, result: Published | S3Error) -> Self:
        if isinstance(result, S3Error):
            return cls(key, error=result)
        return cls(key, None if result.versioning is Versioning.UNVERSIONED else result.version_id, None, size_bytes)

    def status(self, event: str) -> int:
        """Return the HTTP status that a request for only this object would have had."""
        return self.error.status if self.error else 204 if event in (DELETE, ABORT) else 200
