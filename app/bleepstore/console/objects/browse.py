"""The page that shows one folder of a bucket."""

from __future__ import annotations

from dataclasses import replace

import flask

from bleepstore.console import forms, gateway
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import listing, reach
from bleepstore.console.pages import done, render
from bleepstore.domain.types import ListedVersion, ListQuery, Page, VersionQuery

bp = flask.Blueprint("browse", __name__)


@bp.get("")
def folder(bucket: str) -> str:
    prefix, after, shows_deleted = forms.exact("prefix"), forms.exact("after"), bool(forms.text("deleted"))
    if prefix and not prefix.endswith("/"):  # a typed address; sharing "photos" would also publish "photos-private/"
        prefix += "/"
    can = reach.in_folder(bucket, prefix)
    page = (
        attempt(_with_deleted, VersionQuery(bucket, prefix, "/", after, limit=listing.PAGE_ROWS))
        if shows_deleted
        else attempt(listing.current, ListQuery(bucket, prefix, "/", after, listing.PAGE_ROWS, with_owners=False))
    )
    if isinstance(page, Failure) and page.status != 403:
        raise page
    return render("objects/folder", bucket=bucket, prefix=prefix, page=page, can=can, shows_deleted=shows_deleted)


@bp.post("/folders")
def create_folder(bucket: str) -> flask.Response:
    name = forms.required("name").strip("/")
    if not name:
        raise Failure("A folder's name needs more than slashes.")
    created = attempt(
        gateway.s3, "PUT", gateway.target(bucket, f"{forms.exact('prefix')}{name}/"), headers={"if-none-match": "*"}
    )
    if isinstance(created, Failure):
        raise Failure("This folder already exists.", 409) if created.status == 412 else created
    return done(f"Created the folder {name}.")


def _with_deleted(query: VersionQuery) -> Page[ListedVersion]:
    """Return the current versions, including delete markers. The next page skips the last key's other versions."""
    page = listing.history(query)
    return replace(page, entries=tuple(each for each in page.entries if each.is_current))
