"""Tests access logs over HTTP: their configuration, the delivered records, and the log objects."""

from __future__ import annotations

import base64
import http.client
import json
import re
import ssl
import time
import urllib.request
from collections.abc import Iterator
from typing import Any
from urllib.parse import unquote

import pytest

from bleepstore.domain.names import canonical_id
from tests.api.s3 import raw
from tests.api.s3.access_logs.access_log_records import Record, wait_for
from tests.api.s3.naming import fresh_name, refusal
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S
from tests.system.server.certificates import self_signed

ROOT_ID = canonical_id("root")
ALL_USERS = "http://acs.amazonaws.com/groups/global/AllUsers"
ALICE = {"name": "alice", "id": canonical_id("alice"), "access_key": "alice-key", "secret_key": "alice-secret-key"}
MASTER_KEY = base64.b64encode(bytes(range(32))).decode()
INVALID_TARGET = (400, "InvalidTargetBucketForLogging")


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    running = RunningServer(
        tmp_path_factory.mktemp("logged") / "data",
        environ={"BLEEPSTORE_AUTH_USERS": json.dumps([ALICE]), "BLEEPSTORE_ENCRYPTION_KEYS": f"first:{MASTER_KEY}"},
        workers=2,
        module="tests.api.s3.access_logs.access_logs_often",
    )
    try:
        yield running.start()
    finally:
        running.kill9()


@pytest.fixture(scope="module")
def s3(server: RunningServer) -> Any:
    return server.client()


@pytest.fixture
def source(s3: Any) -> str:
    return created(s3, "source")


@pytest.fixture
def target(s3: Any) -> str:
    return created(s3, "target")


def created(s3: Any, what: str, **options: Any) -> str:
    name = fresh_name(what)
    s3.create_bucket(Bucket=name, **options)
    return name


def switch_on(s3: Any, source: str, target: str, prefix: str = "", **more: Any) -> None:
    enabled = {"TargetBucket": target, "TargetPrefix": prefix, **more}
    s3.put_bucket_logging(Bucket=source, BucketLoggingStatus={"LoggingEnabled": enabled})


def refused(s3: Any, source: str, target: str, **more: Any) -> tuple[int, str]:
    enabled = {"TargetBucket": target, "TargetPrefix": "", **more}
    return refusal(s3.put_bucket_logging, Bucket=source, BucketLoggingStatus={"LoggingEnabled": enabled})


def of_operation(records: list[Record], operation: str) -> Record:
    (found,) = [record for record in records if record["operation"] == operation]
    return found


def operations(records: list[Record]) -> list[str]:
    return [record["operation"] for record in records]


# -- the configuration -----------------------------------------------------------------------------------------------


def test_access_logging_is_off_for_a_new_bucket(s3: Any, source: str) -> None:
    assert "LoggingEnabled" not in s3.get_bucket_logging(Bucket=source)


@pytest.mark.parametrize(
    "more",
    [
        {},
        {"TargetObjectKeyFormat": {"SimplePrefix": {}}},
        {"TargetObjectKeyFormat": {"PartitionedPrefix": {"PartitionDateSource": "DeliveryTime"}}},
        {"TargetGrants": [{"Grantee": {"Type": "Group", "URI": ALL_USERS}, "Permission": "READ"}]},
    ],
)
def test_logging_configuration_round_trips(s3: Any, source: str, target: str, more: Any) -> None:
    switch_on(s3, source, target, "logs & <more>/", **more)
    found = s3.get_bucket_logging(Bucket=source)["LoggingEnabled"]
    assert found == {"TargetBucket": target, "TargetPrefix": "logs & <more>/", **more}


def test_partition_date_source_defaults_to_event_time(s3: Any, source: str, target: str) -> None:
    switch_on(s3, source, target, TargetObjectKeyFormat={"PartitionedPrefix": {}})
    found = s3.get_bucket_logging(Bucket=source)["LoggingEnabled"]["TargetObjectKeyFormat"]
    assert found == {"PartitionedPrefix": {"PartitionDateSource": "EventTime"}}


def test_empty_logging_status_disables_access_logging(s3: Any, source: str, target: str) -> None:
    switch_on(s3, source, target)
    s3.put_bucket_logging(Bucket=source, BucketLoggingStatus={})
    assert "LoggingEnabled" not in s3.get_bucket_logging(Bucket=source)


@pytest.mark.parametrize(
    "inside",
    [
        "<TargetPrefix/>",
        "<TargetBucket>b</TargetBucket>",
        "<TargetBucket>b</TargetBucket><TargetPrefix/><TargetObjectKeyFormat/>",
        "<TargetBucket>b</TargetBucket><TargetPrefix/><TargetObjectKeyFormat><SimplePrefix/><PartitionedPrefix/>"
        "</TargetObjectKeyFormat>",
        "<TargetBucket>b</TargetBucket><TargetPrefix/><TargetObjectKeyFormat><PartitionedPrefix><PartitionDateSource>"
        "Noon</PartitionDateSource></PartitionedPrefix></TargetObjectKeyFormat>",
        "<TargetBucket>b</TargetBucket><TargetPrefix/><TargetGrants><Grant><Grantee><ID>1</ID></Grantee>"
        "<Permission>READ_ACP</Permission></Grant></TargetGrants>",
    ],
)
def test_configuration_that_violates_the_schema_is_malformed_xml(
    server: RunningServer, source: str, inside: str
) -> None:
    document = f"<BucketLoggingStatus><LoggingEnabled>{inside}</LoggingEnabled></BucketLoggingStatus>".encode()
    reply = raw.request(server, "PUT", f"/{source}?logging", document)
    assert (reply.status, reply.code) == (400, "MalformedXML")


def test_the_target_bucket_must_exist_and_have_the_same_owner(server: RunningServer, s3: Any, source: str) -> None:
    assert refused(s3, source, fresh_name("absent")) == INVALID_TARGET
    alice = boto_client(server.endpoint, ALICE["access_key"], ALICE["secret_key"])
    assert refused(s3, source, created(alice, "of-alice")) == INVALID_TARGET
    assert "LoggingEnabled" not in s3.get_bucket_logging(Bucket=source)


def test_target_bucket_must_not_have_default_retention(s3: Any, source: str) -> None:
    locked = created(s3, "locked", ObjectLockEnabledForBucket=True)
    switch_on(s3, source, locked)
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    s3.put_object_lock_configuration(
        Bucket=locked, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
    )
    assert refused(s3, source, locked) == INVALID_TARGET


def test_target_bucket_must_not_use_requester_pays(s3: Any, source: str, target: str) -> None:
    s3.put_bucket_request_payment(Bucket=target, RequestPaymentConfiguration={"Payer": "Requester"})
    assert refused(s3, source, target) == INVALID_TARGET


def test_grants_need_a_target_bucket_with_acls_and_known_grantees(s3: Any, source: str, target: str) -> None:
    grant = {"Grantee": {"Type": "CanonicalUser", "ID": "f" * 64}, "Permission": "READ"}
    assert refused(s3, source, target, TargetGrants=[grant]) == (400, "InvalidArgument")
    enforced = created(s3, "enforced", ObjectOwnership="BucketOwnerEnforced")
    grant["Grantee"] = {"Type": "CanonicalUser", "ID": ALICE["id"]}
    assert refused(s3, source, enforced, TargetGrants=[grant]) == (400, "AccessControlListNotSupported")


def test_a_prefix_must_leave_room_for_the_names_of_log_objects(s3: Any, source: str, target: str) -> None:
    assert refused(s3, source, target, TargetPrefix="p" * 1_000) == (400, "KeyTooLongError")


def test_only_the_owner_may_read_or_change_the_configuration(server: RunningServer, s3: Any, source: str) -> None:
    alice = boto_client(server.endpoint, ALICE["access_key"], ALICE["secret_key"])
    assert refusal(alice.get_bucket_logging, Bucket=source) == (403, "AccessDenied")
    assert refusal(alice.put_bucket_logging, Bucket=source, BucketLoggingStatus={}) == (403, "AccessDenied")


@pytest.mark.ci
def test_server_without_a_data_directory_rejects_access_logging(tmp_path: Any) -> None:
    environ = {"BLEEPSTORE_METADATA_ENGINE": "memory", "BLEEPSTORE_STORAGE_BACKEND": "memory"}
    server = RunningServer(tmp_path / "data", environ=environ)
    try:
        s3 = server.start().client()
        name = created(s3, "source")
        assert refused(s3, name, name) == (501, "NotImplemented")
        s3.put_bucket_logging(Bucket=name, BucketLoggingStatus={})
    finally:
        server.kill9()


# -- the records -----------------------------------------------------------------------------------------------------


@pytest.mark.each_engine
@pytest.mark.each_backend
def test_log_record_has_the_expected_value_in_every_field(
    server: RunningServer, s3: Any, source: str, target: str
) -> None:
    switch_on(s3, source, target)
    key, target_path = "a b/ü+c", f"/{source}/a%20b/%C3%BC%2Bc"
    began_s = int(time.time())
    put = s3.put_object(Bucket=source, Key=key, Body=b"0123456789")
    headers = {"Referer": "http://example.org/a b", "User-Agent": 'say "hi"', "Range": "bytes=2-5"}
    assert raw.request(server, "GET", target_path, headers=headers).body == b"2345"

    records = wait_for(s3, target, "", lambda records: len(records) >= 2)
    wrote, read = of_operation(records, "REST.PUT.OBJECT"), of_operation(records, "REST.GET.OBJECT")
    moment_s = time.mktime(time.strptime(read["time"], "%d/%b/%Y:%H:%M:%S +0000")) - time.timezone
    assert began_s <= moment_s <= time.time()
    assert read["key"] == "a%2520b/%25C3%25BC%252Bc"
    assert unquote(unquote(read["key"])) == key
    assert int(read["total_time"]) >= int(read["turn_around_time"]) >= 0
    expected = {
        "bucket_owner": ROOT_ID,
        "bucket": source,
        "remote_ip": "127.0.0.1",
        "requester": ROOT_ID,
        "request_uri": f"GET {target_path} HTTP/1.1",
        "status": "206",
        "error_code": "-",
        "bytes_sent": "4",
        "object_size": "10",
        "referer": "http://example.org/a b",
        "user_agent": "say %22hi%22",
        "version_id": "-",
        "host_id": "bleepstore",
        "signature_version": "SigV4",
        "cipher_suite": "-",
        "authentication_type": "AuthHeader",
        "host_header": f"127.0.0.1:{server.port}",
        "tls_version": "-",
        "access_point_arn": "-",
        "acl_required": "-",
        "source_region": "us-east-1",
    }
    assert {name: read[name] for name in expected} == expected
    assert wrote["request_id"] == put["ResponseMetadata"]["RequestId"]
    assert (wrote["status"], wrote["bytes_sent"], wrote["object_size"]) == ("200", "-", "10")


def test_log_records_use_aws_operation_names(s3: Any, source: str, target: str) -> None:
    switch_on(s3, source, target)
    s3.put_object(Bucket=source, Key="k", Body=b"k")
    s3.head_object(Bucket=source, Key="k")
    s3.get_object_tagging(Bucket=source, Key="k")
    s3.list_objects_v2(Bucket=source)
    s3.list_object_versions(Bucket=source)
    s3.head_bucket(Bucket=source)
    s3.get_bucket_versioning(Bucket=source)
    refusal(s3.get_bucket_policy, Bucket=source)
    upload = s3.create_multipart_upload(Bucket=source, Key="m")["UploadId"]
    part = s3.upload_part(Bucket=source, Key="m", UploadId=upload, PartNumber=1, Body=b"m")
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    s3.complete_multipart_upload(Bucket=source, Key="m", UploadId=upload, MultipartUpload=parts)
    s3.delete_object(Bucket=source, Key="k")
    s3.put_bucket_logging(Bucket=source, BucketLoggingStatus={})
    expected = [
        "REST.PUT.OBJECT", "REST.HEAD.OBJECT", "REST.GET.OBJECT_TAGGING", "REST.GET.BUCKET", "REST.GET.BUCKETVERSIONS",
        "REST.HEAD.BUCKET", "REST.GET.VERSIONING", "REST.GET.BUCKETPOLICY", "REST.POST.UPLOADS", "REST.PUT.PART",
        "REST.POST.UPLOAD", "REST.DELETE.OBJECT", "REST.PUT.LOGGING_STATUS",
    ]  # fmt: skip
    records = wait_for(s3, target, "", lambda records: len(records) >= len(expected))
    assert sorted(operations(records)) == sorted(expected)
    assert of_operation(records, "REST.GET.BUCKETPOLICY")["error_code"] == "NoSuchBucketPolicy"
    assert of_operation(records, "REST.GET.BUCKET")["key"] == "-"


def test_log_records_distinguish_presigned_anonymous_and_rejected_requests(
    server: RunningServer, s3: Any, source: str, target: str
) -> None:
    s3.put_object(Bucket=source, Key="open", Body=b"open", ACL="public-read")
    switch_on(s3, source, target)
    signer = server.client(signature_version="s3v4")
    url = signer.generate_presigned_url("get_object", {"Bucket": source, "Key": "open"})
    assert urllib.request.urlopen(url, timeout=PATIENCE_S).read() == b"open"
    assert (
        urllib.request.urlopen(url.replace("X-Amz-Signature", "X%2DAmz-Signature"), timeout=PATIENCE_S).read()
        == b"open"
    )
    assert raw.request(server, "GET", f"/{source}/open", is_anonymous=True).status == 200
    assert raw.request(server, "GET", f"/{source}/closed", is_anonymous=True).status == 403
    assert raw.request(server, "GET", f"/{source}/open", keys=(server.access_key, "wrong")).status == 403

    records = wait_for(s3, target, "", lambda records: len(records) >= 5)
    seen = {
        (each["authentication_type"], each["status"], each["error_code"], each["acl_required"], each["requester"])
        for each in records
    }
    assert seen == {
        ("QueryString", "200", "-", "-", ROOT_ID),
        ("-", "200", "-", "Yes", "-"),
        ("-", "403", "AccessDenied", "-", "-"),
        ("AuthHeader", "403", "SignatureDoesNotMatch", "-", "-"),
    }
    signature = url.partition("X-Amz-Signature=")[2].partition("&")[0]
    assert len(signature) == 64
    presigned = [each["request_uri"] for each in records if each["authentication_type"] == "QueryString"]
    assert len(presigned) == 2
    assert not any(signature in uri for uri in presigned)
    assert all("Amz-Signature=XXXXXXXX" in uri for uri in presigned)


def test_reads_served_from_the_cache_are_each_logged(s3: Any, source: str, target: str) -> None:
    s3.put_object(Bucket=source, Key="k", Body=b"k")
    for _ in range(5):
        s3.get_object(Bucket=source, Key="k")["Body"].read()  # the response is already cached when logging begins
    switch_on(s3, source, target)
    for _ in range(20):
        s3.get_object(Bucket=source, Key="k")["Body"].read()
    records = wait_for(s3, target, "", lambda records: len(records) >= 20)
    assert len({record["request_id"] for record in records}) == 20


# -- the log objects -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("date_source", "clock"), [("EventTime", "00-00-00"), ("DeliveryTime", r"\d\d-\d\d-\d\d")])
def test_a_partitioned_prefix_has_account_region_bucket_and_day(
    s3: Any, source: str, target: str, date_source: str, clock: str
) -> None:
    key_format = {"PartitionedPrefix": {"PartitionDateSource": date_source}}
    switch_on(s3, source, target, "logs/", TargetObjectKeyFormat=key_format)
    s3.head_bucket(Bucket=source)
    wait_for(s3, target, "logs/", bool)
    (entry,) = s3.list_objects_v2(Bucket=target)["Contents"]
    day = r"(\d{4})/(\d\d)/(\d\d)/\1-\2-\3"
    assert re.fullmatch(f"logs/000000000000/us-east-1/{source}/{day}-{clock}-[0-9A-F]{{16}}", entry["Key"])


def test_log_objects_belong_to_the_target_bucket_owner_and_have_the_target_grants(
    server: RunningServer, s3: Any, source: str, target: str
) -> None:
    grant = {"Grantee": {"Type": "CanonicalUser", "ID": ALICE["id"]}, "Permission": "READ"}
    switch_on(s3, source, target, "logs/", TargetGrants=[grant])
    s3.head_bucket(Bucket=source)
    wait_for(s3, target, "", bool)
    (entry,) = s3.list_objects_v2(Bucket=target, FetchOwner=True)["Contents"]
    assert re.fullmatch(r"logs/\d{4}-\d\d-\d\d-\d\d-\d\d-\d\d-[0-9A-F]{16}", entry["Key"])
    assert entry["Owner"]["ID"] == ROOT_ID
    alice = boto_client(server.endpoint, ALICE["access_key"], ALICE["secret_key"])
    assert b"REST.HEAD.BUCKET" in alice.get_object(Bucket=target, Key=entry["Key"])["Body"].read()
    grants = s3.get_object_acl(Bucket=target, Key=entry["Key"])["Grants"]
    assert {(each["Grantee"]["ID"], each["Permission"]) for each in grants} == {
        (ROOT_ID, "FULL_CONTROL"),
        (ALICE["id"], "READ"),
    }


def test_blocking_public_acls_later_keeps_log_objects_private(s3: Any, source: str, target: str) -> None:
    switch_on(s3, source, target, TargetGrants=[{"Grantee": {"Type": "Group", "URI": ALL_USERS}, "Permission": "READ"}])
    s3.put_public_access_block(Bucket=target, PublicAccessBlockConfiguration={"BlockPublicAcls": True})
    s3.head_bucket(Bucket=source)
    wait_for(s3, target, "", bool)
    (entry,) = s3.list_objects_v2(Bucket=target)["Contents"]
    grants = s3.get_object_acl(Bucket=target, Key=entry["Key"])["Grants"]
    assert [each["Grantee"].get("ID") for each in grants] == [ROOT_ID]


def test_log_objects_use_the_target_buckets_default_encryption(s3: Any, source: str, target: str) -> None:
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}}
    s3.put_bucket_encryption(Bucket=target, ServerSideEncryptionConfiguration={"Rules": [default]})
    switch_on(s3, source, target)
    s3.head_bucket(Bucket=source)
    (record,) = wait_for(s3, target, "", bool)
    assert record["operation"] == "REST.HEAD.BUCKET"
    (entry,) = s3.list_objects_v2(Bucket=target)["Contents"]
    assert s3.head_object(Bucket=target, Key=entry["Key"])["ServerSideEncryption"] == "aws:kms"


@pytest.mark.each_path
@pytest.mark.full
def test_bucket_that_logs_to_itself_does_not_log_its_own_deliveries(s3: Any, source: str, target: str) -> None:
    switch_on(s3, source, source, "logs/")
    s3.put_object(Bucket=source, Key="k", Body=b"k")
    wait_for(s3, source, "logs/", lambda records: "REST.PUT.OBJECT" in operations(records))
    s3.put_bucket_logging(Bucket=source, BucketLoggingStatus={})
    records = wait_for(s3, source, "logs/", lambda records: "REST.PUT.LOGGING_STATUS" in operations(records))
    written = [record["key"] for record in records if record["operation"] == "REST.PUT.OBJECT"]
    assert written == ["k"]


# -- additional records for one request --------------------------------------------------------------------------


def test_each_key_of_a_batch_delete_has_its_own_record(s3: Any, source: str, target: str) -> None:
    versions = [s3.put_object(Bucket=source, Key=key, Body=b"x") for key in ("a b", "c")]
    assert len(versions) == 2
    switch_on(s3, source, target)
    doomed = {"Objects": [{"Key": "a b"}, {"Key": "c", "VersionId": "no version"}], "Quiet": True}
    answer = s3.delete_objects(Bucket=source, Delete=doomed)
    assert len(answer["Errors"]) == 1
    records = wait_for(s3, target, "", lambda records: len(records) >= 3)
    assert {record["request_id"] for record in records} == {answer["ResponseMetadata"]["RequestId"]}
    of_keys = [record for record in records if record["operation"] == "BATCH.DELETE.OBJECT"]
    assert [(each["key"], each["status"], each["error_code"]) for each in of_keys] == [
        ("a%2520b", "204", "-"),
        ("c", "404", "NoSuchVersion"),
    ]
    assert of_operation(records, "REST.POST.MULTI_OBJECT_DELETE")["key"] == "-"


def test_a_copy_has_a_record_in_the_log_of_its_source_too(s3: Any, source: str, target: str) -> None:
    s3.put_object(Bucket=source, Key="k", Body=b"12345")
    elsewhere = created(s3, "elsewhere")
    switch_on(s3, source, target, "source/")
    switch_on(s3, elsewhere, target, "elsewhere/")
    s3.copy_object(Bucket=elsewhere, Key="copy", CopySource={"Bucket": source, "Key": "k"})
    assert refusal(s3.copy_object, Bucket=elsewhere, Key="copy", CopySource={"Bucket": source, "Key": "absent"}) == (
        404,
        "NoSuchKey",
    )
    read = wait_for(s3, target, "source/", lambda records: len(records) >= 2)
    # The two records may be in different log objects, whose names have a random part.
    assert sorted((each["operation"], each["key"], each["status"], each["object_size"]) for each in read) == [
        ("REST.COPY.OBJECT_GET", "absent", "404", "-"),
        ("REST.COPY.OBJECT_GET", "k", "200", "5"),
    ]
    written = wait_for(s3, target, "elsewhere/", lambda records: len(records) >= 2)
    assert {(each["operation"], each["key"]) for each in written} == {("REST.COPY.OBJECT", "copy")}


@pytest.mark.full
def test_expired_objects_have_a_record(tmp_path: Any) -> None:
    environ = {"BLEEPSTORE_LIFECYCLE_DAY_SECONDS": "1"}
    server = RunningServer(tmp_path / "data", environ=environ, module="tests.api.s3.access_logs.access_logs_often")
    try:
        s3 = server.start().client()
        source, target = created(s3, "source"), created(s3, "target")
        s3.put_object(Bucket=source, Key="old/k", Body=b"k")
        switch_on(s3, source, target)
        rule = {"ID": "r", "Status": "Enabled", "Filter": {"Prefix": "old/"}, "Expiration": {"Days": 1}}
        s3.put_bucket_lifecycle_configuration(Bucket=source, LifecycleConfiguration={"Rules": [rule]})
        records = wait_for(s3, target, "", lambda records: "S3.EXPIRE.OBJECT" in operations(records))
        expired = of_operation(records, "S3.EXPIRE.OBJECT")
        assert (expired["key"], expired["requester"], expired["remote_ip"]) == ("old/k", "AmazonS3", "-")
    finally:
        server.kill9()


@pytest.mark.each_path
@pytest.mark.full
def test_tls_details_and_website_requests_are_logged(tmp_path: Any) -> None:
    certificate = str(self_signed(tmp_path))
    flags = ("--server.tls.cert_file", certificate, "--server.tls.key_file", certificate)
    server = RunningServer(
        tmp_path / "data",
        args=(*flags, "--server.website_domain", "web.test"),
        scheme="https",
        module="tests.api.s3.access_logs.access_logs_often",
    )
    try:
        server.start()
        s3 = boto_client(f"https://localhost:{server.port}", server.access_key, server.secret_key, verify=certificate)
        source, target = created(s3, "source"), created(s3, "target")
        s3.put_object(Bucket=source, Key="index.html", Body=b"page", ACL="public-read")
        s3.put_bucket_website(Bucket=source, WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
        switch_on(s3, source, target)
        s3.get_object(Bucket=source, Key="index.html")["Body"].read()
        s3.get_bucket_versioning(Bucket=source)
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        visitor = http.client.HTTPSConnection(server.host, server.port, timeout=PATIENCE_S, context=context)
        visitor.request("GET", "/", headers={"Host": f"{source}.web.test"})
        assert visitor.getresponse().read() == b"page"
        visitor.close()
        records = wait_for(s3, target, "", lambda records: len(records) >= 3)
        assert sorted(operations(records)) == ["REST.GET.OBJECT", "REST.GET.VERSIONING", "WEBSITE.GET.OBJECT"]
        assert {record["tls_version"] for record in records} == {"TLSv1.3"}
        assert all(record["cipher_suite"].startswith("TLS_") for record in records)
        assert of_operation(records, "WEBSITE.GET.OBJECT")["key"] == "index.html"
    finally:
        server.kill9()
