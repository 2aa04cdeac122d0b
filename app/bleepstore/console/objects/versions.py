"""Lists, restores and deletes the versions of an object."""

from __future__ import annotations

from dataclasses import replace
from itertools import takewhile

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.access import anonymous
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import copying, iceberg_tables, listing, locks, paths, reach, selection, undeleting
from bleepstore.console.objects.address import Address
from bleepstore.console.pages import done, render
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
    key = forms.exact("key")
    own = takewhile(lambda each: each.key == key, selection.versions(bucket, [key]))
    history = next(undeleting.histories(own), None)
    if history is None:
        raise Failure("No version of this object is left.", 404)
    undeleting.undelete(bucket, history, reach.in_folder(bucket, paths.parent(key)))
    if attempt(anonymous.of_object, Address(bucket, key)):
        return done("The object is back. It is public, so it can be downloaded without a key.", is_warning=True)
    return done("The object is back.")


@bp.post("/versions/delete")
def delete(bucket: str) -> flask.Response:
    address = Address(bucket, forms.exact("key"), forms.required("version"))
    if address.version == "null":  # a later write takes over this id
        own = takewhile(lambda each: each.key == address.key, listing.versions_below(bucket, address.key))
        forms.require_unchanged(
            next(([each.modified_ms, each.etag] for each in own if each.version_id == "null"), None)
        )
    page = flask.url_for("details.page", bucket=bucket, key=address.key)
    if address.is_gone():
        return done("This version was already gone.", page)
    may_break = not forms.text("break_tables") and _is_current(address)
    if may_break and (tables := iceberg_tables.affected(bucket, [address.key])):
        url = flask.url_for("versions.delete", seen=forms.text("seen"), **address._asdict())
        question = render("objects/tables_question", tables=tables, url=url)
        return flask.Response(question, headers={"HX-Retarget": "#loaded-dialog", "HX-Reswap": "innerHTML"})
    try:
        gateway.s3("DELETE", address.target())
    except Failure as failure:
        raise Failure(locks.explained(address, failure.message), failure.status) from None
    return done("Deleted the version.", page)


def _is_current(address: Address) -> bool:
    """Return whether a version is the object that readers get. In doubt, it is."""
    newest = attempt(lambda: next(listing.versions_below(address.bucket, address.key), None))
    if isinstance(newest, Failure):
        return True
    return newest is not None and newest.version_id == address.version and not newest.is_delete_marker
