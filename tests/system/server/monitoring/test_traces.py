"""Tests for a real server's traces, received by a fake collector that uses OpenTelemetry's protobuf definitions."""

from __future__ import annotations

import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.support.components import require_python
from tests.support.servers import RunningServer
from tests.support.waiting import eventually
from tests.system.server.certificates import LOOPBACK, self_signed

PARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
NOT_KEPT = "00-0af7651916cd43dd8448eb211c80319d-b7ad6b7169203331-00"


class Collector:
    """A collector that receives OTLP over HTTP, and responds with `status`."""

    def __init__(self, certificate: Path | None = None) -> None:
        require_python("opentelemetry.sdk", "opentelemetry-sdk")
        messages = require_python(
            "opentelemetry.proto.collector.trace.v1.trace_service_pb2", "opentelemetry-exporter-otlp-proto-http"
        )
        self.spans: list[Any] = []
        self.resources: list[dict[str, Any]] = []
        self.status = 200
        collector = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if self.headers.get("Content-Encoding") == "gzip":
                    import gzip

                    body = gzip.decompress(body)
                message = messages.ExportTraceServiceRequest.FromString(body)
                for resource in message.resource_spans:
                    collector.resources.append(attributes(resource.resource.attributes))
                    for scope in resource.scope_spans:
                        collector.spans += scope.spans
                self.send_response(collector.status)
                self.end_headers()

            def log_message(self, *_: Any) -> None:
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        if certificate is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        self.endpoint = f"{'http' if certificate is None else 'https'}://127.0.0.1:{self._server.server_port}/v1/traces"

    def named(self, name: str) -> list[Any]:
        return [span for span in self.spans if span.name == name]

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()


def attributes(pairs: Any) -> dict[str, Any]:
    return {pair.key: pair.value.string_value or pair.value.int_value for pair in pairs}


@pytest.fixture
def collector() -> Iterator[Collector]:
    made = Collector()
    yield made
    made.close()


def start(start_server: StartServer, collector: Collector, *args: str) -> RunningServer:
    return start_server("--observability.traces_endpoint_url", collector.endpoint, *args)


@pytest.mark.full
def test_each_request_creates_a_span_under_the_callers_parent_span(
    start_server: StartServer, collector: Collector
) -> None:
    server = start(start_server, collector)
    s3 = server.client()
    s3.create_bucket(Bucket="photos")
    before_ns = time.time_ns()
    s3.put_object(Bucket="photos", Key="cat.jpg", Body=b"meow")
    s3.meta.events.register("before-send.s3.GetObject", lambda request, **_: request.headers.update(traceparent=PARENT))
    for _ in range(3):
        s3.get_object(Bucket="photos", Key="cat.jpg")["Body"].read()
    with pytest.raises(s3.exceptions.ClientError):
        s3.head_object(Bucket="photos", Key="dog.jpg")
    assert eventually(lambda: len(collector.spans) == 6)
    (put,), gets, (head,) = (collector.named(name) for name in ("PutObject", "GetObject", "HeadObject"))
    assert attributes(put.attributes).items() >= {
        "rpc.system.name": "aws-api", "rpc.method": "S3/PutObject", "http.request.method": "PUT", "http.response.status_code": 200,
        "aws.s3.bucket": "photos", "aws.s3.key": "cat.jpg", "enduser.id": "root", "client.address": "127.0.0.1",
    }.items()  # fmt: skip
    assert 0 < put.end_time_unix_nano - put.start_time_unix_nano <= time.time_ns() - before_ns
    assert not put.parent_span_id
    assert {(get.trace_id.hex(), get.parent_span_id.hex()) for get in gets} == {tuple(PARENT.split("-")[1:3])}
    assert len(gets) == 3
    assert attributes(head.attributes)["error.type"] == "NoSuchKey"
    assert collector.resources[0]["service.name"] == "bleepstore"


@pytest.mark.parametrize(
    ("environ", "expected"),
    [
        ({"OTEL_SERVICE_NAME": "photos"}, {"service.name": "photos"}),
        (
            {"OTEL_RESOURCE_ATTRIBUTES": "service.name=photos,service.instance.id=one,team=web"},
            {"service.name": "photos", "service.instance.id": "one", "team": "web"},
        ),
        (
            {"OTEL_SERVICE_NAME": "photos", "OTEL_RESOURCE_ATTRIBUTES": "service.name=others,team=web"},
            {"service.name": "photos", "team": "web"},
        ),
        ({"OTEL_SERVICE_NAME": "", "OTEL_RESOURCE_ATTRIBUTES": "service.name="}, {"service.name": "bleepstore"}),
    ],
    ids=["name", "attributes", "the name wins", "empty is not set"],
)
@pytest.mark.full
def test_otel_environment_variables_set_the_resource_attributes(
    start_server: StartServer, collector: Collector, environ: dict[str, str], expected: dict[str, str]
) -> None:
    """The expected values follow the "OpenTelemetry Environment Variable Specification"."""
    server = start_server("--observability.traces_endpoint_url", collector.endpoint, environ=environ)
    server.client().list_buckets()
    server.terminate()
    assert eventually(lambda: collector.spans)
    assert collector.resources[0].items() >= expected.items()


@pytest.mark.full
def test_otlp_certificate_takes_precedence_over_requests_ca_bundle(
    start_server: StartServer, tmp_path_factory: pytest.TempPathFactory
) -> None:
    own, other = (self_signed(tmp_path_factory.mktemp("ca"), LOOPBACK) for _ in range(2))
    with closing(Collector(own)) as collector:
        environ = {"OTEL_EXPORTER_OTLP_CERTIFICATE": str(own), "REQUESTS_CA_BUNDLE": str(other)}
        server = start_server("--observability.traces_endpoint_url", collector.endpoint, environ=environ)
        server.client().list_buckets()
        server.terminate()
        assert collector.spans


@pytest.mark.full
def test_zero_sampling_exports_only_requests_with_a_sampled_parent(
    start_server: StartServer, collector: Collector
) -> None:
    server = start(start_server, collector, "--observability.traces_sample_percent", "0")
    s3 = server.client()
    s3.create_bucket(Bucket="photos")
    s3.meta.events.register(
        "before-send.s3.ListBuckets", lambda request, **_: request.headers.update(traceparent=PARENT)
    )
    s3.list_buckets()
    server.terminate()
    assert eventually(lambda: collector.spans)
    assert [span.name for span in collector.spans] == ["ListBuckets"]


@pytest.mark.full
def test_shutdown_flushes_pending_spans(start_server: StartServer, collector: Collector) -> None:
    server = start(start_server, collector)
    server.client().list_buckets()
    server.terminate()
    assert eventually(lambda: collector.spans)
    assert [span.name for span in collector.spans] == ["ListBuckets"]


@pytest.mark.full
def test_unavailable_collector_does_not_fail_requests(start_server: StartServer, collector: Collector) -> None:
    server = start(start_server, collector)
    collector.close()
    s3 = server.client()
    s3.create_bucket(Bucket="photos")
    for number in range(50):
        s3.put_object(Bucket="photos", Key=str(number), Body=b"")
    assert len(s3.list_objects_v2(Bucket="photos")["Contents"]) == 50


@pytest.mark.full
def test_request_with_an_unsampled_parent_is_not_traced(start_server: StartServer, collector: Collector) -> None:
    server = start(start_server, collector)
    s3 = server.client()
    s3.create_bucket(Bucket="photos")
    s3.meta.events.register(
        "before-send.s3.ListBuckets", lambda request, **_: request.headers.update(traceparent=NOT_KEPT)
    )
    s3.list_buckets()
    server.terminate()
    assert eventually(lambda: collector.spans)
    assert [span.name for span in collector.spans] == ["CreateBucket"]


@pytest.mark.full
def test_opentelemetry_is_not_imported_without_a_collector() -> None:
    code = (
        "import sys; from bleepstore import create_app; from bleepstore.config import load_config; "
        "create_app(load_config({'metadata.engine': 'memory', 'storage.backend': 'memory'}, {})); "
        "print(sum(name.startswith('opentelemetry') for name in sys.modules))"
    )
    assert subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True).strip() == "0"
