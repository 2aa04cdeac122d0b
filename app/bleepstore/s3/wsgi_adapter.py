"""Runs a WSGI request through the S3 pipeline. This works both inside Flask and without it."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from bleepstore.s3.outcome import PLAIN
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.response import SentBody, start_line
from bleepstore.s3.routing.routed import Incoming


def serve_s3(pipeline: Pipeline, environ: dict[str, Any], start_response: Callable[..., Any]) -> Iterable[bytes]:
    """Handle a request as a WSGI application does. The caller must close the body that is returned."""
    incoming = Incoming(
        method=environ["REQUEST_METHOD"],
        raw_target=environ["bleepstore.target"],
        headers=environ["bleepstore.fields"],
        wire=environ["bleepstore.body"],
        remote_address=environ.get("REMOTE_ADDR", ""),
        is_secure=environ.get("wsgi.url_scheme") == "https",
        protocols=environ.get("bleepstore.protocols", PLAIN[1]),
    )
    response, tracker = pipeline.handle(incoming, environ.get("bleepstore.routed"))
    start_response(*start_line(response))
    return SentBody(response, tracker, tracker.begin)
