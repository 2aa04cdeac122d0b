"""No request bypasses middleware or a hook that concerns it, and the others keep the fast path."""

from __future__ import annotations

import json
import os
import signal

import pytest
import requests
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.cases import full_except
from tests.support.waiting import eventually
from tests.system.server.flask_app.programs import events, send

LARGE = os.urandom(3 << 20)
SEE = "note(request.method, request.path)"
MIDDLEWARE = """
def wrap(inner):
    def middleware(environ, start_response):
        note(environ["REQUEST_METHOD"], environ["PATH_INFO"])
        return inner(environ, start_response)
    return middleware
"""
WAYS = {
    "function": f"{MIDDLEWARE}app = wrap(app)",
    "wsgi_app": f"{MIDDLEWARE}app.wsgi_app = wrap(app.wsgi_app)",
    "forwarding": f"{MIDDLEWARE}inner = app\napp = type('W', (), dict(__call__=staticmethod(wrap(inner)), __getattr__=lambda _, name: getattr(inner, name)))()",
    "generator": f"{MIDDLEWARE}inner = wrap(app)\ndef app(environ, start_response):\n    yield from inner(environ, start_response)",
    "closing": f"{MIDDLEWARE}from werkzeug.wsgi import ClosingIterator\ninner = wrap(app)\napp = lambda *arguments: ClosingIterator(inner(*arguments))",
    "signal": f"flask.request_started.connect(lambda _: {SEE}, app, weak=False)",
    "teardown": f"app.teardown_request(lambda _: {SEE})",
    "blueprint": f"app.blueprints['object'].before_request(lambda: {SEE})",
    "from_own_blueprint": f"own = flask.Blueprint('own', 'own')\nown.before_app_request(lambda: {SEE})\napp.register_blueprint(own)",
    "view": f"for name, view in dict(app.view_functions).items():\n    app.view_functions[name] = lambda view=view, **names: {SEE} or view(**names)",
}  # fmt: skip


def object_requests(server):
    """Write, read and delete an object. Return the methods that the program has seen for it."""
    s3 = server.client()
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="k", Body=LARGE)
    for _ in range(5):
        assert s3.get_object(Bucket="photos", Key="k")["Body"].read() == LARGE
    s3.delete_object(Bucket="photos", Key="k")
    return [method for method, path in server.seen() if path == "/photos/k"]


ALL = ["PUT", *["GET"] * 5, "DELETE"]


@pytest.mark.parametrize("way", full_except(WAYS, "function"))
def test_middleware_and_hooks_see_every_request_and_the_log_says_so_once(embed, way):
    server = embed(WAYS[way], workers=2)
    assert object_requests(server) == ALL
    assert eventually(lambda: events(server, "fast_path.disabled"))
    (event,) = events(server, "fast_path.disabled")
    assert event["operations"] == ("DeleteObject,GetObject,HeadObject,PutObject" if way == "blueprint" else "all")
    in_flight = "bleepstore_s3_requests_in_flight 0.0"
    assert eventually(lambda: in_flight in requests.get(f"{server.endpoint}/metrics").text)
    metrics = requests.get(f"{server.endpoint}/metrics").text
    assert 'bleepstore_s3_operations_total{operation="DeleteObject",status="204"} 1.0' in metrics


COUNT_FLASK = """
import bleepstore.s3.flask_app.application as module
serve = module.S3Flask.serve_s3
module.S3Flask.serve_s3 = lambda self, environ, *rest: note(environ["REQUEST_METHOD"], environ["PATH_INFO"]) or serve(self, environ, *rest)
"""


@pytest.mark.ci
def test_a_hook_on_copies_leaves_other_requests_on_the_fast_path_but_sees_a_presigned_copy(embed):
    server = embed(f"{COUNT_FLASK}app.blueprints['copy'].before_request(lambda: flask.abort(403))")
    assert object_requests(server) == []
    server.client().put_object(Bucket="photos", Key="source", Body=b"x")
    request = AWSRequest("PUT", f"{server.endpoint}/photos/copy?x-amz-copy-source=photos%2Fsource")
    S3SigV4QueryAuth(Credentials(server.access_key, server.secret_key), "s3", "us-east-1").add_auth(request)
    assert requests.put(request.url).status_code == 403
    assert server.client().list_objects_v2(Bucket="photos")["KeyCount"] == 1


@pytest.mark.full
def test_an_own_route_alone_disables_nothing_and_a_late_signal_is_honoured(embed):
    late = f"lambda: flask.request_started.connect(lambda _: {SEE}, weak=False) and 'connected'"
    server = embed(
        f"app.get('/_own/connect')({late})\napp.get('/_own/hook', endpoint='hook')(lambda: app.before_request(print))"
    )
    assert requests.get(f"{server.endpoint}/_own/hook").status_code == 500  # Flask's own rule: too late
    assert events(server, "fast_path.disabled") == []
    assert requests.get(f"{server.endpoint}/_own/connect").text == "connected"
    assert object_requests(server) == ALL
    assert len(events(server, "fast_path.disabled")) == 1


@pytest.mark.ci
@pytest.mark.parametrize("way", full_except(["function", "blueprint"], "function"))
def test_a_reload_keeps_middleware_and_hooks_and_applies_the_new_settings(embed, tmp_path, way):
    settings = tmp_path / "settings.yaml"
    settings.write_text("{}")
    server = embed(WAYS[way], environ={"BLEEPSTORE_CONFIG": str(settings)})
    old = server.worker_pids()
    settings.write_text("observability: {metrics_token: a-token-for-the-metrics}")
    os.kill(server.pid, signal.SIGHUP)
    assert eventually(lambda: events(server, "reload.done") and set(old).isdisjoint(server.worker_pids()))
    assert object_requests(server) == ALL
    assert requests.get(f"{server.endpoint}/metrics").status_code == 401


READS_BODY = """
import io
inner = app
def app(environ, start_response):
    how, stream = environ.get("HTTP_X_TEST"), environ["wsgi.input"]
    if how == "declared":
        environ["wsgi.input"] = io.BytesIO(stream.read(int(environ.get("CONTENT_LENGTH") or 0)))
    elif how:
        body = stream.read()
    if how in ("replace", "lengthen", "shorten"):
        environ["wsgi.input"] = io.BytesIO({"replace": body, "lengthen": body + b"x", "shorten": body[:-1]}[how])
    return inner(environ, start_response)
"""


@pytest.mark.ci
def test_middleware_that_reads_a_body_never_causes_a_wrong_object(embed):
    server = embed(READS_BODY)
    s3 = server.client()
    s3.create_bucket(Bucket="photos")
    for how, status in (("replace", 200), ("lengthen", 500), ("shorten", 500), ("drop", 500), ("declared", 200)):
        url = server.client(signature_version="s3v4").generate_presigned_url(
            "put_object", {"Bucket": "photos", "Key": how}
        )
        assert requests.put(url, LARGE, headers={"X-Test": how}).status_code == status
        chunked = requests.put(url, iter([LARGE[:10_000]]), headers={"X-Test": how})
        assert chunked.status_code == (200 if how == "replace" else 500)
    assert send(server, "PUT", "/photos/small", {"X-Test": "replace"}, b"abc").status_code == 200
    stored = {each["Key"]: each["Size"] for each in s3.list_objects_v2(Bucket="photos")["Contents"]}
    assert stored == {"replace": 10_000, "declared": len(LARGE), "small": 3}
    assert s3.get_object(Bucket="photos", Key="declared")["Body"].read() == LARGE
    assert "middleware has read the body" in server.log()


REFUSES = """
from bleepstore.domain.errors import AccessDenied
inner = app.wsgi_app
def middleware(environ, start_response):
    how = environ["PATH_INFO"].rpartition("/")[2]
    if how == "own":
        return flask.Response("no", 403)(environ, start_response)
    if how == "changed":
        return inner(environ, lambda _, headers: start_response("418 Teapot", headers))
    if how == "raised":
        raise AccessDenied
    if how == "aborted":
        flask.abort(403)
    if how == "broken":
        raise KeyError
    return inner(environ, start_response)
app.wsgi_app = middleware
"""


@pytest.mark.ci
def test_what_middleware_refuses_is_audited_with_the_status_that_the_client_gets(embed, tmp_path):
    audit = tmp_path / "audit"
    server = embed(REFUSES, settings={"observability.audit_file": str(audit)})
    statuses = {"own": 403, "changed": 418, "raised": 403, "aborted": 403, "broken": 500}
    assert {how: send(server, "GET", f"/photos/{how}").status_code for how in statuses} == statuses
    assert eventually(lambda: audit.read_text().count("\n") >= len(statuses))
    records = [json.loads(line) for line in audit.read_text().splitlines()]
    assert sorted((each["key"], each["status"]) for each in records) == sorted(statuses.items())
    assert {each["operation"] for each in records} == {"GetObject"}
