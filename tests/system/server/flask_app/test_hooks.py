"""Flask's hooks on S3 requests. One server has them all, and the header X-Test tells a hook what to do."""

from __future__ import annotations

import json
import os
import uuid
from urllib.parse import quote

import boto3
import pytest
import requests
from botocore.exceptions import ClientError

from tests.support.process_tree import open_files
from tests.support.waiting import eventually
from tests.system.server.flask_app.programs import program, send

HOOKS = """
from bleepstore.domain.errors import SlowDown

def obey(stage):
    wanted, _, what = request.headers.get("X-Test", "").partition(" ")
    if (request.view_args or {}).get("key") == f"refused-{stage}":
        wanted, what = stage, "abort"
    if wanted == stage:
        if what == "raise":
            raise SlowDown("Not now.")
        if what == "abort":
            flask.abort(403, "Not you.")
        if what == "limit":
            flask.abort(429, retry_after=7)
        if what == "fail":
            raise KeyError("a bug in the hook")
        if what == "read":
            request.get_data()
        return flask.redirect(flask.url_for("object.GetObject", bucket="elsewhere", key="a/b"), 307)

def facts(stage):
    if request.blueprint != "observe":
        note(stage, request.endpoint, request.view_args, request.caller and request.caller.name)

@app.before_request
def before():
    facts("before")
    return obey("before")

@app.after_auth
def authorised():
    facts("auth")
    return obey("auth")

@app.after_request
def after(response):
    facts("after")
    if request.headers.get("X-Test") == "upper":
        response.set_data(response.get_data().upper() + b"!")
    response.headers["X-Streamed"] = str(response.is_streamed)
    return obey("after") or response

app.teardown_request(lambda error: facts("teardown"))
app.blueprints["object_tagging"].before_request(lambda: facts("tagging"))
flask.request_finished.connect(lambda sender, response: facts("signal"), app, weak=False)

own = flask.Blueprint("own", __name__, url_prefix="/_own")
own.post("/echo/<name>")(lambda name: {name: request.get_json()})
app.register_blueprint(own)
"""
LARGE = b"0123456789abcdef" * (1 << 16)


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    directory = tmp_path_factory.mktemp("hooks")
    settings = {
        "observability.audit_file": str(directory / "audit"),
        "server.domain": "s3.test",
        "server.website_domain": "web.test",
        "server.cors_origins": "https://page.test",
    }
    started = program(directory, HOOKS, settings=settings).start()
    yield started
    started.kill9()


@pytest.fixture
def s3(server):
    return server.client(signature_version="s3v4")


@pytest.fixture
def bucket(s3):
    name = f"b{uuid.uuid4().hex}"
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="small", Body=b"text")
    return name


def during(server, call):
    """Return what the hooks see while `call` runs. They have all run by the time that a response is sent."""
    before = len(server.seen())
    call()
    return server.seen()[before:]


def audited(server, response):
    """Return the only audit record of a request."""

    def find():
        records = map(json.loads, (server.cwd / "audit").read_text().splitlines())
        return [each for each in records if each["request_id"] == response.headers["x-amz-request-id"]]

    assert eventually(find)
    (record,) = find()
    return record


def test_every_kind_of_hook_runs_in_order_and_knows_the_request(server, s3, bucket):
    key = "//a/../%FF ü+"
    s3.put_object(Bucket=bucket, Key=key, Body=b"x")
    seen = during(server, lambda: s3.get_object_tagging(Bucket=bucket, Key=key))
    endpoint, names = "object_tagging.GetObjectTagging", {"bucket": bucket, "key": key}
    root = seen[-1][3]
    assert root
    assert seen == [
        *((stage, endpoint, names, None) for stage in ("before", "tagging")),
        *((stage, endpoint, names, root) for stage in ("auth", "after", "signal", "teardown")),
    ]


def test_repeated_reads_are_all_seen_and_a_blueprints_hook_sees_only_its_own(server, s3, bucket):
    url = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "small"})
    with requests.Session() as session:
        seen = during(server, lambda: [session.get(url).raise_for_status() for _ in range(20)])
    assert [stage for stage, *_ in seen] == ["before", "auth", "after", "signal", "teardown"] * 20


def test_each_request_has_the_endpoint_of_its_operation(server, s3, bucket):
    iam = boto3.session.Session().client(
        "iam", "us-east-1", endpoint_url=server.endpoint,
        aws_access_key_id=server.access_key, aws_secret_access_key=server.secret_key,
    )  # fmt: skip
    names = {"bucket": bucket, "key": "k"}
    replica = {"x-minio-source-replication-request": "true"}
    copy_url = s3.generate_presigned_url("copy_object", {"Bucket": bucket, "Key": "k", "CopySource": f"{bucket}/small"})
    cases = [
        ("list_buckets.ListBuckets", {}, s3.list_buckets),
        ("listing.ListObjectsV2", {"bucket": bucket}, lambda: s3.list_objects_v2(Bucket=bucket)),
        ("object.PutObject", names, lambda: send(server, "PUT", f"/{bucket}/k", replica)),
        ("object.HeadObject", names, lambda: send(server, "HEAD", "/k", {"Host": f"{bucket}.s3.test"})),
        ("copy.CopyObject", names, lambda: requests.put(f"{copy_url}&x-amz-copy-source={bucket}/small")),
        ("iam.IAM", {}, iam.list_users),
        ("s3_control.S3Control", {}, lambda: send(server, "GET", "/v20180820/jobs", {"x-amz-account-id": "1"})),
        ("preflight.Preflight", names, lambda: send(server, "OPTIONS", f"/{bucket}/k")),
        ("website_pages.GetWebsiteObject", names, lambda: send(server, "GET", "/k", {"Host": f"{bucket}.web.test"})),
        ("unknown.Unknown", names, lambda: send(server, "PATCH", f"/{bucket}/k")),
        ("unknown.Unknown", {}, lambda: send(server, "GET", f"/{bucket}/%FF")),
    ]
    for endpoint, view_args, call in cases:
        assert during(server, call)[0] == ("before", endpoint, view_args, None)


def test_after_auth_does_not_run_for_a_caller_who_is_denied(server, bucket):
    seen = during(server, lambda: requests.get(f"{server.endpoint}/{bucket}/small"))
    assert [(stage, caller) for stage, _, _, caller in seen][:2] == [("before", None), ("after", "")]


@pytest.mark.parametrize("stage", ["before", "auth"])
@pytest.mark.parametrize(
    ("what", "status", "code"),
    [
        ("raise", 503, "SlowDown"), ("abort", 403, "AccessDenied"), ("limit", 429, "TooManyRequests"),
        ("fail", 500, "InternalError"), ("read", 500, "InternalError"), ("redirect", 307, ""),
    ],
)  # fmt: skip
def test_a_hook_that_ends_a_write_prevents_it_and_is_audited(server, s3, bucket, stage, what, status, code):
    response = send(
        server, "PUT", f"/{bucket}/small", {"X-Test": f"{stage} {what}", "Origin": "https://page.test"}, b"new"
    )
    assert response.status_code == status
    assert s3.get_object(Bucket=bucket, Key="small")["Body"].read() == b"text"
    record = audited(server, response)
    assert (record["operation"], record["key"], record["status"]) == ("PutObject", "small", status)
    assert record.get("code", "") == code
    if code:
        assert f"<Code>{code}</Code>" in response.text
        assert "Access-Control-Allow-Origin" in response.headers or status >= 500
        assert response.headers.get("Retry-After") == "7" or what != "limit"
    else:
        assert response.headers["Location"] == "/elsewhere/a/b"
    assert what != "read" or "a hook cannot read the body" in server.log()


def test_a_refusal_does_not_reveal_whether_the_key_exists(server, bucket):
    for key in ("small", "missing"):
        assert send(server, "GET", f"/{bucket}/{key}", {"X-Test": "auth abort"}).status_code == 403


def test_a_client_gets_the_message_of_a_refusal(s3, bucket):
    with pytest.raises(ClientError, match=r"\(AccessDenied\).*Not you\."):
        s3.put_object(Bucket=bucket, Key="refused-auth", Body=LARGE)
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 1


def test_after_auth_knows_the_signer_and_the_key_of_a_form(server, s3, bucket):
    for key, status in (("posted", 204), ("refused-auth", 403)):
        form = s3.generate_presigned_post(bucket, key)
        assert requests.post(form["url"], form["fields"], files={"file": b"x"}).status_code == status
        _, endpoint, view_args, caller = [each for each in server.seen() if each[0] == "auth"][-1]
        assert (endpoint, view_args["key"], bool(caller)) == ("post_object.PostObject", key, True)
    assert [each["Key"] for each in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["posted", "small"]


def test_after_auth_guards_a_website(server, s3, bucket):
    rule = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [rule]}))
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "small"}})
    page = {"Host": f"{bucket}.web.test"}
    assert requests.get(server.endpoint, headers=page).content == b"text"
    assert requests.get(server.endpoint, headers=page | {"X-Test": "auth abort"}).status_code == 403


def test_bodies_stay_streamed_and_headers_unchanged(server, s3, bucket):
    disposition = f"attachment; filename*=UTF-8''{quote('ü')}"
    s3.put_object(Bucket=bucket, Key="large", Body=LARGE, ContentType="text/plain", ContentDisposition=disposition)
    read, head = (send(server, method, f"/{bucket}/large") for method in ("GET", "HEAD"))
    assert read.content == LARGE
    for headers in (read.headers, head.headers):
        assert (headers["Content-Type"], headers["Content-Disposition"]) == ("text/plain", disposition)
        assert (headers["Content-Length"], headers["X-Streamed"]) == (str(len(LARGE)), "True")
    unchanged = send(server, "GET", f"/{bucket}/large", {"If-None-Match": read.headers["ETag"]})
    assert (unchanged.status_code, "Last-Modified" in unchanged.headers) == (304, True)
    assert "Content-Type" not in send(server, "DELETE", f"/{bucket}/large").headers


def test_after_request_can_replace_a_download_without_leaking_its_file(server, s3, bucket):
    s3.put_object(Bucket=bucket, Key="large", Body=LARGE)
    assert send(server, "GET", f"/{bucket}/large", {"X-Test": "upper"}).content == LARGE.upper() + b"!"
    for what, status in (("raise", 503), ("abort", 403), ("fail", 500), ("redirect", 307)):
        assert send(server, "GET", f"/{bucket}/large", {"X-Test": f"after {what}"}).status_code == status
    (worker,) = server.worker_pids()
    assert eventually(
        lambda: len(LARGE) not in [os.path.getsize(path) for _, path in open_files(worker) if os.path.isfile(path)]
    )
    assert eventually(lambda: "bleepstore_s3_requests_in_flight 0.0" in requests.get(f"{server.endpoint}/metrics").text)


def test_hooks_see_health_probes(server):
    assert requests.get(f"{server.endpoint}/healthz").status_code == 200
    assert requests.get(f"{server.endpoint}/healthz", headers={"X-Test": "before raise"}).status_code == 503


def test_an_own_blueprint_serves_its_path_but_not_a_key_of_that_name(server, s3, bucket):
    assert requests.post(f"{server.endpoint}/_own/echo/a", json=[1]).json() == {"a": [1]}
    assert requests.get(f"{server.endpoint}/_own/echo/a").status_code == 405
    assert 'path="/_own/"' in requests.get(f"{server.endpoint}/metrics").text
    assert send(server, "PUT", "/_own/echo/a", {"Host": f"{bucket}.s3.test"}, b"key").status_code == 200
    assert s3.get_object(Bucket=bucket, Key="_own/echo/a")["Body"].read() == b"key"
