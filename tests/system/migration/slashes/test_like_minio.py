"""Sends the same requests to a real MinIO and to a new store, and compares the responses and the stored keys."""

from __future__ import annotations

import base64
import hashlib
import re
from urllib.parse import quote

import pytest

from tests.api.s3 import forms, raw, tars
from tests.support.cases import full_except
from tests.support.iam_users import policy
from tests.support.origins import keys_in
from tests.system.migration.slashes.stores import DOMAIN, REFUSED, new_bucket
from tests.system.migration.volume.lab import Minio

pytestmark = pytest.mark.ci

LEADING = ("a/b", "/a/b", "///a/b", "/a//b")
NAMES = (*LEADING, "a/b/", "/a/b/", "a//b", "a/b//", "/a/b//", "/")
ENCODED = ("%2Fa/b", "%2f/a%2Fb", "a%2F%2Fb", "a/b%2F", "%252Fa/b")
_SHOWN = re.compile(r"<(Key|Prefix|Code)>([^<]+)<")


@pytest.fixture(scope="module")
def theirs(tmp_path_factory):
    with Minio(tmp_path_factory.mktemp("minio") / "volume", environ={"MINIO_DOMAIN": DOMAIN}).running() as minio:
        yield minio


class Side:
    """A bucket with the objects a/b and a/c on one of the two servers."""

    def __init__(self, server, s3):
        self.server, self.s3, self.bucket = server, s3, new_bucket(s3, "a/b", "a/c")

    def send(self, method, rest, body=b"", headers=None, **options):
        """Send a request whose target is the bucket's path followed by `rest`."""
        return self.send_to(method, f"/{self.bucket}{rest}", body, headers, **options)

    def send_to(self, method, target, body=b"", headers=None, **options):
        self.last = reply = raw.request(self.server, method, target, body, headers, **options)
        if reply.status >= 300:
            return reply.status, reply.code
        return reply.status, sorted(_SHOWN.findall(text)) if "<" in (text := reply.body.decode()) else text

    def allow(self, *statements):
        """Set a policy for everybody from (effect, action, resource, prefix)."""
        arn = f"arn:aws:s3:::{self.bucket}"
        written = [
            {"Effect": effect, "Principal": "*", "Action": action, "Resource": arn + resource}
            | ({"Condition": {"StringLike": {"s3:prefix": prefix}}} if prefix else {})
            for effect, action, resource, prefix in statements
        ]
        self.s3.put_bucket_policy(Bucket=self.bucket, Policy=policy(*written))


def in_the_path(side, name):
    calls = [("GET", ""), ("HEAD", ""), ("DELETE", ""), ("PUT", ""), ("GET", "")]
    return [(side.send(method, f"/{name}{query}"), keys_in(side.s3, side.bucket)) for method, query in calls]


def with_tags(side, name):
    side.s3.put_object_tagging(Bucket=side.bucket, Key=name, Tagging={"TagSet": [{"Key": "k", "Value": "v"}]})
    return side.send("GET", "/a/b?tagging"), side.send("GET", f"/{name}?tagging")


def with_a_virtual_host(side, name):
    host = {"Host": f"{side.bucket}.{DOMAIN}"}
    return [side.send_to(method, f"/{name}", headers=host) for method in ("GET", "DELETE", "PUT")]


def encoded(side, name):
    """These requests are anonymous, because MinIO verifies a signature against the decoded slashes."""
    side.allow(("Allow", "s3:*", "/*", ""), ("Allow", "s3:ListBucket", "", ""))
    return [side.send(method, f"/{name}", is_anonymous=True) for method in ("GET", "DELETE", "PUT")]


def presigned(side, name):
    signer = side.server.client(signature_version="s3v4")
    target = signer.generate_presigned_url("get_object", {"Bucket": side.bucket, "Key": name}).split(side.bucket, 1)[1]
    return side.send("GET", target, is_anonymous=True), side.send("GET", f"/{target}", is_anonymous=True)[0] == 200


def as_a_source(side, name):
    sources = (f"{side.bucket}/{name}", f"/{side.bucket}/{name}")
    return [side.send("PUT", key, headers={"x-amz-copy-source": each}) for each in sources for key in ("//c", "/a/b")]


def in_delete_objects(side, name):
    body = f"<Delete><Object><Key>{name}</Key></Object></Delete>".encode()
    return side.send("POST", "?delete", body, {"Content-MD5": base64.b64encode(hashlib.md5(body).digest()).decode()})


def in_a_form(side, name):
    def post(signed_key):
        status = {"success_action_status": "201"}
        fields = side.s3.generate_presigned_post(side.bucket, signed_key, dict(status), [status])["fields"]
        body = forms.form(list((fields | {"key": name}).items()), b"")
        kind = {"Content-Type": f"multipart/form-data; boundary={forms.BOUNDARY}"}
        return side.send("POST", "", body, kind, is_anonymous=True)

    side.send("DELETE", "/a/b")
    return post(name), post("a/${filename}"), post("/a/${filename}")


def in_parts(side, name):
    seen = [side.send("POST", f"/{name}?uploads")]
    if side.last.status == 200:
        upload = f"uploadId={side.last.text('UploadId')}"
        seen += [side.send("GET", f"?prefix={quote(name, safe='')}&uploads")]
        seen += [side.send("PUT", f"//a/b?partNumber=1&{upload}", b"part")]
        part = f"<Part><PartNumber>1</PartNumber><ETag>{side.last.headers['etag']}</ETag></Part>"
        body = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()
        seen += [side.send("GET", f"/{name}?{upload}"), side.send("POST", f"/{name}?{upload}", body)]
    return seen, side.send("GET", "/a/b")


def in_listings(side, name):
    queries = (
        "prefix={}", "list-type=2&prefix={}", "delimiter=%2F&list-type=2&prefix={}", "prefix={}&versions",
        "marker={}", "list-type=2&start-after={}", "key-marker={}&versions",
    )  # fmt: skip
    return [side.send("GET", "?" + each.format(quote(name, safe=""))) for each in queries]


def in_an_archive(side, name):
    extract = {"x-amz-meta-snowball-auto-extract": "true"}
    side.send("DELETE", "/a/b")
    return [
        side.send("PUT", "/x.tar", tars.tar([(name.rstrip("/") + "1", b"")]), extract),
        side.send("PUT", "/x.tar", tars.tar([("2", b"")]), extract | {"x-amz-meta-minio-snowball-prefix": f"{name}3"}),
    ]


def under_policies(side, name):
    """`name` is the folder that the policy names."""
    seen, everything = [], [("Allow", "s3:GetObject", "/*", ""), ("Allow", "s3:ListBucket", "", "")]
    for effect, others in ("Allow", []), ("Deny", everything):
        side.allow(*others, (effect, "s3:GetObject", f"/{name}*", ""), (effect, "s3:ListBucket", "", f"{name}*"))
        seen += [side.send("GET", each, is_anonymous=True) for each in ("/a/b", "//a/b", "?prefix=a/", "?prefix=/a/")]
    return seen


PLACES = {
    in_the_path: NAMES,
    with_tags: LEADING,
    with_a_virtual_host: NAMES,
    encoded: ENCODED,
    presigned: NAMES,
    as_a_source: (*NAMES, *ENCODED),
    in_delete_objects: (*LEADING, "a/b/", "/a/b/", "x//y"),  # MinIO reports an error for a//b, but deletes a/b
    in_a_form: NAMES,
    in_parts: (*LEADING, "a//b", "/"),  # MinIO takes no upload whose key ends with a slash
    in_listings: (*NAMES, "/a/"),
    in_an_archive: NAMES,
    under_policies: ("a/", "/a/"),
}


@pytest.mark.parametrize("place", full_except(PLACES, in_the_path, under_policies), ids=lambda place: place.__name__)
def test_slashes_mean_what_they_mean_to_minio(ours, theirs, place):
    def observed(server):
        s3 = server.client(request_checksum_calculation="when_required")
        sides = {name: Side(server, s3) for name in PLACES[place]}
        return {name: (place(side, name), keys_in(s3, side.bucket)) for name, side in sides.items()}

    found, expected = observed(ours), observed(theirs)
    for name in PLACES[place]:
        assert found[name] == expected[name], name


def test_minio_cleans_a_key_with_a_leading_slash_and_refuses_other_doubled_slashes(theirs):
    side = Side(theirs, theirs.client(request_checksum_calculation="when_required"))
    answers = [side.send("PUT", f"/{name}") for name in ("//x//x", "y/", "y//z")]
    assert answers == [(200, ""), (200, ""), (400, REFUSED)]
    assert keys_in(side.s3, side.bucket) == ["a/b", "a/c", "x/x", "y/"]
