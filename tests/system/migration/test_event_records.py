"""Compares the records of events with those of a real MinIO, field by field, for webhooks and for listeners."""

from __future__ import annotations

from itertools import islice

import pytest
import urllib3

from tests.api.s3.notified import CREATED, MINIO_ARN, REMOVED, configure, heard, listening, rule
from tests.support.servers import boto_client
from tests.support.webhooks import Receiver

OBJECT_EVENTS = 11
# These precede the rule. We read the metadata when we send an event, so their uploads might show their later locks.
EXISTING = ("held", "retained", "deleted")
# Both servers have these fields, each with values of its own.
OWN_VALUES = {
    "eventTime", "sequencer", "versionId", "x-amz-id-2", "x-amz-request-id",
    "principalId",  # ours is the user's name or the owner's id, never an access key
    "configurationId",  # ours is the rule's id; MinIO's is always "Config"
    "awsRegion", "region",  # MinIO has no region by default
}  # fmt: skip
ONLY_MINIO = {"x-minio-deployment-id", "content-length"}  # the latter is the length of the write's response


@pytest.fixture
def receiver():
    with Receiver() as running:
        yield running


@pytest.fixture
def variables(receiver):
    return {"MINIO_NOTIFY_WEBHOOK_ENABLE_primary": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_primary": receiver.url}


def test_records_differ_from_those_of_minio_only_on_purpose(minio, here, receiver):
    theirs, ours = (records_of(server, receiver) for server in (minio, here))
    differences = {at: (theirs.get(at), ours.get(at)) for at in theirs | ours if theirs.get(at) != ours.get(at)}
    assert not {at: values for at, values in differences.items() if not is_deliberate(at[-1], *values)}


def is_deliberate(field, theirs, ours):
    if ours is None:
        return field in ONLY_MINIO
    return field in OWN_VALUES and theirs is not None


def records_of(server, receiver):
    """Return every field of every message, by the channel, the event, the key and the path of the field."""
    receiver.accepted.clear()
    s3 = boto_client(server.endpoint, server.access_key, server.secret_key)
    s3.meta.events.register("before-send", lambda request, **_: request.headers.update({"User-Agent": "test/1"}))
    s3.create_bucket(Bucket="events", ObjectLockEnabledForBucket=True)
    for key in EXISTING:
        s3.put_object(Bucket="events", Key=key, Body=b"1", ContentType="a/b")
    configure(s3, "events", rule(CREATED, REMOVED, arn=MINIO_ARN))
    with listening(server, "", "s3:BucketCreated:*", "s3:BucketRemoved:*", CREATED, REMOVED, ping="1") as response:
        cause_events(s3)
        listened = list(islice(heard(response), OBJECT_EVENTS + 2))
    found = {}
    for channel, bodies in (("listener", listened), ("webhook", receiver.wait_for(OBJECT_EVENTS))):
        for body in bodies:
            (record,) = body.pop("Records")
            assert record["responseElements"].pop("x-minio-origin-endpoint") == server.endpoint
            about = record["s3"]["object"]["key"] or record["s3"]["bucket"]["name"]
            found.update(flattened(body | record, (channel, record["eventName"], about)))
    return found


def cause_events(s3):
    first, held, retained, deleted = ({"Bucket": "events", "Key": key} for key in ("a/b c+é", *EXISTING))
    s3.create_bucket(Bucket="gone")
    s3.delete_bucket(Bucket="gone")
    s3.put_object(
        **first, Body=b"abc", ContentType="text/plain", CacheControl="no-cache", Metadata={"a_b1c-d": "x"},
        StorageClass="REDUCED_REDUNDANCY", Tagging="a=b",
    )  # fmt: skip
    s3.copy_object(Bucket="events", Key="copy", CopySource=deleted)
    form = s3.generate_presigned_post("events", "form", {"Content-Type": "a/b"}, [{"Content-Type": "a/b"}])
    assert urllib3.request("POST", form["url"], fields=form["fields"] | {"file": ("f", b"abc")}).status == 204
    upload = {"Bucket": "events", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, ContentType="a/b")["UploadId"]
    etag = s3.upload_part(**upload, PartNumber=1, Body=b"abc")["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    s3.put_object_tagging(**first, Tagging={"TagSet": [{"Key": "c", "Value": "d"}]})
    s3.delete_object_tagging(**first)
    s3.put_object_legal_hold(**held, LegalHold={"Status": "ON"})
    s3.put_object_retention(**retained, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": "2100-01-01"})
    s3.delete_object(**first)
    s3.delete_object(**deleted, VersionId=s3.head_object(**deleted)["VersionId"])
    s3.delete_objects(Bucket="events", Delete={"Objects": [{"Key": "copy"}]})


def flattened(value, path):
    if isinstance(value, dict):
        for name, each in value.items():
            yield from flattened(each, (*path, name))
    else:
        yield path, value
