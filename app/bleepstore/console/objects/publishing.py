"""Finds out whether a copy, a move or a rename would let anonymous clients download an object that they could not."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from bleepstore.auth.authz import resource as access
from bleepstore.console import gateway
from bleepstore.console.access.anonymous import Anonymous
from bleepstore.console.pacing import giving_way
from bleepstore.core import lookup
from bleepstore.domain import slashes
from bleepstore.domain.types import Bucket, Version
from bleepstore.s3.access.authorize import may
from bleepstore.s3.request import S3Request


def is_possible(bucket: str, to_bucket: str, moved: Mapping[str, str]) -> bool:
    """Return whether the objects must be examined. `moved` maps each ticked object or folder to its new name."""

    def view(request: S3Request) -> bool:
        if not access.might_permit(request.principal, "s3:PutObject", request.bucket):
            return False
        before, after = Anonymous(request, lookup.bucket(request.store, bucket)), Anonymous(request, request.bucket)
        # A moved object keeps its ACL, which a Deny may have overridden so far.
        return any(
            after.downloads_below(_stored(request.bucket, new)) or before.is_denied_below(old)
            for old, new in giving_way(moved.items())
        )

    return gateway.run("ConsolePermissions", "", gateway.target(to_bucket), view)


def first_published(bucket: str, to_bucket: str, pairs: Sequence[tuple[str, str]], *, is_copy: bool) -> str | None:
    """Return the first new key that more clients could download than its source. Each pair has an old and a new key."""

    def view(request: S3Request) -> str | None:
        target, new_keys = lookup.bucket(request.store, to_bucket), dict(pairs)
        before, after = Anonymous(request, request.bucket), Anonymous(request, target)
        for key, found in giving_way(lookup.current_versions(request.store, bucket, new_keys, with_bytes=False)):
            source = found.version
            if source is None or source.is_delete_marker or not may(request, "s3:GetObject", key, source):
                # The answer must not reveal whether an object exists that the visitor cannot read.
                source = Version(
                    bucket=bucket, key=key, version_id="null", sequence=0, is_current=True, is_delete_marker=False,
                    owner_id=target.owner_id, modified_ms=0,
                )  # fmt: skip
            result = source._replace(key=_stored(target, new_keys[key]))
            if is_copy:
                result = result._replace(acl=None, owner_id=request.principal.id)
            if after.downloads(result) > before.downloads(source):
                return result.key
        return None

    return gateway.run("ConsolePermissions", "", gateway.target(bucket), view)


def _stored(bucket: Bucket, key: str) -> str:
    return slashes.cleaned(key) if slashes.affects(bucket, key) else key
