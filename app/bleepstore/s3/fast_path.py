"""The fast path, which lets the HTTP server handle frequent S3 requests without going through WSGI and Flask.

All other requests go through WSGI (wsgi_app.py). Both paths end in the same request handler (`Pipeline`), so
routing, authentication, authorisation, views, metrics and log events are identical. The server also serialises the
responses of both paths identically. The setting `server.short_way` enables the fast path.
"""

from __future__ import annotations

from collections.abc import Callable

from bleepstore.s3.outcome import PLAIN, CachedResponse, Protocols
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import Headers
from bleepstore.s3.response import BlobResponse, SentBody, start_line
from bleepstore.s3.response_cache import Found
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.s3.routing.service_paths import SERVICE_PATHS, SERVICE_PREFIX

# The frequent data operations. Bucket configuration, web pages and health probes take the WSGI path.
HOT_OPERATIONS = frozenset(
    {
        "GetObject", "HeadObject", "PutObject", "DeleteObject", "CopyObject", "DeleteObjects", "GetObjectAttributes",
        "GetObjectTagging", "PutObjectTagging", "DeleteObjectTagging",
        "HeadBucket", "ListObjects", "ListObjectsV2", "ListObjectVersions",
        "CreateMultipartUpload", "UploadPart", "UploadPartCopy", "CompleteMultipartUpload", "AbortMultipartUpload",
        "ListParts", "ListMultipartUploads",
    }
)  # fmt: skip

Start = Callable[[str, list[tuple[str, str]]], object]  # WSGI's start_response, without the optional argument


class FastPath:
    """Lets the HTTP server call the S3 request handler (`Pipeline`) directly, bypassing WSGI and Flask."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline
        self.prove = pipeline.prove
        self.alike = pipeline.alike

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

    def look_up(self, routed: Routed) -> Found | None:
        """Find the object of a plain read, for `repeat`. If the result is None, the caller must call `respond`."""
        try:
            return self._pipeline.look_up(routed)
        except Exception:  # as in `repeat`
            return None

    def repeat(
        self, found: Found, headers: Headers, remote_address: str, is_secure: bool, protocols: Protocols = PLAIN[1]
    ) -> CachedResponse | BlobResponse | None:
        """Return the response to a plain read. If the result is None, the caller must call `respond`."""
        try:
            return self._pipeline.repeat(found, headers, remote_address, is_secure, protocols)
        except Exception:  # An event loop callback cannot report it. `respond` does the same steps, and logs the error.
            return None

    def respond(self, incoming: Incoming, start: Start, routed: Routed) -> SentBody:
        """Handle the request, pass the status and headers to `start`, and return the response body."""
        response, tracker = self._pipeline.handle(incoming, routed)
        start(*start_line(response))
        return SentBody(response, tracker, tracker.begin)
