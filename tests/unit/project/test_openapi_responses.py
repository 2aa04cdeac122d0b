"""The server's responses match the OpenAPI document in status, headers and every XML element.

One scenario calls all operations in this process, on memory engines. Each response is compared with the operation's
description. Elements are compared in both directions, so the document cannot promise an element that is never sent.
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections import defaultdict
from dataclasses import dataclass, field, replace
from xml.etree import ElementTree as ET

import pytest

from bleepstore.auth.credentials import Credential
from bleepstore.auth.signing import sign_headers
from bleepstore.auth.sigv4 import Authenticator
from bleepstore.bootstrap.store_factory import build_store, credentials
from bleepstore.config import Config, Metadata, Storage
from bleepstore.config.model import Encryption
from bleepstore.config.sections.notifications import Notifications
from bleepstore.config.values.backends import Backend
from bleepstore.config.values.keys import MasterKey
from bleepstore.config.values.targets import TargetSettings
from bleepstore.core.access_logs.spool import Spool
from bleepstore.core.lifecycle.transitions import follow_restore
from bleepstore.core.objects import read as content
from bleepstore.core.store import Store
from bleepstore.domain.digests import CHECKSUM_ALGORITHMS, checksum_of
from bleepstore.s3.outcome import Outcome
from bleepstore.s3.pipeline import Pipeline, Settings
from bleepstore.s3.request import Headers
from bleepstore.s3.routing.routed import Incoming
from bleepstore.s3.routing.router import Router
from bleepstore.s3.views import blueprints, rules_for
from tests.support.cases import for_each
from tests.unit.project.openapi import document, elements_documented, elements_sent, local, operations, resolved

pytestmark = pytest.mark.ci

OPERATIONS = operations()
UNCONFIGURED = next(blueprint for blueprint in blueprints() if blueprint.name == "unconfigured")
NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
# Headers that the pipeline, or the code that builds a document, may add to any response.
ALWAYS = {"x-amz-request-id", "x-amz-id-2", "Vary"}
HOOK = TargetSettings("hook", "webhook", ())  # never called
PART = bytes(5 << 20)
REGION, NOW_S = "us-east-1", 1_771_761_600.0


@dataclass
class Body:
    """A request body with a declared length."""

    data: bytes
    length: int
    is_chunked: bool = False
    awaits_continue: bool = False

    def receive(self, max_bytes: int) -> bytes:
        self.data, received = self.data[max_bytes:], self.data[:max_bytes]
        return received

    def wait(self) -> bool:
        return not self.is_consumed

    def read_into(self, room: memoryview) -> int | None:
        received = self.receive(len(room))
        room[: len(received)] = received
        return len(received) or None

    @property
    def is_consumed(self) -> bool:
        return not self.data


@dataclass(frozen=True)
class Answer:
    request: str
    status: int
    headers: dict[str, str]
    body: bytes

    @property
    def is_xml(self) -> bool:
        return self.headers.get("Content-Type") == "application/xml"

    def text(self, name: str) -> str:
        found = re.search(rf"<{name}>([^<]*)</{name}>".encode(), self.body)
        assert found, (self.request, name, self.body)
        return found[1].decode()


@dataclass
class World:
    """Sends requests to the pipeline and records the responses of each operation."""

    folder: str  # for access logs
    pipeline: Pipeline = field(init=False)
    store: Store = field(init=False)
    known: dict[str, Credential] = field(init=False)
    answers: dict[str, list[Answer]] = field(default_factory=lambda: defaultdict(list))
    operation: str = ""

    def __post_init__(self) -> None:
        config = Config(
            metadata=Metadata(engine="memory"),
            storage=Storage(backend="memory", encrypted_at_rest=True, backends=(Backend("cold", "memory"),)),
            encryption=Encryption(keys=(MasterKey("first", bytes(32)),)),
            notifications=Notifications(targets=(HOOK,)),
        )
        self.known = credentials(config)
        self.store = store = replace(build_store(config), access_logs=Spool(self.folder))
        store.metadata.open()
        store.storage.open()

        def record(outcome: Outcome, seconds: float) -> None:
            self.operation = outcome.operation

        self.pipeline = Pipeline(
            Router(rules_for),
            Authenticator(self.known.get, REGION, (), lambda: NOW_S),
            store,
            Settings(),
            record,
        )

    def ask(self, method: str, target: str, body: bytes = b"", /, **headers: str) -> Answer:
        """Send a signed request. Write header names with "_" in place of "-"."""
        named = [(name.replace("_", "-"), value) for name, value in headers.items()]
        (root,) = self.known.values()
        signed = sign_headers(method, f"http://localhost{target}", named, root, region=REGION, now_s=NOW_S)
        incoming = Incoming(method, target, Headers(signed.headers), Body(body, len(body)), "", False)
        response, finish = self.pipeline.handle(incoming)
        received = response.body if isinstance(response.body, bytes) else b"".join(content.chunks(response.body))
        finish(len(received))
        answer = Answer(f"{method} {target}", response.status, dict(response.all_headers()), received)
        self.answers[self.operation].append(answer)
        return answer


def tagged(name: str, *pieces: str) -> bytes:
    return f"<{name}>{''.join(pieces)}</{name}>".encode()


def scenario(world: World) -> None:
    ask = world.ask
    ask("PUT", "/box", tagged("CreateBucketConfiguration"))
    ask("PUT", "/box2")
    ask("GET", "/?prefix=box&max-buckets=1")
    ask("HEAD", "/box")
    ask("GET", "/box?location")
    grant = '<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="Group"><URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee><Permission>READ</Permission></Grant>'
    owner = ask("GET", "/box?acl").text("ID")
    acl = tagged(
        "AccessControlPolicy", f"<Owner><ID>{owner}</ID></Owner><AccessControlList>{grant}</AccessControlList>"
    )
    ask("PUT", "/box?acl", acl)
    ask("GET", "/box?acl")
    tags = tagged("Tagging", "<TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet>")
    ask("PUT", "/box?tagging", tags)
    ask("GET", "/box?tagging")
    ask("DELETE", "/box?tagging")
    ask("GET", "/box?tagging")
    ask("GET", "/box?policy")
    ask("PUT", "/box?policy",
        b'{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::box/no/*"}}')  # fmt: skip
    ask("GET", "/box?policy")
    ask("GET", "/box?policyStatus")
    ask("DELETE", "/box?policy")
    field = '--x\r\nContent-Disposition: form-data; name="{}"\r\n\r\n{}\r\n'
    fields = field.format("key", "posted") + field.format("success_action_status", "201")
    ask("POST", "/box", f"{fields}{field.format('file', 'data')}--x--\r\n".encode(),
        content_type="multipart/form-data; boundary=x")  # fmt: skip
    ask("DELETE", "/box/posted")
    ask("GET", "/box?ownershipControls")
    ask("PUT", "/box?ownershipControls",
        tagged("OwnershipControls", "<Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>"))  # fmt: skip
    ask("GET", "/box?ownershipControls")
    ask("DELETE", "/box?ownershipControls")
    versioning = "<Status>Enabled</Status><MfaDelete>Disabled</MfaDelete>"
    ask("PUT", "/box?versioning", tagged("VersioningConfiguration", versioning))
    ask("GET", "/box?versioning")
    of_lifecycle(world)
    ask("PUT", "/vault", x_amz_bucket_object_lock_enabled="true")
    of_locks(world)
    of_restores(world)
    of_select(world)
    of_encryption(world)
    of_configurations(world)
    of_objects(world, acl, tags)
    of_uploads(world)
    of_listings(world)
    of_reports(world)
    of_replication(world)
    of_notifications(world)
    of_annotations(world)
    ask("GET", "/box?bleepstore-usage")
    ask("GET", "/box?bleepstore-rows")
    ask("GET", "/box?bleepstore-archive=zip&prefix=no")
    ask("POST", "/box?bleepstore-archive=tar", b'["copy"]')
    ask("POST", "/box?bleepstore-archive=tar", b'["absent"]')
    ask("DELETE", "/box2")
    ask("DELETE", "/box")
    for rule in UNCONFIGURED.rules:
        target = "/box/copy" if "<key:" in rule.path else "/box"
        ask(rule.method, f"{target}?{rule.subresource}" if rule.subresource else target)
        if "id" in rule.parameters:
            ask(rule.method, f"{target}?{rule.subresource}&id=1")
        ask(rule.method, f"/absent/k?{rule.subresource}" if "<key:" in rule.path else f"/absent?{rule.subresource}")


def of_lifecycle(world: World) -> None:
    """Exercise the lifecycle operations, and keep the rules so that later responses have lifecycle headers."""
    ask = world.ask
    ask("GET", "/box?lifecycle")
    tag = "<Tag><Key>a</Key><Value>b</Value></Tag>"
    larger = "<ObjectSizeGreaterThan>1</ObjectSizeGreaterThan>"
    smaller = "<ObjectSizeLessThan>9</ObjectSizeLessThan>"
    days, date = "<Expiration><Days>9</Days></Expiration>", "<Expiration><Date>2099-01-01</Date></Expiration>"
    rules = [
        f"<Filter><And><Prefix/>{tag}{larger}{smaller}</And></Filter>{date}",
        f"<Filter>{tag}</Filter>{days}",
        f"<Filter>{larger}</Filter>{days}",
        f"<Filter>{smaller}</Filter>{days}",
        f"<Filter><Prefix>x</Prefix></Filter>{days}",
        "<Prefix/><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
        "<AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation></AbortIncompleteMultipartUpload>",
        "<Filter/><NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>"
        "<NewerNoncurrentVersions>7</NewerNoncurrentVersions></NoncurrentVersionExpiration>",
        f"<Filter/>{days}",
        "<Filter/><Transition><Days>3</Days><StorageClass>cold</StorageClass></Transition>"
        "<NoncurrentVersionTransition><NoncurrentDays>3</NoncurrentDays><NewerNoncurrentVersions>1</NewerNoncurrentVersions>"
        "<StorageClass>cold</StorageClass></NoncurrentVersionTransition>",
        "<Filter/><Transition><Date>2099-01-01</Date><StorageClass>cold</StorageClass></Transition>",
    ]
    document = tagged("LifecycleConfiguration", *(f"<Rule><Status>Enabled</Status>{rule}</Rule>" for rule in rules))
    assert ask("PUT", "/box?lifecycle", document).status == 200
    ask("PUT", "/box?lifecycle", document.replace(b"<Days>9", b"<Days>0"))
    ask("PUT", "/box?lifecycle", document.replace(b"<Filter/>", b"<Filter/><Else/>"))
    ask("GET", "/box?lifecycle")
    ask("DELETE", "/box2?lifecycle")


def of_configurations(world: World) -> None:
    """Get each bucket configuration before and after it is set, and send one rejected request for each."""
    ask = world.ask
    origin = "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"
    cors = f"<ID>a</ID>{origin}<AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>5</MaxAgeSeconds>"
    condition = "<KeyPrefixEquals>a</KeyPrefixEquals><HttpErrorCodeReturnedEquals>404</HttpErrorCodeReturnedEquals>"
    redirect = "<Protocol>http</Protocol><HostName>a.example</HostName><HttpRedirectCode>302</HttpRedirectCode>"
    routing = "".join(
        f"<RoutingRule><Condition>{condition}</Condition><Redirect>{redirect}{replaced}</Redirect></RoutingRule>"
        for replaced in ("<ReplaceKeyWith>b</ReplaceKeyWith>", "<ReplaceKeyPrefixWith>b</ReplaceKeyPrefixWith>")
    )
    site = "<IndexDocument><Suffix>i</Suffix></IndexDocument><ErrorDocument><Key>e</Key></ErrorDocument>"
    everywhere = (
        "<RedirectAllRequestsTo><HostName>a.example</HostName><Protocol>https</Protocol></RedirectAllRequestsTo>"
    )
    switches = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
    block = "".join(f"<{name}>false</{name}>" for name in switches)
    documents = (
        ("cors", "CORSConfiguration", f"<CORSRule>{cors}</CORSRule>"),
        ("website", "WebsiteConfiguration", everywhere),
        ("website", "WebsiteConfiguration", f"{site}<RoutingRules>{routing}</RoutingRules>"),
        ("publicAccessBlock", "PublicAccessBlockConfiguration", block),
        ("abac", "AbacStatus", "<Status>Disabled</Status>"),
        ("accelerate", "AccelerateConfiguration", "<Status>Suspended</Status>"),
        ("requestPayment", "RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>"),
    )
    for name, root, content_of in documents:
        ask("GET", f"/box2?{name}")
        assert ask("PUT", f"/box2?{name}", tagged(root, content_of)).status == 200, name
        ask("PUT", f"/box2?{name}", b"<x")
        assert ask("GET", f"/box2?{name}").status == 200
    for name in ("cors", "website", "publicAccessBlock"):
        ask("DELETE", f"/box2?{name}")
    owner = ask("GET", "/box2?acl").text("ID")
    grantee = (
        '<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser">'
        f"<ID>{owner}</ID></Grantee><Permission>READ</Permission>"
    )
    everybody = '<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="Group"><URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee><Permission>READ</Permission></Grant>'
    for number, kind in enumerate(
        (
            "<SimplePrefix/>",
            "<PartitionedPrefix><PartitionDateSource>EventTime</PartitionDateSource></PartitionedPrefix>",
        )
    ):
        grants = "" if number else f"<TargetGrants><Grant>{grantee}</Grant>{everybody}</TargetGrants>"
        where = f"<TargetBucket>box2</TargetBucket><TargetPrefix>logs/</TargetPrefix>{grants}"
        enabled = f"<LoggingEnabled>{where}<TargetObjectKeyFormat>{kind}</TargetObjectKeyFormat></LoggingEnabled>"
        assert ask("PUT", "/box2?logging", tagged("BucketLoggingStatus", enabled)).status == 200
        ask("GET", "/box2?logging")
    ask("PUT", "/box2?logging", tagged("BucketLoggingStatus", enabled.replace("box2", "absent")))
    ask("PUT", "/box2?logging", tagged("BucketLoggingStatus"))


def of_annotations(world: World) -> None:
    ask = world.ask
    ask("GET", "/box/copy?annotation&annotationName=a")
    for name in ("a", "b"):
        assert ask("PUT", f"/box/copy?annotation&annotationName={name}", b"text").status == 200
    ask("PUT", "/box/copy?annotation&annotationName=a", b"text", x_amz_object_if_match="x")
    ask("PUT", "/box/copy?annotation&annotationName=a", b"\xff")
    ask("GET", "/box/copy?annotation&annotationName=a", x_amz_checksum_mode="ENABLED")
    token = ask("GET", "/box/copy?annotation&max-annotation-results=1&annotation-prefix=a").body
    assert b"AnnotationPrefix" in token
    following = ask("GET", "/box/copy?annotation&max-annotation-results=1").text("NextContinuationToken")
    ask("GET", f"/box/copy?annotation&continuation-token={following}")
    ask("DELETE", "/box/copy?annotation&annotationName=a")
    ask("PUT", "/box/renamed?renameObject", x_amz_rename_source="copy", x_amz_client_token="1")
    ask("PUT", "/box/renamed?renameObject", x_amz_rename_source="absent")
    ask("PUT", "/box/copy?renameObject", x_amz_rename_source="renamed")


def of_locks(world: World) -> None:
    ask = world.ask
    ask("GET", "/box2?object-lock")
    rule = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><{0}>1</{0}></DefaultRetention></Rule>"
    for period in ("Days", "Years"):
        document = tagged(
            "ObjectLockConfiguration", "<ObjectLockEnabled>Enabled</ObjectLockEnabled>", rule.format(period)
        )
        ask("PUT", "/box2?object-lock", document)
        ask("PUT", "/vault?object-lock", document.replace(b">1<", b">0<"))
        assert ask("PUT", "/vault?object-lock", document).status == 200
        ask("GET", "/vault?object-lock")
    ask("PUT", "/vault/k", b"k")
    for subresource, document in (
        ("retention", b"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2099-01-01</RetainUntilDate></Retention>"),
        ("legal-hold", b"<LegalHold><Status>ON</Status></LegalHold>"),
    ):
        ask("GET", f"/vault/k?{subresource}")
        assert ask("PUT", f"/vault/k?{subresource}", document).status == 200
        assert ask("GET", f"/vault/k?{subresource}").status == 200
        ask("PUT", f"/vault/absent?{subresource}", document)
    ask("GET", "/vault/k", if_none_match=ask("HEAD", "/vault/k").headers["ETag"])
    ask("PUT", "/vault?versioning", tagged("VersioningConfiguration", "<Status>Suspended</Status>"))
    ask("DELETE", "/vault/k?versionId=" + ask("GET", "/vault/k").headers["x-amz-version-id"])


def of_select(world: World) -> None:
    """A valid query needs the extra `select`, so only tests/api/s3/objects/test_select.py sends one."""
    world.ask("PUT", "/box2/table", b"a")
    assert world.ask("POST", "/box2/table?select&select-type=2", tagged("SelectRequest", "")).status == 400
    world.ask("DELETE", "/box2/table")


def of_restores(world: World) -> None:
    ask, document = world.ask, tagged("RestoreRequest", "<Days>1</Days>")
    assert ask("POST", "/box2/absent?restore", document).status == 404
    ask("PUT", "/box2/label", b"k")
    assert ask("POST", "/box2/label?restore", document).status == 403
    ask("PUT", "/box2/label", b"k", x_amz_storage_class="cold")
    assert ask("POST", "/box2/label?restore", document).status == 202
    assert ask("POST", "/box2/label?restore", document).status == 409
    assert "x-amz-restore" in ask("GET", "/box2/label").headers
    for listing in ("/box2", "/box2?list-type=2", "/box2?versions"):
        assert (
            ask("GET", listing, x_amz_optional_object_attributes="RestoreStatus").text("IsRestoreInProgress") == "true"
        )
    version = world.store.metadata.look_up("box2", "label").version
    assert version is not None
    follow_restore(world.store, version, world.store.date_ms())
    for listing in ("/box2", "/box2?list-type=2", "/box2?versions"):
        assert ask("GET", listing, x_amz_optional_object_attributes="RestoreStatus").text("RestoreExpiryDate")
    ask("DELETE", "/box2/label")


def of_encryption(world: World) -> None:
    ask = world.ask
    ask("GET", "/box2?encryption")
    blocked = "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>"
    for kind, key in (("aws:kms", "<KMSMasterKeyID>first</KMSMasterKeyID>"), ("AES256", "")):
        default = f"<SSEAlgorithm>{kind}</SSEAlgorithm>{key}"
        rule = f"<Rule><ApplyServerSideEncryptionByDefault>{default}</ApplyServerSideEncryptionByDefault>"
        rule += f"<BucketKeyEnabled>true</BucketKeyEnabled>{blocked}</Rule>"
        assert ask("PUT", "/box2?encryption", tagged("ServerSideEncryptionConfiguration", rule)).status == 200
        ask("GET", "/box2?encryption")
        ask("PUT", "/box2/k", b"k")
    ask("PUT", "/box2?encryption", tagged("ServerSideEncryptionConfiguration", "<Rule/>"))
    upload = ask("POST", "/box2/k?uploads").text("UploadId")
    ask("PUT", f"/box2/k?uploadId={upload}&partNumber=1", b"k")
    ask("DELETE", f"/box2/k?uploadId={upload}")
    for method in ("GET", "HEAD", "DELETE"):
        ask(method, "/box2/k")
    ask("DELETE", "/box2?encryption")


def of_objects(world: World, acl: bytes, tags: bytes) -> None:
    ask = world.ask
    described = {
        "content-type": "text/plain", "cache-control": "no-store", "content-disposition": "inline",
        "content-encoding": "gzip", "content-language": "en", "expires": "0", "x-amz-meta-a": "b",
        "x-amz-storage-class": "GLACIER", "x-amz-website-redirect-location": "/", "x-amz-tagging": "a=b",
        "x-amz-server-side-encryption": "AES256",
    }  # fmt: skip
    ask("PUT", "/box/gone", b"x")
    ask("DELETE", "/box/gone")
    version = ask("PUT", "/box/k", b"hello", **described).headers["x-amz-version-id"]
    ask("PUT", "/box/k", b"x", x_amz_checksum_sha256=base64.b64encode(hashlib.sha256(b"y").digest()).decode())
    ask("PUT", "/box/k", b"x", if_none_match="*")
    ask("PUT", "/box/" + "k" * 1025, b"x")
    for method in ("GET", "HEAD"):
        etag = ask(method, "/box/k", x_amz_checksum_mode="ENABLED").headers["ETag"]
        ask(method, f"/box/k?versionId={version}&partNumber=1", x_amz_checksum_mode="ENABLED")
        ask(method, "/box/k", range="bytes=1-2")
        ask(method, "/box/k", range="bytes=9-")
        ask(method, "/box/k", if_none_match=etag)
        ask(method, "/box/k", if_match='"other"')
        ask(method, "/box/k?partNumber=2")
        ask(method, "/box/absent")
        ask(method, "/box/gone")
    marker = ask("HEAD", "/box/gone").headers["x-amz-version-id"]
    ask("GET", f"/box/gone?versionId={marker}")
    ask("PUT", "/box/copy", x_amz_copy_source=f"box/k?versionId={version}")
    ask("PUT", "/box/copy", x_amz_copy_source="box/absent")
    for algorithm in CHECKSUM_ALGORITHMS:
        ask("PUT", "/box/copy", x_amz_copy_source="box/k", x_amz_checksum_algorithm=algorithm)
        ask("GET", "/box/copy?attributes", x_amz_object_attributes="Checksum,ETag,ObjectSize,StorageClass")
    for subresource, written in (("acl", acl), ("tagging", tags)):
        ask("GET", f"/box/k?{subresource}")
        ask("PUT", f"/box/k?{subresource}", written)
        ask("GET", f"/box/k?{subresource}")
        ask("GET", f"/box/gone?{subresource}")
        ask("GET", f"/box/gone?{subresource}&versionId={marker}")
    ask("DELETE", "/box/k?tagging")
    listed = (
        "<Object><Key>none</Key></Object>",
        f"<Object><Key>gone</Key><VersionId>{marker}</VersionId></Object>",
        "<Object><Key>x</Key><VersionId>null</VersionId><ETag>e</ETag></Object>",
    )
    body = tagged("Delete", *listed)
    ask("POST", "/box?delete", body, content_md5=base64.b64encode(hashlib.md5(body).digest()).decode())
    ask("DELETE", "/box/k", if_match='"other"')
    ask("DELETE", "/box/k?versionId=" + version)


def of_uploads(world: World) -> None:
    ask = world.ask
    for algorithm in CHECKSUM_ALGORITHMS:
        with_checksum = {"x-amz-checksum-algorithm": algorithm}
        upload = ask("POST", "/box/multi?uploads", **with_checksum).text("UploadId")
        parts = []
        for number, data in enumerate((PART, b"end"), 1):
            ask("PUT", f"/box/multi?uploadId={upload}&partNumber={number}", data)
            value = checksum_of(algorithm, data)
            md5 = hashlib.md5(data).hexdigest()
            parts.append(
                f"<Part><PartNumber>{number}</PartNumber><ETag>{md5}</ETag><Checksum{algorithm}>{value}"
                f"</Checksum{algorithm}></Part>"
            )
        ask("GET", f"/box/multi?uploadId={upload}&max-parts=1&encoding-type=url")
        ask("GET", f"/box/multi?uploadId={upload}")
        if algorithm == CHECKSUM_ALGORITHMS[0]:
            ask("GET", "/box?uploads&max-uploads=1&encoding-type=url")
        ask("POST", f"/box/multi?uploadId={upload}", tagged("CompleteMultipartUpload", *reversed(parts)))
        ask("POST", f"/box/multi?uploadId={upload}", tagged("CompleteMultipartUpload", *parts))
        ask("GET", "/box/multi?attributes", x_amz_object_attributes="ObjectParts", x_amz_max_parts="1")
        ask("GET", "/box/multi?attributes", x_amz_object_attributes="ObjectParts")
        upload = ask("POST", "/box/multi?uploads", **with_checksum).text("UploadId")
        target = f"/box/multi?uploadId={upload}&partNumber=1"
        ask("PUT", target, x_amz_copy_source="box/copy", x_amz_copy_source_range="bytes=1-2")
        ask("PUT", target, x_amz_copy_source="box/copy", x_amz_copy_source_range="bytes=1-200")
    for method in ("GET", "HEAD"):
        ask(method, "/box/multi?partNumber=2", x_amz_checksum_mode="ENABLED")
    ask("GET", "/box?uploads&max-uploads=1&delimiter=u")
    ask("GET", "/box?uploads&max-uploads=1")
    ask("DELETE", f"/box/multi?uploadId={upload}")
    ask("DELETE", f"/box/multi?uploadId={upload}")


def of_reports(world: World) -> None:
    tag = "<Tag><Key>a</Key><Value>b</Value></Tag>"
    terms = ("<Prefix>a</Prefix>", tag, f"<And><Prefix>a</Prefix>{tag}</And>")
    filters = [f"<Filter>{each}</Filter>" for each in terms]
    to = (
        "<Destination><S3BucketDestination><Bucket>arn:aws:s3:::box2</Bucket><Format>CSV</Format><Prefix>p</Prefix>"
        "<{0}>000000000000</{0}>{1}</S3BucketDestination></Destination>"
    ).format
    export = f"<DataExport><OutputSchemaVersion>V_1</OutputSchemaVersion>{to('BucketAccountId', '')}</DataExport>"
    inventory = (
        "<IsEnabled>false</IsEnabled><Schedule><Frequency>Daily</Frequency></Schedule><IncludedObjectVersions>All"
        f"</IncludedObjectVersions><OptionalFields><Field>Size</Field></OptionalFields>{filters[0]}"
    )
    methods = ("<SSE-S3/>", "<SSE-KMS><KeyId>first</KeyId></SSE-KMS>")
    for kind, contents in {
        "Metrics": filters,
        "Analytics": [f"{each}<StorageClassAnalysis>{export}</StorageClassAnalysis>" for each in filters],
        "Inventory": [inventory + to("AccountId", f"<Encryption>{each}</Encryption>") for each in methods],
    }.items():
        target = f"/box?{kind.lower()}"
        for number in range(101):
            body = tagged(f"{kind}Configuration", f"<Id>{number}</Id>", contents[number % len(contents)])
            world.ask("PUT", f"{target}&id={number}", body)
        world.ask("GET", f"{target}&continuation-token={world.ask('GET', target).text('NextContinuationToken')}")
        world.ask("DELETE", f"{target}&id=1")
        world.ask("GET", f"{target}&id=1")


def of_replication(world: World) -> None:
    ask, on, tag = world.ask, "<Status>Enabled</Status>", "<Tag><Key>k</Key><Value>v</Value></Tag>"
    for name in ("original", "mirror"):
        ask("PUT", f"/{name}")
        ask("PUT", f"/{name}?versioning", tagged("VersioningConfiguration", on))
    common = (
        f"{on}<ExistingObjectReplication>{on}</ExistingObjectReplication><SourceSelectionCriteria>"
        f"<SseKmsEncryptedObjects>{on}</SseKmsEncryptedObjects><ReplicaModifications>{on}</ReplicaModifications>"
        "</SourceSelectionCriteria><Destination><Bucket>arn:aws:s3:::mirror</Bucket><Account>1</Account>"
        "<StorageClass>STANDARD</StorageClass><AccessControlTranslation><Owner>Destination</Owner>"
        "</AccessControlTranslation><EncryptionConfiguration><ReplicaKmsKeyID>first</ReplicaKmsKeyID>"
        f"</EncryptionConfiguration><ReplicationTime>{on}<Time><Minutes>15</Minutes></Time></ReplicationTime>"
        f"<Metrics>{on}<EventThreshold><Minutes>15</Minutes></EventThreshold></Metrics></Destination>"
    )
    deletes = "".join(
        f"<{each}><Status>Disabled</Status></{each}>" for each in ("DeleteMarkerReplication", "DeleteReplication")
    )
    filters = ("<Prefix>p</Prefix>", tag, f"<And><Prefix>p</Prefix>{tag}</And>")
    for scope in ("<Prefix/>", *(f"<Priority>1</Priority><Filter>{each}</Filter>{deletes}" for each in filters)):
        rules = tagged("ReplicationConfiguration", f"<Rule>{scope}{common}</Rule>")
        assert ask("PUT", "/original?replication", rules).status == 200
        ask("GET", "/original?replication")
    for _ in range(2):  # with rules, and without
        ask("PUT", "/original?replication-reset")
        ask("GET", "/original?replication-reset-status")
        ask("GET", "/original?replication-metrics=2")
        ask("DELETE", "/original?replication")
    ask("GET", "/original?replication")


def of_notifications(world: World) -> None:
    world.ask("PUT", "/notifying")
    rules = "".join(
        f"<{kind}Configuration><{kind}>arn:aws:{arn}hook</{kind}><Event>s3:ObjectCreated:*</Event><Filter><S3Key>"
        f"<FilterRule><Name>prefix</Name><Value>{kind}</Value></FilterRule></S3Key></Filter></{kind}Configuration>"
        for kind, arn in (("Queue", "sqs:::"), ("Topic", "sns:::"), ("CloudFunction", "lambda:::function:"))
    )
    body = tagged("NotificationConfiguration", rules)
    assert world.ask("PUT", "/notifying?notification", body, x_amz_skip_destination_validation="true").status == 200
    world.ask("GET", "/notifying?notification")
    world.store.feed.is_stopping = True  # so that the responses end
    for path in ("/", "/notifying"):
        assert world.ask("GET", f"{path}?events=s3%3AObjectCreated%3APut").status == 200


def of_listings(world: World) -> None:
    ask = world.ask
    for listing in ("", "list-type=2&fetch-owner=true&start-after=a&", "versions&"):
        ask("GET", f"/box?{listing}max-keys=1&encoding-type=url")
        ask("GET", f"/box?{listing}max-keys=1&delimiter=o")
        ask("GET", f"/box?{listing}delimiter=u&prefix=")
    token = ask("GET", "/box?list-type=2&max-keys=1").text("NextContinuationToken")
    ask("GET", f"/box?list-type=2&continuation-token={token}")


@pytest.fixture(scope="module")
def world(tmp_path_factory: pytest.TempPathFactory) -> World:
    made = World(str(tmp_path_factory.mktemp("world")))
    scenario(made)
    return made


def test_the_scenario_calls_every_operation(world: World) -> None:
    assert set(world.answers) == set(OPERATIONS)


@for_each("name", OPERATIONS)
def test_responses_have_documented_statuses_codes_and_headers(world: World, name: str) -> None:
    operation = OPERATIONS[name]
    for answer in world.answers[name]:
        response = operation.response(answer.status)
        if answer.status >= 400 and answer.body:
            assert answer.text("Code") in {*operation.node.get("x-errors", ()), "InvalidArgument", "InvalidRequest"}
        if response is None:
            assert answer.text("Code") in document()["x-errors-of-every-operation"], answer
        else:
            assert not undocumented(set(answer.headers) - ALWAYS, set(response.get("headers", ()))), answer


def undocumented(sent: set[str], named: set[str]) -> set[str]:
    """Return the sent headers that no documented name covers. Content-Type is documented with the content instead."""
    prefixes = tuple(name[:-1] for name in named if name.endswith("*"))
    return {name for name in sent if name not in named and not name.startswith(prefixes or ("\0",))} - {"Content-Type"}


WITH_DOCUMENT = [
    name
    for name, operation in OPERATIONS.items()
    if "application/xml" in (operation.response(200) or {}).get("content", {})
]


@for_each("name", WITH_DOCUMENT)
def test_documents_have_exactly_the_documented_elements(world: World, name: str) -> None:
    response = OPERATIONS[name].response(200)
    assert response is not None
    schema = resolved(response["content"]["application/xml"]["schema"])
    roots = [ET.fromstring(answer.body) for answer in world.answers[name] if answer.status == 200 and answer.is_xml]
    assert roots
    assert {root.tag for root in roots} == {f"{{{NAMESPACE}}}{schema['xml']['name']}"}
    assert schema["xml"]["namespace"] == NAMESPACE
    assert set().union(*map(elements_sent, roots)) == elements_documented(schema)


def test_errors_have_the_documented_elements(world: World) -> None:
    refused = [
        answer for answers in world.answers.values() for answer in answers if answer.status >= 400 and answer.body
    ]
    named = elements_documented(resolved({"$ref": "#/components/schemas/Error"}))
    for answer in refused:
        error = ET.fromstring(answer.body)
        assert error.tag == "Error"
        assert named <= {local(child.tag) for child in error}
