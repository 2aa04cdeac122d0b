"""The fast path, which lets the HTTP server handle requests for S3, IAM and STS without going through WSGI and Flask.

Other requests go through WSGI (wsgi_app.py). Both paths end in the same request handler (`Pipeline`), so
routing, authentication, authorisation, views, metrics and log events are identical. The server also serialises the
responses of both paths identically. The setting `server.short_way` enables the fast path. It leaves
alone the requests that middleware or a Flask hook must see.
"""

from __future__ import annotations

from collections.abc import Set as AbstractSet

from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import Headers
from bleepstore.s3.routing.routed import Routed
from bleepstore.s3.routing.service_paths import API_PATHS, SERVICE_PATHS, SERVICE_PREFIX

# The frequent data operations. Their request heads are cached, and they keep the fast path beside hooks for others.
HOT_OPERATIONS = frozenset(
    {
        "GetObject", "HeadObject", "PutObject", "DeleteObject", "CopyObject", "DeleteObjects", "GetObjectAttributes",
        "PostObject", "SelectObjectContent", "GetObjectTagging", "PutObjectTagging", "DeleteObjectTagging",
        "HeadBucket", "GetBucketLocation", "ListObjects", "ListObjectsV2", "ListObjectVersions",
        "CreateMultipartUpload", "UploadPart", "UploadPartCopy", "CompleteMultipartUpload", "AbortMultipartUpload",
        "ListParts", "ListMultipartUploads",
    }
)  # fmt: skip
# These long responses end when their client has gone, which a request without a body learns only through WSGI.
_WATCH_THEIR_CLIENT = frozenset({"DownloadObjects", "ListenBucketNotification"})


class FastPath:
    """Lets the HTTP server call the S3 request handler (`Pipeline`) directly, bypassing WSGI and Flask."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline
        self._has_hooks = False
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
        return routed.rule.operation not in _WATCH_THEIR_CLIENT

    def takes_unrouted(self, raw_target: str, headers: Headers) -> bool:
        """Like `takes`, for ListBuckets, IAM, STS, Iceberg and MinIO's admin API. The pipeline routes these itself."""
        return (
            (raw_target == "/" or raw_target.startswith(API_PATHS))
            and "/trace?" not in raw_target  # `mc admin trace` must be able to break its connection
            and "authorization" in headers.values  # a browser at "/" may be sent to the console
            and not self._has_hooks
            and not self._pipeline.is_for_website(headers)
        )

    def leave_to_wsgi(self, operations: AbstractSet[str], first_segments: AbstractSet[str]) -> None:
        """Take only HOT_OPERATIONS, without these operations and the paths that begin with these segments."""
        self._has_hooks = True
        taken = HOT_OPERATIONS - operations

        def takes(routed: Routed) -> bool:
            # Headers in a presigned query can change the operation, which is known only after authentication.
            may_change = bool(operations and routed.query.in_headers)
            return routed.rule.operation in taken and not may_change and routed.target.bucket not in first_segments

        self.takes = takes  # type: ignore[method-assign]  # so that a server without hooks makes no further checks
