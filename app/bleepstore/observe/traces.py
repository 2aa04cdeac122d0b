"""OpenTelemetry tracing, with one span per request. It is disabled unless a collector is configured.

A span starts when the request's headers arrive and ends with the last byte of the response. If the request has a
`traceparent` header, that header sets the span's parent and decides whether the span is sampled. Requests without the
header are sampled at the rate `sample_ratio`.

Spans wait in a bounded queue in the worker's memory until a thread exports them. If the collector is unavailable, spans
are dropped and requests are unaffected.

Source: OpenTelemetry's semantic conventions for HTTP, RPC and AWS S3 spans; "Trace Context", W3C.
"""

from __future__ import annotations

import os
import socket
import threading
import time
from functools import partial
from typing import TYPE_CHECKING, Any

from bleepstore.config.kinds import ConfigError
from bleepstore.util import extras
from bleepstore.util.signatures import masked
from bleepstore.version import __version__

if TYPE_CHECKING:
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.trace import Tracer

    from bleepstore.observe.logging import FinishedRequest

SERVICE = "bleepstore"
QUEUE_MAX = 2_048  # maximum number of spans waiting for export; further spans are dropped
BATCH_MAX = 512
SEND_EVERY_MS = 2_000
SEND_TIMEOUT_S = 3.0
TRACEPARENT = "traceparent"

_NS = 1_000_000_000


class Traces:
    """Records an OpenTelemetry span for each request.

    An instance can be created before the workers are forked, because each worker starts its own export thread on first
    use.
    """

    def __init__(self, endpoint: str, sample_ratio: float) -> None:
        """Export to `endpoint`, an OTLP/HTTP URL such as http://collector:4318/v1/traces.

        Raises: ConfigError if the OpenTelemetry packages are not installed.
        """
        try:
            import opentelemetry.exporter.otlp.proto.http.trace_exporter
            import opentelemetry.sdk.trace.export  # noqa: F401
        except ImportError:
            raise ConfigError(extras.needs("observability.traces_endpoint_url", "traces")) from None
        self._endpoint = endpoint
        self._sample_ratio = sample_ratio
        self._lock = threading.Lock()
        self._provider: TracerProvider | None = None
        self._tracer: Tracer | None = None

    def record(self, request: FinishedRequest, seconds: float) -> None:
        """Record a span for a request that has just finished and took `seconds`."""
        from opentelemetry.trace import SpanKind, Status, StatusCode
        from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

        tracer = self._tracer or self._create_tracer()
        ended_ns = time.time_ns()
        parent = getattr(request, TRACEPARENT, "")  # the raw header; not every kind of outcome has this field
        context = TraceContextTextMapPropagator().extract({TRACEPARENT: parent}) if parent else None
        span = tracer.start_span(
            request.operation, context=context, kind=SpanKind.SERVER, start_time=ended_ns - int(seconds * _NS)
        )
        if span.is_recording():
            attributes: dict[str, str | int] = {
                "rpc.system.name": "aws-api",
                "rpc.method": f"S3/{request.operation}",  # older conventions put the service in rpc.service
                "http.request.method": request.method,
                "http.response.status_code": request.status,
                "http.request.body.size": request.bytes_in,
                "http.response.body.size": request.bytes_out,
                "aws.request_id": request.request_id,
                "client.address": request.remote_address,
            }
            named = {
                "aws.s3.bucket": request.bucket,
                "aws.s3.key": request.key,
                "enduser.id": request.principal.name,
                "error.type": request.code,
            }
            span.set_attributes(attributes | {name: masked(value) for name, value in named.items() if value})
            if request.status >= 500:
                span.set_status(Status(StatusCode.ERROR, request.code))
        span.end(ended_ns)

    def close(self) -> None:
        """Export the remaining spans.

        Do not call this on the event loop's thread, because it blocks for seconds if the collector is down.
        """
        if self._provider is not None:
            self._provider.shutdown()

    def _create_tracer(self) -> Tracer:
        with self._lock:
            if self._tracer is None:
                self._provider = _provider(self._endpoint, self._sample_ratio)
                self._tracer = self._provider.get_tracer(SERVICE, __version__)
            return self._tracer


def _provider(endpoint: str, sample_ratio: float) -> TracerProvider:
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
    from opentelemetry.sdk.resources import OTELResourceDetector, Resource
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor
    from opentelemetry.sdk.trace.sampling import ParentBased, TraceIdRatioBased

    attributes: dict[str, Any] = {
        "service.name": SERVICE,
        "service.version": __version__,
        "service.instance.id": f"{socket.gethostname()}:{os.getpid()}",
    }
    # OTEL_RESOURCE_ATTRIBUTES and OTEL_SERVICE_NAME take precedence, unless they are empty.
    detected = OTELResourceDetector().detect().attributes
    attributes |= {name: value for name, value in detected.items() if value}
    provider = TracerProvider(
        resource=Resource.create(attributes),
        sampler=ParentBased(TraceIdRatioBased(sample_ratio)),
    )
    provider.add_span_processor(
        BatchSpanProcessor(
            OTLPSpanExporter(endpoint=endpoint, timeout=SEND_TIMEOUT_S, session=_session()),
            max_queue_size=QUEUE_MAX,
            max_export_batch_size=BATCH_MAX,
            schedule_delay_millis=SEND_EVERY_MS,
        )
    )
    return provider


def _session() -> Any:
    """Return an HTTP session that trusts the CA file named in OpenTelemetry's environment variables.

    Return None if those variables name no CA file. The exporter's default session is unsuitable, because it lets
    REQUESTS_CA_BUNDLE and CURL_CA_BUNDLE override that CA file.
    """
    import requests

    ca_file = os.environ.get("OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE") or os.environ.get(
        "OTEL_EXPORTER_OTLP_CERTIFICATE"
    )
    if not ca_file:
        return None
    session: Any = requests.Session()
    session.request = partial(session.request, verify=ca_file)
    return session
