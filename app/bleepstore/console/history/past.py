"""The page that shows a folder as it was at an earlier time."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

import flask

from bleepstore.auth.authz import resource as access
from bleepstore.console import context, forms, gateway
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import listing, reach
from bleepstore.console.pacing import give_way
from bleepstore.console.pages import render
from bleepstore.core import lookup
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import InvalidBucketState
from bleepstore.domain.names import as_folder
from bleepstore.domain.types import Page, Version, Versioning, VersionQuery
from bleepstore.history.timeline import Cut, KeyHistory, page_at
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.s3.request import S3Request

bp = flask.Blueprint("past", __name__)

PAGE_READS_MAX: Final = 200  # of up to `listing.PAGE_ROWS` versions each; after these, the page ends early
KEY_READS_MAX: Final = 100  # to find the version that one key had
FOLDER_READS_MAX: Final = 10  # to find any object that a subfolder had
GLANCE_ROWS: Final = 5  # in a subfolder's first read, which is usually enough


class Row(NamedTuple):
    key: str
    history: KeyHistory | None = None  # None for a folder
    is_certain: bool = True  # false if it may not have existed then


class Listing(NamedTuple):
    rows: list[Row]
    following: str | None
    has_late_replicas: bool


@bp.get("/past")
def folder(bucket: str) -> str:
    prefix, now_ms = as_folder(forms.exact("prefix")), context.store().now_ms()
    at_ms, trusts_replicas = forms.moment_ms("time", now_ms), bool(forms.text("trust_replica_times"))
    query = VersionQuery(bucket, prefix, "/", forms.exact("after"), limit=listing.PAGE_ROWS)
    read = partial(_read, query, Cut(at_ms, trusts_replicas))
    page = (
        Failure(f"This time is in the future. The server's time is {exact_time(now_ms)}.")
        if at_ms > now_ms
        else attempt(gateway.run, "ListObjectVersions", "s3:ListBucketVersions", listing.target(query), read)
    )
    when = {"time": exact_time(at_ms), "trust_replica_times": 1 if trusts_replicas else None}
    can = reach.in_folder(bucket, prefix)
    return render("history/past", bucket=bucket, prefix=prefix, page=page, can=can, when=when, is_now=at_ms == now_ms)


def _read(query: VersionQuery, cut: Cut, request: S3Request) -> Listing:
    lookup.require_indexed(request.bucket)
    if request.bucket.versioning is Versioning.UNVERSIONED:
        raise InvalidBucketState("This bucket has never had versioning, so it has no history.")
    reader = _Reader(request, cut)
    rows, following = reader.rows(query)
    return Listing(sorted(rows, key=lambda row: row.history is not None), following, reader.has_late_replicas)


class _Reader:
    """Reads one page. Any number of later versions can lie between its rows, so every search has a limit."""

    def __init__(self, request: S3Request, cut: Cut) -> None:
        self._request, self._cut, self._reads = request, cut, 0
        self.has_late_replicas = False

    def rows(self, query: VersionQuery) -> tuple[list[Row], str | None]:
        """Return the rows in key order, and the position after which the next page begins."""
        rows: list[Row] = []
        while True:
            page, undecided = self._page(query, self._reads + KEY_READS_MAX)
            keys = {each.key: each for each in page.entries}
            for key in sorted([*keys, *page.common_prefixes]):
                if key in keys:
                    existed = None if key == undecided else keys[key].then is not None
                else:
                    existed = self._had_objects(VersionQuery(query.bucket, key, limit=GLANCE_ROWS))
                if existed is not False and key != query.prefix:
                    rows.append(Row(key, keys.get(key), bool(existed)))
                if len(rows) == listing.PAGE_ROWS or self._reads >= PAGE_READS_MAX:
                    return rows, key if page.is_truncated or key != page.last else None
            if not page.is_truncated:
                return rows, None
            query = replace(query, after=page.last)

    def _had_objects(self, query: VersionQuery) -> bool | None:
        """Return None if the visitor may not list the subfolder, or if the answer takes too many reads."""
        request, reads_max = self._request, self._reads + FOLDER_READS_MAX
        asked = access.ContextOverride(PolicyContext(request), {"s3:prefix": (query.prefix,), "s3:delimiter": None})
        if request.enforces_access and not access.permits(
            request.principal, "s3:ListBucketVersions", request.bucket, context=asked
        ):
            return None
        while self._reads < reads_max:
            page, undecided = self._page(query, reads_max)
            if any(each.then for each in page.entries):
                return True
            if not (undecided or page.is_truncated):
                return False
            query = replace(query, after=page.last, limit=listing.PAGE_ROWS)
        return None

    def _page(self, query: VersionQuery, reads_max: int) -> tuple[Page[KeyHistory], str | None]:
        """Also return the page's last key if the reads ran out among its versions."""
        undecided = None

        def read(part: VersionQuery) -> Page[Version]:
            nonlocal undecided
            if self._reads >= reads_max:
                undecided = part.after
                return Page(())
            self._reads += 1
            give_way(own=1)
            return self._request.store.metadata.list_versions(
                replace(part, limit=listing.PAGE_ROWS) if part.after else part
            )

        page = page_at(read, query, self._cut)
        self.has_late_replicas |= any(each.has_late_replica for each in page.entries)
        return page, undecided
