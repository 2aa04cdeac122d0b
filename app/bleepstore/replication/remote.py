"""What all remote destinations share, and a BleepStore as a destination. It gets the requests of specs/replicas.md."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from bleepstore.auth.canonical import encode_path
from bleepstore.core.store import Store
from bleepstore.domain import digests, object_lock
from bleepstore.domain.config.replication import Rule
from bleepstore.domain.dates import exact_time, parse_date
from bleepstore.domain.encryption import SSE_C
from bleepstore.domain.errors import NoSuchUpload
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import NULL_VERSION, Bucket, Tags, Version
from bleepstore.metadata import properties
from bleepstore.replication import headers, origin_check, pieces
from bleepstore.replication.destination import Destination, Found, lock_for
from bleepstore.replication.headers import Headers
from bleepstore.replication.pieces import Piece
from bleepstore.s3_client.client import Client, Pairs, Response
from bleepstore.s3_client.errors import Rejected, Unavailable

ORIGINS_CHECKED_EVERY_S: Final = 30.0  # and after each of the operator's commands for an origin
VERSION_ID: Final = "x-amz-version-id"
PROBE_KEY: Final = "bleepstore-replication-probe"
REPLICATING: Final = [("x-minio-source-replication-request", "true")]
REPLICA: Final = [*REPLICATING, ("x-amz-replication-status", "REPLICA")]
NO_ACLS: Final = ("AccessControlListNotSupported", "NotImplemented")


def probe(store: Store, source: Bucket, client: Client) -> bool:
    """Check that a bucket can receive replicas, and return whether it keeps version ids. Raises: Rejected, Unavailable."""
    BleepStoreBucket(store, source, client).require_no_origin()
    keeps_ids = _keeps_ids(_versioning(client))
    if object_lock.DOCUMENT in source.documents:
        client.request("GET", query=[("object-lock", "")])
    _try_upload(store, source, client, keeps_ids=keeps_ids)
    return keeps_ids


class RemoteBucket(Destination):
    """What the two kinds of remote destination share: checks, uploads and reading."""

    _upload_headers: Pairs = ()  # for every request that continues a multipart upload

    def __init__(self, store: Store, source: Bucket, client: Client) -> None:
        self._store = store
        self._source = source
        self._client = client
        self._versioning = Response(0, {}, b"")  # as of the last `confirm`
        self._origins_seen, self._origins_due_s = "", 0.0

    def require_no_origin(self) -> None:
        """Raise Rejected if a bucket of this store needs the remote bucket as its origin."""
        store, client = self._store, self._client
        changed = properties.ORIGINS_CHANGED.text(store.metadata)
        if changed and (changed != self._origins_seen or store.monotonic() >= self._origins_due_s):
            origin_check.require_no_origin(store, client.endpoint, client.bucket, self.current)
            self._origins_seen, self._origins_due_s = changed, store.monotonic() + ORIGINS_CHECKED_EVERY_S

    def confirm(self) -> None:
        self._confirm(tries_upload=False)

    def check(self) -> None:
        self._confirm(tries_upload=True)

    def put(self, version: Version, rule: Rule) -> str:
        try:
            return self._put(version, rule)
        except Rejected as error:
            wanted = rule.destination
            if error.remote_code == "InvalidStorageClass" and wanted.storage_class is None:
                return self.put(version, replace(rule, destination=replace(wanted, storage_class="STANDARD")))
            if error.remote_code in NO_ACLS and headers.of_acl(version, rule):
                return self.put(version, replace(rule, destination=replace(wanted, drops_acl=True)))
            raise

    def tags(self, version: Version, copy_id: str) -> Tags:
        query = [("tagging", ""), ("versionId", version.version_id if self.keeps_ids else copy_id)]
        tagging = self._client.request("GET", version.key, query)
        return tuple(zip(tagging.texts("Key"), tagging.texts("Value"), strict=False))

    def current(self, key: str) -> Found | None:
        return self._head(key, "")

    def close(self) -> None:
        self._client.close()

    @abstractmethod
    def _put(self, version: Version, rule: Rule) -> str: ...

    def _confirm(self, *, tries_upload: bool) -> None:
        try:
            self.require_no_origin()
            self._versioning = _versioning(self._client)
            created = self._versioning.headers.get("x-bleepstore-bucket-created", "")
            if self.keeps_ids and not _keeps_ids(self._versioning):
                raise Rejected("the target no longer keeps version ids; register it again")
            # A restored copy of the source has the same name and time, so only an upload can tell the two apart.
            if tries_upload or (self._client.bucket, created) == (self._source.name, str(self._source.created_ms)):
                _try_upload(self._store, self._source, self._client, keeps_ids=self.keeps_ids)
        except Rejected as error:
            raise Unavailable(error.message) from None
        self.created = created

    def _head(self, key: str, version_id: str) -> Found | None:
        query = [("versionId", version_id)] if version_id else []
        # This header keeps a BleepStore from describing the key without the slash instead (specs/slashes.md).
        exact = REPLICATING if self.keeps_ids and (key[:1] == "/" or "//" in key) else []
        try:
            return _described(self._client.request("HEAD", key, query, exact).headers)
        except Rejected as error:
            if error.answer == 405 or error.is_marker:
                return Found(version_id, is_marker=True)
            if error.answer == 400:
                return Found(version_id, is_opaque=True)
            if error.answer == 404:
                return None
            raise

    def _piece_headers(self, piece: Piece) -> Headers:
        return []

    def _upload(self, key: str, parts: list[Piece], query: Pairs, first: Headers, last: Headers) -> Response:
        """Store an object. The headers `first` go with the first request, and `last` with the one that commits."""
        if not parts[0].number:
            return self._put_piece(key, parts[0], query, first + [each for each in last if each not in first])
        sends = {part.number: partial(self._put_piece, key, part, given=self._upload_headers) for part in parts}
        return self._client.upload_parts(key, query, sends, first=first, last=last, abort_headers=self._upload_headers)

    def _put_piece(self, key: str, piece: Piece, query: Pairs, given: Pairs) -> Response:
        body, digest = pieces.body_of(self._store, piece)
        sent = [*given, *self._piece_headers(piece), ("content-md5", digest)]
        return self._client.request("PUT", key, query, sent, body)


class BleepStoreBucket(RemoteBucket):
    keeps_ids = True
    _upload_headers = REPLICATING

    def describe(self, version: Version, copy_id: str) -> Found | None:
        found = self._head(version.key, version.version_id)
        is_opaque = version.encryption is not None and version.encryption.kind == SSE_C
        return None if found is None or (found.is_opaque and not is_opaque) else found

    def update(self, version: Version, copy_id: str, rule: Rule, subjects: Collection[str]) -> None:
        source = f"{self._client.bucket}/{encode_path(version.key)}?versionId={version.version_id}"
        sent = [*REPLICA, ("x-amz-copy-source", source)]
        if "tags" in subjects:
            sent += [("x-amz-tagging-directive", "REPLACE"), *headers.of_tags(version)]
        if "acl" in subjects:
            sent += headers.of_acl(version, rule)
        sent += headers.of_lock(lock_for(version, subjects))
        self._client.request("PUT", version.key, [("versionId", version.version_id)], sent)

    def delete(self, key: str, version_id: str) -> None:
        self._client.request("DELETE", key, [("versionId", version_id)], REPLICA)

    def may_send_change(self, version: Version) -> bool:
        question = [("x-bleepstore-unsent-version", version.version_id)]
        return self._client.request("GET", "", [("versioning", "")], question).headers.get("x-bleepstore-unsent") == "1"

    def passes_on_deletions(self, rule: Rule) -> bool:
        try:
            rules = self._client.request("GET", query=[("replication", "")])
        except Rejected as error:
            return error.answer != 404 and bool(rule.version_deletes)
        return any(status.endswith("Enabled") for status in rules.texts("DeleteReplication"))

    def _put(self, version: Version, rule: Rule) -> str:
        if version.is_delete_marker:
            send_marker(self._client, version.key, version.version_id, version.modified_ms)
            return ""
        query = [("versionId", version.version_id)]
        time = "x-minio-source-mtime", exact_time(version.modified_ms)
        first = REPLICA + headers.of_object(version, rule, version.lock)
        parts, checksum = pieces.replica(self._store, version), pieces.multipart_checksum(version)
        if parts[0].number and checksum is not None:
            first += [("x-amz-checksum-algorithm", checksum.algorithm), ("x-amz-checksum-type", checksum.type)]
        last = [*REPLICATING, time, ("x-minio-source-etag", version.etag)]
        stored = self._upload(version.key, parts, query, first, last)
        if stored.headers.get(VERSION_ID) != version.version_id:
            raise Rejected("the destination did not confirm the version id", stored.status)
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


def send_marker(client: Client, key: str, version_id: str, modified_ms: int, conditions: Pairs = ()) -> None:
    """Store the replica of a delete marker."""
    marker = [("x-minio-source-mtime", exact_time(modified_ms)), ("x-minio-source-deletemarker", "true")]
    client.request("DELETE", key, [("versionId", version_id)], [*REPLICA, *marker, *conditions])


def _versioning(client: Client) -> Response:
    versioning = client.request("GET", query=[("versioning", "")])
    if versioning.text("Status") != "Enabled":
        raise Rejected("the remote bucket does not have versioning enabled")
    return versioning


def _keeps_ids(versioning: Response) -> bool:
    return "x-bleepstore-replicas" in versioning.headers


def _try_upload(store: Store, source: Bucket, client: Client, *, keeps_ids: bool) -> None:
    """Test the permission to write, without storing anything. This also reveals the source under any address (I12)."""
    query = [("uploads", ""), ("versionId", NULL_VERSION)] if keeps_ids else [("uploads", "")]
    upload_id = client.request("POST", PROBE_KEY, query, REPLICA if keeps_ids else ()).text("UploadId")
    try:
        with suppress(NoSuchUpload):
            if client.bucket == source.name and store.metadata.upload(source.name, PROBE_KEY, upload_id):
                raise Rejected("the target is the source bucket itself")
    finally:
        client.request("DELETE", PROBE_KEY, [("uploadId", upload_id)], REPLICATING if keeps_ids else ())


def _described(head: dict[str, str]) -> Found:
    until_s, size = parse_date(head.get("x-amz-object-lock-retain-until-date", "")), head.get("content-length", "")
    is_held = head.get("x-amz-object-lock-legal-hold") == "ON"
    return Found(
        head.get(VERSION_ID, NULL_VERSION),
        size_bytes=int(size) if size.isdecimal() else 0,
        etag=head.get("etag", "").strip('"'),
        modified_s=parse_date(head.get("last-modified", "")) or 0,
        metadata=head,
        lock=Lock(head.get("x-amz-object-lock-mode"), until_s and until_s * 1_000, is_held),
        is_encrypted=headers.ENCRYPTION in head,
        status=head.get("x-amz-replication-status", ""),
        may_expire="x-amz-expiration" in head,
    )
