"""The object that a request to the console names.

Keys are in the query, because browsers and proxies would remove "." and ".." and merge slashes in a path.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from bleepstore.console import forms, gateway
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects.properties import as_stored

# A response to HEAD has no message.
_REASONS: Final = {
    400: "This object is encrypted with a customer's key (SSE-C), or its address is invalid.",
    404: "This object does not exist, or it has been deleted.",
    405: "This version is a delete marker.",
}


class Address(NamedTuple):
    bucket: str
    key: str
    version: str | None = None

    @classmethod
    def requested(cls, bucket: str) -> Address:
        return cls(bucket, forms.exact("key"), forms.text("version") or None)

    def target(self, *subresources: str, **query: str | None) -> str:
        return gateway.target(
            self.bucket, self.key, {**dict.fromkeys(subresources, ""), **query, "versionId": self.version}
        )

    def head(self) -> dict[str, str]:
        """Return the object's headers, with their values as they are stored. Raises: Failure."""
        path = self.target()
        try:
            return as_stored(gateway.s3("HEAD", path).headers)
        except Failure as failure:
            raise Failure(_REASONS.get(failure.status, failure.message), failure.status) from None

    def is_gone(self) -> bool:
        """Return whether S3 says that this does not exist. It does not tell a visitor who may not look."""
        found = attempt(self.head)
        return isinstance(found, Failure) and found.status == 404
