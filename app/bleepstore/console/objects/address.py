"""The object that a request to the console names.

Keys are in the query, because browsers and proxies would remove "." and ".." and merge slashes in a path.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final, NamedTuple

from bleepstore.console import forms, gateway
from bleepstore.console.context import store
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects.properties import as_stored
from bleepstore.core import lookup
from bleepstore.domain.config.origins import writes_of
from bleepstore.domain.errors import S3Error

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

    def enforceable(self, condition: gateway.Fields) -> gateway.Fields:
        """Return If-Match or If-None-Match for a write. If a writable origin ignores it, and it holds now, return none.

        S3 would refuse the write otherwise. It judges a condition that does not hold.
        """
        etag = condition.get("if-match")
        if not condition or not self._ignores_conditions(to_replace=bool(etag)):
            return condition
        holds = self.head()["etag"] == etag if etag else self.is_gone()
        return {} if holds else condition

    def _ignores_conditions(self, *, to_replace: bool) -> bool:
        with suppress(S3Error):  # the write reports it
            bucket = lookup.bucket(store(), self.bucket)
            if lookup.write_through(store(), bucket):
                enforced = writes_of(bucket).conditions
                return not (enforced.replace if to_replace else enforced.create)
        return False
