"""Sends the requests with which another server stores replicas (specs/replicas.md)."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass

from tests.api.s3 import raw
from tests.support.servers import RunningServer

THEN = "2020-02-22T12:00:00.123456789Z"
BODY, LARGE = b"body", b"l" * 300_000
OTHER_ETAG = "0123456789abcdef" * 2
Sent = Mapping[str, str | None]  # None leaves a header out


@dataclass
class Sender:
    """Sends replicas of the key "k" to one bucket."""

    server: RunningServer
    bucket: str
    keys: tuple[str, str] | None = None

    def __post_init__(self) -> None:
        self.named = {"Bucket": self.bucket, "Key": "k"}

    def send(self, method: str, query: str, body: bytes = b"", headers: Sent | None = None) -> raw.Reply:
        given = {
            "x-minio-source-replication-request": "true",
            "x-amz-replication-status": "REPLICA",
            "x-minio-source-mtime": THEN,
            "x-minio-source-etag": hashlib.md5(body).hexdigest(),
            **(headers or {}),
        }
        sent = {name: value for name, value in given.items() if value is not None}
        return raw.request(self.server, method, f"/{self.bucket}/k?{query}", body, sent, keys=self.keys)

    def put(self, version_id: str, body: bytes = BODY, headers: Sent | None = None) -> raw.Reply:
        return self.send("PUT", f"versionId={version_id}", body, headers)

    def change(self, version_id: str, headers: Sent) -> raw.Reply:
        return self.put(version_id, b"", {"x-amz-copy-source": f"{self.bucket}/k?versionId={version_id}", **headers})

    def mark(self, version_id: str, headers: Sent | None = None) -> raw.Reply:
        marker = {"x-minio-source-deletemarker": "true", **(headers or {})}
        return self.send("DELETE", f"versionId={version_id}", b"", marker)

    def begin(self, version_id: str, headers: Sent | None = None) -> str:
        return self.send("POST", f"uploads&versionId={version_id}", b"", headers).text("UploadId")

    def complete(self, upload_id: str, parts: Mapping[int, tuple[bytes, Sent]]) -> tuple[raw.Reply, bytes]:
        """Upload the parts and complete the upload. Return the reply, and the body of the last request."""
        listed = ""
        for number, (body, headers) in parts.items():
            reply = self.send("PUT", f"uploadId={upload_id}&partNumber={number}", body, headers)
            assert reply.status == 200, reply.body
            listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{reply.headers['etag']}</ETag></Part>"
        document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        return self.finish(upload_id, document), document

    def finish(self, upload_id: str, document: bytes) -> raw.Reply:
        return self.send("POST", f"uploadId={upload_id}", document, {"x-minio-source-etag": f"{OTHER_ETAG}-2"})
