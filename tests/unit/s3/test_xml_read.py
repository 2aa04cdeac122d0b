"""Parsing XML request bodies, including documents crafted to harm the server."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from bleepstore.domain import acl
from bleepstore.domain.acl import Acl, Grant, GranteeType, Permission
from bleepstore.domain.errors import (
    BadRequest,
    IllegalVersioningConfigurationException,
    InvalidArgument,
    InvalidTag,
    MalformedACLError,
    MalformedXML,
    MaxMessageLengthExceeded,
    S3Error,
    S3NotImplemented,
    UnresolvableGrantByEmailAddress,
)
from bleepstore.domain.types import Versioning
from bleepstore.s3 import xml
from bleepstore.s3.xml import tree
from bleepstore.s3.xml.read import BucketConfiguration, CompletePart, DeleteItem
from tests.support.cases import for_each
from tests.unit.s3.request_documents import (
    HOSTILE,
    LONGEST_PART,
    READERS,
    TOO_MANY_CHILDREN,
    complete,
    hostile,
    refuse,
    without_end,
)

NS = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'
XSI = 'xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"'

every_reader = pytest.mark.parametrize(("root", "read", "body"), READERS, ids=[root for root, _, _ in READERS])


@every_reader
def test_documents_are_accepted_with_any_namespace_or_none(
    root: str, read: Callable[[bytes], object], body: str
) -> None:
    plain = read(f"<{root}>{body}</{root}>".encode())
    assert read(f"<{root} {NS}>{body}</{root}>".encode()) == plain
    assert (
        read(f'<?xml version="1.0" encoding="UTF-8"?>\n<{root} xmlns="urn:other">{body}</{root}>\n'.encode()) == plain
    )
    prefixed = body.replace("</", "\0").replace("<", "<s3:").replace("\0", "</s3:")
    assert read(f'<s3:{root} xmlns:s3="urn:x">{prefixed}</s3:{root}>'.encode()) == plain
    assert read(b"\xef\xbb\xbf" + f"<{root}>{body}</{root}>".encode()) == plain, "a byte order mark"
    assert (
        read(f"<!-- c --><?pi x?><{root}>\n <!-- c -->{body}<Unknown a='b'><x/></Unknown></{root}>".encode()) == plain
    )


@every_reader
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_blank_lines_may_precede_the_declaration(
    root: str, read: Callable[[bytes], object], body: str, encoding: str
) -> None:
    document = f"<{root}>{body}</{root}>"
    assert read(f'\r\n\n <?xml version="1.0"?>\r\n{document}'.encode(encoding)) == read(document.encode())
    refuse(read, f'\n<?xml version="1.0" encoding="UTF-7"?>{document}'.encode(encoding))


@every_reader
@for_each("trick", HOSTILE)
def test_a_hostile_document_is_malformed(root: str, read: Callable[[bytes], object], body: str, trick: str) -> None:
    """S-03"""
    refuse(read, hostile(trick, root, body))


@every_reader
def test_only_utf8_is_read(root: str, read: Callable[[bytes], object], body: str) -> None:
    """S-03"""
    document = f"<{root}>{body}</{root}>"
    for encoded in (
        document.encode("utf-16"),
        document.encode("utf-16-le"),
        document.encode("utf-32"),
        document.replace(">", ">\udcff", 1).encode("utf-8", "surrogateescape"),
        f"<{root}>\0{body}</{root}>".encode(),
    ):
        with pytest.raises((MalformedXML, MalformedACLError)):
            read(encoded)


@pytest.mark.ci
@every_reader
def test_huge_documents_are_rejected(root: str, read: Callable[[bytes], object], body: str) -> None:
    """S-03, S-04"""
    for document in without_end(root):
        refuse(read, document)


def test_xinclude_is_ignored_like_any_unknown_element(tmp_path: Path) -> None:
    """S-03"""
    secret = tmp_path / "secret"
    secret.write_text("<Status>Suspended</Status>")
    include = f'<xi:include xmlns:xi="http://www.w3.org/2001/XInclude" href="{secret}"/>'
    with pytest.raises(IllegalVersioningConfigurationException):
        xml.read.read_versioning(f"<VersioningConfiguration>{include}</VersioningConfiguration>".encode())
    keys = xml.read.read_delete(f"<Delete><Object><Key>k</Key>{include}</Object></Delete>".encode())
    assert keys.items == (DeleteItem("k"),)


@pytest.mark.parametrize(
    ("read", "limit"),
    [
        (xml.read.read_versioning, xml.CONFIGURATION_MAX_BYTES),
        (xml.read.read_delete, xml.read.DELETE_MAX_BYTES),
        (xml.read.read_complete_multipart_upload, xml.read.COMPLETE_MAX_BYTES),
    ],
)
def test_a_document_beyond_its_limit_is_not_parsed(read: Callable[[bytes], object], limit: int) -> None:
    """S-04"""
    with pytest.raises(MaxMessageLengthExceeded):
        read(b"<" * (limit + 1))
    with pytest.raises(MalformedXML):
        read(b"<" * limit)


# -- Delete


def delete(entries: str, rest: str = "") -> xml.read.DeleteRequest:
    return xml.read.read_delete(f"<Delete {NS}>{rest}{entries}</Delete>".encode())


@pytest.mark.parametrize(
    ("text", "key"),
    [
        (" a ", " a "),
        ("\n", "\n"),
        ("a&#13;b", "a\rb"),
        ("&lt;&amp;&gt;&quot;", '<&>"'),
        ("<![CDATA[<a>&amp;]]>", "<a>&amp;"),
        ("../x", "../x"),
        ("&#x1F600;", "😀"),
        ("a<!-- c -->b", "ab"),
        ("\u00e4\u0308", "\u00e4\u0308"),
    ],
)
def test_key_text_is_preserved_exactly(text: str, key: str) -> None:
    """S-06"""
    assert delete(f"<Object><Key>{text}</Key></Object>").items == (DeleteItem(key),)


def test_delete_entries_are_parsed_with_their_versions_and_conditions() -> None:
    request = delete(
        "<Object><Key>a</Key><VersionId> null </VersionId></Object>"
        '<Object><Key>b</Key><ETag>"abc"</ETag><Size>17</Size>'
        "<LastModifiedTime>Sun, 22 Feb 2026 12:00:00 GMT</LastModifiedTime></Object>"
        "<Object><Key>c</Key><ETag>*</ETag><LastModifiedTime>2026-02-22T12:00:00Z</LastModifiedTime></Object>",
        "<Quiet>true</Quiet>",
    )
    assert request.quiet
    assert request.items == (
        DeleteItem("a", version_id="null"),
        DeleteItem("b", etag="abc", size_bytes=17, modified_s=1_771_761_600),
        DeleteItem("c", etag="*", modified_s=1_771_761_600),
    )
    assert not delete("<Object><Key>a</Key></Object>").quiet
    assert not delete("<Object><Key>a</Key></Object>", "<Quiet>false</Quiet>").quiet


def test_a_delete_has_one_to_a_thousand_keys() -> None:
    """S-04"""
    entry = "<Object><Key>k</Key></Object>"
    assert len(delete(entry * 1000).items) == 1000
    for count in (0, 1001, 20_000):
        with pytest.raises(MalformedXML):
            delete(entry * count)


def test_a_thousand_of_the_longest_keys_fit() -> None:
    key = "&#1049;" * 512  # 1,024 bytes, each character written as a character reference
    assert len(delete(f"<Object><Key>{key}</Key><VersionId>{'v' * 32}</VersionId></Object>" * 1000).items) == 1000


@pytest.mark.parametrize(
    "entry",
    [
        "<Object/>",
        "<Object><Key/></Object>",
        "<Object><Key>a</Key><Key>b</Key></Object>",
        "<Object><Key>a<b/></Key></Object>",
        "<Object><Key>a</Key><VersionId>1</VersionId><VersionId>2</VersionId></Object>",
        "<Object><Key>a</Key><Size>many</Size></Object>",
        "<Object><Key>a</Key><Size>-1</Size></Object>",
        "<Object><Key>a</Key><LastModifiedTime>soon</LastModifiedTime></Object>",
    ],
)
def test_an_ambiguous_or_invalid_delete_entry_is_malformed(entry: str) -> None:
    with pytest.raises(MalformedXML):
        delete(entry)


def test_quiet_is_true_or_false() -> None:
    with pytest.raises(MalformedXML):
        delete("<Object><Key>a</Key></Object>", "<Quiet>perhaps</Quiet>")


# -- CompleteMultipartUpload


def test_parts_are_parsed_with_etags_and_checksums_in_the_clients_order() -> None:
    parts = complete(
        '<Part><PartNumber> 2 </PartNumber><ETag>"abc"</ETag><ChecksumCRC32>AAAAAA==</ChecksumCRC32></Part>'
        "<Part><ETag>&quot;def&quot;</ETag><PartNumber>1</PartNumber></Part>"
        "<Part><ETag>ghi</ETag><PartNumber>10000</PartNumber>"
        "<ChecksumCRC64NVME>x</ChecksumCRC64NVME><ChecksumSHA256>y</ChecksumSHA256></Part>"
    )
    assert parts == (
        CompletePart(2, "abc", (("CRC32", "AAAAAA=="),)),
        CompletePart(1, "def"),
        CompletePart(10_000, "ghi", (("CRC64NVME", "x"), ("SHA256", "y"))),
    )


def test_the_number_of_children_per_element_is_limited() -> None:
    """The limit per element applies however many elements the whole document may have."""
    refuse(complete, TOO_MANY_CHILDREN)
    few = b"<a/>" * tree.CHILDREN_MAX
    assert len(tree.parse(b"<a>" + few + b"</a>", "a", 1 << 20, 1 << 20).children) == tree.CHILDREN_MAX
    with pytest.raises(MalformedXML):
        tree.parse(b"<a>" + few + b"<a/></a>", "a", 1 << 20, 1 << 20)


@pytest.mark.ci
def test_a_completion_request_has_one_to_ten_thousand_parts() -> None:
    """S-04"""
    assert len(complete(LONGEST_PART * 10_000)) == 10_000
    for count in (0, 10_001):
        with pytest.raises(MalformedXML):
            complete(LONGEST_PART * count)


@pytest.mark.parametrize(
    "part",
    [
        "<Part/>",
        "<Part><PartNumber>1</PartNumber></Part>",
        "<Part><ETag>a</ETag></Part>",
        "<Part><PartNumber>one</PartNumber><ETag>a</ETag></Part>",
        "<Part><PartNumber>-1</PartNumber><ETag>a</ETag></Part>",
        f"<Part><PartNumber>{'9' * 5000}</PartNumber><ETag>a</ETag></Part>",
    ],
)
def test_a_part_without_number_and_etag_is_malformed(part: str) -> None:
    with pytest.raises(MalformedXML):
        complete(part)


@pytest.mark.parametrize("number", ["0", "10001"])
def test_a_part_number_out_of_range_is_an_invalid_argument(number: str) -> None:
    with pytest.raises(InvalidArgument):
        complete(f"<Part><PartNumber>{number}</PartNumber><ETag>a</ETag></Part>")


# -- AccessControlPolicy


def policy(grants: str, owner: str = "<Owner><ID>owner</ID><DisplayName>me</DisplayName></Owner>") -> Acl:
    return xml.read.read_acl(
        f"<AccessControlPolicy {NS}>{owner}<AccessControlList>{grants}</AccessControlList></AccessControlPolicy>".encode()
    )


def grant(grantee: str, permission: str = "READ", type_: str = "") -> str:
    attribute = f' {XSI} xsi:type="{type_}"' if type_ else ""
    return f"<Grant><Grantee{attribute}>{grantee}</Grantee><Permission>{permission}</Permission></Grant>"


def test_grants_to_users_and_groups_are_parsed() -> None:
    read = policy(
        grant("<ID>alice</ID><DisplayName>Alice</DisplayName>", "FULL_CONTROL", "CanonicalUser")
        + grant(f"<URI>{acl.ALL_USERS}</URI>", "READ", "Group")
    )
    assert read == Acl(
        "owner",
        (
            Grant(GranteeType.CANONICAL_USER, "alice", Permission.FULL_CONTROL),
            Grant(GranteeType.GROUP, acl.ALL_USERS, Permission.READ),
        ),
    )
    untyped = policy(grant("<ID>alice</ID>") + grant(f"<URI>{acl.ALL_USERS}</URI>"))
    assert [each.type for each in untyped.grants] == [GranteeType.CANONICAL_USER, GranteeType.GROUP]
    assert policy("") == Acl("owner", ())


@pytest.mark.parametrize(
    ("grants", "owner"),
    [
        (grant("<ID>a</ID>", "EVERYTHING"), "<Owner><ID>o</ID></Owner>"),
        (grant("<ID>a</ID>", ""), "<Owner><ID>o</ID></Owner>"),
        (grant("<ID/>"), "<Owner><ID>o</ID></Owner>"),
        (grant(""), "<Owner><ID>o</ID></Owner>"),
        (grant("<ID>a</ID>", type_="Group"), "<Owner><ID>o</ID></Owner>"),
        (grant("<ID>a</ID>", type_="Martian"), "<Owner><ID>o</ID></Owner>"),
        ("<Grant><Permission>READ</Permission></Grant>", "<Owner><ID>o</ID></Owner>"),
        (grant("<ID>a</ID>") * 101, "<Owner><ID>o</ID></Owner>"),
        ("", ""),
        ("", "<Owner/>"),
        ("", "<Owner><ID> </ID></Owner>"),
    ],
)
def test_an_acl_that_violates_the_schema_is_malformed(grants: str, owner: str) -> None:
    with pytest.raises(MalformedACLError):
        policy(grants, owner)


def test_an_acl_without_an_access_control_list_is_malformed() -> None:
    with pytest.raises(MalformedACLError):
        xml.read.read_acl(b"<AccessControlPolicy><Owner><ID>o</ID></Owner></AccessControlPolicy>")


def test_unknown_groups_and_email_grantees_are_rejected_with_specific_errors() -> None:
    with pytest.raises(InvalidArgument):
        policy(grant("<URI>http://acs.amazonaws.com/groups/global/Nobody</URI>", type_="Group"))
    with pytest.raises(UnresolvableGrantByEmailAddress):
        policy(grant("<EmailAddress>a@example.com</EmailAddress>", type_="AmazonCustomerByEmail"))


# -- Small documents


def test_a_bucket_configuration_is_optional() -> None:
    assert xml.read.read_create_bucket(b"") == xml.read.read_create_bucket(b" \n") == BucketConfiguration()
    read = xml.read.read_create_bucket(
        b"<CreateBucketConfiguration><LocationConstraint> eu-west-1\n</LocationConstraint>"
        b"<Tags><Tag><Key>a</Key><Value>b</Value></Tag></Tags></CreateBucketConfiguration>"
    )
    assert read == BucketConfiguration("eu-west-1", (("a", "b"),))
    assert xml.read.read_create_bucket(b"<CreateBucketConfiguration/>") == BucketConfiguration()
    with pytest.raises(S3NotImplemented):
        xml.read.read_create_bucket(
            b"<CreateBucketConfiguration><Location><Name>az</Name></Location></CreateBucketConfiguration>"
        )


def test_tags_are_validated_and_not_stripped() -> None:
    def tagging(tags: str) -> bytes:
        return f"<Tagging><TagSet>{tags}</TagSet></Tagging>".encode()

    tag = "<Tag><Key>{}</Key><Value>{}</Value></Tag>"
    assert xml.read.read_tagging(tagging(tag.format(" a ", "b") + tag.format("c", "")), 10) == ((" a ", "b"), ("c", ""))
    assert xml.read.read_tagging(tagging(""), 10) == ()
    errors: list[tuple[str, type[S3Error]]] = [
        (tag.format("", "b"), InvalidTag),
        (tag.format("a", "1") * 2, InvalidTag),
        ("".join(tag.format(number, "v") for number in range(11)), BadRequest),
        ("<Tag><Key>a</Key></Tag>", MalformedXML),
        ("<Tag><Value>a</Value></Tag>", MalformedXML),
    ]
    for tags, error in errors:
        with pytest.raises(error):
            xml.read.read_tagging(tagging(tags), 10)
    with pytest.raises(MalformedXML):
        xml.read.read_tagging(b"<Tagging/>", 10)


def test_versioning_is_enabled_or_suspended_without_mfa() -> None:
    def versioning(body: str) -> Versioning:
        return xml.read.read_versioning(f"<VersioningConfiguration>{body}</VersioningConfiguration>".encode())

    assert versioning("<Status>Enabled</Status>") is Versioning.ENABLED
    assert versioning("<Status>Suspended</Status><MfaDelete>Disabled</MfaDelete>") is Versioning.SUSPENDED
    with pytest.raises(S3NotImplemented):
        versioning("<Status>Enabled</Status><MfaDelete>Enabled</MfaDelete>")
    with pytest.raises(IllegalVersioningConfigurationException):
        versioning("")
    for body in ("<Status/>", "<Status>On</Status>", "<Status>Enabled</Status><MfaDelete>Maybe</MfaDelete>"):
        with pytest.raises(MalformedXML):
            versioning(body)


def test_ownership_has_one_rule_with_a_known_name() -> None:
    def controls(body: str) -> str:
        return xml.read.read_ownership_controls(f"<OwnershipControls>{body}</OwnershipControls>".encode())

    rule = "<Rule><ObjectOwnership>{}</ObjectOwnership></Rule>"
    for name in ("BucketOwnerPreferred", "ObjectWriter", "BucketOwnerEnforced"):
        assert controls(rule.format(name)) == name
    for body in ("", "<Rule/>", rule.format("Nobody"), rule.format("ObjectWriter") * 2):
        with pytest.raises(MalformedXML):
            controls(body)
