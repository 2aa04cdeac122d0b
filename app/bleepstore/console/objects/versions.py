"""Lists, restores and deletes the versions of an object."""

from __future__ import annotations

from dataclasses import replace
from itertools import takewhile

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.errors import Failure
from bleepstore.console.objects import copying, listing
from bleepstore.console.objects.address import Address
from bleepstore.console.pages import done
from bleepstore.domain.types import ListedVersion, Page, VersionQuery

bp = flask.Blueprint("versions", __name__)


def history_of(address: Address) -> Page[ListedVersion]:
    """Return the requested page of an object's versions, newest first."""
    after = forms.text("after") or None
    page = listing.history(
        VersionQuery(
            bucket=address.bucket, prefix=address.key, delimiter="/", after=address.key if after else "",
            after_version_id=after, limit=listing.PAGE_ROWS,
        )
    )  # fmt: skip
    own = tuple(each for each in page.entries if each.key == address.key)
    return replace(page, entries=own, is_truncated=page.is_truncated and page.last == address.key)


@bp.post("/versions/restore")
def restore(bucket: str) -> flask.Response:
    source = Address(bucket, forms.exact("key"), forms.required("version"))
    copying.copy(source, source._replace(version=None), source.head(), {})
    return done("Restored the version.", flask.url_for("details.page", bucket=bucket, key=source.key))


@bp.post("/versions/undelete")
def undelete(bucket: str) -> flask.Response:
    """Remove the delete markers that hide an object's newest version."""
    address = Address(bucket, forms.exact("key"))
    entries = history_of(address).entries
    newest = next((at for at, each in enumerate(entries) if not each.is_delete_marker), None)
    if newest is None:
        raise Failure("No recent version of this object is left.", 404)
    if any(each.version_id == "null" for each in entries[:newest]):
        # Another client's write could reuse that id at any moment, and must not be deleted.
        source = address._replace(version=entries[newest].version_id)
        copying.copy(source, address, source.head(), {"if-none-match": "*"})
    else:
        for marker in reversed(entries[:newest]):
            gateway.s3("DELETE", address._replace(version=marker.version_id).target())
    return done("The object is back.")


@bp.post("/versions/delete")
def delete(bucket: str) -> flask.Response:
    address = Address(bucket, forms.exact("key"), forms.required("version"))
    if address.version == "null":  # a later write takes over this id
        own = takewhile(lambda each: each.key == address.key, listing.versions_below(bucket, address.key))
        forms.require_unchanged(
            next(([each.modified_ms, each.etag] for each in own if each.version_id == "null"), None)
        )
    gateway.s3("DELETE", address.target())
    return done("Deleted the version.", flask.url_for("details.page", bucket=bucket, key=address.key))
