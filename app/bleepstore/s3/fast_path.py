"""The fast path, which lets the HTTP server handle frequent S3 requests without going through WSGI and Flask.

All other requests go through WSGI (wsgi_app.py). Both paths end in the same request handler (`Pipeline`), so
routing, authentication, authorisation, views, metrics and log events are identical. The server also serialises the
responses of both paths identically. The setting `server.short_way` enables the fast path. It leaves
alone the requests that middleware or a Flask hook must see.
"""

from __future__ import annotations

from collections.abc import Set as AbstractSet

from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import Headers
from bleepstore.s3.routing.routed import Routed
from bleepstore.s3.routing.service_paths import SERVICE_PATHS, SERVICE_PREFIX

# The frequent data operations. Bucket configuration, web pages and health probes take the WSGI path.
HOT_OPERATIONS = frozenset(
    {
        "GetObject", "HeadObject", "PutObject", "DeleteObject", "CopyObject", "DeleteObjects", "GetObjectAttributes",
        "PostObject", "SelectObjectContent", "GetObjectTagging", "PutObjectTagging", "DeleteObjectTagging",
        "HeadBucket", "GetBucketLocation", "ListObjects", "ListObjectsV2", "ListObjectVersions",
        "CreateMultipartUpload", "UploadPart", "UploadPartCopy", "CompleteMultipartUpload", "AbortMultipartUpload",
        "ListParts", "ListMultipartUploads",
    }
)  # fmt: skip


class FastPath:
    """Lets the HTTP server call the S3 request handler (`Pipeline`) directly, bypassing WSGI and Flask."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline
        self.with_parsed_signature = pipeline.with_parsed_signature
        self.template_router = pipeline.template_router
        self.look_up = pipeline.look_up
        self.handle = pipeline.handle

    def route(self, method: str, raw_target: str, headers: Headers) -> Routed | None:
        """Parse and route a request. Return None if it is invalid or is not an S3 request.

        Pass the result to the other methods of this class.
        """
        if (
            raw_target[:1] != "/"
            or raw_target.startswith(SERVICE_PREFIX)
            or raw_target.partition("?")[0] in SERVICE_PATHS
        ):
            return None
        return self._pipeline.route(method, raw_target, headers)

    def takes(self, routed: Routed) -> bool:
        """Return whether this request may bypass WSGI and Flask. If not, the server must pass it to the WSGI app."""
        return routed.rule.operation in HOT_OPERATIONS

    def leave_to_wsgi(self, operations: AbstractSet[str], first_segments: AbstractSet[str]) -> None:
        """Stop taking these operations, and the paths that begin with these segments."""
        taken = HOT_OPERATIONS - operations

        def takes(routed: Routed) -> bool:
            # Headers in a presigned query can change the operation, which is known only after authentication.
            may_change = bool(operations and routed.query.in_headers)
            return routed.rule.operation in taken and not may_change and routed.target.bucket not in first_segments

        self.takes = takes  # type: ignore[method-assign]  # so that a server without hooks makes no further checks
