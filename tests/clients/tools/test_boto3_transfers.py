"""Tests boto3's multipart transfers, with threads and with awscrt, and how part checksums combine into an object's."""

from __future__ import annotations

import io
import secrets
from pathlib import Path
from typing import Any

import pytest

from tests.clients.tools.large import IN_PARTS
from tests.clients.tools.scenarios import ODD_KEY, PART_BYTES
from tests.support.components import require_python
from tests.support.servers import RunningServer

pytestmark = [pytest.mark.ci, pytest.mark.each_backend]

CHECKSUM_TYPES = [
    ("CRC32", "COMPOSITE"),
    ("CRC32", "FULL_OBJECT"),
    ("CRC32C", "COMPOSITE"),
    ("CRC32C", "FULL_OBJECT"),
    ("CRC64NVME", "FULL_OBJECT"),
    ("SHA1", "COMPOSITE"),
    ("SHA256", "COMPOSITE"),
]


def test_files_round_trip_with_threaded_multipart_transfers(admin: Any, bucket: str, tmp_path: Path) -> None:
    body = secrets.token_bytes(4 * PART_BYTES + 12_345)
    (tmp_path / "sent").write_bytes(body)
    seen: list[int] = []
    extra = {"ContentType": "text/x", "Metadata": {"a": "1"}}
    admin.upload_file(str(tmp_path / "sent"), bucket, ODD_KEY, ExtraArgs=extra, Config=IN_PARTS, Callback=seen.append)
    assert sum(seen) == len(body)
    head = admin.head_object(Bucket=bucket, Key=ODD_KEY)
    assert (head["ContentLength"], head["ContentType"], head["Metadata"]) == (len(body), "text/x", {"a": "1"})
    assert head["ETag"].endswith('-5"')
    admin.download_file(bucket, ODD_KEY, str(tmp_path / "received"), Config=IN_PARTS)
    assert (tmp_path / "received").read_bytes() == body


def test_a_stream_of_unknown_length_round_trips(admin: Any, bucket: str) -> None:
    class Pipe(io.RawIOBase):
        def __init__(self, content: bytes) -> None:
            self._content = io.BytesIO(content)

        def readable(self) -> bool:
            return True

        def read(self, size: int = -1) -> bytes:
            return self._content.read(size)

    body = secrets.token_bytes(PART_BYTES + 1)
    admin.upload_fileobj(Pipe(body), bucket, "k", Config=IN_PARTS)
    received = io.BytesIO()
    admin.download_fileobj(bucket, "k", received, Config=IN_PARTS)
    assert received.getvalue() == body


def test_a_managed_copy_uses_multipart(admin: Any, bucket: str) -> None:
    body = secrets.token_bytes(2 * PART_BYTES + 7)
    admin.upload_fileobj(io.BytesIO(body), bucket, ODD_KEY, Config=IN_PARTS)
    admin.copy({"Bucket": bucket, "Key": ODD_KEY}, bucket, "copy", Config=IN_PARTS)
    found = admin.get_object(Bucket=bucket, Key="copy")
    assert found["ETag"].endswith('-3"')
    assert found["Body"].read() == body


@pytest.mark.parametrize(("algorithm", "kind"), CHECKSUM_TYPES)
def test_part_checksums_combine_into_the_object_checksum(algorithm: str, kind: str, admin: Any, bucket: str) -> None:
    field, where = f"Checksum{algorithm}", {"Bucket": bucket, "Key": "k"}
    bodies = [secrets.token_bytes(PART_BYTES), secrets.token_bytes(1000)]
    made = admin.create_multipart_upload(**where, ChecksumAlgorithm=algorithm, ChecksumType=kind)
    assert (made["ChecksumAlgorithm"], made["ChecksumType"]) == (algorithm, kind)
    upload = where | {"UploadId": made["UploadId"]}
    parts = []
    for number, body in enumerate(bodies, 1):
        part = admin.upload_part(**upload, PartNumber=number, Body=body, ChecksumAlgorithm=algorithm)
        parts.append({"PartNumber": number, "ETag": part["ETag"], field: part[field]})
    listed = admin.list_parts(**upload)
    assert [part[field] for part in listed["Parts"]] == [part[field] for part in parts]
    done = admin.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}, ChecksumType=kind)
    assert done["ChecksumType"] == kind
    assert done[field].endswith("-2") == (kind == "COMPOSITE")
    found = admin.get_object(**where, ChecksumMode="ENABLED")
    assert (found[field], found["ChecksumType"]) == (done[field], kind)
    assert found["Body"].read() == b"".join(bodies)  # boto3 verifies the checksum of the whole object here
    if kind == "FULL_OBJECT":
        plain = admin.put_object(Bucket=bucket, Key="plain", Body=b"".join(bodies), ChecksumAlgorithm=algorithm)
        assert plain[field] == done[field]
    second = admin.get_object(**where, PartNumber=2, ChecksumMode="ENABLED")
    assert (second["Body"].read(), second[field]) == (bodies[1], parts[1][field])
    admin.download_fileobj(bucket, "k", io.BytesIO(), Config=IN_PARTS)  # ranged responses have no checksum


def test_files_round_trip_with_the_crt_transfer_manager(service: RunningServer, bucket: str, tmp_path: Path) -> None:
    """awscrt signs, splits and verifies without botocore. boto3's own option for it supports only AWS's endpoints."""
    require_python("awscrt")
    from botocore.session import Session
    from s3transfer import crt

    session = Session()
    session.set_credentials(service.access_key, service.secret_key)
    options = {"region_name": "us-east-1", "endpoint_url": service.endpoint}
    credentials = crt.BotocoreCRTCredentialsWrapper(session.get_credentials()).to_crt_credentials_provider()
    client = crt.create_s3_crt_client("us-east-1", credentials, use_ssl=False, part_size=PART_BYTES)
    body = secrets.token_bytes(3 * PART_BYTES + 5)
    (tmp_path / "sent").write_bytes(body)
    (tmp_path / "small").write_bytes(body[:1000])
    with crt.CRTTransferManager(client, crt.BotocoreCRTRequestSerializer(session, options)) as manager:
        for name in ("sent", "small"):
            manager.upload(str(tmp_path / name), bucket, f"{name} {ODD_KEY}").result()
            manager.download(bucket, f"{name} {ODD_KEY}", str(tmp_path / f"{name} back")).result()
        manager.delete(bucket, f"small {ODD_KEY}").result()
    # A downloaded file is renamed in the background, and closing the manager waits for that.
    for name in ("sent", "small"):
        assert (tmp_path / f"{name} back").read_bytes() == (tmp_path / name).read_bytes()
