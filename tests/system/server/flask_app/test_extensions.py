"""Flask's usual extensions and tools, the setting `server.extension`, and the example."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from contextlib import ExitStack, closing
from textwrap import indent

import boto3
import pytest
import requests
from botocore.exceptions import ClientError
from prometheus_client.parser import text_string_to_metric_families

from bleepstore.s3.views import blueprints
from tests import ROOT
from tests.support.components import require_python
from tests.support.servers import boto_client
from tests.support.waiting import attempts, eventually
from tests.system.server.flask_app.programs import events, send

pytestmark = pytest.mark.ci

PROXY_FIX = "from werkzeug.middleware.proxy_fix import ProxyFix\n"
TOKEN = "a-token-for-the-metrics"


def read_from_office(server, headers):
    """Return the status of an anonymous read of an object that only 192.0.2.7 may read, and only over TLS."""
    s3 = server.client()
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="k", Body=b"x")
    condition = {"IpAddress": {"aws:SourceIp": "192.0.2.7"}, "Bool": {"aws:SecureTransport": "true"}}
    rule = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}
    policy = {"Version": "2012-10-17", "Statement": [rule | {"Condition": condition}]}
    s3.put_bucket_policy(Bucket="photos", Policy=json.dumps(policy))
    return requests.get(f"{server.endpoint}/photos/k", headers=headers).status_code


FORWARDED = {"X-Forwarded-For": "192.0.2.7", "X-Forwarded-Proto": "https"}


@pytest.mark.full
@pytest.mark.parametrize("target", ["app", "app.wsgi_app"])
def test_proxy_fix_gives_the_address_scheme_and_host_to_policies_and_signatures(embed, target):
    server = embed(f"{PROXY_FIX}{target} = ProxyFix({target}, x_host=1, x_port=1)")
    assert read_from_office(server, FORWARDED) == 200
    for wrong in ({"X-Forwarded-For": "192.0.2.8"}, {"X-Forwarded-For": "nobody"}, {"X-Forwarded-Proto": "http"}):
        assert read_from_office(server, FORWARDED | wrong) == 403
    public = FORWARDED | {"X-Forwarded-Host": "s3.example.com", "X-Forwarded-Port": "443"}
    assert send(server, "GET", "/photos/k", public, signed_for="https://s3.example.com").content == b"x"


def test_forwarded_headers_are_ignored_without_proxy_fix(embed):
    server = embed("app.before_request(lambda: note(request.remote_addr, request.scheme))")
    assert read_from_office(server, FORWARDED) == 403
    assert set(server.seen()) == {("127.0.0.1", "http")}


@pytest.mark.full
@pytest.mark.parametrize("has_own_directory", [False, True])
def test_prometheus_metrics_count_all_workers_by_endpoint_behind_the_token(embed, tmp_path, has_own_directory):
    code = """
        import os
        from prometheus_flask_exporter import PrometheusMetrics
        PrometheusMetrics(app, group_by="endpoint")
        app.blueprints["list_buckets"].before_request(lambda: note(os.getpid()))
    """
    environ = {"PROMETHEUS_MULTIPROC_DIR": str(tmp_path)} if has_own_directory else {}
    server = embed(code, workers=2, settings={"observability.metrics_token": TOKEN}, environ=environ)
    first, second = server.worker_pids()
    with ExitStack() as stack:
        for _ in attempts():  # the workers balance their open connections
            stack.enter_context(closing(server.client())).list_buckets()
            if len(set(server.seen())) == 2:
                break
    assert set(server.seen()) == {(first,), (second,)}
    count = len(server.seen())
    os.kill(server.pid, signal.SIGHUP)
    assert eventually(lambda: {first, second}.isdisjoint(server.worker_pids()))

    assert requests.get(f"{server.endpoint}/metrics").status_code == 401
    page = requests.get(f"{server.endpoint}/metrics", headers={"Authorization": f"Bearer {TOKEN}"}).text
    samples = [sample for family in text_string_to_metric_families(page) for sample in family.samples]

    def total(name, **labels):
        return sum(each.value for each in samples if each.name == name and labels.items() <= each.labels.items())

    assert (
        total("flask_http_request_duration_seconds_count", endpoint="list_buckets.ListBuckets", status="200") == count
    )
    assert total("bleepstore_s3_operations_total", operation="ListBuckets") == count


@pytest.mark.full
def test_opentelemetry_records_a_span_for_each_request(embed):
    require_python("opentelemetry.instrumentation.flask", "opentelemetry-instrumentation-flask")
    server = embed("""
        from opentelemetry.instrumentation.flask import FlaskInstrumentor
        from opentelemetry.sdk.trace import SpanProcessor, TracerProvider

        class Noting(SpanProcessor):
            def on_end(self, span):
                note(span.name, span.attributes["http.status_code"], span.parent and f"{span.parent.trace_id:032x}")

        provider = TracerProvider()
        provider.add_span_processor(Noting())
        FlaskInstrumentor().instrument_app(app, tracer_provider=provider, excluded_urls="healthz")
    """)
    trace = "0af7651916cd43dd8448eb211c80319c"
    send(server, "PUT", "/photos")
    send(server, "PUT", "/photos/k", {"traceparent": f"00-{trace}-b7ad6b7169203331-01"}, b"x")
    send(server, "GET", "/photos/missing")
    assert server.seen() == [
        ("PUT /<bucket>", 200, None),
        ("PUT /<bucket>/<key:key>", 200, trace),
        ("GET /<bucket>/<key:key>", 404, None),
    ]


@pytest.mark.full
def test_flask_routes_lists_every_operation_but_flask_run_is_refused(tmp_path):
    environ = {"BLEEPSTORE_DATA_DIR": str(tmp_path / "data")}
    done = subprocess.run(
        [sys.executable, "-m", "flask", "routes"], cwd=ROOT, env=environ, capture_output=True, text=True, check=True
    )
    rows = {tuple(line.split()) for line in done.stdout.splitlines()}
    assert ("object.GetObject", "GET", "/<bucket>/<key:key>") in rows
    endpoints = {f"{blueprint.name}.{rule.operation}" for blueprint in blueprints() for rule in blueprint.rules}
    assert endpoints <= {row[0] for row in rows}
    assert not (tmp_path / "data").exists()
    done = subprocess.run(
        [sys.executable, "-m", "flask", "run"], cwd=ROOT, env=environ, capture_output=True, text=True, check=False
    )
    assert "cannot start with `flask run`" in done.stderr


def test_the_example_runs_in_bleepstore_serve_and_survives_a_reload(start_server):
    server = start_server("--server.extension", "examples/windows_names.py", "--server.log_format", "json")
    s3 = server.client(signature_version="s3v4")
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="fine.txt", Body=b"x")
    (old,) = server.worker_pids()
    os.kill(server.pid, signal.SIGHUP)
    assert eventually(lambda: events(server, "reload.done") and old not in server.worker_pids())
    bad = {"Bucket": "photos", "Key": "what?.txt"}
    for write in (
        lambda: s3.put_object(**bad),
        lambda: s3.copy_object(**bad, CopySource="photos/fine.txt"),
        lambda: s3.create_multipart_upload(**bad),
        lambda: s3.rename_object(**bad, RenameSource="photos/fine.txt"),
    ):
        with pytest.raises(ClientError, match="Windows cannot store"):
            write()
    with pytest.raises(ClientError, match="names in an archive"):
        s3.put_object(Bucket="photos", Key="a.tar", Metadata={"snowball-auto-extract": "true"})
    form = s3.generate_presigned_post(**bad)
    assert "Windows cannot store" in requests.post(form["url"], form["fields"], files={"file": b"x"}).text
    assert [each["Key"] for each in s3.list_objects_v2(Bucket="photos")["Contents"]] == ["fine.txt"]
    assert requests.get(f"{server.endpoint}/_names/check", {"key": "a:b"}).json() == {"allowed": False}


@pytest.mark.full
def test_the_manuals_code_runs_together(start_server, tmp_path):
    first, _, *fragments = re.findall(
        r"```python\n(.*?)```", (ROOT / "docs/connect/extending.md").read_text(), re.DOTALL
    )
    (tmp_path / "guard.py").write_text(first + indent("".join(fragments), "    "))
    users = json.dumps([{"name": "ann", "access_key": "ann-key", "secret_key": "ann-secret-of-a-test"}])
    server = start_server("--server.extension", str(tmp_path / "guard.py"), environ={"BLEEPSTORE_AUTH_USERS": users})
    ann = boto_client(server.endpoint, "ann-key", "ann-secret-of-a-test")
    ann.create_bucket(Bucket="photos")
    assert ann.put_object(Bucket="photos", Key="k")["ResponseMetadata"]["HTTPHeaders"]["x-served-by"] == "rack-7"
    with pytest.raises(ClientError, match="ann may not use key files"):
        ann.put_object(Bucket="photos", Key="k.pem")
    assert requests.get(f"{server.endpoint}/_status/rack").json() == {"rack": 7}


def test_only_unrestricted_root_is_root_and_a_wrong_signature_is_nobody(embed):
    server = embed('app.blueprints["list_buckets"].after_request(lambda response: note(*request.caller) or response)')
    sts = boto3.session.Session().client(
        "sts", "us-east-1", endpoint_url=server.endpoint,
        aws_access_key_id=server.access_key, aws_secret_access_key=server.secret_key,
    )  # fmt: skip
    rule = {"Effect": "Allow", "Action": "s3:ListAllMyBuckets", "Resource": "*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [rule]})
    keys = sts.assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="guest", Policy=policy)["Credentials"]
    server.client().list_buckets()
    boto_client(
        server.endpoint, keys["AccessKeyId"], keys["SecretAccessKey"], token=keys["SessionToken"]
    ).list_buckets()
    with pytest.raises(ClientError, match="SignatureDoesNotMatch"):
        boto_client(server.endpoint, server.access_key, "wrong").list_buckets()
    assert server.seen() == [
        ("root", server.access_key, True, False),
        ("root", keys["AccessKeyId"], False, False),
        ("", "", False, True),
    ]


@pytest.mark.full
def test_a_stopping_worker_runs_exit_handlers(embed):
    server = embed("import atexit, os\natexit.register(lambda: note(os.getpid()))")
    (worker,) = server.worker_pids()
    assert server.terminate() == 0
    assert (worker,) in server.seen()
