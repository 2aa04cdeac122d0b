"""Warns of lifecycle rules that would destroy the tables and views that the visitor may see."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.console import gateway
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import reach
from bleepstore.core.lifecycle.rules import configuration
from bleepstore.domain.config.lifecycle import DOCUMENT, Configuration
from bleepstore.s3.access.authorize import may
from bleepstore.s3.request import S3Request
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.iceberg import expiry
else:
    expiry = LazyModule("bleepstore.iceberg.expiry")


def lifecycle_warnings(bucket: str, key: str = reach.CATALOG, new_rules: Configuration | None = None) -> list[str]:
    """Check a namespace or a pointer against `new_rules`, or else against the bucket's rules."""

    def view(request: S3Request) -> list[str]:
        has_rules = DOCUMENT in request.bucket.documents and may(request, "s3:GetLifecycleConfiguration")
        if not ((new_rules or has_rules) and reach.sees_objects(request, key)):
            return []
        rules = new_rules or configuration(request.bucket)
        return expiry.warnings(
            request.store, bucket, rules, key, lambda each: may(request, "s3:GetObject", each.key, each)
        )

    found = attempt(gateway.run, "ConsoleLifecycleWarnings", "", gateway.target(bucket), view)
    return [] if isinstance(found, Failure) else found
