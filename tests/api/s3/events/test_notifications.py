"""Tests bucket notifications over HTTP: their configuration, their records, and targets that fail."""

from __future__ import annotations

import io
import json
import re
import tarfile
import threading
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import ANY

import pytest
from botocore.exceptions import ClientError
from urllib3 import encode_multipart_formdata

from bleepstore.domain.config.names import NOTIFICATION
from bleepstore.domain.config.notifications import AWS_EVENTS, RULES_MAX
from bleepstore.domain.names import canonical_id, new_op_id
from bleepstore.events.notifications.notifier import REFUSALS_MAX
from tests.api.s3 import raw
from tests.api.s3.naming import fresh_name, refusal
from tests.api.s3.notified import CREATED, MINIO_ARN, QUEUE_ARN, REMOVED, configure, messages, rule, summary, webhooks
from tests.conftest import StartServer
from tests.support.commands import administered, command
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until
from tests.support.webhooks import Receiver
from tests.support.workspaces import declare_bucket, in_memory

SECOND_ARN = QUEUE_ARN.replace("primary", "second")


@pytest.fixture(scope="module")
def receiver() -> Iterator[Receiver]:
    with Receiver() as running:
        yield running


@pytest.fixture(scope="module")
def second() -> Iterator[Receiver]:
    with Receiver() as running:
        yield running


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory, receiver: Receiver, second: Receiver) -> Iterator[RunningServer]:
    environ = webhooks(primary=receiver, second=second, down=Receiver())
    running = RunningServer(tmp_path_factory.mktemp("notifying") / "data", environ=environ, workers=2)
    try:
        yield running.start()
    finally:
        running.kill9()


@pytest.fixture(scope="module")
def s3(server: RunningServer) -> Any:
    return server.client()


def stored(s3: Any, bucket: str) -> dict[str, Any]:
    found = s3.get_bucket_notification_configuration(Bucket=bucket)
    return {name: value for name, value in found.items() if name != "ResponseMetadata"}


def announcements(receiver: Receiver, bucket: str) -> list[Any]:
    return [body for body in receiver.wait_for(0) if body.get("Bucket") == bucket]


def put(s3: Any, bucket: str, *keys: str) -> None:
    for key in keys:
        s3.put_object(Bucket=bucket, Key=key, Body=b"hello")


@pytest.mark.each_engine
def test_configuration_reads_back_and_an_empty_one_removes_it(s3: Any, bucket: str) -> None:
    function = "arn:aws:lambda:us-east-1:000000000000:function:primary"
    configuration = {
        "TopicConfigurations": [{"Id": "<é&>", "TopicArn": QUEUE_ARN.replace("sqs", "sns"), "Events": [REMOVED]}],
        "QueueConfigurations": [rule(rule_id="q", Prefix="a+b/", suffix=".jpg"), rule(arn=MINIO_ARN, rule_id="m")],
        "LambdaFunctionConfigurations": [{"Id": "f", "LambdaFunctionArn": function, "Events": ["s3:ObjectAcl:Put"]}],
    }
    s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration=configuration)
    assert stored(s3, bucket) == configuration
    configure(s3, bucket)
    assert stored(s3, bucket) == {}


def test_rules_without_an_id_get_one(s3: Any, bucket: str) -> None:
    configure(s3, bucket, rule(CREATED), rule(REMOVED))
    assert len({each["Id"] for each in stored(s3, bucket)["QueueConfigurations"]} - {""}) == 2


def test_every_event_in_the_service_model_is_known_except_those_of_uploads(s3: Any) -> None:
    names = s3.meta.service_model.shape_for("Event").enum
    assert {name for name in names if not name.startswith("s3:MultipartUpload:")} == AWS_EVENTS


@pytest.mark.parametrize(
    ("rules", "cause"),
    [
        ([rule("s3:ObjectCreated:Nope")], "event is not supported"),
        ([rule("s3:MultipartUpload:*")], "event is not supported"),
        ([rule("s3:ObjectAccessed:*", CREATED)], "event is not supported"),
        ([{"QueueArn": QUEUE_ARN, "Events": []}], "event is not supported"),
        ([rule("s3:ObjectAccessed:Get", arn=MINIO_ARN)], "Reads cause no events"),
        ([rule(arn=QUEUE_ARN.replace("sqs", "sns"))], "could not be parsed"),
        ([rule(arn=QUEUE_ARN + "2")], "no such target"),
        ([rule(arn="arn:minio:sqs::primary:kafka")], "no such target"),
        ([rule(middle="x")], "either prefix or suffix"),
        ([rule(prefix="a", Prefix="b")], "more than one prefix"),
        ([rule(suffix="é" * 513)], "cannot exceed 1024 bytes"),
        ([rule(rule_id="i" * 256)], "ID length"),
        ([rule(CREATED, rule_id="a"), rule(REMOVED, rule_id="a")], "IDs must be unique"),
        ([rule(CREATED), rule("s3:ObjectCreated:Copy", arn=SECOND_ARN)], "Configurations overlap"),
        ([rule(prefix="a/b", suffix="pg"), rule(prefix="a%2F", suffix=".jpg")], "ambiguously defined"),
        ([rule(prefix=f"{number}/") for number in range(RULES_MAX + 1)], "at most 100"),
    ],
)
def test_wrong_rules_are_rejected_with_the_cause(s3: Any, bucket: str, rules: list[Any], cause: str) -> None:
    with pytest.raises(ClientError, match=cause):
        configure(s3, bucket, *rules)
    assert stored(s3, bucket) == {}


@pytest.mark.parametrize(
    "content",
    [
        "<QueueConfigurations/>",
        f"<QueueConfiguration><Queue>{QUEUE_ARN}</Queue><Event>{CREATED}</Event><Filter><Key/></Filter></QueueConfiguration>",
    ],
)
def test_a_misspelt_element_is_not_ignored(server: RunningServer, bucket: str, content: str) -> None:
    body = f"<NotificationConfiguration>{content}</NotificationConfiguration>".encode()
    assert raw.request(server, "PUT", f"/{bucket}?notification", body).code == "MalformedXML"


def test_event_bridge_is_rejected(s3: Any, bucket: str) -> None:
    put_rules = s3.put_bucket_notification_configuration
    configuration: dict[str, Any] = {"EventBridgeConfiguration": {}}
    assert refusal(put_rules, Bucket=bucket, NotificationConfiguration=configuration) == (501, "NotImplemented")


def test_a_user_cannot_supply_an_address(s3: Any, bucket: str) -> None:
    """S-20: only the operator's targets are ever called."""
    with Receiver() as own:
        for arn in (own.url, f"arn:minio:sqs::{own.url}:webhook", f"arn:aws:sqs:127.0.0.1:{own.port}:primary"):
            for skips in (False, True):
                with pytest.raises(ClientError, match="InvalidArgument"):
                    configure(s3, bucket, rule(arn=arn), SkipDestinationValidation=skips)
        assert own.requests == []


def test_a_new_aws_rule_sends_the_test_event_once(s3: Any, bucket: str, receiver: Receiver) -> None:
    configure(s3, bucket, rule(arn=MINIO_ARN))
    configure(s3, bucket, rule(REMOVED), SkipDestinationValidation=True)
    assert announcements(receiver, bucket) == []
    for _ in range(2):
        configure(s3, bucket, rule(prefix="a"), rule(prefix="b"))
    assert announcements(receiver, bucket) == [
        {
            "Service": "Amazon S3",
            "Event": "s3:TestEvent",
            "Time": ANY,
            "Bucket": bucket,
            "RequestId": ANY,
            "HostId": ANY,
        }
    ]


def test_a_rule_of_minio_needs_no_receiver_yet_and_is_stored_once(s3: Any, bucket: str) -> None:
    down = rule(arn=MINIO_ARN.replace("primary", "down"))
    full = [down | {"Id": str(number)} for number in range(RULES_MAX)]
    for sent, kept in (([down, down], [down | {"Id": ANY}]), ([down, *full, down], full)):
        configure(s3, bucket, *sent)
        stored = s3.get_bucket_notification_configuration(Bucket=bucket)["QueueConfigurations"]
        assert [each["Id"] for each in stored] == [each["Id"] for each in kept]


def test_a_stored_filter_with_too_many_wildcards_does_not_block_other_rules(receiver: Receiver) -> None:
    """Release 0.13 had no limit, and `mc event add` sends all rules back."""
    old = rule(arn=MINIO_ARN, prefix="dates")
    with in_memory(webhooks(primary=receiver)) as space:
        declare_bucket(space, "old", notifications={"QueueConfigurations": [old]})
        document = space.store.metadata.bucket("old").documents[NOTIFICATION]
        space.store.metadata.put_document("old", NOTIFICATION, document.replace("dates", "????-??-??/*"), new_op_id())
        rules = [rule(arn=MINIO_ARN, prefix=prefix) for prefix in ("????-??-??/*", "new/")]
        declare_bucket(space, "old", notifications={"QueueConfigurations": rules})


def test_only_filters_of_minio_have_wildcards(s3: Any, bucket: str, receiver: Receiver) -> None:
    filters = {"prefix": "up/*/in?/", "suffix": "*.jpg"}
    configure(s3, bucket, rule(arn=MINIO_ARN, **filters), rule(**filters))
    for key in ("up/in1/a.jpg", "up/7/in/a.jpg", "up/7/in1/a.png", "up/7/8/in1/a.jpg", "up/*/in?/*.jpg"):
        put(s3, bucket, key)
    keys = [body.get("Key", "of AWS").removeprefix(bucket) for body in messages(receiver, bucket, 3)]
    assert keys == ["/up/7/8/in1/a.jpg", "/up/*/in?/*.jpg", "of AWS"]
    for prefix in ("a*" * 9, "*" + "a" * 128):
        with pytest.raises(ClientError, match="8 wildcards"):
            configure(s3, bucket, rule(arn=MINIO_ARN, prefix=prefix))


def test_a_target_that_is_down_is_rejected_without_showing_its_address(s3: Any, bucket: str) -> None:
    down = rule(arn=QUEUE_ARN.replace("primary", "down"))
    with pytest.raises(ClientError, match="cannot be reached") as raised:
        configure(s3, bucket, down)
    assert raised.value.response["Error"]["Code"] == "InvalidArgument"
    assert "127.0.0.1" not in str(raised.value.response)
    configure(s3, bucket, down, SkipDestinationValidation=True)
    configure(s3, bucket, down, rule(REMOVED))  # the rule that the bucket has is not checked again


def test_the_record_has_the_format_of_aws(s3: Any, bucket: str, receiver: Receiver) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    configure(s3, bucket, rule(rule_id="new"))
    written = s3.put_object(Bucket=bucket, Key="a b/ü+=.txt", Body=b"hello")
    (body,) = messages(receiver, bucket, 1)
    ids = written["ResponseMetadata"]
    assert body == {
        "Records": [
            {
                "eventVersion": "2.1", "eventSource": "aws:s3", "awsRegion": "us-east-1", "eventTime": ANY,
                "eventName": "ObjectCreated:Put", "userIdentity": {"principalId": "root"},
                "requestParameters": {"sourceIPAddress": "127.0.0.1"},
                "responseElements": {"x-amz-request-id": ids["RequestId"], "x-amz-id-2": ids["HostId"]},
                "s3": {
                    "s3SchemaVersion": "1.0", "configurationId": "new",
                    "bucket": {
                        "name": bucket, "ownerIdentity": {"principalId": canonical_id("root")},
                        "arn": f"arn:aws:s3:::{bucket}",
                    },
                    "object": {
                        "key": "a+b/%C3%BC%2B%3D.txt", "size": 5, "eTag": written["ETag"].strip('"'),
                        "versionId": written["VersionId"], "sequencer": ANY,
                    },
                },
            }
        ]
    }  # fmt: skip
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", body["Records"][0]["eventTime"])


def test_a_rule_with_an_arn_of_minio_gets_the_format_of_minio(s3: Any, bucket: str, receiver: Receiver) -> None:
    configure(s3, bucket, rule(CREATED, "s3:ObjectAccessed:*", arn=MINIO_ARN), rule(arn=MINIO_ARN, prefix="a b+"))
    s3.put_object(Bucket=bucket, Key="a b+/c", Body=b"hello", ContentType="text/plain", Metadata={"my-name": "x"})
    s3.put_object_tagging(Bucket=bucket, Key="a b+/c", Tagging={"TagSet": [{"Key": "k", "Value": "v"}]})
    created, tagged = messages(receiver, bucket, 2)
    assert (created["EventName"], created["Key"]) == ("s3:ObjectCreated:Put", f"{bucket}/a b+/c")
    assert created["Records"][0]["eventSource"] == "minio:s3"
    assert created["Records"][0]["s3"]["object"] == {
        "key": "a+b%2B%2Fc", "size": 5, "eTag": ANY, "sequencer": ANY, "contentType": "text/plain",
        "userMetadata": {"content-type": "text/plain", "X-Amz-Meta-My-Name": "x"},
    }  # fmt: skip
    assert summary([tagged]) == [("s3:ObjectCreated:PutTagging", "a+b%2B%2Fc")]


@pytest.mark.each_engine
def test_each_operation_sends_its_event_in_order(s3: Any, receiver: Receiver) -> None:
    bucket = fresh_name()
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    configure(s3, bucket, rule(*sorted(AWS_EVENTS)))
    one = {"Bucket": bucket, "Key": "one"}
    put(s3, bucket, "one")
    assert refusal(s3.put_object, **one, IfNoneMatch="*")[0] == 412
    s3.put_object_tagging(**one, Tagging={"TagSet": [{"Key": "k", "Value": "v"}]})
    s3.delete_object_tagging(**one)
    for acl in ("private", "authenticated-read", "authenticated-read"):  # only the second changes anything
        s3.put_object_acl(**one, ACL=acl)
    s3.put_object_retention(**one, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": "2120-01-01T00:00:00Z"})
    copy = s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/one")
    upload = {"Bucket": bucket, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"abc")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    s3.put_object(Bucket=bucket, Key="parts", Body=b"de", WriteOffsetBytes=3)
    s3.delete_object(**one)
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "copy", "VersionId": copy["VersionId"]}]})
    expected = [
        ("ObjectCreated:Put", "one", 5), ("ObjectTagging:Put", "one", 5), ("ObjectTagging:Delete", "one", 5),
        ("ObjectAcl:Put", "one", 5), ("ObjectRetention:Put", "one", 5), ("ObjectCreated:Copy", "copy", 5),
        ("ObjectCreated:CompleteMultipartUpload", "parts", 3), ("ObjectCreated:Put", "parts", 5),
        ("ObjectRemoved:DeleteMarkerCreated", "one", None), ("ObjectRemoved:Delete", "copy", None),
    ]  # fmt: skip
    records = [body["Records"][0] for body in messages(receiver, bucket, len(expected))]
    objects = [record["s3"]["object"] for record in records]
    assert [(r["eventName"], o["key"], o.get("size")) for r, o in zip(records, objects, strict=True)] == expected
    sequencers = [each["sequencer"] for each in objects]
    assert sequencers == sorted(set(sequencers))


@pytest.mark.each_engine
def test_forms_archives_annotations_and_legal_holds_send_their_events(
    server: RunningServer, s3: Any, receiver: Receiver
) -> None:
    bucket = fresh_name()
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    configure(s3, bucket, rule(CREATED, REMOVED, "s3:ObjectAnnotation:*", arn=MINIO_ARN))
    fields = server.client(signature_version="s3v4").generate_presigned_post(bucket, "form")["fields"]
    form, content_type = encode_multipart_formdata({**fields, "file": ("name", b"abc")})
    raw.request(server, "POST", f"/{bucket}", form, {"Content-Type": content_type}, is_anonymous=True)
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("member"))
    s3.put_object(Bucket=bucket, Key="all.tar", Body=archive.getvalue(), Metadata={"snowball-auto-extract": "true"})
    note = {"Bucket": bucket, "Key": "form", "AnnotationName": "note"}
    s3.put_object_annotation(**note, AnnotationPayload=b"text")
    s3.delete_object_annotation(**note)
    s3.put_object_legal_hold(Bucket=bucket, Key="form", LegalHold={"Status": "ON"})
    bodies = messages(receiver, bucket, 5)
    assert summary(bodies) == [
        ("s3:ObjectCreated:Post", "form"), ("s3:ObjectCreated:Put", "member"), ("s3:ObjectAnnotation:Put", "form"),
        ("s3:ObjectAnnotation:Delete", "form"), ("s3:ObjectCreated:PutLegalHold", "form"),
    ]  # fmt: skip
    assert {body["Records"][0]["userIdentity"]["principalId"] for body in bodies} == {"root"}


@pytest.mark.each_engine
def test_filters_select_keys_also_for_a_rename(s3: Any, bucket: str, receiver: Receiver) -> None:
    configure(s3, bucket, rule(CREATED, REMOVED, prefix="day%3D1+a/", suffix=".jpg"))
    s3.delete_object(Bucket=bucket, Key="day=1 a/absent.jpg")
    put(s3, bucket, "day=1 a/x.png", "day%3D1+a/x.jpg", "day=1 a/x.jpg")
    s3.rename_object(Bucket=bucket, Key="elsewhere", RenameSource="day%3D1%20a/x.jpg")
    s3.rename_object(Bucket=bucket, Key="day=1 a/y.jpg", RenameSource="elsewhere")
    assert summary(messages(receiver, bucket, 3)) == [
        ("ObjectCreated:Put", "day%3D1+a/x.jpg"),
        ("ObjectRemoved:Delete", "day%3D1+a/x.jpg"),
        ("ObjectCreated:Copy", "day%3D1+a/y.jpg"),
    ]


@pytest.mark.each_engine
def test_a_hung_target_delays_nothing_else_and_outlives_the_bucket(
    s3: Any, bucket: str, receiver: Receiver, second: Receiver
) -> None:
    configure(s3, bucket, rule(arn=MINIO_ARN), rule(CREATED, REMOVED, arn=SECOND_ARN))
    with second.hanging():
        put(s3, bucket, "a", "b")
        assert len(messages(receiver, bucket, 2)) == 2
        s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "a"}]})
        s3.delete_object(Bucket=bucket, Key="b")
        s3.delete_bucket(Bucket=bucket)
        s3.create_bucket(Bucket=bucket)
        put(s3, bucket, "without a rule")
        assert messages(second, bucket) == []
    configure(s3, bucket, rule(arn=SECOND_ARN))
    put(s3, bucket, "c")
    assert [key for _, key in summary(messages(second, bucket, 5))] == ["a", "b", "a", "b", "c"]


@pytest.mark.each_engine
def test_failed_deliveries_are_repeated_in_order(s3: Any, bucket: str, second: Receiver) -> None:
    configure(s3, bucket, rule(arn=SECOND_ARN), rule(arn=MINIO_ARN.replace("primary", "second")))
    answers = iter([200, 503, 200, 400, 200, 200, 401])
    second.answer = lambda _: next(answers, 200)
    put(s3, bucket, "a", "b")
    names = ["ObjectCreated:Put", "s3:ObjectCreated:Put"]
    assert summary(messages(second, bucket, 4)) == [(name, key) for key in "ab" for name in names]


@pytest.mark.full
def test_refused_messages_block_nothing_and_can_be_sent_again(start_server: StartServer) -> None:
    with Receiver() as one, Receiver() as other:
        server, bucket = start_server(environ=administered(**webhooks(primary=one, second=other))), fresh_name()
        s3 = server.client()
        s3.create_bucket(Bucket=bucket)
        configure(s3, bucket, rule(), rule(arn=MINIO_ARN), rule(arn=MINIO_ARN.replace("primary", "second")))
        one.answer = other.answer = lambda request: 422 if b"poison" in request.body else 200
        put(s3, bucket, "before", "poison", "after")
        assert [key for _, key in summary(messages(other, bucket, 2))] == ["before", "after"]
        assert [key for _, key in summary(messages(one, bucket, 4))] == ["before", "before", "after", "after"]
        assert sum(b"poison" in each.body for each in other.requests) == REFUSALS_MAX + 1
        assert re.search(r"notification\.refused.*poison", server.log())
        assert b"notification_dead_letters 2" in raw.request(server, "GET", "/metrics", is_anonymous=True).body
        refused = {each.body for each in one.requests if b"poison" in each.body}

        letters = partial(command, server, "admin", "dead-letters")
        first, second = json.loads(letters("list", "--json")[0])
        assert (first["consumer"], second["consumer"]) == ("notify:primary:webhook", "notify:second:webhook")
        assert letters("resend", "--all", status=1)[1].count("is kept") == 2
        assert "notify:NAME:TYPE" in letters("resend", "--all", "--consumer", "second", status=2)[1]
        assert second["consumer"] in letters("resend", "--all", "--consumer", "notify:secnod:webhook")[1]
        assert "Name the consumer" in letters("discard", str(first["position"]), status=1)[1]
        letters("discard", str(second["position"]), "--consumer", "notify:Second:webhook")
        one.answer, count = 200, len(one.requests)
        assert [letters("resend", "--all")[0] for _ in range(2)] == ["resent  1\n", "resent  0\n"]
        assert {each.body for each in one.requests[count:]} == refused
        assert len(refused) == 2


@pytest.mark.each_engine
def test_an_event_never_has_the_metadata_of_a_later_upload(s3: Any, bucket: str, second: Receiver) -> None:
    configure(s3, bucket, rule(arn=MINIO_ARN.replace("primary", "second")))
    is_busy, may_answer = threading.Event(), threading.Event()

    def answer(_: Any) -> int:
        is_busy.set()
        may_answer.wait()
        return 200

    second.answer = answer
    put(s3, bucket, "earlier")
    wait_until(is_busy.is_set, "the first event")
    for job in "ab":
        s3.put_object(Bucket=bucket, Key="ready", Metadata={"job": job, "Mm-Source-Mtime": job})
    may_answer.set()
    objects = [each["Records"][0]["s3"]["object"] for each in messages(second, bucket, 3)]
    assert [each.get("userMetadata", {}).get("X-Amz-Meta-Job") for each in objects] == [None, None, "b"]
    assert objects[1]["userMetadata"] == {"X-Amz-Meta-Mm-Source-Mtime": "a"}  # or a mirror would copy it back


@pytest.mark.full
def test_a_target_that_refuses_everything_loses_nothing(s3: Any, bucket: str, second: Receiver) -> None:
    configure(s3, bucket, rule(arn=SECOND_ARN))
    second.answer = 400
    put(s3, bucket, "refused", "next")
    wait_until(lambda: sum(b'"refused"' in each.body for each in second.requests) > REFUSALS_MAX + 1, "more attempts")
    second.answer = 200
    assert [key for _, key in summary(messages(second, bucket, 2))] == ["refused", "next"]


@pytest.mark.full
def test_events_wait_for_a_target_that_is_missing_from_the_configuration(
    start_server: StartServer, receiver: Receiver
) -> None:
    server, bucket = start_server(environ=webhooks(primary=receiver)), fresh_name()
    s3 = server.client()
    s3.create_bucket(Bucket=bucket)
    configure(s3, bucket, rule())
    environ, server.environ = server.environ, {}
    put(server.restart().client(), bucket, "waiting")
    wait_until(lambda: "is not in notifications.targets" in server.log(), "the warning")
    server.environ = environ
    server.restart()
    assert summary(messages(receiver, bucket, 1)) == [("ObjectCreated:Put", "waiting")]


@pytest.mark.full
def test_lifecycle_and_restore_send_their_events(start_server: StartServer, receiver: Receiver, tmp_path: Path) -> None:
    cold = {"backend": "local", "storage_class": "GLACIER", "local": {"root_dir": str(tmp_path / "cold")}}
    environ = {**webhooks(primary=receiver), "BLEEPSTORE_STORAGE_BACKENDS": json.dumps({"cold": cold})}
    s3, bucket = start_server("--lifecycle.day_seconds", "2", environ=environ).client(), fresh_name()
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="cold", Body=bytes(1 << 20))
    put(s3, bucket, "old")
    configure(s3, bucket, rule(REMOVED, "s3:LifecycleExpiration:*", "s3:LifecycleTransition", "s3:ObjectRestore:*"))
    rules = [
        {"Status": "Enabled", "Filter": {"Prefix": "cold"}, "Transitions": [{"Days": 1, "StorageClass": "GLACIER"}]},
        {"Status": "Enabled", "Filter": {"Prefix": "old"}, "Expiration": {"Days": 1}},
    ]
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})
    messages(receiver, bucket, 2)
    s3.restore_object(Bucket=bucket, Key="cold", RestoreRequest={"Days": 1_000})
    messages(receiver, bucket, 4)
    s3.restore_object(Bucket=bucket, Key="cold", RestoreRequest={"Days": 1})
    records = {body["Records"][0]["eventName"]: body["Records"][0] for body in messages(receiver, bucket, 6)}
    assert set(records) == {
        "LifecycleExpiration:Delete", "LifecycleTransition", "ObjectRestore:Post", "ObjectRestore:Completed",
        "ObjectRestore:Delete",
    }  # fmt: skip
    expired = records["LifecycleExpiration:Delete"]
    assert (expired["eventVersion"], expired["userIdentity"]) == ("2.3", {"principalId": "s3.amazonaws.com"})
    transition = records["LifecycleTransition"]["lifecycleEventData"]
    assert transition == {"transitionEventData": {"destinationStorageClass": "GLACIER"}}
    assert records["ObjectRestore:Completed"]["glacierEventData"]["restoreEventData"] == {
        "lifecycleRestorationExpiryTime": ANY,
        "lifecycleRestoreStorageClass": "GLACIER",
    }
