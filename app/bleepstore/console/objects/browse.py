"""The page that shows one folder of a bucket."""

from __future__ import annotations

from functools import partial

import flask
from werkzeug import Response

from bleepstore.console import forms, gateway
from bleepstore.console.access import anonymous
from bleepstore.console.context import is_root, may
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import listing, names, reach, sizes, sorting
from bleepstore.console.objects.address import Address
from bleepstore.console.pages import done, render
from bleepstore.domain.names import as_folder
from bleepstore.domain.types import ListQuery, VersionQuery

bp = flask.Blueprint("browse", __name__)


@bp.get("")
def folder(bucket: str) -> str | Response:
    prefix = as_folder(forms.exact("prefix"))
    after, shows_deleted = forms.exact("after"), bool(forms.text("deleted"))
    can, order = reach.in_folder(bucket, prefix), sorting.Order.requested()
    if can.trash_of and is_root():  # all others may not list it
        return flask.redirect(flask.url_for("trash.page", bucket=can.trash_of, prefix=prefix or None))
    found = attempt(sizes.below, bucket, prefix) if forms.text("sizes") else {}
    sums = {} if isinstance(found, Failure) else found
    warning = f"The folders' sizes cannot be shown. {found.message}" if isinstance(found, Failure) else ""
    url = partial(
        flask.url_for,
        "browse.folder",
        bucket=bucket,
        prefix=prefix or None,
        deleted=1 if shows_deleted else None,
        sizes=1 if sums else None,
    )
    query = (
        VersionQuery(bucket, prefix, "/", after, limit=listing.PAGE_ROWS)
        if shows_deleted
        else ListQuery(bucket, prefix, "/", after, listing.PAGE_ROWS, with_owners=False)
    )
    read = listing.folder_rows if order is None else partial(sorting.sorted_rows, order=order, sizes=sums)
    page = attempt(lambda: listing.run(query, read))
    if page is None:
        return flask.redirect(url(unsorted=1))
    is_unavailable = isinstance(page, Failure) and page.status == 503
    is_indexing = is_unavailable and can.origin_state == "indexing"
    job_id = can.fork.job_id if can.fork and not can.fork.is_finished else None
    if isinstance(page, Failure) and page.status != 403 and not (is_indexing or (is_unavailable and job_id)):
        raise page
    return render(
        "objects/folder",
        bucket=bucket,
        prefix=prefix,
        page=page,
        can=can,
        has_catalog=bool(attempt(reach.in_catalog, bucket)),
        exposures={} if isinstance(page, Failure) else anonymous.of_rows(bucket, [each.key for each in page.rows]),
        is_indexing=is_indexing,
        is_unfinished=job_id and (is_unavailable or may("admin:ForkBucket")),
        job=attempt(gateway.admin, "GET", "bucket-jobs", job_id) if job_id and may("admin:ForkBucket") else None,
        shows_deleted=shows_deleted,
        order=order,
        folder_url=url,
        sizes=sums,
        warning=sorting.TOO_LONG if forms.text("unsorted") else warning,
    )


@bp.post("/folders")
def create_folder(bucket: str) -> flask.Response:
    name = forms.text("name").strip("/")
    if not name:
        raise Failure("A folder's name needs more than spaces and slashes.")
    names.require_usable(name)
    key, taken = f"{forms.exact('prefix')}{name}/", Failure("This folder already exists.", 409)
    if listing.has_objects(bucket, key):
        raise taken
    address = Address(bucket, key)
    created = attempt(gateway.s3, "PUT", address.target(), headers=address.enforceable({"if-none-match": "*"}))
    if isinstance(created, Failure):
        raise taken if created.status == 412 else created
    return done(f"Created the folder {name}.")
