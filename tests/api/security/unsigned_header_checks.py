"""S-02: checks that a header which changes the effect of a request must be signed."""

from __future__ import annotations

from tests.api.security.auth_matrix import Scene
from tests.support.exchange import exchange
from tests.support.signing import UNSIGNED, Draft, Sign

HEADERS = (
    ("x-amz-acl", "public-read"),
    ("X-AMZ-ACL", "public-read-write"),
    ("x-amz-bypass-governance-retention", "true"),
    ("x-amz-checksum-crc32", "AAAAAA=="),
    ("x-amz-copy-source", "/{bucket}/there"),
    ("X-Amz-Copy-Source", "/{bucket}/there"),
    ("x-amz-copy-source-range", "bytes=0-1"),
    ("x-amz-decoded-content-length", "4"),
    ("x-amz-expected-bucket-owner", "0" * 64),
    ("x-amz-grant-full-control", 'uri="http://acs.amazonaws.com/groups/global/AllUsers"'),
    ("x-amz-grant-read", 'uri="http://acs.amazonaws.com/groups/global/AllUsers"'),
    ("x-amz-meta-note", "unsigned"),
    ("x-amz-meta-", "unsigned"),
    ("x-amz-metadata-directive", "REPLACE"),
    ("x-amz-mfa", "serial 123456"),
    ("x-amz-mp-object-size", "4"),
    ("x-amz-object-ownership", "BucketOwnerEnforced"),
    ("x-amz-request-payer", "requester"),
    ("x-amz-security-token", "token"),
    ("x-amz-server-side-encryption", "AES256"),
    ("x-amz-storage-class", "GLACIER"),
    ("x-amz-tagging", "a=b"),
    ("x-amz-tagging-directive", "REPLACE"),
    ("x-amz-trailer", "x-amz-checksum-crc32"),
    ("x-amz-website-redirect-location", "/elsewhere"),
    ("x-amz-what-comes-next-year", "1"),
)
REQUESTS = (
    ("PUT", "/{bucket}/there"),
    ("PUT", "/{bucket}/new"),
    ("GET", "/{bucket}/there"),
    ("DELETE", "/{bucket}/there"),
    ("PUT", "/{bucket}"),
    ("PUT", "/{bucket}/there?partNumber=1&uploadId={upload_id}"),
    ("POST", "/{bucket}/there?uploads"),
)


def check_unsigned_headers(scene: Scene, by: Sign) -> None:
    """Check that each request is denied with each unsigned header, and that the error names the header."""
    cases = [(method, target, header) for method, target in REQUESTS for header in HEADERS]
    drafts = [draft_with(scene, *case) for case in cases]
    requests = [(each.method, by(each, scene.keys, unsigned=[each.headers[0][0]]).wire()) for each in drafts]
    for case, answer in zip(cases, exchange(scene.port, requests), strict=True):
        assert (answer.status, answer.code) == (403, "AccessDenied"), f"{case}: {answer.status}"
        assert f"<HeadersNotSigned>{case[2][0].lower()}</HeadersNotSigned>".encode() in answer.body, case


def draft_with(scene: Scene, method: str, target: str, header: tuple[str, str]) -> Draft:
    name, value = header
    body = b"body" if method == "PUT" else b""
    places = {"bucket": scene.bucket, "upload_id": scene.upload_id}
    return Draft(method, target.format(**places), [(name, value.format(**places))], body, payload_hash=UNSIGNED)
