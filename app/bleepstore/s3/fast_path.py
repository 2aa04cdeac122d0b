"""The short way for frequent requests: from the server to the pipeline and back, without WSGI and Flask.

Rule, authentication, authorisation, view, metrics and log event are the same as on the long way, because the pipeline
handles both. The bytes are the same, because the server builds both answers alike. Requests that are not accepted here
go the long way unchanged.
"""

from __future__ import annotations

from collections.abc import Callable

from bleepstore.s3.outcome import Repeat
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import Headers
from bleepstore.s3.response import SentBody, start_line
from bleepstore.s3.routing.routed import Incoming, Routed, RoutedAlike
from bleepstore.s3.routing.service_paths import SERVICE_PATHS, SERVICE_PREFIX

# What applications do with their data all day. The configuration of buckets, pages and probes go the long way.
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


class ShortWay:
    def __init__(self, pipeline: Pipeline) -> None:
        self._pipeline = pipeline

    def route(self, method: str, raw_target: str, headers: Headers) -> Routed | None:
        """Return the parsed request, which the other methods take; None if it is wrong or not for S3."""
        if (
            raw_target[:1] != "/"
            or raw_target.startswith(SERVICE_PREFIX)
            or raw_target.partition("?")[0] in SERVICE_PATHS
        ):
            return None
        return self._pipeline.route(method, raw_target, headers)

    def takes(self, routed: Routed) -> bool:
        """Return whether `answer` may be called for a request. Otherwise it must go the long way."""
        return routed.rule.operation in HOT_OPERATIONS

    def prove(self, routed: Routed, headers: Headers) -> Routed | None:
        """Return `routed` with what the request signed, for reuse when the same bytes come again.

        Return None if such a request must be parsed again. The signature itself is checked each time.
        """
        return self._pipeline.prove(routed, headers)

    def alike(self, routed: Routed, headers: Headers) -> RoutedAlike | None:
        """Return a router of reads like this one, or None if it has no signature in its header."""
        return self._pipeline.alike(routed, headers)

    def repeat(self, routed: Routed, headers: Headers, remote_address: str) -> Repeat | None:
        """Return the whole answer if it is in memory. Otherwise do nothing and return None: call `answer` then."""
        return self._pipeline.repeat(routed, headers, remote_address)

    def answer(self, incoming: Incoming, start: Start, routed: Routed) -> SentBody:
        """Start the answer and return its body."""
        answer, ending = self._pipeline.handle(incoming, routed)
        start(*start_line(answer))
        return SentBody(answer, ending, ending.begin)
