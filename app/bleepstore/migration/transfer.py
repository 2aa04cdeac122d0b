"""Copies the bytes of one version, and verifies them before the copy becomes visible.

The usual proof is the source's ETag: BleepStore computes it from the bytes that it receives. If the ETag is no digest,
as with SSE-KMS, the object is read twice, and BleepStore checks the second reading against the MD5 of the first.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from hashlib import md5
from itertools import accumulate
from typing import Final
from urllib.parse import unquote_plus

from bleepstore import runtime
from bleepstore.core.store import SINGLE_PUT_MAX_BYTES
from bleepstore.domain import digests
from bleepstore.domain.dates import exact_time
from bleepstore.domain.names import HOST_ID
from bleepstore.domain.replication_state import MIGRATED_HEADER
from bleepstore.migration.journal import Journal
from bleepstore.migration.service import Service, patiently
from bleepstore.migration.versions import ACCEPT_GZIP, METADATA, Listed, read_properties, read_stored
from bleepstore.replication.headers import ENCRYPTION, Headers
from bleepstore.replication.remote import REPLICA, REPLICATING
from bleepstore.s3_client.client import PARTS_AT_ONCE, Download, Pairs, Response, Stream
from bleepstore.s3_client.errors import Rejected
from bleepstore.s3_client.listing import ENCODED

BUFFERED_MAX_BYTES: Final = 1 << 20  # a larger object is streamed
PART_BYTES: Final = 1 << 30  # if the source does not tell the sizes of its parts
KMS_KEY: Final = f"{ENCRYPTION}-aws-kms-key-id"

_ETAG: Final = re.compile(r"[0-9a-f]{32}(?:-([0-9]{1,5}))?")
_COPIED: Final = (*METADATA, "x-amz-storage-class", ENCRYPTION)
MIGRATED: Final = [(MIGRATED_HEADER, "true")]
_CHECKSUMS: Final = {digests.header_name(each): each for each in digests.CHECKSUM_ALGORITHMS}


class Transfer:
    """The constructor reads the version's description, and `store` copies it. Both raise Rejected and Unavailable.

    `headers` describes the copy, and the caller may remove some. `advance` is told the bytes of each part.
    `differences` says what the copy does not keep.
    """

    def __init__(
        self, source: Service, here: Service, journal: Journal, version: Listed, advance: Callable[[int], None]
    ) -> None:
        self._source, self._here, self._journal, self._version, self._advance = source, here, journal, version, advance
        self._etag = _ETAG.fullmatch(version.etag.lower())
        self._count = int(self._etag[1] or 0) if self._etag else 0
        self._is_multipart = self._count > 0 or version.size_bytes > SINGLE_PUT_MAX_BYTES
        is_small = version.size_bytes <= BUFFERED_MAX_BYTES and not self._is_multipart
        _, found, body = read_stored(source, version, with_body=is_small)
        self._body = body if is_small else None
        self._checksums = [each for each in found.items() if each[0] in _CHECKSUMS][:1]
        self.headers = {name: value for name, value in found.items() if name.startswith(_COPIED)}
        self.properties = read_properties(source, version, found)
        self.differences: set[str] = set()
        if not self._count and any("-" in value for _, value in self._checksums):
            self._checksums = []  # MinIO's copy of an object with parts keeps a checksum that describes those parts
        if "x-amz-missing-meta" in found:
            self.differences.add("Lacks metadata that the source cannot send in headers")
        if any(name.startswith("x-minio-meta-") for name in found):
            self.differences.add("Lacks the metadata that MinIO keeps as x-minio-meta-*")
        self._is_from_bleepstore = found.get("x-amz-id-2") == HOST_ID
        # The original of a replica is at another site, which may have deleted it since. Only that site sends it on.
        is_original = found.get("x-amz-replication-status") != "REPLICA" or MIGRATED_HEADER in found
        self._role = MIGRATED if is_original else []
        self._checksum_type = found.get("x-amz-checksum-type", "")
        self.reads_twice = self._etag is None or found.get(ENCRYPTION, "").startswith("aws:kms")

    def store(self, before_commit: Callable[[str], None], conditions: Pairs) -> str:
        """Store the copy, and return its ETag.

        `before_commit` gets the expected ETag. The `conditions` go with the request that commits the copy.
        """
        version = self._version
        query, first = [("versionId", version.id)], [*REPLICA, *self.headers.items(), *self.properties.as_headers()]
        etag = self._etag[0] if self._etag else md5(version.content.encode()).hexdigest()
        last = [("x-minio-source-mtime", exact_time(version.modified_ms)), ("x-minio-source-etag", etag)]
        last += [*self._role, *conditions]
        if self._is_multipart:
            return self._store_parts(query, first, last, partial(before_commit, etag))
        digest = self._digest(0, version.size_bytes) if self.reads_twice else bytes.fromhex(etag)
        before_commit(etag if self.headers.get(ENCRYPTION, "").startswith("aws:kms") else digest.hex())
        # With Content-MD5 the server compares the ETag even if it encrypts the copy, or also gets a checksum.
        sent = self._put(query, [*first, *last, *self._checksums], 0, version.size_bytes, digest)
        return sent.headers["etag"].strip('"')

    def drop_checksum(self) -> bool:
        """Leave out the source's checksum, and return whether there was one."""
        had_one, self._checksums = bool(self._checksums), []
        return had_one

    def _store_parts(self, query: Pairs, first: Headers, last: Headers, before_commit: Callable[[], None]) -> str:
        sizes = self._part_sizes()
        upload = partial(self._upload, query, sizes, before_commit)
        if self._is_from_bleepstore and len(sizes) == 1 and self._may_come_from_origin():
            self.reads_twice = True
        if not self._checksums or len(sizes) != self._count:
            return upload(first, last)
        name, value = self._checksums[0]
        if self._is_from_bleepstore and self._checksum_type == digests.FULL_OBJECT and "crc" not in name:
            self.differences.add("Lacks its checksum, which an object with parts cannot have")
            return upload(first, last)

        def with_checksum(kind: str) -> str:
            described = [("x-amz-checksum-algorithm", _CHECKSUMS[name]), ("x-amz-checksum-type", kind)]
            expected = value.partition("-")[0] + (f"-{len(sizes)}" if kind == digests.COMPOSITE else "")
            return upload([*first, *described], [*last, (name, expected)])

        *likely, other = self._checksum_types(name, value)
        for kind in likely:
            try:
                return with_checksum(kind)
            except Rejected as error:
                if error.remote_code != "BadDigest":
                    raise
        return with_checksum(other)

    def _may_come_from_origin(self) -> bool:
        """An origin's object and its replicas have an ETag with "-1" that does not follow from their bytes."""
        first = self._source.client.request("HEAD", self._version.key, [*self._version.query, ("partNumber", "1")])
        return "x-amz-mp-parts-count" not in first.headers or first.headers.get("x-amz-replication-status") == "REPLICA"

    def _checksum_types(self, name: str, value: str) -> list[str]:
        """Return the types that a checksum can have. Garage neither names the type nor appends the number of parts."""
        if "-" in value or "crc" not in name:
            return [digests.COMPOSITE]
        if self._checksum_type or self._source.is_minio or "crc64" in name:
            return [self._checksum_type or digests.FULL_OBJECT]
        return [digests.COMPOSITE, digests.FULL_OBJECT]

    def _upload(
        self, query: Pairs, sizes: list[int], before_commit: Callable[[], None], first: Headers, last: Headers
    ) -> str:
        key, area, starts = self._version.key, _uploads_area(self._here), [0, *accumulate(sizes)]

        def send(index: int, part: Pairs) -> Response:
            digest = patiently(partial(self._digest, starts[index], sizes[index])) if self.reads_twice else b""
            stored = patiently(partial(self._put, part, REPLICATING, starts[index], sizes[index], digest))
            self._advance(sizes[index])
            return stored

        def check(parts: list[Response]) -> None:
            self._verify([each.headers["etag"].strip('"') for each in parts])
            before_commit()

        stored = self._here.client.upload_parts(
            key,
            query,
            {index + 1: partial(send, index) for index in range(len(sizes))},
            first=first,
            last=[*REPLICATING, *last],
            abort_headers=REPLICATING,
            before_commit=check,
            on_begin=lambda upload_id: self._journal.put(area, key, upload_id, True),
            on_end=partial(self._journal.forget, area, key),
        )
        return stored.text("ETag").strip('"')

    def _part_sizes(self) -> list[int]:
        version = self._version

        def size_of(number: int) -> int:
            asked = version.key, [*version.query, ("partNumber", str(number))]
            size_bytes = int(self._source.client.request("HEAD", *asked).headers.get("content-length", -1))
            if size_bytes == version.size_bytes and self._count > 1:  # SeaweedFS obeys the number only in a GET
                with closing(self._source.client.download(*asked)) as download:
                    return int(download.headers.get("content-length", -1))
            return size_bytes

        with suppress(Rejected):
            sizes = runtime.gather([partial(size_of, n + 1) for n in range(self._count)], PARTS_AT_ONCE)
            if sum(sizes) == version.size_bytes and max(sizes) <= SINGLE_PUT_MAX_BYTES:
                return sizes
        self.reads_twice = True
        self.differences.add("Has new parts, and may lack its checksum, because the source does not tell its parts")
        return [min(PART_BYTES, version.size_bytes - at) for at in range(0, version.size_bytes or 1, PART_BYTES)]

    def _verify(self, parts: list[str]) -> None:
        # Early releases of Garage hash the hexadecimal digits.
        as_garage = f"{md5(''.join(parts).encode()).hexdigest()}-{len(parts)}"
        if not self.reads_twice and self._version.etag.lower() not in (digests.multipart_etag(parts), as_garage):
            raise Rejected("its bytes do not match its ETag", 400, "BadDigest")

    def _digest(self, start: int, size_bytes: int) -> bytes:
        hashed = md5()
        if size_bytes:
            with closing(self._read(start, size_bytes)) as chunks:
                for chunk in runtime.paced(chunks):
                    hashed.update(chunk)
        return hashed.digest()

    def _put(self, query: Pairs, given: Pairs, start: int, size_bytes: int, digest: bytes) -> Response:
        headers = [*given, ("content-md5", base64.b64encode(digest).decode())] if digest else given
        body = (self._body or Stream(size_bytes, partial(self._read, start, size_bytes))) if size_bytes else b""
        return self._here.client.request("PUT", self._version.key, query, headers, body)

    def _read(self, start: int, size_bytes: int) -> Download:
        wanted = [("range", f"bytes={start}-{start + size_bytes - 1}")]
        if "gzip" in self.headers.get("content-encoding", "").lower():
            wanted.append(ACCEPT_GZIP)
        download = self._source.client.download(self._version.key, self._version.query, wanted)
        if not self._version.has_etag_of(download.headers):
            download.close()
            raise Rejected("its ETag differs from the listing of the source", 412)
        if download.headers.get("content-length") != str(size_bytes):
            download.close()
            raise Rejected("the source does not return the requested range")
        return download


def abort_interrupted(here: Service, journal: Journal) -> None:
    """Abort the uploads that a killed run has left open."""
    for key in journal.names(_uploads_area(here)):
        for upload_id in journal.parts(_uploads_area(here), key):
            here.client.abort_upload(key, upload_id, REPLICATING)
            journal.forget(_uploads_area(here), key, upload_id)


def abort_all(here: Service) -> None:
    """Abort a page of uploads in a bucket that has no other clients. A kill can come before an upload's record."""
    page = here.get(query=[("uploads", ""), ENCODED])
    for key, upload_id in zip(page.texts("Key"), page.texts("UploadId"), strict=True):
        here.client.request("DELETE", unquote_plus(key), [("uploadId", upload_id)], REPLICATING)


def _uploads_area(here: Service) -> str:
    return f"uploads/{here.name}"
