"""Tests an object of the maximum size: 10,000 parts of 5 GiB. All parts share one sparse file, to save disk space."""

from __future__ import annotations

import os
import time
from typing import Any

import pytest

from bleepstore.domain.digests import checksum_of, combine_crcs, multipart_etag
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import BlobRef, Checksum, Part
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.api.s3.naming import refusal
from tests.conftest import StartServer
from tests.support.data_files import blob_files
from tests.support.servers import RunningServer

pytestmark = pytest.mark.needs_sqlite

PARTS = 10_000
PART_BYTES = 5 << 30
TOTAL_BYTES = PARTS * PART_BYTES  # 53,687,091,200,000: the default of server.max_object_size_bytes
BEGIN, END = b"begin of a part", b"end of a part"
NAMED = {"Bucket": "huge", "Key": "object"}


def crc_of_a_part() -> str:
    """Return the checksum of a part (BEGIN, zeros, END), computed by repeatedly doubling the run of zeros."""
    zeros, count = combine_crcs("CRC64NVME", []), 0
    pieces = [(checksum_of("CRC64NVME", BEGIN), len(BEGIN))]
    power, size_bytes = checksum_of("CRC64NVME", b"\0"), 1
    left = PART_BYTES - len(BEGIN) - len(END)
    while left:
        if left & 1:
            zeros, count = combine_crcs("CRC64NVME", [(zeros, count), (power, size_bytes)]), count + size_bytes
        power, size_bytes, left = combine_crcs("CRC64NVME", [(power, size_bytes)] * 2), size_bytes * 2, left >> 1
    return combine_crcs("CRC64NVME", [*pieces, (zeros, count), (checksum_of("CRC64NVME", END), len(END))])


@pytest.fixture(scope="module")
def etags() -> list[str]:
    return [f"{number:032x}" for number in range(1, PARTS + 1)]


@pytest.fixture
def server(start_server: StartServer, etags: list[str]) -> RunningServer:
    """A server with a multipart upload that has all its parts."""
    server: RunningServer = start_server()
    s3 = server.client()
    s3.create_bucket(Bucket=NAMED["Bucket"])
    s3.put_object(Bucket=NAMED["Bucket"], Key="model", Body=b"x" * 200_000)
    (model,) = blob_files(server.data_dir)
    os.truncate(model, 0)
    with open(model, "r+b") as file:
        os.pwrite(file.fileno(), BEGIN, 0)
        os.pwrite(file.fileno(), END, PART_BYTES - len(END))
    upload_id = s3.create_multipart_upload(**NAMED, ChecksumAlgorithm="CRC64NVME")["UploadId"]
    checksum = Checksum("CRC64NVME", crc_of_a_part())
    metadata = SqliteStore.from_path(server.data_dir / "metadata.db")
    metadata.open()
    try:
        for number, etag in enumerate(etags, 1):
            part = Part(number, PART_BYTES, etag, int(time.time() * 1_000), BlobRef(model.name), checksum)
            metadata.put_part(NAMED["Bucket"], NAMED["Key"], upload_id, part, new_op_id())
    finally:
        metadata.close()
    return server


def read(s3: Any, first: int, last: int, **options: Any) -> bytes:
    answer = s3.get_object(**NAMED, Range=f"bytes={first}-{last}", **options)
    assert answer["ContentRange"] == f"bytes {first}-{last}/{TOTAL_BYTES}"
    data: bytes = answer["Body"].read()
    return data


@pytest.mark.full
def test_object_of_50_tb_can_be_completed_read_renamed_and_deleted(server: RunningServer, etags: list[str]) -> None:
    s3 = server.client(read_timeout=120)
    (upload,) = s3.list_multipart_uploads(Bucket=NAMED["Bucket"])["Uploads"]
    pages = s3.get_paginator("list_parts").paginate(**NAMED, UploadId=upload["UploadId"])
    listed = [{"PartNumber": part["PartNumber"], "ETag": part["ETag"]} for page in pages for part in page["Parts"]]
    assert [part["ETag"].strip('"') for part in listed] == etags

    complete = {**NAMED, "UploadId": upload["UploadId"], "MultipartUpload": {"Parts": listed}}
    assert refusal(s3.complete_multipart_upload, **complete, MpuObjectSize=TOTAL_BYTES - 1) == (400, "InvalidRequest")
    done = s3.complete_multipart_upload(**complete, MpuObjectSize=TOTAL_BYTES)
    assert done["ETag"] == f'"{multipart_etag(etags)}"'
    assert done["ChecksumCRC64NVME"] == combine_crcs("CRC64NVME", [(crc_of_a_part(), PART_BYTES)] * PARTS)

    head = s3.head_object(**NAMED)
    assert head["ContentLength"] == TOTAL_BYTES
    assert s3.list_objects_v2(Bucket=NAMED["Bucket"], Prefix="object")["Contents"][0]["Size"] == TOTAL_BYTES
    assert s3.head_object(**NAMED, PartNumber=PARTS)["PartsCount"] == PARTS

    assert read(s3, TOTAL_BYTES - len(END), TOTAL_BYTES - 1) == END
    border = 7_777 * PART_BYTES
    assert read(s3, border - len(END), border + len(BEGIN) - 1) == END + BEGIN
    assert s3.get_object(**NAMED, Range=f"bytes=-{len(END)}")["Body"].read() == END
    assert refusal(s3.get_object, **NAMED, Range=f"bytes={TOTAL_BYTES}-") == (416, "InvalidRange")

    attributes = s3.get_object_attributes(
        **NAMED, ObjectAttributes=["ObjectSize", "ObjectParts"], PartNumberMarker=PARTS - 3
    )
    assert attributes["ObjectSize"] == TOTAL_BYTES
    parts = attributes["ObjectParts"]
    assert parts["TotalPartsCount"] == PARTS
    assert [(part["PartNumber"], part["Size"]) for part in parts["Parts"]] == [
        (number, PART_BYTES) for number in range(PARTS - 2, PARTS + 1)
    ]

    where = {"Bucket": NAMED["Bucket"], "Key": "copy"}
    copy_id = s3.create_multipart_upload(**where)["UploadId"]
    s3.upload_part_copy(
        **where, UploadId=copy_id, PartNumber=1, CopySource="huge/object",
        CopySourceRange=f"bytes={TOTAL_BYTES - len(END)}-{TOTAL_BYTES - 1}",
    )  # fmt: skip
    assert s3.list_parts(**where, UploadId=copy_id)["Parts"][0]["Size"] == len(END)
    assert refusal(s3.copy_object, **where, CopySource="huge/object") == (400, "InvalidRequest"), "over 5 GiB"
    s3.rename_object(Bucket=NAMED["Bucket"], Key="renamed", RenameSource="object")
    assert s3.head_object(Bucket=NAMED["Bucket"], Key="renamed")["ContentLength"] == TOTAL_BYTES
    s3.delete_object(Bucket=NAMED["Bucket"], Key="renamed", IfMatchSize=TOTAL_BYTES)


@pytest.mark.ci
def test_multipart_object_one_byte_over_the_size_limit_is_rejected(start_server: StartServer) -> None:
    server = start_server("--server.max_object_size_bytes", "10485759")
    s3 = server.client()
    s3.create_bucket(Bucket=NAMED["Bucket"])
    upload_id = s3.create_multipart_upload(**NAMED)["UploadId"]
    parts = [
        {
            "PartNumber": number,
            "ETag": s3.upload_part(**NAMED, UploadId=upload_id, PartNumber=number, Body=b"x" * (5 << 20))["ETag"],
        }
        for number in (1, 2)
    ]
    complete = {**NAMED, "UploadId": upload_id, "MultipartUpload": {"Parts": parts}}
    assert refusal(s3.complete_multipart_upload, **complete) == (400, "EntityTooLarge")
