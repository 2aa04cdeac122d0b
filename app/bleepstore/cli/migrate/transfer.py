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

from bleepstore import runtime
from bleepstore.cli.migrate.journal import Journal
from bleepstore.cli.migrate.service import Service, patiently
from bleepstore.cli.migrate.versions import Listed, Properties, read_tags
from bleepstore.core.replication.client import Download, Pairs, Response, Stream
from bleepstore.core.replication.destination import Rejected
from bleepstore.core.replication.headers import ENCRYPTION, Headers, exact_date
from bleepstore.core.replication.remote import PARTS_AT_ONCE, REPLICA, REPLICATING, completion
from bleepstore.core.store import SINGLE_PUT_MAX_BYTES
from bleepstore.domain import digests
from bleepstore.domain.errors import S3Error

BUFFERED_MAX_BYTES: Final = 1 << 20  # a larger object is streamed
PART_BYTES: Final = 1 << 30  # if the source does not tell the sizes of its parts
KMS_KEY: Final = f"{ENCRYPTION}-aws-kms-key-id"

_ETAG: Final = re.compile(r"[0-9a-f]{32}(?:-([0-9]{1,5}))?")
_COPIED: Final = (
    "cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires",
    "x-amz-meta-", "x-amz-storage-class", "x-amz-website-redirect-location", ENCRYPTION,
)  # fmt: skip
_CHECKSUMS: Final = {digests.header_name(each): each for each in digests.CHECKSUM_ALGORITHMS}


class Transfer:
    """The constructor reads the version's description, and `store` copies it. Both raise Rejected and Unavailable.

    `headers` describes the copy, and the caller may remove some. `advance` is told the bytes of each part.
    """

    def __init__(
        self, source: Service, here: Service, journal: Journal, version: Listed, advance: Callable[[int], None]
    ) -> None:
        self._source, self._here, self._journal, self._version, self._advance = source, here, journal, version, advance
        self._etag = _ETAG.fullmatch(version.etag.lower())
        self._count = int(self._etag[1] or 0) if self._etag else 0
        self._is_multipart = self._count > 0 or version.size_bytes > SINGLE_PUT_MAX_BYTES
        asked = version.key, version.query, [*self._version.unchanged, ("x-amz-checksum-mode", "ENABLED")]
        is_small = version.size_bytes <= BUFFERED_MAX_BYTES and not self._is_multipart
        _, found, body = source.get(*asked) if is_small else source.client.request("HEAD", *asked)
        if (len(body) if is_small else int(found.get("content-length", -1))) != version.size_bytes:
            raise Rejected("its size differs from the source's listing", 412)
        self._body = body if is_small else None
        self._checksums = [each for each in found.items() if each[0] in _CHECKSUMS][:1]
        self.headers = {name: value for name, value in found.items() if name.startswith(_COPIED)}
        if version.properties is not None:
            tags = version.properties.tags
        else:
            tags = read_tags(source, version) if "x-amz-tagging-count" in found or not is_small else ""
        self.properties = Properties.of(found, tags)
        self.reads_twice = self._etag is None or found.get(ENCRYPTION, "").startswith("aws:kms")

    def store(self, before_commit: Callable[[str], None], *, verifies_first: bool) -> str:
        """Store the copy, and return its ETag.

        `before_commit` gets the expected ETag. With `verifies_first`, it is called only if the bytes are intact.
        """
        version = self._version
        query, first = [("versionId", version.id)], [*REPLICA, *self.headers.items(), *self.properties.as_headers()]
        etag = self._etag[0] if self._etag else md5(version.content.encode()).hexdigest()
        last = [("x-minio-source-mtime", exact_date(version.modified_ms)), ("x-minio-source-etag", etag)]
        if self._is_multipart:
            return self._store_parts(query, first, last, partial(before_commit, etag))
        digest = bytes.fromhex(etag)
        if self.reads_twice or verifies_first:
            digest = self._digest(0, version.size_bytes)
            self._verify(digest.hex())
        before_commit(etag if self.headers.get(ENCRYPTION, "").startswith("aws:kms") else digest.hex())
        # With Content-MD5 the server compares the ETag even if it encrypts the copy, or also gets a checksum.
        sent = self._put(query, [*first, *last, *self._checksums], 0, version.size_bytes, digest)
        return sent.headers["etag"].strip('"')

    def _store_parts(self, query: Pairs, first: Headers, last: Headers, before_commit: Callable[[], None]) -> str:
        key, sizes, algorithm = self._version.key, self._part_sizes(), None
        for name, value in self._checksums if len(sizes) == self._count else ():
            algorithm, kind = _CHECKSUMS[name], digests.COMPOSITE if "-" in value else digests.FULL_OBJECT
            first = [*first, ("x-amz-checksum-algorithm", algorithm), ("x-amz-checksum-type", kind)]
            last = [*last, (name, value)]
        request = self._here.client.request
        upload_id = request("POST", key, [("uploads", ""), *query], first).text("UploadId")
        self._journal.put(_uploads_area(self._here), key, upload_id, True)
        upload, starts = [("uploadId", upload_id)], [0, *accumulate(sizes)]

        def send(index: int) -> Response:
            part = [*upload, ("partNumber", str(index + 1))]
            digest = patiently(partial(self._digest, starts[index], sizes[index])) if self.reads_twice else b""
            stored = patiently(partial(self._put, part, REPLICATING, starts[index], sizes[index], digest))
            self._advance(sizes[index])
            return stored

        try:
            parts = runtime.gather([partial(send, index) for index in range(len(sizes))], PARTS_AT_ONCE)
            self._verify(digests.multipart_etag([each.headers["etag"].strip('"') for each in parts]))
            before_commit()
            body = completion(dict(enumerate(parts, 1)), algorithm)
            etag = request("POST", key, upload, [*REPLICATING, *last], body).text("ETag")
        except S3Error:
            with suppress(S3Error):
                _abort(self._here, self._journal, key, upload_id)
            raise
        self._journal.forget(_uploads_area(self._here), key, upload_id)
        return etag.strip('"')

    def _part_sizes(self) -> list[int]:
        version = self._version

        def size_of(number: int) -> int:
            found = self._source.client.request("HEAD", version.key, [*version.query, ("partNumber", str(number))])
            return int(found.headers.get("content-length", -1))

        with suppress(Rejected):
            sizes = runtime.gather([partial(size_of, n + 1) for n in range(self._count)], PARTS_AT_ONCE)
            if sum(sizes) == version.size_bytes and max(sizes) <= SINGLE_PUT_MAX_BYTES:
                return sizes
        self.reads_twice = True
        return [min(PART_BYTES, version.size_bytes - at) for at in range(0, version.size_bytes or 1, PART_BYTES)]

    def _verify(self, etag: str) -> None:
        if not self.reads_twice and etag != self._version.etag.lower():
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
        wanted = [*self._version.unchanged, ("range", f"bytes={start}-{start + size_bytes - 1}")]
        download = self._source.client.download(self._version.key, self._version.query, wanted)
        if download.headers.get("content-length") != str(size_bytes):
            download.close()
            raise Rejected("the source does not return the requested range")
        return download


def abort_interrupted(here: Service, journal: Journal) -> None:
    """Abort the uploads that a killed run has left open."""
    for key in journal.names(_uploads_area(here)):
        for upload_id in journal.parts(_uploads_area(here), key):
            _abort(here, journal, key, upload_id)


def _abort(here: Service, journal: Journal, key: str, upload_id: str) -> None:
    with suppress(Rejected):  # it was completed
        here.client.request("DELETE", key, [("uploadId", upload_id)], REPLICATING)
    journal.forget(_uploads_area(here), key, upload_id)


def _uploads_area(here: Service) -> str:
    return f"uploads/{here.name}"
