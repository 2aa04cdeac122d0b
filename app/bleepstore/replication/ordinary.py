"""A destination at another S3 service, which gets ordinary requests and chooses its own version ids."""

from __future__ import annotations

import base64
from collections.abc import Collection
from fnmatch import fnmatchcase
from functools import partial
from hashlib import md5
from typing import Final

from bleepstore.domain.config.replication import Rule
from bleepstore.domain.dates import iso_date
from bleepstore.domain.encryption import SSE_C
from bleepstore.domain.names import is_seed_id
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import NULL_VERSION, Version
from bleepstore.domain.xml_text import element, nested, tag_elements
from bleepstore.replication import comparison, headers, pieces
from bleepstore.replication.destination import Found, Unfit, lock_for
from bleepstore.replication.remote import NO_ACLS, VERSION_ID, RemoteBucket
from bleepstore.s3_client.client import Pairs
from bleepstore.s3_client.errors import Rejected

_NO_VERSIONS: Final = "the destination keeps no versions of this key"


class OrdinaryBucket(RemoteBucket):
    keeps_ids = False

    def describe(self, version: Version, copy_id: str) -> Found | None:
        self._check_key(version)
        if not copy_id or (copy_id == NULL_VERSION and not _is_folder(version)):  # the next write may replace "null"
            return None
        found = self._head(version.key, copy_id)
        return None if found is None or found.is_opaque else found  # an id of a former service also gets the status 400

    def has_original(self, version: Version) -> bool:
        self._check_key(version)
        found, is_null = self._head(version.key, version.version_id), version.version_id == NULL_VERSION
        return bool(found and not found.is_opaque and comparison.is_replica_of(version, found, keeps_etag=is_null))

    def omits(self, version: Version, copy_id: str) -> bool:
        """MinIO keeps only the current version of a folder object, and adds no delete marker to a key that it lacks."""
        return copy_id == NULL_VERSION and (
            version.is_delete_marker or (_is_folder(version) and not version.is_current)
        )

    def update(self, version: Version, copy_id: str, rule: Rule, subjects: Collection[str]) -> None:
        if self.omits(version, copy_id):
            return
        if not copy_id:
            raise Rejected("the replica is at the target's former address")
        put = partial(self._put_document, version.key, copy_id)
        if "tags" in subjects:
            put("tagging", f"<Tagging><TagSet>{tag_elements(version.tags)}</TagSet></Tagging>")
        lock = self._active(lock_for(version, subjects))
        if lock.legal_hold is not None:
            put("legal-hold", nested("LegalHold", element("Status", "ON" if lock.legal_hold else "OFF")))
        if lock.mode is not None and lock.until_ms is not None:
            until = element("RetainUntilDate", iso_date(lock.until_ms))
            try:
                put("retention", nested("Retention", element("Mode", lock.mode), until))
            except Rejected:  # which is in order if the replica's own retention is stronger
                found = self.describe(version, copy_id)
                if found is None or comparison.lacks_retention(version, found, self._store.now_ms()):
                    raise
        if "acl" in subjects and (granted := headers.of_acl(version, rule)):
            try:
                put("acl", "", granted)
            except Rejected as error:
                if error.remote_code not in NO_ACLS:
                    raise

    def delete(self, key: str, version_id: str) -> None:
        raise Rejected("the destination has its own version ids, so a version cannot be deleted there")

    def _put(self, version: Version, rule: Rule) -> str:
        self._check_key(version)
        if version.is_delete_marker:
            copy_id = self._client.request("DELETE", version.key).headers.get(VERSION_ID, NULL_VERSION)
            if copy_id == NULL_VERSION:
                self.confirm()
            return copy_id
        if version.encryption is not None and version.encryption.kind == SSE_C:
            raise Rejected("an SSE-C object can be replicated only to a BleepStore, which accepts its ciphertext")
        if is_seed_id(version.version_id):
            self._check_seed(version)
        first = headers.of_object(version, rule, self._active(version.lock or Lock()))
        stored = self._upload(version.key, pieces.ordinary(self._store, version), (), first, [])
        copy_id = stored.headers.get(VERSION_ID, NULL_VERSION)
        if VERSION_ID not in stored.headers and (etag := stored.text("ETag").strip('"')):
            # CompleteMultipartUpload may send its headers before the version exists.
            found = self.current(version.key)
            copy_id = found.version_id if found and found.etag == etag else NULL_VERSION
        if version.encryption is not None and headers.ENCRYPTION not in stored.headers:
            self._require_encryption(version.key, copy_id)
        if copy_id == NULL_VERSION:
            self.confirm()  # versioning may have been suspended during this batch
            if not _is_folder(version):
                raise Rejected(_NO_VERSIONS)
        return copy_id

    def _check_key(self, version: Version) -> None:
        """Raise Rejected if writing a version could replace another one, or change another key."""
        key = version.key
        unversioned = [f"{prefix}*" for prefix in self._versioning.texts("Prefix")]  # MinIO's ExcludedPrefixes
        if self._versioning.headers.get("server", "").startswith("MinIO"):
            unversioned.append("*__XLDIR__")  # its internal name for a folder object
        if any(fnmatchcase(key, pattern.replace("[", "[[]")) for pattern in unversioned):
            raise Rejected(_NO_VERSIONS)
        if {"", ".", ".."}.isdisjoint((key[:-1] if _is_folder(version) else key).split("/")):
            return
        # A service may treat the key as a path, and normalise it. An upload shows the result, and stores nothing.
        upload = self._client.request("POST", key, [("uploads", "")])
        self._client.request("DELETE", key, [("uploadId", upload.text("UploadId"))])
        if upload.text("Key") != key:
            raise Rejected(f"the destination would store this key as {upload.text('Key')!r}")

    def _check_seed(self, seed: Version) -> None:
        listed = self._client.request("GET", query=[("list-type", "2"), ("prefix", seed.key), ("max-keys", "1")])
        if listed.text("Key") == seed.key and listed.text("ETag").strip('"') != seed.etag:
            raise Rejected("a seed of the state file would hide the destination's object; delete this version here")

    def _require_encryption(self, key: str, copy_id: str) -> None:
        query = [("versionId", copy_id)]
        try:
            if headers.ENCRYPTION in self._client.request("HEAD", key, query).headers:
                return
            self._client.request("DELETE", key, query)
        except Rejected as error:
            raise Unfit(f"the destination keeps a copy that may not be encrypted: {error.message}", copy_id) from None
        raise Rejected("the destination stored the object without encryption, so that copy was deleted")

    def _active(self, lock: Lock) -> Lock:
        """Omit a retention that has ended, because S3 refuses a date in the past."""
        return lock if lock.retains(self._store.now_ms()) else Lock(legal_hold=lock.legal_hold)

    def _put_document(self, key: str, copy_id: str, subresource: str, document: str, more: Pairs = ()) -> None:
        body = document.encode()
        digest = base64.b64encode(md5(body, usedforsecurity=False).digest()).decode()
        query = [(subresource, ""), ("versionId", copy_id)]
        self._client.request("PUT", key, query, [*more, ("content-md5", digest)], body)


def _is_folder(version: Version) -> bool:
    return version.key.endswith("/") and not version.size_bytes
