"""Searches a bucket by scanning its listing in short slices. The page asks for one slice after another."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final, NamedTuple
from unicodedata import normalize

import flask

from bleepstore import runtime
from bleepstore.console import forms, gateway
from bleepstore.console.access import anonymous
from bleepstore.console.errors import Failure
from bleepstore.console.objects import listing, reach
from bleepstore.console.pacing import give_way
from bleepstore.console.pages import render
from bleepstore.core import lookup
from bleepstore.core.objects import versions
from bleepstore.domain.encryption import SSE_C
from bleepstore.domain.header_text import text_of
from bleepstore.domain.names import as_folder
from bleepstore.domain.policy.globs import Glob
from bleepstore.domain.types import Listed, ListQuery, Version
from bleepstore.s3.access.authorize import may
from bleepstore.s3.request import S3Request

bp = flask.Blueprint("search", __name__)

SLICE_S: Final = 0.3
SLICE_HITS: Final = 100
ROUND_HITS: Final = 1_000  # after this many, the page waits for the visitor to ask for more
SCAN_ROWS: Final = 500  # decoded on the hub in one step, which delays other requests
WHOLE_SCAN_ROWS: Final = 100  # the same for rows with their tags and metadata
NAME_MAX_CHARS: Final = 200
_DAY_MS: Final = 86_400_000
_NO_LIMIT: Final = 1 << 63


@dataclass(frozen=True, slots=True)
class Criteria:
    words: tuple[str, ...]  # each is part of the folded key
    globs: tuple[Glob, ...]
    sizes: range
    moments_ms: range
    tag: str  # NAME or NAME=VALUE
    metadata: str

    @classmethod
    def requested(cls) -> Criteria:
        if len(forms.text("name")) > NAME_MAX_CHARS:
            raise Failure(f"Search for at most {NAME_MAX_CHARS} characters.")
        terms = _folded(forms.text("name")).split()
        largest, last_ms = forms.size_bytes("size_at_most"), forms.day_ms("changed_until")
        return cls(
            words=tuple(each for each in terms if "*" not in each),
            globs=tuple(Glob([(f"*{each}", True)]) for each in terms if "*" in each),
            sizes=range(forms.size_bytes("size_at_least") or 0, _NO_LIMIT if largest is None else largest + 1),
            moments_ms=range(forms.day_ms("changed_since") or 0, _NO_LIMIT if last_ms is None else last_ms + _DAY_MS),
            tag=forms.text("tag"), metadata=forms.text("metadata").removeprefix("x-amz-meta-"),
        )  # fmt: skip

    def select(self, request: S3Request, entries: Sequence[Listed]) -> list[Listed]:
        for word in self.words:
            entries = [each for each in entries if word in _folded(each.key)]
        for glob in self.globs:
            entries = [each for each in runtime.paced(entries) if glob.matches(_folded(each.key))]
        found = [each for each in entries if each.size_bytes in self.sizes and each.modified_ms in self.moments_ms]
        # Folders are no hits, because ticking one would select all that is in it.
        found = [each for each in found if not each.key.endswith("/")]
        if self.tag or self.metadata:
            return [
                each for each in runtime.paced(found) if isinstance(each, Version) and self._describes(request, each)
            ]
        return found

    def _describes(self, request: S3Request, version: Version) -> bool:
        """Return whether a version has the wanted tag and metadata. Only values that the visitor may read match."""
        if self.tag and not (
            _has(version.tags, self.tag) and may(request, "s3:GetObjectTagging", version.key, version)
        ):
            return False
        return not self.metadata or (
            _has([(name, text_of(value)) for name, value in version.attributes.user_metadata], self.metadata)
            and (version.encryption is None or version.encryption.kind != SSE_C)
            and may(request, "s3:GetObject", version.key, version)
        )


class Slice(NamedTuple):
    hits: list[Listed]
    scanned: int
    last: str | None  # None at the end of the bucket


@bp.get("/search")
def page(bucket: str) -> str:
    prefix = _as_stored(bucket, as_folder(forms.exact("prefix")))
    return render("objects/search", bucket=bucket, prefix=prefix, can=reach.in_folder(bucket, prefix))


@bp.get("/search/hits")
def hits(bucket: str) -> str:
    criteria, earlier = Criteria.requested(), forms.number("found") or 0
    rows = WHOLE_SCAN_ROWS if criteria.tag or criteria.metadata else SCAN_ROWS
    query = ListQuery(bucket, as_folder(forms.exact("prefix")), "", forms.exact("after"), rows, with_owners=False)
    wanted = min(SLICE_HITS, ROUND_HITS - earlier % ROUND_HITS)
    result = gateway.run(
        "ConsoleSearch", "s3:ListBucket", listing.target(query), partial(_scan, query, criteria, wanted)
    )
    found, scanned = earlier + len(result.hits), (forms.number("scanned") or 0) + result.scanned
    rest = (
        None
        if result.last is None
        else {**flask.request.args.to_dict(), "after": result.last, "found": found, "scanned": scanned}
    )
    waits = bool(result.hits) and found % ROUND_HITS == 0
    exposures = anonymous.of_rows(bucket, [each.key for each in result.hits])
    return render(
        "objects/hits",
        bucket=bucket,
        hits=result.hits,
        exposures=exposures,
        found=found,
        scanned=scanned,
        rest=rest,
        waits=waits,
    )


def _as_stored(bucket: str, folder: str) -> str:
    """Return a typed folder with its accents written as they are in the bucket."""
    spellings = () if folder.isascii() else (folder, normalize("NFC", folder), normalize("NFD", folder))
    return next((each for each in spellings if listing.has_objects(bucket, each)), folder)


def _scan(query: ListQuery, criteria: Criteria, wanted: int, request: S3Request) -> Slice:
    lookup.require_indexed(request.bucket)
    found: list[Listed] = []
    scanned, until_s = 0, time.monotonic() + SLICE_S
    while True:
        listed = versions.list_current(
            request.store, request.bucket, query, whole=bool(criteria.tag or criteria.metadata)
        )
        found += criteria.select(request, listed.entries)
        if len(found) > wanted:
            last = found[wanted - 1].key
            return Slice(found[:wanted], scanned + sum(each.key <= last for each in listed.entries), last)
        scanned += len(listed.entries)
        if not listed.is_truncated or len(found) == wanted or time.monotonic() >= until_s:
            return Slice(found, scanned, listed.last if listed.is_truncated else None)
        query = replace(query, after=listed.last)
        give_way(own=1)


def _has(pairs: Sequence[tuple[str, str]], wanted: str) -> bool:
    name, equals, value = (each.strip() for each in _folded(wanted).partition("="))
    return any(_folded(each[0]) == name and (not equals or _folded(each[1]) == value) for each in pairs)


def _folded(text: str) -> str:
    """Remove the differences of case, and those between "é" as one character and as two, which macOS writes."""
    return text.lower() if text.isascii() else normalize("NFC", text.casefold())
