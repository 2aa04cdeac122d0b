"""DeleteObjects: up to 1,000 keys in one request, each with its own outcome."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from bleepstore.auth.authz.resource import ContextOverride
from bleepstore.core.buckets.slashes import resolve_all
from bleepstore.core.objects import write as objects
from bleepstore.core.objects.write import DeleteTarget
from bleepstore.domain import slashes
from bleepstore.domain.errors import InvalidRequest, NoSuchVersion, ObjectLocked, S3Error
from bleepstore.domain.names import check_key, is_version_id
from bleepstore.domain.object_records import DELETE, ObjectRecord
from bleepstore.domain.types import Condition, Removed
from bleepstore.runtime import paced
from bleepstore.s3 import object_log, xml
from bleepstore.s3.access import messages
from bleepstore.s3.access.authorize import PolicyContext, denied, may_on_keys, require_compare
from bleepstore.s3.access.conditional import may_compare_version
from bleepstore.s3.access.object_lock import asks_to_bypass, explain_lock
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.rule import Needs

if TYPE_CHECKING:
    from bleepstore.domain.policy.patterns import Values

bp = S3Blueprint("delete_objects")

_ITEM_CONDITION_KEYS = ("s3:versionid", "s3:if-match")  # Policy condition keys whose values differ from item to item.


@bp.post("/<bucket>", subresource="delete", action="s3:DeleteObject", needs=Needs.BUCKET)
def delete_objects(request: S3Request) -> S3Response:
    expected = request.payload.expected
    if expected.content_md5 is None and expected.checksum_algorithm is None:
        raise InvalidRequest("Missing required header for this request: Content-MD5 OR x-amz-checksum-*")
    document = xml.read.read_delete(read_all(request.payload, xml.read.DELETE_MAX_BYTES))
    permissions = _ItemPermissions(request)

    items, refused = _resolved(request, document.items)
    errors = [_item_error(item, permissions, refused) for item in paced(items)]
    targets = [
        DeleteTarget(item.key, item.version_id, _condition(item), permissions.may_bypass(item))
        for item, error in zip(items, errors, strict=True)
        if error is None
    ]
    owner_id = request.principal.id or request.bucket.owner_id
    try:
        removed = iter(objects.delete_objects(request.store, request.bucket.name, owner_id, targets))
    except S3Error as failure:  # some of the objects may be gone all the same
        object_log.record(
            request, request.bucket, DELETE, [ObjectRecord(each.key, each.version_id, failure) for each in targets]
        )
        raise
    results = [next(removed) if error is None else error for error in errors]
    for item, result in zip(items, results, strict=True):
        if isinstance(result, ObjectLocked):
            explain_lock(request, result, item.key)
    records = (
        ObjectRecord.of_delete(item.key, item.version_id, result) for item, result in zip(items, results, strict=True)
    )
    object_log.record(request, request.bucket, DELETE, records, "BATCH.DELETE.OBJECT")
    outcomes = map(_outcome, items, results)
    shown = [outcome for outcome in outcomes if isinstance(outcome, xml.results.NotDeleted) or not document.quiet]
    return xml_response(xml.results.delete_result(shown))


def _resolved(
    request: S3Request, items: Sequence[xml.read.DeleteItem]
) -> tuple[Sequence[xml.read.DeleteItem], dict[str, S3Error]]:
    """Return the items with the keys that they mean, and the error for each key whose slashes the bucket refuses."""
    bucket = request.bucket
    if slashes.DOCUMENT not in bucket.documents:
        return items, {}
    changed = resolve_all(request.store, bucket, [item.key for item in items])
    return (
        [replace(item, key=key) if (key := changed.get(item.key)) else item for item in items],
        {sent: slashes.refusal(bucket, sent) for sent, key in changed.items() if key is None},
    )


def _outcome(item: xml.read.DeleteItem, removed: Removed | S3Error) -> xml.results.Deleted | xml.results.NotDeleted:
    """Return the Deleted or Error entry of the DeleteObjects response for one item. Items fail independently."""
    if isinstance(removed, S3Error):
        return xml.results.NotDeleted(item.key, item.version_id, removed)
    marker_id = removed.version_id if removed.is_delete_marker else None
    return xml.results.Deleted(item.key, item.version_id, removed.is_delete_marker, marker_id)


class _ItemPermissions:
    """Checks permissions for each item of a DeleteObjects request, because a policy may treat keys differently."""

    def __init__(self, request: S3Request) -> None:
        self._request = request
        self._by_action: dict[str, Callable[[str, Values], bool]] = {}
        self._asks_to_bypass = asks_to_bypass(request)

    def may_bypass(self, item: xml.read.DeleteItem) -> bool:
        """Return whether the caller asked, and is allowed, to bypass governance retention for this item."""
        return self._asks_to_bypass and item.version_id is not None and self._may("s3:BypassGovernanceRetention", item)

    def require_delete(self, item: xml.read.DeleteItem) -> None:
        """Raises: AccessDenied."""
        request, action = self._request, "s3:DeleteObject" if item.version_id is None else "s3:DeleteObjectVersion"
        if not self._may(action, item):
            raise messages.denied(request, action, request.bucket, item.key, None, self._context(item))
        condition = _condition(item)
        if condition is None or not condition.compares:
            return
        if item.version_id is None:
            require_compare(request, item.key)
        elif not may_compare_version(request, item.key, item.version_id):
            raise denied(request, "s3:GetObjectVersion", item.key)

    def _may(self, action: str, item: xml.read.DeleteItem) -> bool:
        if action not in self._by_action:
            self._by_action[action] = may_on_keys(self._request, action, _ITEM_CONDITION_KEYS)
        context = self._context(item)
        return self._by_action[action](item.key, lambda name: context.policy_value(name, None))

    def _context(self, item: xml.read.DeleteItem) -> ContextOverride:
        """Return the values of policy condition keys for one item of the request."""
        item_values = {"s3:versionid": item.version_id, "s3:if-match": item.etag}
        return ContextOverride(
            PolicyContext(self._request),
            {name: None if text is None else (text,) for name, text in item_values.items()},
        )


def _item_error(
    item: xml.read.DeleteItem, permissions: _ItemPermissions, refused: Mapping[str, S3Error]
) -> S3Error | None:
    """Return the error that prevents deleting this item, or None if it may be deleted."""
    try:
        check_key(item.key)
        if item.version_id is not None and not is_version_id(item.version_id):
            return NoSuchVersion()
        permissions.require_delete(item)
    except S3Error as error:
        return error.with_traceback(None)
    return refused.get(item.key)


def _condition(item: xml.read.DeleteItem) -> Condition | None:
    if item.etag is None and item.size_bytes is None and item.modified_s is None:
        return None
    return Condition(
        if_match=None if item.etag is None else (item.etag,),
        if_match_size_bytes=item.size_bytes,
        if_match_modified_s=item.modified_s,
    )
