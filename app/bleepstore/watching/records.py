"""Selects and describes a request for a watcher. Only the headers and parameters that are listed here are shown."""

from __future__ import annotations

import time
from datetime import UTC, datetime
from typing import Any, Final
from urllib.parse import parse_qsl

from bleepstore.s3.outcome import Arrived, Outcome
from bleepstore.s3.routing.subresources import BUCKET_SUBRESOURCES
from bleepstore.util import signatures
from bleepstore.watching.question import Question

KEY_MAX_CHARS: Final = 1_024
VALUE_MAX_CHARS: Final = 256

# Tags, user metadata, encryption contexts, digests of the content and Referer may be confidential, so they are absent.
HEADERS: Final = frozenset(
    """
    accept-encoding amz-sdk-invocation-id amz-sdk-request content-encoding content-length content-type expect host
    if-match if-modified-since if-none-match if-unmodified-since origin range traceparent transfer-encoding user-agent
    x-amz-acl x-amz-bypass-governance-retention x-amz-checksum-algorithm x-amz-checksum-mode x-amz-checksum-type
    x-amz-copy-source x-amz-copy-source-range x-amz-date x-amz-decoded-content-length x-amz-metadata-directive
    x-amz-object-lock-legal-hold x-amz-object-lock-mode x-amz-object-lock-retain-until-date x-amz-sdk-checksum-algorithm
    x-amz-server-side-encryption x-amz-server-side-encryption-customer-algorithm x-amz-storage-class
    x-amz-tagging-directive x-amz-trailer x-forwarded-for x-forwarded-proto
    """.split()  # noqa: SIM905 - easier to read
)
PARAMETERS: Final = frozenset(
    """
    Action delimiter encoding-type fetch-owner id key-marker list-type marker max-buckets max-keys max-parts max-uploads
    part-number-marker partNumber prefix start-after upload-id-marker uploadId version-id-marker versionId x-id
    """.split()  # noqa: SIM905
)
_POLLS: Final = ("AdminListRunningRequests", "AdminListFinishedRequests")


def is_wanted(question: Question, outcome: Outcome, seconds: float) -> bool:
    """A role's name selects all of its sessions. Other watchers' polls appear only if they fail."""
    principal = outcome.principal
    has_failed = bool(outcome.code or outcome.broken_by) or (outcome.status >= 400 and outcome.first_byte_s is not None)
    return (
        seconds * 1000 >= question.min_ms
        and question.bucket in ("", outcome.bucket)
        and question.operation.lower() in ("", outcome.operation.lower())
        and question.user in ("", principal.name, principal.name.partition("/")[0], principal.access_key)
        and (has_failed or not (question.errors or outcome.operation in _POLLS))
    )


def running(question: Question, outcome: Outcome, incoming: Arrived, seconds: float) -> dict[str, Any]:
    wire = incoming.wire
    # A body is not read before its request has been authorised, so "receiving" includes that step.
    phase = "sending" if outcome.first_byte_s is not None else "working" if wire.is_consumed else "receiving"
    return _common(question, outcome, incoming, seconds) | {"phase": phase, "declared_bytes": wire.length}


def finished(question: Question, outcome: Outcome, incoming: Arrived, seconds: float) -> dict[str, Any]:
    return _common(question, outcome, incoming, seconds) | {
        "status": outcome.status,
        "code": outcome.code or None,
        "broken_by": outcome.broken_by or None,
        "first_byte_ms": round((outcome.first_byte_s or seconds) * 1000, 3),
        "received_bytes": outcome.bytes_in,
        "sent_bytes": outcome.bytes_out,
    }


def _common(question: Question, outcome: Outcome, incoming: Arrived, seconds: float) -> dict[str, Any]:
    path, _, query = incoming.raw_target.partition("?")
    if outcome.bucket and not outcome.operation.startswith("Admin"):
        path = f"/{outcome.bucket}/{outcome.key}"  # also if the host names the bucket
    record: dict[str, Any] = {
        "request_id": outcome.request_id,
        "started": f"{datetime.fromtimestamp(time.time() - seconds, UTC):%Y-%m-%dT%H:%M:%S.%fZ}",
        "duration_ms": round(seconds * 1000, 3),
        "operation": outcome.operation,
        "method": _shown(outcome.method),
        "path": _shown(path, KEY_MAX_CHARS + VALUE_MAX_CHARS) if path[:1] == "/" else "/",  # a URL may have a password
        "query": _parameters(query) if query else {},
        "bucket": _shown(outcome.bucket) or None,
        "key": _shown(outcome.key, KEY_MAX_CHARS) or None,
        "user": outcome.principal.name or None,
        "access_key": outcome.principal.access_key or None,
        "client": _shown(outcome.remote_address) or None,
    }
    if question.headers:
        record["headers"] = {name: _shown(value) for name, value in incoming.headers.values.items() if name in HEADERS}
    return record


def _parameters(query: str) -> dict[str, str]:
    return {
        name: _shown(value) if name in PARAMETERS else ""
        for name, value in parse_qsl(query, keep_blank_values=True)
        if name in PARAMETERS or name in BUCKET_SUBRESOURCES
    }


def _shown(text: str, max_chars: int = VALUE_MAX_CHARS) -> str:
    text = signatures.masked(text)
    return text if len(text) <= max_chars else f"{text[:max_chars]}…"
