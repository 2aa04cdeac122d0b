"""S-27: Sends SQL injection strings to a server in every field that holds text."""

from __future__ import annotations

import json
import secrets
from typing import Any
from urllib.parse import quote

from tests.api.security.auth_matrix import Scene
from tests.api.security.name_check import listed
from tests.support.exchange import exchange
from tests.support.inventory import inventory
from tests.support.signing import Draft, sign

TEXTS = (
    "x' OR '1'='1",
    "x' OR 1=1 --",
    "'; DROP TABLE versions; --",
    "') UNION SELECT 1, 2, 3 --",
    "' || (SELECT name FROM buckets) || '",
    '" OR ""="',
    "\\' OR 1=1 /*",
    "%",
    "_____",
    "?1 :bucket $1 @key",
)
# Query parameters of read requests. None of the strings names anything that exists, so each must match only by ordinary
# comparison.
PARAMETERS = (
    "?marker=", "?prefix=", "?delimiter=", "?list-type=2&start-after=", "?list-type=2&continuation-token=",
    "?versions&prefix=", "?versions&key-marker=there&version-id-marker=", "?uploads&prefix=",
    "?uploads&key-marker=there&upload-id-marker=", "?encoding-type=",
)  # fmt: skip
OBJECT_PARAMETERS = (
    ("GET", "?versionId="), ("DELETE", "?versionId="), ("GET", "?uploadId="), ("DELETE", "?uploadId="),
    ("PUT", "?partNumber=1&uploadId="), ("PUT", "?tagging&versionId="), ("GET", "?acl&versionId="),
)  # fmt: skip
CONDITIONS = ("If-Match", "x-amz-copy-source-if-match", "x-amz-expected-bucket-owner")


def check_text_is_no_sql(client: Any, scene: Scene) -> None:
    """Check that every string is stored and compared literally, and that unrelated data is unchanged."""
    before = inventory(client, scene.bucket)
    for text in TEXTS:
        _check_names_nothing(scene, text)
        assert inventory(client, scene.bucket) == before, text
    bucket = f"texts-{secrets.token_hex(8)}"
    client.create_bucket(Bucket=bucket)
    for text in TEXTS:
        _check_kept(client, bucket, text)
    for text in TEXTS:
        assert listed(client, bucket, Prefix=text) == [key for key in sorted(TEXTS) if key.startswith(text)], text
        assert listed(client, bucket, StartAfter=text) == [key for key in sorted(TEXTS) if key > text], text
    for text in TEXTS:
        client.delete_object(Bucket=bucket, Key=text)
        assert text not in listed(client, bucket), text
    assert inventory(client, scene.bucket)[scene.bucket] == before[scene.bucket]


def _check_names_nothing(scene: Scene, text: str) -> None:
    """Check that a string used in place of an existing name finds nothing and causes no server error."""
    value = quote(text, safe="")
    place = f"/{scene.bucket}/{scene.key}"
    reads = [Draft("GET", f"/{scene.bucket}{parameter}{value}") for parameter in PARAMETERS]
    named = [Draft(method, f"{place}{parameter}{value}") for method, parameter in OBJECT_PARAMETERS]
    named += [Draft(method, f"/{scene.bucket}/{value}") for method in ("GET", "HEAD")]
    named += [Draft("GET", f"/{value}/{scene.key}"), Draft("PUT", f"/{value}"), Draft("DELETE", f"/{value}")]
    named += [Draft("PUT", f"/{scene.bucket}/copy", [("x-amz-copy-source", f"/{scene.bucket}/{value}")])]
    header_value = text.replace('"', "")
    named += [
        Draft("GET", place, [(name, header_value)]) for name in CONDITIONS if name != "x-amz-copy-source-if-match"
    ]
    copying = [("x-amz-copy-source", place), ("x-amz-copy-source-if-match", header_value)]
    named += [Draft("PUT", f"/{scene.bucket}/copy", copying)]
    drafts = reads + named
    answers = exchange(scene.port, [(draft.method, sign(draft, scene.keys).wire()) for draft in drafts])
    for draft, answer in zip(drafts, answers, strict=True):
        allowed = (200, 400) if draft in reads else (400, 403, 404, 412)
        assert answer.status in allowed, f"{draft.method} {draft.target}: {answer.status} {answer.code}"


def _check_kept(client: Any, bucket: str, text: str) -> None:
    """Check that strings stored with an object or a bucket are returned as they were sent."""
    # Only the characters allowed in a tag.
    tag = "".join(char for char in text if char.isalnum() or char in " _=:@") or "none"
    tags = [{"Key": tag, "Value": tag}]
    client.put_object(
        Bucket=bucket, Key=text, Body=text.encode(), ContentType=text, CacheControl=text, ContentLanguage=text,
        ContentDisposition=text, Metadata={"note": text}, Tagging=f"{quote(tag)}={quote(tag)}",
    )  # fmt: skip
    got = client.get_object(Bucket=bucket, Key=text)
    assert got["Body"].read() == text.encode(), text
    kept = (got["ContentType"], got["CacheControl"], got["ContentLanguage"], got["ContentDisposition"])
    assert {*kept, got["Metadata"]["note"]} == {text}, text
    assert client.get_object_tagging(Bucket=bucket, Key=text)["TagSet"] == tags, text
    client.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": tags})
    assert client.get_bucket_tagging(Bucket=bucket)["TagSet"] == tags, text
    statement = {
        "Sid": "x", "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
        "Resource": f"arn:aws:s3:::{bucket}/{text}",
    }  # fmt: skip
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    client.put_bucket_policy(Bucket=bucket, Policy=policy)
    assert json.loads(client.get_bucket_policy(Bucket=bucket)["Policy"]) == json.loads(policy), text
    upload = client.create_multipart_upload(Bucket=bucket, Key=text)["UploadId"]
    assert [each["Key"] for each in client.list_multipart_uploads(Bucket=bucket)["Uploads"]] == [text]
    client.abort_multipart_upload(Bucket=bucket, Key=text, UploadId=upload)
