"""Records what was done to each object that no request's own record names, in the audit log and in access logs."""

from __future__ import annotations

from collections.abc import Iterable

from bleepstore.core.feed.describe import REQUEST
from bleepstore.core.store import Store
from bleepstore.domain.object_records import ObjectRecord


def audit(
    store: Store, event: str, operation: str, bucket: str, records: Iterable[ObjectRecord], via: str = ""
) -> None:
    """Write the records in the name of the current request, if any. Without an audit log, `records` is not read."""
    if store.audit is not None:
        request = REQUEST.get()
        store.audit.objects(event, operation, bucket, records, request, via or (request.via if request else ""))
