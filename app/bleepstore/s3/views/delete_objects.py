"""DeleteObjects: up to 1,000 keys in one request, each with its own outcome."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.auth.authz.resource import ContextOverride
from bleepstore.core.objects import write as objects
from bleepstore.core.objects.write import DeleteTarget
from bleepstore.domain.config import names as documents
from bleepstore.domain.errors import AccessDenied, InvalidRequest, NoSuchVersion, S3Error
from bleepstore.domain.names import check_key, is_version_id
from bleepstore.domain.policy.patterns import Values
from bleepstore.domain.types import Condition, Removed
from bleepstore.runtime import paced
from bleepstore.s3 import xml
from bleepstore.s3.access.authorize import PolicyContext, may_compare, may_on_keys
from bleepstore.s3.access.conditional import may_compare_version
from bleepstore.s3.access.object_lock import asks_to_bypass
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.rule import Needs
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.s3 import access_logs
else:
    access_logs = LazyModule("bleepstore.s3.access_logs")

bp = S3Blueprint("delete_objects")

_OF_ITEM = ("s3:versionid", "s3:if-match")  # condition keys that have their own value for each item


@bp.post("/<bucket>", subresource="delete", action="s3:DeleteObject", needs=Needs.BUCKET)
def delete_objects(request: S3Request) -> S3Response:
    expected = request.payload.expected
    if expected.content_md5 is None and expected.checksum_algorithm is None:
        raise InvalidRequest("Missing required header for this request: Content-MD5 OR x-amz-checksum-*")
    document = xml.read_delete(read_all(request.payload, xml.DELETE_MAX_BYTES))
    permitted = _Permitted(request)

    refused = [_refusal(item, permitted) for item in paced(document.items)]
    doomed = [
        DeleteTarget(item.key, item.version_id, _condition(item), permitted.bypass(item))
        for item, refusal in zip(document.items, refused, strict=True)
        if refusal is None
    ]
    owner_id = request.principal.id or request.bucket.owner_id
    removed = iter(objects.delete_objects(request.store, request.bucket.name, owner_id, doomed))
    outcomes = [
        _outcome(item, next(removed) if refusal is None else refusal)
        for item, refusal in zip(document.items, refused, strict=True)
    ]
    if documents.ACCESS_LOG in request.bucket.documents:
        access_logs.log_deletions(request, outcomes)
    shown = [outcome for outcome in outcomes if isinstance(outcome, xml.NotDeleted) or not document.quiet]
    return xml_response(xml.delete_result(shown))


def _outcome(item: xml.DeleteItem, removed: Removed | S3Error) -> xml.Deleted | xml.NotDeleted:
    """Return the outcome of one item. A failure does not affect the other items."""
    if isinstance(removed, S3Error):
        return xml.NotDeleted(item.key, item.version_id, removed)
    marker_id = removed.version_id if removed.is_delete_marker else None
    return xml.Deleted(item.key, item.version_id, removed.is_delete_marker, marker_id)


class _Permitted:
    """Checks each item's permission, because a policy may treat each one differently."""

    def __init__(self, request: S3Request) -> None:
        self._request = request
        self._current = may_on_keys(request, "s3:DeleteObject", _OF_ITEM)
        self._version = may_on_keys(request, "s3:DeleteObjectVersion", _OF_ITEM)

        self._bypass = (
            may_on_keys(request, "s3:BypassGovernanceRetention", _OF_ITEM) if asks_to_bypass(request) else None
        )

    def bypass(self, item: xml.DeleteItem) -> bool:
        """Return whether the deletion of this version overrides governance mode."""
        if self._bypass is None or item.version_id is None:
            return False
        return self._bypass(item.key, self._about(item))

    def delete(self, item: xml.DeleteItem) -> bool:
        may = self._current if item.version_id is None else self._version
        if not may(item.key, self._about(item)):
            return False
        condition = _condition(item)
        if condition is None or not condition.compares:
            return True
        if item.version_id is not None:
            return may_compare_version(self._request, item.key, item.version_id)
        return may_compare(self._request, item.key)

    def _about(self, item: xml.DeleteItem) -> Values:
        """Return the values of condition keys for one item."""
        of_item = {"s3:versionid": item.version_id, "s3:if-match": item.etag}
        about = ContextOverride(
            PolicyContext(self._request), {name: None if text is None else (text,) for name, text in of_item.items()}
        )
        return lambda name: about.policy_value(name, None)


def _refusal(item: xml.DeleteItem, permitted: _Permitted) -> S3Error | None:
    """Return the error of an item that must not be deleted, or None."""
    try:
        _check(item, permitted)
    except S3Error as error:
        return error
    return None


def _check(item: xml.DeleteItem, permitted: _Permitted) -> None:
    """Raises: the error with which the item is refused."""
    check_key(item.key)
    if item.version_id is not None and not is_version_id(item.version_id):
        raise NoSuchVersion
    if not permitted.delete(item):
        raise AccessDenied


def _condition(item: xml.DeleteItem) -> Condition | None:
    if item.etag is None and item.size_bytes is None and item.modified_s is None:
        return None
    return Condition(
        if_match=None if item.etag is None else (item.etag,),
        if_match_size_bytes=item.size_bytes,
        if_match_modified_s=item.modified_s,
    )
