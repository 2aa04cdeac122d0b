"""Keeps the logs and metrics true when middleware refuses an S3 request, fails, or changes a response's status."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from typing import Any

from werkzeug.exceptions import HTTPException

from bleepstore.domain.errors import InternalError, S3Error
from bleepstore.s3.flask_app.errors import s3_error_of
from bleepstore.s3.flask_app.operations import identify, track_unhandled
from bleepstore.s3.outcome import RequestTracker
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import S3Response
from bleepstore.s3.response import SentBody
from bleepstore.s3.routing.routed import Incoming
from bleepstore.s3.wsgi_adapter import PIPELINE, TRACKERS, Environ, close_later, incoming_of, respond

_log = logging.getLogger("bleepstore.s3")


class Outermost:
    """Wraps the application that Gunicorn serves, and so sees the response that the client gets."""

    def __init__(
        self,
        served: Callable[[Environ, Any], Iterable[bytes]],
        pipeline: Pipeline,
        is_for_s3: Callable[[Environ], bool],
    ) -> None:
        self._served = served
        self._pipeline = pipeline
        self._is_for_s3 = is_for_s3

    def __call__(self, environ: Environ, start_response: Any) -> Iterable[bytes]:
        trackers: list[RequestTracker] = []
        environ[TRACKERS] = trackers

        def start(status: str, headers: list[tuple[str, str]], *rest: Any) -> Any:
            code = int(status[:3])
            # A success that the store has not made may come from another application on this port.
            if not trackers and code >= 400 and self._is_for_s3(environ):
                _, tracker = self._track(environ)
                close_later(environ, SentBody(S3Response(), tracker, tracker.begin))
                headers = [*headers, ("x-amz-request-id", tracker.outcome.request_id)]
                trackers.append(tracker)
            if trackers:
                trackers[-1].outcome.status = code
            return start_response(status, headers, *rest)

        try:
            return self._served(environ, start)
        except Exception as error:
            if trackers or not self._is_for_s3(environ):
                raise
            incoming, tracker = self._track(environ)
            refusal = s3_error_of(error) if isinstance(error, HTTPException) else error
            if not isinstance(refusal, S3Error):
                _log.exception("request.failed", extra={"request_id": tracker.outcome.request_id})
                refusal = InternalError()
            return respond(self._pipeline.refuse(refusal, incoming, tracker.outcome), tracker, environ, start_response)

    def _track(self, environ: Environ) -> tuple[Incoming, RequestTracker]:
        incoming = incoming_of(environ, reads_body=False)
        pipeline = environ.get(PIPELINE, self._pipeline)
        return incoming, track_unhandled(pipeline, incoming, *identify(pipeline, incoming, None))
