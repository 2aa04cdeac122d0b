"""Remote destinations. A BleepStore gets the requests of specs/replicas.md, and any other service ordinary ones."""

from __future__ import annotations

import base64
from abc import abstractmethod
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace
from functools import partial
from hashlib import md5
from html import escape
from typing import Final

from bleepstore import runtime
from bleepstore.auth.canonical import encode_path
from bleepstore.core.replication import headers, pieces
from bleepstore.core.replication.client import Client, Pairs, Response
from bleepstore.core.replication.destination import Destination, Match, Rejected, Unavailable
from bleepstore.core.replication.headers import Headers
from bleepstore.core.replication.pieces import Piece
from bleepstore.core.store import Store
from bleepstore.domain import digests
from bleepstore.domain.config.replication import Rule
from bleepstore.domain.dates import iso_date, parse_date
from bleepstore.domain.encryption import SSE_C
from bleepstore.domain.errors import S3Error
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import Version

PARTS_AT_ONCE: Final = 4
PROBE_KEY: Final = "bleepstore-replication-probe"
REPLICATING: Final = [("x-minio-source-replication-request", "true")]
REPLICA: Final = [*REPLICATING, ("x-amz-replication-status", "REPLICA")]
_NO_ACLS: Final = ("AccessControlListNotSupported", "NotImplemented")


def probe(client: Client, *, needs_locks: bool = False, is_own: Callable[[str], bool] = lambda _: False) -> bool:
    """Check that a bucket can receive replicas, and return whether it keeps version ids. Raises: Rejected, Unavailable.

    To test the permission to write without storing anything, an upload is started and aborted. `is_own` returns whether
    the source bucket has the upload with this id, which reveals a target that is the source under any address.
    """
    versioning = client.request("GET", query=[("versioning", "")])
    if versioning.text("Status") != "Enabled":
        raise Rejected("the remote bucket does not have versioning enabled")
    if needs_locks:
        client.request("GET", query=[("object-lock", "")])
    keeps_ids = "x-bleepstore-replicas" in versioning.headers
    query = [("uploads", ""), ("versionId", "null")] if keeps_ids else [("uploads", "")]
    upload_id = client.request("POST", PROBE_KEY, query, REPLICA if keeps_ids else ()).text("UploadId")
    is_source = keeps_ids and is_own(upload_id)
    client.request("DELETE", PROBE_KEY, [("uploadId", upload_id)], REPLICATING if keeps_ids else ())
    if is_source:
        raise Rejected("it is the source bucket itself")
    return keeps_ids


class RemoteBucket(Destination):
    """What the two kinds of remote destination share: uploads, and comparing."""

    _upload_headers: Pairs = ()  # for every request that continues a multipart upload

    def __init__(self, store: Store, client: Client) -> None:
        self._store = store
        self._client = client

    def check(self) -> None:
        try:
            keeps_ids = probe(self._client)
        except Rejected as error:
            raise Unavailable(error.message) from None
        if self.keeps_ids and not keeps_ids:
            raise Unavailable("the target no longer keeps version ids; register it again")

    def put(self, version: Version, rule: Rule) -> str:
        try:
            return self._put(version, rule)
        except Rejected as error:
            wanted = rule.destination
            if error.remote_code == "InvalidStorageClass" and wanted.storage_class is None:
                return self.put(version, replace(rule, destination=replace(wanted, storage_class="STANDARD")))
            if error.remote_code in _NO_ACLS and headers.of_acl(version, rule):
                return self.put(version, replace(rule, destination=replace(wanted, drops_acl=True)))
            raise

    def compare(self, version: Version, copy_id: str) -> Match:
        query = [("versionId", copy_id or version.version_id)]
        if not (copy_id or self.keeps_ids):
            return Match.MISSING
        try:
            found = self._client.request("HEAD", version.key, query).headers
        except Rejected as error:
            if error.answer == 405 or error.is_marker:
                return Match.SAME if version.is_delete_marker else Match.MISSING
            if error.answer == 404:
                return Match.MISSING
            if error.answer == 400 and version.encryption is not None and version.encryption.kind == SSE_C:
                return Match.STALE  # it exists, but describes itself only to those who have the key
            raise
        has_other_etag = self.keeps_ids and found.get("etag") != f'"{version.etag}"'
        if version.is_delete_marker or has_other_etag or found.get("content-length") != str(version.size_bytes):
            return Match.MISSING
        if version.acl is not None or not _has_lock(found, self._lock_of(version)):
            return Match.STALE
        tagging = self._client.request("GET", version.key, [("tagging", ""), *query])
        tags = zip(tagging.texts("Key"), tagging.texts("Value"), strict=False)
        return Match.SAME if set(tags) == set(version.tags) else Match.STALE

    def close(self) -> None:
        self._client.close()

    @abstractmethod
    def _put(self, version: Version, rule: Rule) -> str: ...

    def _lock_of(self, version: Version) -> Lock | None:
        return version.lock

    def _piece_headers(self, piece: Piece) -> Headers:
        return []

    def _upload(self, key: str, parts: list[Piece], query: Pairs, first: Headers, last: Headers) -> Response:
        """Store an object. The headers `first` go with the first request, and `last` with the one that commits."""
        if not parts[0].number:
            return self._put_piece(key, parts[0], query, first + [each for each in last if each not in first])
        upload = [("uploadId", self._client.request("POST", key, [("uploads", ""), *query], first).text("UploadId"))]

        def send(part: Piece) -> tuple[int, Response]:
            numbered = [*upload, ("partNumber", str(part.number))]
            return part.number, self._put_piece(key, part, numbered, self._upload_headers)

        try:
            stored = runtime.gather([partial(send, part) for part in parts], PARTS_AT_ONCE)
            body = completion(dict(stored), dict(first).get("x-amz-checksum-algorithm"))
            return self._client.request("POST", key, upload, last, body)
        except S3Error:
            with suppress(S3Error):
                self._client.request("DELETE", key, upload, self._upload_headers)
            raise

    def _put_piece(self, key: str, piece: Piece, query: Pairs, given: Pairs) -> Response:
        body, digest = pieces.body_of(self._store, piece)
        sent = [*given, *self._piece_headers(piece), ("content-md5", digest)]
        return self._client.request("PUT", key, query, sent, body)


class BleepStoreBucket(RemoteBucket):
    keeps_ids = True
    _upload_headers = REPLICATING

    def update(self, version: Version, copy_id: str, rule: Rule, subjects: Collection[str]) -> None:
        source = f"{self._client.bucket}/{encode_path(version.key)}?versionId={version.version_id}"
        sent = [*REPLICA, ("x-amz-copy-source", source)]
        if "tags" in subjects:
            sent += [("x-amz-tagging-directive", "REPLACE"), *headers.of_tags(version)]
        if "acl" in subjects:
            sent += headers.of_acl(version, rule)
        if "lock" in subjects:
            sent += headers.of_lock(version.lock)
        self._client.request("PUT", version.key, [("versionId", version.version_id)], sent)

    def delete(self, key: str, version_id: str) -> None:
        self._client.request("DELETE", key, [("versionId", version_id)], REPLICA)

    def _put(self, version: Version, rule: Rule) -> str:
        if version.is_delete_marker:
            send_marker(self._client, version.key, version.version_id, version.modified_ms)
            return ""
        query = [("versionId", version.version_id)]
        time = "x-minio-source-mtime", headers.exact_date(version.modified_ms)
        first = REPLICA + headers.of_object(version, rule, version.lock)
        if version.content.manifest is not None and version.checksum is not None:
            first.append(("x-amz-checksum-algorithm", version.checksum.algorithm))
            first.append(("x-amz-checksum-type", version.checksum.type))
        last = [*REPLICATING, time, ("x-minio-source-etag", version.etag)]
        self._upload(version.key, pieces.exact(self._store, version), query, first, last)
        return ""

    def _piece_headers(self, piece: Piece) -> Headers:
        checksum, wanted = piece.checksum, piece.source.checksum_algorithm
        if piece.seal is not None:
            plain = (
                [] if checksum is None else [("x-bleepstore-plain-checksum", f"{checksum.algorithm} {checksum.value}")]
            )
            return [("x-bleepstore-seal", " ".join(piece.seal)), *plain]
        if checksum is None or checksum.algorithm != wanted:
            return []
        return [(digests.header_name(checksum.algorithm), checksum.value)]


class OrdinaryBucket(RemoteBucket):
    keeps_ids = False

    def update(self, version: Version, copy_id: str, rule: Rule, subjects: Collection[str]) -> None:
        put = partial(self._put_document, version.key, copy_id)
        if "tags" in subjects:
            tags = (_element("Tag", _element("Key", escape(k)), _element("Value", escape(v))) for k, v in version.tags)
            put("tagging", _element("Tagging", _element("TagSet", *tags)))
        lock = (self._lock_of(version) if "lock" in subjects else None) or Lock()
        if lock.legal_hold is not None:
            put("legal-hold", _element("LegalHold", _element("Status", "ON" if lock.legal_hold else "OFF")))
        if lock.mode is not None and lock.until_ms is not None:
            until = _element("RetainUntilDate", iso_date(lock.until_ms))
            put("retention", _element("Retention", _element("Mode", lock.mode), until))
        if "acl" in subjects and (granted := headers.of_acl(version, rule)):
            try:
                put("acl", "", granted)
            except Rejected as error:
                if error.remote_code not in _NO_ACLS:
                    raise

    def delete(self, key: str, version_id: str) -> None:
        raise Rejected("the destination has its own version ids, so a version cannot be deleted there")

    def _put(self, version: Version, rule: Rule) -> str:
        if version.is_delete_marker:
            return self._client.request("DELETE", version.key).headers.get("x-amz-version-id", "")
        if version.encryption is not None and version.encryption.kind == SSE_C:
            raise Rejected("an SSE-C object can be replicated only to a BleepStore, which accepts its ciphertext")
        first = headers.of_object(version, rule, self._lock_of(version))
        stored = self._upload(version.key, pieces.ordinary(self._store, version), (), first, []).headers
        copy_id = stored.get("x-amz-version-id", "null")
        query = [("versionId", copy_id)]
        is_doubtful = version.encryption is not None and headers.ENCRYPTION not in stored
        if is_doubtful and headers.ENCRYPTION not in self._client.request("HEAD", version.key, query).headers:
            self._client.request("DELETE", version.key, query)
            raise Rejected("the destination stored the object without encryption, so that copy was deleted")
        return copy_id

    def _lock_of(self, version: Version) -> Lock | None:
        """Omit a retention that has ended, because S3 refuses a date in the past."""
        lock = version.lock
        return lock if lock is None or lock.retains(self._store.now_ms()) else Lock(legal_hold=lock.legal_hold)

    def _put_document(self, key: str, copy_id: str, subresource: str, document: str, more: Pairs = ()) -> None:
        body = document.encode()
        digest = base64.b64encode(md5(body, usedforsecurity=False).digest()).decode()
        query = [(subresource, ""), ("versionId", copy_id)]
        self._client.request("PUT", key, query, [*more, ("content-md5", digest)], body)


def send_marker(client: Client, key: str, version_id: str, modified_ms: int) -> None:
    """Store the replica of a delete marker."""
    marker = [("x-minio-source-mtime", headers.exact_date(modified_ms)), ("x-minio-source-deletemarker", "true")]
    client.request("DELETE", key, [("versionId", version_id)], [*REPLICA, *marker])


def completion(parts: dict[int, Response], algorithm: str | None) -> bytes:
    """Return the body of CompleteMultipartUpload, given the response to each part by its number."""
    listed = []
    for number, stored in parts.items():
        fields = {"PartNumber": str(number), "ETag": stored.headers.get("etag", "")}
        if algorithm and (checksum := stored.headers.get(digests.header_name(algorithm))):
            fields[digests.element_name(algorithm)] = checksum
        listed.append(_element("Part", *(_element(name, escape(text)) for name, text in fields.items())))
    return _element("CompleteMultipartUpload", *listed).encode()


def _has_lock(found: dict[str, str], lock: Lock | None) -> bool:
    """Return whether the headers of HeadObject show the legal hold of `lock`, and at least its retention."""
    mode, until_ms, legal_hold = lock or Lock()
    until_s = parse_date(found.get("x-amz-object-lock-retain-until-date", "")) or 0
    is_held = found.get("x-amz-object-lock-legal-hold") == "ON"
    has_mode = mode in (None, found.get("x-amz-object-lock-mode"))
    return has_mode and until_s >= (until_ms or 0) // 1000 and legal_hold in (None, is_held)


def _element(name: str, *content: str) -> str:
    return f"<{name}>{''.join(content)}</{name}>"
