"""Response documents, read back by the parser that boto3 uses and by a plain XML parser."""

from __future__ import annotations

from functools import partial
from typing import Any
from xml.etree import ElementTree as ET

import botocore.parsers
import botocore.session
import pytest
from hypothesis import given, strategies as st

from bleepstore.domain import acl
from bleepstore.domain.acl import Acl, Grant, GranteeType, Permission
from bleepstore.domain.errors import InvalidArgument, NoSuchKey, SignatureDoesNotMatch
from bleepstore.domain.types import (
    Attributes,
    BlobRef,
    Bucket,
    Checksum,
    ListQuery,
    Page,
    Part,
    Upload,
    UploadQuery,
    Versioning,
    VersionQuery,
)
from bleepstore.domain.xml_text import escape
from bleepstore.s3 import xml
from bleepstore.s3.xml.listings import TOGETHER_MAX_BYTES, key_text, key_texts
from tests.support.cases import for_each
from tests.unit.s3.listed_versions import CRC, ETAG, NOON_MS, PEOPLE, version

NASTY = ' a&<b>"\r\n\t+%/é😀 '

MODEL = botocore.session.get_session().get_service_model("s3")


def as_boto3(operation: str, document: bytes) -> Any:
    """Return the result that boto3 would parse from this response body."""
    shape = MODEL.operation_model(operation).output_shape
    parser = botocore.parsers.create_parser("rest-xml")
    parsed = parser.parse({"body": document, "headers": {}, "status_code": 200}, shape)
    parsed.pop("ResponseMetadata")
    return parsed


def root_of(document: bytes) -> ET.Element:
    return ET.fromstring(document)


def part(number: int, checksum: Checksum | None = CRC) -> Part:
    return Part(number, 5 << 20, ETAG, NOON_MS, BlobRef("blob"), checksum)


UPLOAD = Upload(
    "upload-id", "b", NASTY, "alice-id", "bob-id", NOON_MS, checksum_algorithm="CRC32", checksum_type="COMPOSITE"
)


# -- Text


@pytest.mark.parametrize(
    ("text", "escaped"),
    [
        ("plain/key.txt", "plain/key.txt"),
        ('<a & "b">', "&lt;a &amp; &quot;b&quot;&gt;"),
        ("a\rb", "a&#13;b"),
        ("a\n\tb", "a\n\tb"),
        ("a\x00\x01\x1fb", "a&#0;&#1;&#31;b"),
        ("\ufffe\uffff", "&#65534;&#65535;"),
        ("é😀\u0085\u2028", "é😀\u0085\u2028"),
        ("]]>", "]]&gt;"),
        ("&#13;", "&amp;#13;"),
    ],
)
def test_text_is_escaped_as_s3_does(text: str, escaped: str) -> None:
    assert escape(text) == escaped


@pytest.mark.parametrize(
    ("text", "encoded"),
    [
        ("a/b-c_d.e~f", "a/b-c_d.e~f"),
        ("a b+c", "a%20b%2Bc"),
        ("test_file(3).png", "test_file%283%29.png"),
        ("é&<\r\x00", "%C3%A9%26%3C%0D%00"),
        ("50%", "50%25"),
    ],
)
def test_url_encoding_keeps_only_slashes_and_unreserved_characters(text: str, encoded: str) -> None:
    assert key_text(text, encode=True) == encoded


@for_each("code_point", [*range(1, 0x300), 0x2028, 0xD7FF, 0xE000, 0xFFFD, 0xFFFE, 0x10FFFF])
def test_every_character_round_trips_or_is_written_as_a_character_reference(code_point: int) -> None:
    key = f"a{chr(code_point)}b"
    document = xml.results.delete_result([xml.results.Deleted(key)])
    allowed = code_point in (9, 10, 13) or (code_point >= 0x20 and code_point not in (0xFFFE, 0xFFFF))
    if allowed:
        found = root_of(document).find(".//{*}Key")
        assert found is not None
        assert found.text == key
    else:
        assert f"a&#{code_point};b".encode() in document


# -- Errors


def test_an_error_has_its_context_and_no_namespace() -> None:
    error = NoSuchKey(Key=NASTY)
    document = xml.results.error(error, resource="/b/" + NASTY, request_id="0123456789ABCDEF", host_id="host")
    root = root_of(document)
    assert root.tag == "Error"
    assert [child.tag for child in root] == ["Code", "Message", "Key", "Resource", "RequestId", "HostId"]
    assert root.findtext("Code") == "NoSuchKey"
    assert root.findtext("Key") == NASTY
    assert root.findtext("Resource") == "/b/" + NASTY
    assert root.findtext("RequestId") == "0123456789ABCDEF"
    assert document.startswith(b'<?xml version="1.0" encoding="UTF-8"?>\n')


def test_multi_line_error_context_is_preserved() -> None:
    error = SignatureDoesNotMatch(StringToSign="AWS4\n2026\n", CanonicalRequest="GET\n/\n\n")
    root = root_of(xml.results.error(error, resource="/", request_id="R", host_id="H"))
    assert root.findtext("StringToSign") == "AWS4\n2026\n"
    assert root.findtext("CanonicalRequest") == "GET\n/\n\n"


def test_boto3_reads_an_error() -> None:
    document = xml.results.error(InvalidArgument("No <such> thing"), resource="/", request_id="R", host_id="H")
    parser = botocore.parsers.create_parser("rest-xml")
    shape = MODEL.operation_model("GetObject").output_shape
    parsed = parser.parse({"body": document, "headers": {}, "status_code": 400}, shape)
    assert parsed["Error"]["Code"] == "InvalidArgument"
    assert parsed["Error"]["Message"] == "No <such> thing"


def test_success_documents_have_s3s_namespace() -> None:
    namespace = "{http://s3.amazonaws.com/doc/2006-03-01/}"
    assert root_of(xml.documents.tagging(())).tag == namespace + "Tagging"
    assert root_of(xml.documents.location_constraint("us-east-1")).tag == namespace + "LocationConstraint"


# -- Listings


def test_buckets_are_listed_with_their_owner() -> None:
    page = Page((Bucket(1, "one", "alice-id", "eu-west-1", NOON_MS), Bucket(2, "two", "alice-id", "", NOON_MS)))
    parsed = as_boto3(
        "ListBuckets", xml.listings.list_all_my_buckets_result(page, "alice-id", PEOPLE, prefix="t", next_token="more")
    )
    assert parsed["Owner"] == {"ID": "alice-id", "DisplayName": "Alice & Co"}
    assert [bucket["Name"] for bucket in parsed["Buckets"]] == ["one", "two"]
    assert parsed["Buckets"][0]["BucketRegion"] == "eu-west-1"
    assert parsed["Buckets"][0]["BucketArn"] == "arn:aws:s3:::one"
    assert parsed["Buckets"][0]["CreationDate"].timestamp() * 1000 == NOON_MS
    assert (parsed["Prefix"], parsed["ContinuationToken"]) == ("t", "more")
    empty = as_boto3("ListBuckets", xml.listings.list_all_my_buckets_result(Page(()), "alice-id", PEOPLE))
    assert empty["Buckets"] == []
    assert "ContinuationToken" not in empty


@pytest.mark.parametrize("encode", [False, True])
def test_a_v2_listing_shows_keys_prefixes_and_paging(encode: bool) -> None:
    query = ListQuery("b", prefix="p ", delimiter="/+", after="", limit=3)
    page = Page((version(NASTY), version("k2", checksum=None)), (f"p {NASTY}/+",), True, f"p {NASTY}/+")
    document = xml.listings.list_objects_v2_result(
        query,
        page,
        continuation_token="tok+en/==",
        start_after="s t",
        next_token="next/+=",
        directory=PEOPLE,
        encode=encode,
    )
    shown = partial(key_text, encode=True) if encode else str
    parsed = as_boto3("ListObjectsV2", document)
    assert parsed["Name"] == "b"
    assert parsed["Prefix"] == shown("p ")
    assert parsed["Delimiter"] == shown("/+")
    assert parsed["StartAfter"] == shown("s t")
    assert parsed["KeyCount"] == 3
    assert parsed["MaxKeys"] == 3
    assert parsed["IsTruncated"] is True
    assert parsed["ContinuationToken"] == "tok+en/==", "tokens are never encoded"
    assert parsed["NextContinuationToken"] == "next/+="
    assert parsed.get("EncodingType") == ("url" if encode else None)
    assert parsed["CommonPrefixes"] == [{"Prefix": shown(f"p {NASTY}/+")}]
    first, second = parsed["Contents"]
    assert first.pop("LastModified").timestamp() * 1000 == NOON_MS
    assert first == {
        "Key": shown(NASTY),
        "ETag": f'"{ETAG}"',
        "ChecksumAlgorithm": ["CRC64NVME"],
        "ChecksumType": "FULL_OBJECT",
        "Size": 17,
        "StorageClass": "STANDARD",
        "Owner": {"ID": "alice-id", "DisplayName": "Alice & Co"},
    }
    assert "ChecksumAlgorithm" not in second


def test_an_empty_v2_listing_has_no_contents_and_no_owner() -> None:
    document = xml.listings.list_objects_v2_result(
        ListQuery("b", limit=0),
        Page(()),
        continuation_token=None,
        start_after=None,
        next_token=None,
        directory=None,
        encode=False,
    )
    parsed = as_boto3("ListObjectsV2", document)
    assert parsed == {"Name": "b", "Prefix": "", "KeyCount": 0, "MaxKeys": 0, "IsTruncated": False}
    with_key = xml.listings.list_objects_v2_result(
        ListQuery("b"),
        Page((version("k"),)),
        continuation_token="",
        start_after="",
        next_token=None,
        directory=None,
        encode=False,
    )
    parsed = as_boto3("ListObjectsV2", with_key)
    assert "Owner" not in parsed["Contents"][0]
    assert parsed["ContinuationToken"] == parsed["StartAfter"] == ""


def test_a_v1_listing_has_a_next_marker_only_with_a_delimiter() -> None:
    page = Page((version("k", owner_id="nobody-id"),), (), True, "k")
    plain = as_boto3(
        "ListObjects", xml.listings.list_objects_result(ListQuery("b"), page, marker="", directory=PEOPLE, encode=False)
    )
    assert plain["Marker"] == ""
    assert "NextMarker" not in plain
    assert plain["Contents"][0]["Owner"] == {"ID": "nobody-id"}
    grouped = as_boto3(
        "ListObjects",
        xml.listings.list_objects_result(
            ListQuery("b", delimiter="/"), page, marker="a b", directory=PEOPLE, encode=True
        ),
    )
    assert grouped["Marker"] == "a%20b"
    assert grouped["NextMarker"] == "k"
    assert grouped["EncodingType"] == "url"


def test_versions_and_delete_markers_are_listed_in_one_sequence() -> None:
    page = Page(
        (
            version("a", version_id="v3", is_delete_marker=True, size_bytes=0, etag=""),
            version("a", version_id="v2", is_current=False),
            version("b", version_id="null"),
        ),
        ("c/",),
        True,
        "b b",
        "null",
    )
    query = VersionQuery("b", delimiter="/", after="key+", limit=4)
    document = xml.listings.list_versions_result(query, page, version_id_marker="v9", directory=PEOPLE, encode=True)
    tags = [child.tag.rpartition("}")[2] for child in root_of(document)]
    assert [tag for tag in tags if tag in ("Version", "DeleteMarker")] == ["DeleteMarker", "Version", "Version"]
    parsed = as_boto3("ListObjectVersions", document)
    assert parsed["KeyMarker"] == "key%2B"
    assert parsed["VersionIdMarker"] == "v9"
    assert parsed["NextKeyMarker"] == "b%20b"
    assert parsed["NextVersionIdMarker"] == "null"
    assert parsed["CommonPrefixes"] == [{"Prefix": "c/"}]
    marker = parsed["DeleteMarkers"][0]
    assert (marker["Key"], marker["VersionId"], marker["IsLatest"]) == ("a", "v3", True)
    assert marker["Owner"]["ID"] == "alice-id"
    assert [(row["VersionId"], row["IsLatest"], row["Size"]) for row in parsed["Versions"]] == [
        ("v2", False, 17),
        ("null", True, 17),
    ]


def test_a_last_page_of_versions_has_no_next_markers() -> None:
    document = xml.listings.list_versions_result(
        VersionQuery("b"),
        Page((version("a"),), last="a", last_id="v"),
        version_id_marker="",
        directory=PEOPLE,
        encode=False,
    )
    parsed = as_boto3("ListObjectVersions", document)
    assert "NextKeyMarker" not in parsed
    assert "NextVersionIdMarker" not in parsed


def test_uploads_are_listed_with_owner_initiator_and_checksum() -> None:
    query = UploadQuery("b", prefix="p", delimiter="/", after="k", limit=2)
    page = Page((UPLOAD,), ("p/",), True, "p/ ", "upload-id")
    document = xml.listings.list_multipart_uploads_result(
        query, page, upload_id_marker="u", directory=PEOPLE, encode=True
    )
    parsed = as_boto3("ListMultipartUploads", document)
    shown = parsed["Uploads"][0]
    assert shown.pop("Initiated").timestamp() * 1000 == NOON_MS
    assert shown == {
        "UploadId": "upload-id",
        "Key": key_text(NASTY, encode=True),
        "StorageClass": "STANDARD",
        "Owner": {"ID": "alice-id", "DisplayName": "Alice & Co"},
        "Initiator": {"ID": "bob-id", "DisplayName": "Bob"},
        "ChecksumAlgorithm": "CRC32",
        "ChecksumType": "COMPOSITE",
    }
    assert (parsed["KeyMarker"], parsed["UploadIdMarker"]) == ("k", "u")
    assert (parsed["NextKeyMarker"], parsed["NextUploadIdMarker"]) == ("p/%20", "upload-id")
    assert (parsed["Bucket"], parsed["MaxUploads"], parsed["Prefix"], parsed["Delimiter"]) == ("b", 2, "p", "/")


def test_parts_are_listed_with_their_checksums() -> None:
    document = xml.listings.list_parts_result(
        UPLOAD, [part(1), part(7, None)], after=0, limit=2, is_truncated=True, directory=PEOPLE, encode=False
    )
    parsed = as_boto3("ListParts", document)
    assert parsed["Key"] == NASTY
    assert (parsed["PartNumberMarker"], parsed["NextPartNumberMarker"], parsed["MaxParts"]) == (0, 7, 2)
    assert parsed["IsTruncated"] is True
    assert (parsed["ChecksumAlgorithm"], parsed["ChecksumType"]) == ("CRC32", "COMPOSITE")
    assert parsed["Initiator"]["ID"] == "bob-id"
    assert parsed["Parts"][0].pop("LastModified").timestamp() * 1000 == NOON_MS
    assert parsed["Parts"][0] == {
        "PartNumber": 1,
        "ETag": f'"{ETAG}"',
        "Size": 5 << 20,
        "ChecksumCRC64NVME": "rosUhgp5mYg=",
    }
    empty = xml.listings.list_parts_result(
        UPLOAD, [], after=3, limit=0, is_truncated=False, directory=PEOPLE, encode=False
    )
    assert as_boto3("ListParts", empty)["NextPartNumberMarker"] == 0


@given(
    texts=st.lists(st.text(st.characters(exclude_categories=["Cs"]) | st.sampled_from("a/%&\x00"))),
    encode=st.booleans(),
)
def test_encoding_keys_in_bulk_matches_encoding_them_one_by_one(texts: list[str], encode: bool) -> None:
    assert list(key_texts(texts, encode)) == [key_text(text, encode) for text in texts]


@pytest.mark.parametrize("encode", [False, True])
def test_keys_over_the_bulk_size_limit_are_encoded_identically(encode: bool) -> None:
    texts = [str(number) + "&<ä\x01 " * number for number in range(300)]
    assert sum(map(len, texts)) > TOGETHER_MAX_BYTES
    assert list(key_texts(texts, encode)) == [key_text(text, encode) for text in texts]


# -- Results of uploads, copies and deletions


def test_boto3_parses_multipart_upload_and_copy_results() -> None:
    begun = as_boto3("CreateMultipartUpload", xml.results.initiate_multipart_upload_result(UPLOAD))
    assert begun == {"Bucket": "b", "Key": NASTY, "UploadId": "upload-id"}
    checksum = Checksum("CRC32", "AAAAAA==-2", "COMPOSITE")
    done = as_boto3(
        "CompleteMultipartUpload",
        xml.results.complete_multipart_upload_result("http://h/b/%20?", "b", NASTY, ETAG + "-2", checksum),
    )
    assert done == {
        "Location": "http://h/b/%20?",
        "Bucket": "b",
        "Key": NASTY,
        "ETag": f'"{ETAG}-2"',
        "ChecksumCRC32": "AAAAAA==-2",
        "ChecksumType": "COMPOSITE",
    }
    copied = as_boto3("CopyObject", xml.results.copy_object_result(ETAG, NOON_MS, CRC))["CopyObjectResult"]
    assert copied["ETag"] == f'"{ETAG}"'
    assert (copied["ChecksumCRC64NVME"], copied["ChecksumType"]) == ("rosUhgp5mYg=", "FULL_OBJECT")
    assert copied["LastModified"].timestamp() * 1000 == NOON_MS
    part_copied = as_boto3("UploadPartCopy", xml.results.copy_part_result(part(3)))["CopyPartResult"]
    assert part_copied["ETag"] == f'"{ETAG}"'
    assert part_copied["ChecksumCRC64NVME"] == "rosUhgp5mYg="


def test_the_delete_result_reports_the_outcome_of_each_key() -> None:
    document = xml.results.delete_result(
        [
            xml.results.Deleted(NASTY),
            xml.results.Deleted("k", "v1", is_delete_marker=True, marker_id="v1"),
            xml.results.Deleted("m", is_delete_marker=True, marker_id="v2"),
            xml.results.NotDeleted("n", "v3", NoSuchKey()),
        ]
    )
    parsed = as_boto3("DeleteObjects", document)
    assert parsed["Deleted"] == [
        {"Key": NASTY},
        {"Key": "k", "VersionId": "v1", "DeleteMarker": True, "DeleteMarkerVersionId": "v1"},
        {"Key": "m", "DeleteMarker": True, "DeleteMarkerVersionId": "v2"},
    ]
    assert parsed["Errors"] == [
        {"Key": "n", "VersionId": "v3", "Code": "NoSuchKey", "Message": "The specified key does not exist."}
    ]


def test_only_the_requested_object_attributes_are_returned() -> None:
    everything = {"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"}
    page = xml.results.PartsPage(3, (part(2), part(4, None)), after=1, limit=2, is_truncated=True)
    parsed = as_boto3(
        "GetObjectAttributes",
        xml.results.get_object_attributes_response(version("k", etag=ETAG + "-3"), everything, page),
    )
    assert parsed == {
        "ETag": ETAG + "-3",
        "Checksum": {"ChecksumCRC64NVME": "rosUhgp5mYg=", "ChecksumType": "FULL_OBJECT"},
        "ObjectParts": {
            "TotalPartsCount": 3,
            "PartNumberMarker": 1,
            "NextPartNumberMarker": 4,
            "MaxParts": 2,
            "IsTruncated": True,
            "Parts": [
                {"PartNumber": 2, "Size": 5 << 20, "ChecksumCRC64NVME": "rosUhgp5mYg="},
                {"PartNumber": 4, "Size": 5 << 20},
            ],
        },
        "StorageClass": "STANDARD",
        "ObjectSize": 17,
    }
    one = xml.results.get_object_attributes_response(version("k"), {"ObjectSize"}, None)
    assert as_boto3("GetObjectAttributes", one) == {"ObjectSize": 17}
    plain = xml.results.get_object_attributes_response(version("k", checksum=None), everything, None)
    assert set(as_boto3("GetObjectAttributes", plain)) == {"ETag", "StorageClass", "ObjectSize"}


# -- Configurations


def test_an_acl_round_trips_with_the_grantee_type_as_an_attribute() -> None:
    policy = Acl(
        "alice-id",
        (
            Grant(GranteeType.GROUP, acl.ALL_USERS, Permission.READ),
            Grant(GranteeType.CANONICAL_USER, "bob-id", Permission.FULL_CONTROL),
        ),
    )
    document = xml.documents.access_control_policy(policy, PEOPLE)
    parsed = as_boto3("GetBucketAcl", document)
    assert parsed["Owner"] == {"ID": "alice-id", "DisplayName": "Alice & Co"}
    assert parsed["Grants"] == [
        {"Grantee": {"URI": acl.ALL_USERS, "Type": "Group"}, "Permission": "READ"},
        {"Grantee": {"ID": "bob-id", "DisplayName": "Bob", "Type": "CanonicalUser"}, "Permission": "FULL_CONTROL"},
    ]
    assert xml.read.read_acl(document) == policy


def test_configuration_documents_round_trip() -> None:
    tags = (("a b", "é"), ("c", ""))
    assert xml.read.read_tagging(xml.documents.tagging(tags), 10) == tags
    assert as_boto3("GetObjectTagging", xml.documents.tagging(())) == {"TagSet": []}
    assert xml.read.read_ownership_controls(xml.documents.ownership_controls("ObjectWriter")) == "ObjectWriter"
    assert (
        xml.read.read_versioning(xml.documents.versioning_configuration(Versioning.SUSPENDED)) is Versioning.SUSPENDED
    )
    assert as_boto3("GetBucketVersioning", xml.documents.versioning_configuration(Versioning.UNVERSIONED)) == {}
    assert root_of(xml.documents.location_constraint("eu-west-1")).text == "eu-west-1"
    assert root_of(xml.documents.location_constraint("us-east-1")).text is None


def test_unset_configurations_are_parsed_as_empty() -> None:
    for operation in (
        "ListBucketAnalyticsConfigurations",
        "ListBucketMetricsConfigurations",
        "ListBucketInventoryConfigurations",
        "ListBucketIntelligentTieringConfigurations",
    ):
        assert as_boto3(operation, xml.documents.empty_list("Any")) == {"IsTruncated": False}


def test_a_storage_class_is_shown_in_listings() -> None:
    page = Page((version("k", attributes=Attributes(storage_class="GLACIER")),))
    document = xml.listings.list_objects_result(ListQuery("b"), page, marker="", directory=PEOPLE, encode=False)
    assert as_boto3("ListObjects", document)["Contents"][0]["StorageClass"] == "GLACIER"
