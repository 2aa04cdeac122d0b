"""Tests browser form uploads (POST Object): fields, signed policies, and the resulting objects."""

from __future__ import annotations

import base64
import datetime as dt
import json
import urllib.parse
from typing import Any

import pytest

from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd
from tests.api.s3.endpoint import own_server_only
from tests.api.s3.forms import BOUNDARY, form, signed
from tests.api.s3.naming import fresh_name, refusal
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import wait_until


@pytest.fixture
def bucket(crowd: Crowd) -> str:
    """A bucket that alice owns."""
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name)
    return name


def send(server: RunningServer, bucket: str, body: bytes, content_type: str | None = None) -> raw.Reply:
    connection = raw.connect(server)
    headers = {"Content-Type": content_type or f"multipart/form-data; boundary={BOUNDARY}"}
    try:
        connection.request("POST", f"/{bucket}", body, headers)
        answer = connection.getresponse()
        return raw.Reply(answer.status, {name.lower(): value for name, value in answer.getheaders()}, answer.read())
    finally:
        connection.close()


def signed_policy(crowd: Crowd, policy: bytes, fields: dict[str, str]) -> list[tuple[str, str]]:
    """Return form fields that correctly sign any policy. Never use real keys: the form may be valid for any bucket."""
    from bleepstore.auth.canonical import sign, signing_key

    now = dt.datetime.now(dt.UTC)
    text = base64.b64encode(policy).decode()
    key = signing_key(crowd.alice.keys[1], f"{now:%Y%m%d}", "us-east-1")
    signature = {
        "x-amz-algorithm": "AWS4-HMAC-SHA256",
        "x-amz-credential": f"{crowd.alice.keys[0]}/{now:%Y%m%d}/us-east-1/s3/aws4_request",
        "x-amz-date": f"{now:%Y%m%dT%H%M%SZ}",
        "policy": text,
        "x-amz-signature": sign(key, text.encode()),
    }
    return list({**fields, **signature}.items())


def read(crowd: Crowd, bucket: str, key: str = "k") -> Any:
    return crowd.alice.s3.get_object(Bucket=bucket, Key=key)


def keys(crowd: Crowd, bucket: str) -> list[str]:
    return [each["Key"] for each in crowd.alice.s3.list_objects_v2(Bucket=bucket).get("Contents", ())]


# -- the resulting object ----------------------------------------------------------------------------------------


@pytest.mark.each_backend
@pytest.mark.parametrize("size_bytes", [0, 1, 20_000, 70_000, 3_000_000])
def test_the_file_becomes_an_object(crowd: Crowd, bucket: str, size_bytes: int) -> None:
    data = (b"\r\n--" + BOUNDARY.encode()[:-1] + b"\r\n\n\r" + bytes(range(256)))[: size_bytes or 0]
    data = (data * (size_bytes // max(1, len(data)) + 1))[:size_bytes]
    reply = send(crowd.server, bucket, form(signed(crowd, bucket, {}, []), data))
    assert (reply.status, reply.code) == (204, "")
    answer = read(crowd, bucket)
    assert answer["Body"].read() == data
    assert answer["ETag"] == reply.headers["etag"]
    assert reply.headers["location"] == f"{crowd.server.endpoint}/{bucket}/k"
    assert answer["ContentType"] == "binary/octet-stream"


def test_form_fields_set_the_same_properties_as_headers(crowd: Crowd, bucket: str) -> None:
    fields = {
        "acl": "public-read",
        "Content-Type": "text/plain",
        "Cache-Control": "no-store",
        "x-amz-meta-Who": "é",
        "x-amz-storage-class": "STANDARD_IA",
        "tagging": "<Tagging><TagSet><Tag><Key>a b</Key><Value>c/d</Value></Tag></TagSet></Tagging>",
    }
    body = form(signed(crowd, bucket, fields, [{name: value} for name, value in fields.items()]))
    reply = send(crowd.server, bucket, body)
    assert (reply.status, reply.code) == (204, "")
    answer = read(crowd, bucket)
    assert (answer["ContentType"], answer["CacheControl"], answer["StorageClass"]) == (
        "text/plain",
        "no-store",
        "STANDARD_IA",
    )
    assert answer["Metadata"] == {"who": "=?UTF-8?b?w6k=?="}
    assert crowd.request("GET", f"/{bucket}/k").body == b"the file"
    tags = crowd.alice.s3.get_object_tagging(Bucket=bucket, Key="k")["TagSet"]
    assert tags == [{"Key": "a b", "Value": "c/d"}]


def test_a_form_may_be_signed_for_the_region_auto(crowd: Crowd, bucket: str) -> None:
    signer = boto_client(crowd.server.endpoint, *crowd.alice.keys, region="auto", signature_version="s3v4")
    fields = signer.generate_presigned_post(bucket, "k")["fields"]
    assert "/auto/s3/" in fields["x-amz-credential"]
    assert send(crowd.server, bucket, form(list(fields.items()))).status == 204


def test_filename_variable_in_the_key_is_replaced_with_the_files_name(crowd: Crowd, bucket: str) -> None:
    fields = signed(crowd, bucket, {}, [], key="up/${filename}")
    assert send(crowd.server, bucket, form(fields, filename="C:\\\\tmp\\\\b.txt")).status == 204
    assert keys(crowd, bucket) == ["up/b.txt"]


def test_success_action_fields_determine_the_response(crowd: Crowd, bucket: str) -> None:
    def ask(**fields: str) -> raw.Reply:
        return send(crowd.server, bucket, form(signed(crowd, bucket, fields, [{k: v} for k, v in fields.items()])))

    reply = ask(success_action_status="201")
    assert reply.status == 201
    assert [reply.text(name) for name in ("Bucket", "Key", "ETag")] == [bucket, "k", reply.headers["etag"]]
    assert reply.text("Location") == reply.headers["location"]
    assert [ask(success_action_status=status).status for status in ("200", "404", "")] == [200, 204, 204]
    reply = ask(success_action_redirect="http://example.com/done?a=b")
    assert reply.status == 303
    parts = urllib.parse.urlsplit(reply.headers["location"])
    assert parts.netloc == "example.com"
    made = {"a": ["b"], "bucket": [bucket], "key": ["k"], "etag": [reply.headers["etag"]]}
    assert urllib.parse.parse_qs(parts.query) == made
    for odd in ("nowhere", "javascript:alert(1)", "http://", "http://x/\u00e9"):
        assert ask(success_action_redirect=odd).status == 204


def test_fields_may_have_filenames_and_fields_after_the_file_are_ignored(crowd: Crowd, bucket: str) -> None:
    fields = signed(crowd, bucket, {}, [])
    body = form(fields).replace(b'name="policy"', b'name="policy"; filename="policy"')
    end = f"--{BOUNDARY}--\r\n".encode()
    body = body.removesuffix(end) + form([("key", "another")], data=None)
    reply = send(crowd.server, bucket, body)
    assert (reply.status, reply.code) == (204, "")
    assert keys(crowd, bucket) == ["k"]


def test_anonymous_form_can_upload_to_a_publicly_writable_bucket(crowd: Crowd) -> None:
    name = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=name, ACL="public-read-write")
    assert send(crowd.server, name, form([("key", "k")])).status == 204
    assert read(crowd, name)["Body"].read() == b"the file"


def test_bucket_policy_is_evaluated_against_the_forms_key(crowd: Crowd, bucket: str) -> None:
    statement = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:PutObject",
        "Resource": f"arn:aws:s3:::{bucket}/drop/*",
    }
    crowd.alice.s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": statement}))
    assert send(crowd.server, bucket, form([("key", "drop/a")])).status == 204
    assert send(crowd.server, bucket, form([("key", "a")])).code == "AccessDenied"
    assert keys(crowd, bucket) == ["drop/a"]


def test_bucket_policy_can_allow_only_form_uploads(crowd: Crowd, bucket: str) -> None:
    conditions = [{"s3:authType": "POST"}, {"s3:signatureversion": "AWS4-HMAC-SHA256"}]
    denials = [
        {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/*",
         "Condition": {"StringNotEquals": condition}}
        for condition in conditions
    ]  # fmt: skip
    crowd.alice.s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": denials}))
    assert send(crowd.server, bucket, form(signed(crowd, bucket, {}, []))).status == 204
    assert refusal(crowd.alice.s3.put_object, Bucket=bucket, Key="k", Body=b"") == (403, "AccessDenied")


# -- S-10: violating each condition ------------------------------------------------------------------------------


def changed(fields: list[tuple[str, str]], **other: str | None) -> list[tuple[str, str]]:
    named = {name.replace("_", "-"): value for name, value in other.items()}
    kept = [(name, named.pop(name, value)) for name, value in fields]
    return [(name, value) for name, value in [*kept, *named.items()] if value is not None]


@pytest.mark.parametrize(
    ("other", "status", "code"),
    [
        ({"key": "other"}, 403, "AccessDenied"),
        ({"key": None}, 400, "InvalidArgument"),
        ({"acl": "public-read"}, 403, "AccessDenied"),
        ({"x_amz_meta_extra": "x"}, 403, "AccessDenied"),
        ({"success_action_status": "200"}, 403, "AccessDenied"),
        ({"policy": None}, 400, "InvalidArgument"),
        ({"policy": base64.b64encode(b'{"expiration": "2999-01-01T00:00:00Z", "conditions": []}').decode()}, 403, "SignatureDoesNotMatch"),
        ({"x_amz_signature": "0" * 64}, 403, "SignatureDoesNotMatch"),
        ({"x_amz_signature": "é" * 64}, 403, "SignatureDoesNotMatch"),
        ({"x_amz_signature": None}, 400, "InvalidArgument"),
        ({"x_amz_credential": None}, 400, "InvalidArgument"),
        ({"x_amz_credential": "nobody/20260101/us-east-1/s3/aws4_request"}, 400, "AuthorizationQueryParametersError"),
        ({"x_amz_algorithm": "AWS4-HMAC-MD5"}, 400, "InvalidArgument"),
        ({"x_amz_date": "yesterday"}, 400, "InvalidArgument"),
        ({"x_amz_security_token": "x"}, 400, "InvalidToken"),
    ],
)  # fmt: skip
def test_form_changed_after_signing_is_rejected(
    crowd: Crowd, bucket: str, other: dict[str, str | None], status: int, code: str
) -> None:
    reply = send(crowd.server, bucket, form(changed(signed(crowd, bucket, {}, []), **other)))
    assert (reply.status, reply.code) == (status, code)
    assert keys(crowd, bucket) == []


LATER = "2999-01-01T00:00:00Z"


@pytest.mark.parametrize(
    ("policy", "status", "code"),
    [
        ({"expiration": "2020-01-01T00:00:00Z", "conditions": [{"key": "k"}]}, 403, "AccessDenied"),
        ({"Expiration": LATER, "conditions": [{"key": "k"}]}, 400, "InvalidPolicyDocument"),
        ({"expiration": "soon", "conditions": [{"key": "k"}]}, 400, "InvalidPolicyDocument"),
        ({"expiration": LATER}, 400, "InvalidPolicyDocument"),
        ({"expiration": LATER, "conditions": []}, 403, "AccessDenied"),
        ({"expiration": LATER, "conditions": [{"key": 7}]}, 400, "InvalidPolicyDocument"),
        ({"expiration": LATER, "conditions": [["ends-with", "$key", "k"]]}, 400, "InvalidPolicyDocument"),
        ({"expiration": LATER, "conditions": [["starts-with", "$key", "x"]]}, 403, "AccessDenied"),
        ({"expiration": LATER, "conditions": [{"key": "k"}, {"bucket": "other"}]}, 403, "AccessDenied"),
        ({"expiration": LATER, "conditions": [{"key": "k"}, {"bucket": None}]}, 403, "AccessDenied"),
        ({"expiration": LATER, "conditions": [{"key": "k"}, {"acl": "private"}]}, 403, "AccessDenied"),
        ({"expiration": LATER, "conditions": [{"key": "k"}, ["content-length-range", 9, 20]]}, 400, "EntityTooSmall"),
        ({"expiration": LATER, "conditions": [{"key": "k"}, ["content-length-range", 0, 7]]}, 400, "EntityTooLarge"),
        ({"expiration": LATER, "conditions": [{"key": "k"}, ["content-length-range", 0]]}, 400, "InvalidPolicyDocument"),
        ({"expiration": LATER, "conditions": [{"key": "k"}, ["content-length-range", -1, 8]]}, 400, "InvalidPolicyDocument"),
        ([], 400, "InvalidPolicyDocument"),
        (None, 400, "InvalidPolicyDocument"),
    ],
)  # fmt: skip
@own_server_only
def test_form_with_an_invalid_expired_or_unmet_policy_is_rejected(
    crowd: Crowd, bucket: str, policy: Any, status: int, code: str
) -> None:
    text = b"{" if policy is None else json.dumps(policy).encode()
    ours = {"x-amz-algorithm", "x-amz-credential", "x-amz-date"}
    if isinstance(policy, dict) and policy.get("conditions"):
        policy["conditions"] += [["starts-with", f"${name}", ""] for name in ours]
        if {"bucket": None} in policy["conditions"]:
            policy["conditions"].remove({"bucket": None})  # this case tests a policy that names no bucket
        else:
            policy["conditions"].append(["starts-with", "$bucket", ""])
        text = json.dumps(policy).encode()
    reply = send(crowd.server, bucket, form(signed_policy(crowd, text, {"key": "k"})))
    assert (reply.status, reply.code) == (status, code)
    assert keys(crowd, bucket) == []


@own_server_only
def test_form_policy_accepts_any_case_string_lengths_and_exempt_fields(crowd: Crowd, bucket: str) -> None:
    """A policy accepts names in any case and lengths given as strings, and some fields need no condition."""
    conditions = [["starts-with", "$KEY", "user/"], ["content-length-range", "8", 8]]
    named = ("x-amz-algorithm", "x-amz-credential", "x-amz-date", "bucket")
    conditions += [["starts-with", f"${name}", ""] for name in named]
    policy = json.dumps({"expiration": LATER, "conditions": conditions}).encode()
    fields = signed_policy(crowd, policy, {"Key": "user/a", "x-ignore-me": "x", "bucket": bucket})
    assert send(crowd.server, bucket, form(fields)).status == 204
    assert keys(crowd, bucket) == ["user/a"]


def test_content_type_condition_applies_to_each_type_in_a_list(crowd: Crowd, bucket: str) -> None:
    """Source: "POST policy", AWS S3 API reference."""
    conditions = [["starts-with", "$Content-Type", "image/"]]
    for types, status in (
        ("image/png", 204),
        ("image/png, image/gif", 204),
        ("image/png,text/html", 403),
        ("image/png,", 403),
    ):
        fields = signed(crowd, bucket, {"Content-Type": types}, conditions)
        assert send(crowd.server, bucket, form(fields)).status == status, types


# -- malformed forms ---------------------------------------------------------------------------------------------


@pytest.mark.each_backend
def test_malformed_forms_are_rejected_and_store_nothing(crowd: Crowd, bucket: str) -> None:
    fields = signed(crowd, bucket, {}, [])
    whole = form(fields)
    cases = [
        (form(fields, data=None), None, 400, "InvalidArgument"),
        (b"", None, 400, "InvalidArgument"),
        (whole.replace(b"Content-Disposition", b"Content-Position"), None, 400, "MalformedPOSTRequest"),
        (form([*fields, ("key", "twice")]), None, 400, "MalformedPOSTRequest"),
        (form([*fields, ("x-ignore-it", "x" * 50_000)]), None, 400, "MaxPostPreDataLengthExceeded"),
        (whole, "multipart/form-data", 400, "MalformedPOSTRequest"),
        (whole, "multipart/form-data; boundary=other", 400, "InvalidArgument"),
        (whole[:-20], None, 400, "IncompleteBody"),
        (form(changed(fields, key="a\x01b")), None, 403, "AccessDenied"),
    ]
    for body, content_type, status, code in cases:
        reply = send(crowd.server, bucket, body, content_type)
        assert (reply.status, reply.code) == (status, code), (body[:80], content_type)
    assert send(crowd.server, bucket, whole, "text/plain").code == "AccessDenied"
    assert (
        crowd.request("POST", f"/{bucket}", whole, by=crowd.alice, headers={"Content-Type": "text/plain"}).status == 412
    )
    assert keys(crowd, bucket) == []


def test_a_field_cannot_smuggle_a_header(crowd: Crowd, bucket: str) -> None:
    fields = {"x-amz-meta-a": "b\r\nx-evil: yes"}
    made = signed(crowd, bucket, fields, [["starts-with", "$x-amz-meta-a", ""]])
    assert send(crowd.server, bucket, form(made)).code == "InvalidArgument"
    assert keys(crowd, bucket) == []


def test_form_upload_is_logged_with_its_key_and_principal(crowd: Crowd, bucket: str) -> None:
    send(crowd.server, bucket, form(signed(crowd, bucket, {}, [], key="logged")))
    expected = f"operation=PostObject bucket={bucket} key=logged status=204"
    # The line is logged after the response is sent.
    lines = wait_until(lambda: [line for line in crowd.server.log().splitlines() if expected in line], expected)
    assert "principal=alice" in lines[0]
