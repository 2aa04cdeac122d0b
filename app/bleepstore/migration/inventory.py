"""Finds all versions of a bucket at the source, without trusting any one listing (I16).

| Service | Fault | Remedy |
|---|---|---|
| SeaweedFS | It lists objects out of order | The listings are sorted in a temporary file |
| SeaweedFS | It drops keys between two pages of versions | Large pages, and a listing for each folder |
| SeaweedFS | It lists the version "null" as the latest, and with a wrong ETag | The listing of objects, or HEAD |
| MinIO | No listing has `photo/thumb` while `photo` exists | The operator names such keys |
| Many | There is no listing of versions | The listing of objects, if the bucket has never had versioning |
"""

from __future__ import annotations

import pickle
from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from functools import partial
from tempfile import NamedTemporaryFile
from typing import Final

import apsw

from bleepstore import runtime
from bleepstore.domain.dates import parse_date
from bleepstore.domain.types import NULL_VERSION
from bleepstore.migration.listing import VERSIONS, NoVersions, in_order, listed, pages, versions_of
from bleepstore.migration.report import NO_SUCH_KEY, Report
from bleepstore.migration.service import Service, patiently
from bleepstore.migration.versions import Listed
from bleepstore.s3_client.errors import Rejected
from bleepstore.s3_client.listing import OBJECTS

LARGE_PAGE_VERSIONS: Final = 30_000  # fits into a response even if the keys are as long as S3 allows

_SCHEMA: Final = """
    PRAGMA journal_mode = OFF;
    PRAGMA synchronous = OFF;
    BEGIN;
    CREATE TABLE objects (key TEXT PRIMARY KEY, listed BLOB) WITHOUT ROWID;
    CREATE TABLE versions (key TEXT, id TEXT, listed BLOB, UNIQUE (key, id));
"""


class Inventory:
    """The methods return a key's versions oldest first, and raise Rejected and Unavailable."""

    def __init__(self, bucket: Service, report: Report) -> None:
        self._bucket, self._report = bucket, report
        self._lists_versions = True

    def histories(self, further_keys: Iterable[str], directory: str | None) -> Iterator[list[Listed]]:
        """Yield the keys in order, once the listings have been read to their ends."""
        with NamedTemporaryFile(dir=directory) as file:
            db = apsw.Connection(file.name)
            list(db.execute(_SCHEMA))
        with closing(db):
            self._fill(db)
            named = {key if key == key.rstrip() or self.served(key) else key.rstrip() for key in further_keys}
            self._report.further_keys += len(named)
            db.executemany("INSERT OR IGNORE INTO objects VALUES (?, NULL)", ((key,) for key in named))
            for (key,) in db.execute("SELECT key FROM objects UNION SELECT key FROM versions ORDER BY key"):
                versions = _load(db, "SELECT listed FROM versions WHERE key = ? ORDER BY rowid", key)
                current = _load(db, "SELECT listed FROM objects WHERE key = ? AND listed NOT NULL", key)
                if found := self._reconciled(key, versions, current[0] if current else None):
                    yield found

    def history(self, key: str) -> list[Listed]:
        """Ask for one key again, also if no listing has it."""
        versions = self.listed_versions(key) or versions_of(self._bucket, key, OBJECTS)
        if versions and self._bucket.is_minio:
            return in_order(versions)
        current = self.served(key)
        if versions:
            return self._corrected(versions, current)
        if current is not None and self._bucket.is_versioned:
            self._note("The source does not list its versions, so only the current one is copied", key)
        return [] if current is None else [current]

    def listed_versions(self, key: str) -> list[Listed]:
        return versions_of(self._bucket, key) if self._lists_versions else []

    def served(self, key: str, version_id: str = "") -> Listed | None:
        """Return the object that the source serves, or None."""
        query = [("versionId", version_id)] if version_id and self._bucket.is_versioned else []
        try:
            found = patiently(partial(self._bucket.client.request, "HEAD", key, query)).headers
        except Rejected as error:
            if error.answer not in (404, 405):
                raise
            return None
        # The end of its second, so that it goes above the versions that were listed with milliseconds.
        modified_ms = (parse_date(found.get("last-modified", "")) or 0) * 1_000 + 999
        etag, size_bytes = found.get("etag", "").strip('"'), int(found.get("content-length", -1))
        return Listed(
            key=key, source_id=found.get("x-amz-version-id", ""), modified_ms=modified_ms, etag=etag,
            size_bytes=size_bytes, is_marker=False, is_latest=not version_id,
        )  # fmt: skip

    def still_has(self, copy: Listed) -> bool:
        """Return whether the source has the original of a version that it does not list."""
        if copy.id != NULL_VERSION and not self._bucket.is_versioned:
            return False
        try:
            self._bucket.client.request("HEAD", copy.key, copy.query if self._bucket.is_versioned else [])
        except Rejected as error:
            is_foreign_id = error.answer == 400 and copy.id != NULL_VERSION
            if error.answer not in (404, 405) and not is_foreign_id:
                raise
            return error.answer == 405 and copy.is_marker
        # SeaweedFS answers for any folder, whether or not it is an object.
        return not (self._bucket.is_seaweedfs and copy.key.endswith("/"))

    def _fill(self, db: apsw.Connection) -> None:
        bucket = self._bucket
        if not bucket.is_minio:  # its two listings leave out the same keys
            self._store_objects(db)
        try:
            if not (bucket.is_versioned and bucket.is_seaweedfs):
                self._store(db, listed(bucket, VERSIONS))
        except NoVersions as error:
            self._do_without_versions(error)
            if bucket.is_minio:
                self._store_objects(db)
        if bucket.is_versioned and (bucket.is_seaweedfs or self._dropped_key(db)):
            self._store(db, self._by_folder())
            if key := self._dropped_key(db):
                self._report.buckets[bucket.name].missing += 1
                reason = f"its listing of versions leaves out {key}, so the versions of deleted keys may be missing"
                self._report.fail(f"bucket {bucket.name}", reason)

    def _do_without_versions(self, error: NoVersions) -> None:
        """Accept that only objects are listed, unless the bucket may have other versions (I18)."""
        bucket = self._bucket
        if bucket.is_versioned:
            raise Rejected(f"it has versioning, but the source does not list its versions: {error}")
        if not bucket.tells_versioning:
            if error.answer in (400, 403):  # the service may well have versions
                raise error
            text = "The source tells neither its versioning nor its versions, so only current objects are copied"
            self._report.note(text, f"bucket {bucket.name}")
        self._lists_versions = False

    def _store_objects(self, db: apsw.Connection) -> None:
        rows = ((each.key, pickle.dumps(each)) for each in self._counted(listed(self._bucket, OBJECTS)))
        db.executemany("INSERT OR REPLACE INTO objects VALUES (?, ?)", rows)

    def _store(self, db: apsw.Connection, versions: Iterator[Listed]) -> None:
        rows = ((each.key, each.source_id, pickle.dumps(each)) for each in self._counted(versions))
        db.executemany("INSERT OR REPLACE INTO versions VALUES (?, ?, ?)", rows)

    def _counted(self, versions: Iterator[Listed]) -> Iterator[Listed]:
        for each in runtime.paced(versions):
            self._report.listed += 1
            yield each

    def _dropped_key(self, db: apsw.Connection) -> str | None:
        """Return a key that existed before and after the versions were listed, but is not among them."""
        with closing(db.execute("SELECT key FROM objects WHERE key NOT IN (SELECT key FROM versions)")) as keys:
            return next((key for (key,) in keys if versions_of(self._bucket, key)), None)

    def _by_folder(self) -> Iterator[Listed]:
        """List the versions with as few breaks between pages as possible."""
        waiting = [""]
        while waiting:
            folder = waiting.pop()
            query = VERSIONS, ("max-keys", str(LARGE_PAGE_VERSIONS)), ("prefix", folder)
            whole = next(pages(self._bucket, *query))
            for number, page in enumerate(
                [whole] if whole.is_last else pages(self._bucket, *query, ("delimiter", "/"))
            ):
                yield from page.versions
                waiting += [each for each in page.folders if len(each) > len(folder)]
                if number == 1:
                    self._note("Too large for one page, so the source may have left out noncurrent versions", folder)

    def _reconciled(self, key: str, versions: list[Listed], current: Listed | None) -> list[Listed]:
        if current is not None and not self._bucket.is_versioned:
            if len(versions) > 1:
                self._report.buckets[self._bucket.name].missing += len(versions) - 1
                reason = f"it has {len(versions)} versions, but the source does not say that its bucket has versioning"
                self._report.fail(f"{self._bucket.name}/{key}", reason)
            return [current]
        try:
            found = self._corrected(versions, current)
            if not found or (current is not None and current.etag != found[-1].etag):
                found = self.history(key)
        except Rejected as error:
            self._report.buckets[self._bucket.name].missing += 1
            self._report.fail(f"{self._bucket.name}/{key}", f"cannot be read: {error}")
            return []
        if not found and current is None:
            self._note(NO_SUCH_KEY, key)
        return found

    def _corrected(self, versions: list[Listed], current: Listed | None) -> list[Listed]:
        etag = "" if current is None else current.etag
        if not self._bucket.is_minio:
            versions = [each if each.etag in (etag, "") else self._with_served_etag(each) for each in versions]
        if len(claims := [each for each in versions if each.is_latest]) > 1:
            latest = max(claims, key=lambda each: (each.modified_ms, each.etag == etag))
            versions = [each._replace(is_latest=each is latest) for each in versions]
        return in_order(versions)

    def _with_served_etag(self, version: Listed) -> Listed:
        with suppress(Rejected):  # the attempt to copy it reports the reason
            served = self.served(version.key, version.source_id) if version.id == NULL_VERSION else None
            if served is not None and served.second == version.second:
                return version._replace(etag=served.etag)
        return version

    def _note(self, text: str, key: str) -> None:
        self._report.note(text, f"{self._bucket.name}/{key}")


def _load(db: apsw.Connection, sql: str, key: str) -> list[Listed]:
    return [pickle.loads(each) for (each,) in db.execute(sql, (key,))]  # noqa: S301 - this process wrote the file
