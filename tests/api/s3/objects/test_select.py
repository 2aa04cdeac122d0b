"""SelectObjectContent over HTTP. tests/unit/select has the SQL and the formats."""

from __future__ import annotations

import base64
import gzip
from typing import Any

import pytest
from botocore.exceptions import ClientError, EventStreamError

from tests.api.s3.kinds import CUSTOMER
from tests.conftest import StartServer
from tests.support.select import records, require_select, select

LINES = b"".join(b"%099d\n" % number for number in range(60_000))  # more than the smallest part


@pytest.fixture
def extra(endpoint: Any) -> None:
    if endpoint:
        pytest.skip("needs the extra `select`, which a default installation lacks")
    require_select()


@pytest.mark.each_backend
@pytest.mark.ci
@pytest.mark.usefixtures("extra")
def test_a_query_returns_records_progress_and_statistics(s3: Any, bucket: str) -> None:
    text = b"name;age\r\nAnn;31\r\nBob;9\r\n"
    s3.put_object(Bucket=bucket, Key="k", Body=(stored := gzip.compress(text)))
    stream = select(
        s3, bucket, f"SELECT name FROM S3Object {' ' * 100_000} WHERE CAST(age AS INT) > 30",
        InputSerialization={"CSV": {"FileHeaderInfo": "USE", "FieldDelimiter": ";"}, "CompressionType": "GZIP"},
        OutputSerialization={"JSON": {"RecordDelimiter": "\r\n"}}, RequestProgress={"Enabled": True},
    )  # fmt: skip
    events = list(stream)
    assert records(events) == b'{"name":"Ann"}\r\n'
    details = {"Details": {"BytesScanned": len(stored), "BytesProcessed": len(text), "BytesReturned": 16}}
    assert events[-3:] == [{"Progress": details}, {"Stats": details}, {"End": {}}]


@pytest.mark.each_path
@pytest.mark.each_backend
@pytest.mark.full
@pytest.mark.usefixtures("extra")
def test_a_multipart_object_with_an_append_is_read_whole_and_in_ranges(s3: Any, bucket: str) -> None:
    at = {"Bucket": bucket, "Key": "k"}
    upload = {**at, "UploadId": s3.create_multipart_upload(**at)["UploadId"]}
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=body)["ETag"]}
        for number, body in enumerate([LINES[: 5 << 20], LINES[5 << 20 : -50]], 1)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    s3.put_object(**at, Body=LINES[-50:], WriteOffsetBytes=len(LINES) - 50)
    assert records(select(s3, bucket)) == LINES
    assert records(select(s3, bucket, ScanRange={"Start": 5_000_001, "End": 5_500_000})) == LINES[5_000_100:5_500_100]


@pytest.mark.full
@pytest.mark.parametrize(
    "options",
    [
        {"ServerSideEncryption": "AES256"},
        {"ServerSideEncryption": "aws:kms"},
        pytest.param(CUSTOMER, marks=pytest.mark.ci),
    ],
)
def test_encrypted_objects(shared_server: StartServer, options: dict[str, str]) -> None:
    require_select()
    s3 = shared_server("--encryption.keys", f"select:{base64.b64encode(bytes(range(32))).decode()}").client()
    s3.create_bucket(Bucket="encrypted")
    s3.put_object(Bucket="encrypted", Key="k", Body=LINES[:500_000], **options)
    key = CUSTOMER if options is CUSTOMER else {}
    assert records(select(s3, "encrypted", ScanRange={"End": 300_000}, **key)) == LINES[200_000:500_000]
    with pytest.raises(ClientError, match="InvalidRequest"):
        select(s3, "encrypted", **({} if key else CUSTOMER))


@pytest.mark.full
@pytest.mark.usefixtures("extra")
def test_any_version_in_any_storage_class_can_be_queried(server: Any, bucket: str) -> None:
    s3 = server.client()
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    old = s3.put_object(Bucket=bucket, Key="k", Body=b"old\n", StorageClass="GLACIER")["VersionId"]
    s3.delete_object(Bucket=bucket, Key="k")
    with pytest.raises(ClientError, match="NoSuchKey"):
        select(s3, bucket)
    s3.meta.events.register("before-call.s3", lambda params, **_: params.update(url=f"{params['url']}&versionId={old}"))
    assert records(select(s3, bucket)) == b"old\n"


@pytest.mark.ci
@pytest.mark.usefixtures("extra")
def test_an_early_error_is_a_response_and_a_late_one_is_an_event(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=LINES[:500_000] + b'"open\n')
    with pytest.raises(ClientError, match="MissingHeaderName") as raised:
        select(s3, bucket, "SELECT name FROM S3Object")
    assert raised.value.response["ResponseMetadata"]["HTTPStatusCode"] == 400
    stream = select(s3, bucket)
    with pytest.raises(EventStreamError, match="CSVParsingError.*Line 5001: "):
        records(stream)


@pytest.mark.parametrize(
    ("code", "parameters"),
    [
        ("NoSuchKey", {"Key": "other"}),
        ("ExpressionTooLong", {"sql": "x" * 262_145}),
        ("InvalidExpressionType", {"ExpressionType": "XPath"}),
        ("MissingRequiredParameter", {"OutputSerialization": {}}),
        ("ObjectSerializationConflict", {"InputSerialization": {"CSV": {}, "JSON": {}}}),
        ("InvalidCompressionFormat", {"InputSerialization": {"CSV": {}, "CompressionType": "ZIP"}}),
        ("InvalidCompressionFormat", {"InputSerialization": {"Parquet": {}, "CompressionType": "GZIP"}}),
        ("InvalidFileHeaderInfo", {"InputSerialization": {"CSV": {"FileHeaderInfo": "YES"}}}),
        ("InvalidJsonType", {"InputSerialization": {"JSON": {"Type": "ARRAY"}}}),
        ("InvalidQuoteFields", {"OutputSerialization": {"CSV": {"QuoteFields": "NEVER"}}}),
        ("InvalidRequestParameter", {"InputSerialization": {"CSV": {"FieldDelimiter": "\\t"}}}),
        ("InvalidRequestParameter", {"InputSerialization": {"CSV": {"FieldDelimiter": '"'}}}),
        ("InvalidRequestParameter", {"ScanRange": {"Start": 2, "End": 1}}),
        ("InvalidRequestParameter", {"ScanRange": {"Start": -1}}),
        (
            "UnsupportedScanRangeInput",
            {"ScanRange": {"Start": 1}, "InputSerialization": {"JSON": {"Type": "DOCUMENT"}}},
        ),
    ],
)
def test_invalid_requests(s3: Any, bucket: str, code: str, parameters: dict[str, Any]) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"a\n")
    with pytest.raises(ClientError, match=rf"\({code}\)"):
        select(s3, bucket, **parameters)


@pytest.mark.full
def test_an_escape_sequence_is_no_record_delimiter(s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"a\n")
    with pytest.raises(ClientError, match="Send the control character itself"):
        select(s3, bucket, InputSerialization={"CSV": {"RecordDelimiter": r"\n"}})
