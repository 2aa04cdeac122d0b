"""Sends an example of every extension in the table of specs/minio-extensions.md, and checks the stated result."""

from __future__ import annotations

import re
import tarfile
from collections.abc import Iterator
from typing import Any, NamedTuple

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from bleepstore.domain.config.lifecycle import Transition
from bleepstore.domain.errors import S3NotImplemented
from bleepstore.s3.xml.lifecycle import read_lifecycle
from tests import ROOT
from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd
from tests.api.s3.endpoint import own_server_only
from tests.api.s3.naming import fresh_name
from tests.api.s3.tars import tar
from tests.api.security.internal_metadata import FORM, form_of

pytestmark = own_server_only

SPEC = ROOT / "specs" / "minio-extensions.md"
THEN = "2020-01-01T00:00:00Z"
EMPTY_MD5 = "d41d8cd98f00b204e9800998ecf8427e"
SOURCE, SNOWBALL = "x-minio-source-", "x-amz-meta-minio-snowball-"
WITH_TAGS = {"x-amz-tagging-directive": "ACCESS"}
FORCED, UNZIPPED = {"x-minio-force-delete": "true"}, {"x-minio-extract": "true"}


class Step(NamedTuple):
    """A request, and a pattern for its response's status, body and headers. "@" is a bucket with `k` and `d.zip/k`."""

    line: str
    headers: dict[str, str] | None = None
    body: str | bytes = b""
    expected: str = "^20"


def shows(target: str, expected: str) -> Step:
    return Step(f"GET {target}", expected=expected)


def versioning(content: str) -> Step:
    document = f"<VersioningConfiguration><Status>Enabled</Status>{content}</VersioningConfiguration>"
    return Step("PUT /@?versioning", body=document)


def rule(content: str) -> bytes:
    return f"<LifecycleConfiguration><Rule><Status>Enabled</Status>{content}</Rule></LifecycleConfiguration>".encode()


def lifecycle(name: str, content: str, expected: str = "^200") -> Step:
    return Step("PUT /@?lifecycle", body=rule(f"<{name}>{content}</{name}>"), expected=expected)


def snowball(kind: bytes = tarfile.REGTYPE, record: str = "comment", **options: str) -> Step:
    entry = tarfile.TarInfo("second")
    entry.type, entry.pax_headers = kind, {record: "1"}
    headers = {SNOWBALL + name.replace("_", "-"): value for name, value in options.items()}
    return Step("PUT /@/a.tar", {"x-amz-meta-snowball-auto-extract": "true", **headers}, tar([("first", b"")], entry))


def replica(method: str = "PUT", expected: str = "^20", **more: str) -> Step:
    values = {"replication-request": "true", "mtime": THEN, "etag": EMPTY_MD5, **more}
    headers = {"x-amz-replication-status": "REPLICA"} | {SOURCE + name: value for name, value in values.items()}
    return Step(f"{method} /@/r?versionId=8393b43a-3ff9-451e-a408-179ea628ff87", headers, expected=expected)


def sts(parameters: str, expected: str = "^200") -> Step:
    form = {"Content-Type": "application/x-www-form-urlencoded"}
    return Step("POST /", form, f"Version=2011-06-15&Action={parameters}", expected)


VERSIONED = versioning("<ExcludedPrefixes><Prefix/></ExcludedPrefixes><ExcludeFolders>false</ExcludeFolders>")
REPLICATED = [
    VERSIONED,
    Step("PUT /@-2", {"x-amz-bucket-object-lock-enabled": "true"}),
    Step(
        "PUT /@?replication",
        body="<ReplicationConfiguration><Rule><Status>Enabled</Status><Priority>1</Priority><Filter/>"
        "<DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>"
        "<DeleteReplication><Status>Enabled</Status></DeleteReplication>"
        "<Destination><Bucket>arn:aws:s3:::@-2</Bucket></Destination></Rule></ReplicationConfiguration>",
    ),
]
Examples = Iterator[tuple[str, list[Step]]]


def honoured() -> Examples:
    yield "metadata", [shows("/@?list-type=2&metadata=true", "<UserMetadata>")]
    yield "x-minio-force-delete", [Step(f"DELETE {path}", FORCED) for path in ("/@/k", "/@/d.zip/k", "/@")]
    yield "x-minio-force-create", [Step("PUT /@", {"x-minio-force-create": "true"})]
    tagged = [Step("PUT /@/k", {"x-amz-tagging": "a=b%20c"}), Step("GET /@/k")]
    yield "x-amz-tagging-directive", [*tagged, Step("GET /@/k", WITH_TAGS, expected="'x-amz-tagging': 'a=b%20c'")]
    copy = Step("PUT /@/c", {"x-amz-copy-source": "@/k", "x-amz-annotation-directive": "EXCLUDE"})
    note = "?annotation&annotationName=a"
    yield "x-amz-annotation-directive", [Step(f"PUT /@/k{note}", body="a"), copy, shows(f"/@/c{note}", "^404")]
    yield "x-amz-meta-snowball-auto-extract", [snowball(), Step("GET /@/second")]
    yield f"{SNOWBALL}prefix", [snowball(prefix="p"), Step("GET /@/p/second")]
    yield f"{SNOWBALL}ignore-dirs", [snowball(tarfile.DIRTYPE, ignore_dirs="true"), shows("/@/second/", "^404")]
    yield f"{SNOWBALL}ignore-errors", [snowball(tarfile.SYMTYPE, ignore_errors="true")]
    for name, expected in (("replication-request", "8393b43a-"), ("mtime", "2020-01-01")):
        yield SOURCE + name, [VERSIONED, replica(), shows("/@?versions", expected)]
    yield f"{SOURCE}etag", [VERSIONED, replica(etag="0" * 32, expected="BadDigest")]
    marker = replica("DELETE", deletemarker="true")
    yield f"{SOURCE}deletemarker", [VERSIONED, marker, shows("/@?versions", "<DeleteMarker>")]
    for name in ("Transition", "NoncurrentVersionTransition"):
        yield name, [lifecycle(name, "<StorageClass>WARM</StorageClass>", "No storage backend has the class WARM")]
    kept = "<NewerNoncurrentVersions>3</NewerNoncurrentVersions>"
    yield "NewerNoncurrentVersions", [lifecycle("NoncurrentVersionExpiration", kept), shows("/@?lifecycle", kept)]
    yield "DeleteReplication", [*REPLICATED, shows("/@?replication", "<DeleteReplication><Status>Enabled")]
    for version, first in (("", "replicationCount"), ("2", "currStats")):
        yield "replication-metrics", [*REPLICATED, shows(f"/@?replication-metrics={version}", f'^200 ."{first}"')]
    yield "replication-reset", [*REPLICATED, Step("PUT /@?replication-reset", expected="resetid")]
    yield "replication-reset-status", [*REPLICATED, shows("/@?replication-reset-status", '"target"')]


def without_effect() -> Examples:
    yield "unsorted", [shows("/@?list-type=2&unsorted=true", ">d.zip/k<.*>k<")]
    for name in ("extract", "source-proxy-request", "check-replication-ready", "source-deletemarker"):
        yield f"x-minio-{name}", [Step("GET /@/k", {f"x-minio-{name}": "true"}, expected="^200 data ")]
    for subject in ("tagging", "retention", "legalhold"):
        name = f"replication-{subject}-timestamp"
        yield SOURCE + name, [VERSIONED, replica(**{name: THEN})]
    yield "withUpdatedAt", [lifecycle("Expiration", "<Days>9</Days>"), shows("/@?lifecycle&withUpdatedAt=true", ">9<")]
    yield "reset-id", [*REPLICATED, Step("PUT /@?replication-reset&reset-id=mine", expected='"resetid": "(?!mine)')]
    for name in ("WebIdentityAccessToken", "WebIdentityRefreshToken"):
        yield name, [sts(f"AssumeRoleWithWebIdentity&WebIdentityToken=wrong&{name}=a", "InvalidIdentityToken")]
    yield "RoleArn", [sts("AssumeRole&RoleArn=arn:minio:iam:::role/a")]


def refused() -> Examples:
    """The last step of each example is refused."""
    yield "max-directory-buckets", [Step("GET /?max-directory-buckets=1000")]
    for line in ("GET /@/d.zip/k", "HEAD /@/d.zip/absent", "GET /@?list-type=2&prefix=d.zip%2F"):
        yield "x-minio-extract", [Step("GET /@/d.zip/k"), Step(line, UNZIPPED)]  # the first response is cached
    yield from (("lambdaArn", [Step(f"{method} /@/k?lambdaArn=")]) for method in ("GET", "POST"))
    yield from (("x-minio-force-delete", [Step(f"DELETE /@{path}", FORCED)]) for path in ("", "/d.zip", "/d.zip/"))
    yield "x-minio-force-delete", [VERSIONED, Step("DELETE /@/k", FORCED)]
    with_lock = {"x-minio-force-create": "true", "x-amz-bucket-object-lock-enabled": "true"}
    yield "x-minio-force-create", [Step("PUT /@", with_lock)]
    fan_out = form_of({"key": "k", "x-minio-fanout-list": '{"key":"a"}'})
    yield "x-minio-fanout-list", [Step("POST /@", {"Content-Type": FORM}, fan_out)]
    of_replicas = [SOURCE + name for name in ("mtime", "etag", "deletemarker", "replication-check")]
    for name in ("x-amz-rdma-token", "x-minio-meta-*", *of_replicas):
        yield name, [Step("PUT /@/k", {name: "true"})]
    yield "versionId", [Step("PUT /@/k?versionId=null")]
    for name in ("minio.versionId", "minio.metadata.*"):
        yield name, [snowball(record=name, ignore_errors="true")]
    yield "S2", [snowball()._replace(body=b"\xff\x06\x00\x00S2sTwO")]
    for name, value in (
        ("ExcludedPrefixes", "<Prefix>a</Prefix>"),
        ("ExcludeFolders", "true"),
        ("PurgeOnDelete", "on"),
    ):
        yield name, [versioning(f"<{name}>{value}</{name}>")]
    name = "ExpiredObjectAllVersions"
    yield name, [lifecycle("Expiration", f"<Days>1</Days><{name}>true</{name}>")]
    for name in ("DelMarkerExpiration", "AllVersionsExpiration", "Compression", "NoncurrentVersionCompression"):
        yield name, [lifecycle(name, "<Days>1</Days>")]
    yield "older-than", [Step("PUT /@?replication-reset&older-than=24h0m0s")]
    for name in ("replication-check", "replication-reset-cancel", "minio-inventory", "qos", "qos-metrics"):
        yield from ((name, [Step(f"{method} /@?{name}=")]) for method in ("GET", "PUT"))
    for name in ("OutputLocation", "SelectParameters"):
        yield name, [Step("POST /@/k?restore", body=f"<RestoreRequest><Days>1</Days><{name}/></RestoreRequest>")]
    for proof in ("LDAPIdentity", "Certificate", "CustomToken", "ClientGrants"):
        yield f"AssumeRoleWith{proof}", [sts(f"AssumeRoleWith{proof}")]
    yield "TokenRevokeType", [sts("AssumeRole&TokenRevokeType=app")]


def send(server: Any, bucket: str, step: Step) -> raw.Reply:
    method, target = step.line.replace("@", bucket).split()
    body = step.body.replace("@", bucket).encode() if isinstance(step.body, str) else step.body
    headers = {name: value.replace("@", bucket) for name, value in (step.headers or {}).items()}
    if step.line != "POST /":
        return raw.request(server, method, target, body, headers)
    call = AWSRequest(method, f"{server.endpoint}/", headers, body)
    SigV4Auth(Credentials(server.access_key, server.secret_key), "sts", "us-east-1").add_auth(call)
    return raw.request(server, method, target, body, dict(call.headers), is_anonymous=True)


def run(server: Any, bucket: str, steps: list[Step]) -> None:
    for step in (Step("PUT /@/k", body="data"), Step("PUT /@/d.zip/k"), *steps):
        reply = send(server, bucket, step)
        assert re.search(step.expected, f"{reply.status} {reply.body.decode()} {reply.headers}"), (
            step.line,
            reply.body,
        )


def test_the_examples_match_the_table() -> None:
    rows = [line.split(" | ") for line in SPEC.read_text().splitlines() if line.startswith("| `")]
    documented = {(name, result) for names, _, result, _ in rows for name in re.findall("`(.+?)`", names)}
    examples = {"Honoured": honoured(), "No effect": without_effect(), "Refused": refused()}
    assert documented == {(name, result) for result, listed in examples.items() for name, _ in listed}


@pytest.mark.parametrize("steps", [pytest.param(steps, id=name) for name, steps in (*honoured(), *without_effect())])
def test_an_accepted_extension_has_its_result(server: Any, bucket: str, steps: list[Step]) -> None:
    run(server, bucket, steps)


@pytest.mark.ci
@pytest.mark.parametrize(("name", "steps"), list(refused()))
def test_a_refusal_names_the_extension_and_changes_nothing(
    server: Any, bucket: str, name: str, steps: list[Step]
) -> None:
    def state() -> list[bytes]:
        return [raw.request(server, "GET", f"/{bucket}?{each}").body for each in ("versions", "versioning")]

    run(server, bucket, steps[:-1])
    before = state()
    reply = send(server, bucket, steps[-1])
    assert reply.status in (400, 409, 501)
    assert name in (reply.xml.findtext(".//{*}Message") if reply.body else reply.headers["x-minio-error-desc"])
    assert state() == before


def test_a_transition_has_zero_days_only_if_it_names_no_other_time() -> None:
    def read(time: str, name: str = "Transition") -> Any:
        return read_lifecycle(rule(f"<{name}>{time}<StorageClass>WARM</StorageClass></{name}>")).rules[0].transitions

    assert read("") == (Transition("WARM", 0),)
    assert read(f"<Date>{THEN}</Date><Days>0</Days>") == (Transition("WARM", None, 1_577_836_800_000),)
    for name in ("Transition", "NoncurrentVersionTransition"):
        with pytest.raises(S3NotImplemented, match="Dais"):
            read("<Dais>30</Dais>", name)


def test_a_read_has_no_tags_that_the_caller_may_not_read(crowd: Crowd) -> None:
    bucket = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=bucket)
    crowd.alice.s3.put_object(Bucket=bucket, Key="k", Tagging="a=b", GrantRead=f"id={crowd.bob.id}")
    found = crowd.request("GET", f"/{bucket}/k", by=crowd.bob, headers=WITH_TAGS).headers
    assert (found["x-amz-tagging-count"], found.get("x-amz-tagging")) == ("1", None)


def test_a_forced_delete_reveals_no_folder_to_a_caller_who_may_not_list(crowd: Crowd) -> None:
    bucket = fresh_name()
    crowd.alice.s3.create_bucket(Bucket=bucket, GrantWrite=f"id={crowd.bob.id}")
    assert "s3:ListBucket" in crowd.request("DELETE", f"/{bucket}/k", by=crowd.bob, headers=FORCED).text("Message")
