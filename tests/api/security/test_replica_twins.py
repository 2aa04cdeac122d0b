"""S-09: Tests that a replica request gives no more rights than its twin, the ordinary request with the same effect.

These tests fail on version 0.12.1, where the Replicate action alone decided.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from uuid import uuid4

import pytest

from bleepstore.domain.policy.condition_keys import FAMILIES, PRESENT
from tests.api.iam.conftest import Account, policy
from tests.api.s3 import raw
from tests.api.s3.conftest import customer_key
from tests.api.security.ways_to_write import Headers
from tests.api.security.write_conditions import EVERYBODY, KEYS, RETAINED, SSE, tag_set
from tests.support.replicas import Sender

pytestmark = pytest.mark.full

NAMED = ("s3:ReplicateObject", "s3:ReplicateTags", "s3:ReplicateDelete")
ORDINARY = ["s3:Put*", "s3:Delete*", "s3:Abort*"]
TAGGED, PUBLIC, HELD = {"x-amz-tagging": "a=b"}, {"x-amz-acl": "public-read"}, {"x-amz-object-lock-legal-hold": "ON"}
GRANTED = {
    f"x-amz-grant-{each}": f"uri={EVERYBODY}" for each in ("read", "read-acp", "write", "write-acp", "full-control")
}
DESCRIBED = {
    SSE: "aws:kms",
    f"{SSE}-aws-kms-key-id": "a",
    "x-amz-storage-class": "STANDARD_IA",
    "x-amz-website-redirect-location": "/a",
    "referer": "b",
    "user-agent": "b",
}
CUSTOMER = dict(
    zip(
        (f"{SSE}-customer-{each}" for each in ("algorithm", "key", "key-md5")), customer_key(b"c").values(), strict=True
    )
)
RETENTION = b"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2100-01-01T00:00:00Z</RetainUntilDate></Retention>"
PARTS = b"<CompleteMultipartUpload><Part><PartNumber>9</PartNumber><ETag>e</ETag></Part></CompleteMultipartUpload>"
Pair = tuple[Callable[[], raw.Reply], Callable[[], raw.Reply]]


class Scene:
    """A user without permissions, and a bucket in which root has a tagged version."""

    def __init__(self, account: Account) -> None:
        self.account, self.user, self.s3 = account, account.user(), account.server.client()
        self.bucket, self.keys = self.user.name, self.user.keys
        self.session: Headers = {}
        self.s3.create_bucket(Bucket=self.bucket, ObjectLockEnabledForBucket=True)
        self.version_id = self.s3.put_object(Bucket=self.bucket, Key="k", Tagging="a=b")["VersionId"]
        self.root = Sender(account.server, self.bucket)

    def set_bucket_policy(self, effect: str, **more: object) -> None:
        caller = {"AWS": f"arn:aws:iam::000000000000:user/{self.user.name}"}
        statement = {"Effect": effect, "Principal": caller, "Resource": f"arn:aws:s3:::{self.bucket}/*", **more}
        self.s3.put_bucket_policy(Bucket=self.bucket, Policy=json.dumps({"Statement": [statement]}))

    def limit_session(self, *actions: str) -> None:
        sts = self.account.client(*self.user.keys, "sts")
        found = sts.assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="any", Policy=policy(*actions))[
            "Credentials"
        ]
        self.keys = found["AccessKeyId"], found["SecretAccessKey"]
        self.session = {"x-amz-security-token": found["SessionToken"]}

    def plain(self, method: str, query: str, body: bytes = b"", headers: Headers | None = None) -> raw.Reply:
        sent = self.session | (headers or {})
        return raw.request(self.account.server, method, f"/{self.bucket}/k?{query}", body, sent, keys=self.keys)

    def replica(self, method: str, query: str, body: bytes = b"", headers: Headers | None = None) -> raw.Reply:
        return Sender(self.account.server, self.bucket, self.keys).send(
            method, query, body, self.session | (headers or {})
        )

    def change(self, headers: Headers) -> raw.Reply:
        named = f"versionId={self.version_id}"
        return self.replica("PUT", named, b"", {"x-amz-copy-source": f"{self.bucket}/k?{named}", **headers})

    def denied(self) -> tuple[set[str], set[str]]:
        """Send every request in both forms. Return the names of the ordinary ones and of the replicas that are denied."""
        pairs = self.pairs()
        replicas = {name for name, (_, send) in pairs.items() if send().status == 403}
        return {name for name, (send, _) in pairs.items() if send().status == 403}, replicas

    def pairs(self) -> dict[str, Pair]:
        everything = TAGGED | PUBLIC | RETAINED | HELD | DESCRIBED
        upload_id = raw.request(self.account.server, "POST", f"/{self.bucket}/k?uploads", b"", everything).text(
            "UploadId"
        )
        replica_id, absent = self.root.begin(str(uuid4()), everything), f"versionId={uuid4()}"

        def new(method: str, query: str, headers: Headers, instead: Headers | None = None) -> Pair:
            named = f"{query}&versionId={uuid4()}".lstrip("&")
            return partial(self.plain, method, query, b"", headers), partial(
                self.replica, method, named, b"", instead or headers
            )

        def upload(method: str, query: str, body: bytes = b"") -> Pair:
            ordinary = partial(self.plain, method, f"uploadId={upload_id}{query}", body)
            return ordinary, partial(self.replica, method, f"uploadId={replica_id}{query}", body)

        def change(subresource: str, body: bytes, headers: Headers) -> Pair:
            query = f"{subresource}&versionId={self.version_id}"
            return partial(self.plain, "PUT", query, body, {} if body else headers), partial(self.change, headers)

        return {
            "put": new("PUT", "", DESCRIBED),
            "put if": new("PUT", "", {"if-none-match": "*", "if-match": "*"}),
            "put with tags": new("PUT", "", TAGGED),
            "put with grants": new("PUT", "", GRANTED),
            "put with lock": new("PUT", "", RETAINED | HELD),
            "begin": new("POST", "uploads", everything),
            "begin with SSE-C": new("POST", "uploads", CUSTOMER, {"x-bleepstore-wrapped-key": "a2V5", SSE: "AES256"}),
            "part": upload("PUT", "&partNumber=1"),
            "complete": upload("POST", "", PARTS),
            "abort": upload("DELETE", ""),
            "marker": new("DELETE", "", {}, {"x-minio-source-deletemarker": "true"}),
            "delete": (partial(self.plain, "DELETE", absent), partial(self.replica, "DELETE", absent)),
            "tags": change(
                "tagging", tag_set("Tagging", "TagSet", a="b"), {"x-amz-tagging-directive": "REPLACE", **TAGGED}
            ),
            "acl": change("acl", b"", PUBLIC),
            "retention": change("retention", RETENTION, RETAINED),
            "hold": change("legal-hold", b"<LegalHold><Status>ON</Status></LegalHold>", HELD),
        }


@pytest.fixture(scope="module")
def account(shared_server):
    server = shared_server("--encryption.keys", KEYS, "--encryption.by_default", "false")
    return Account(server, Account(server, None).client(server.access_key, server.secret_key))


@pytest.fixture
def scene(account):
    return Scene(account)


@pytest.mark.parametrize("key", [*PRESENT, *(f"{each}a" for each in FAMILIES)])
def test_a_condition_denies_a_replica_exactly_if_it_denies_its_twin(scene, key):
    scene.user.allow(scene.account, "s3:*", *NAMED)
    values = ["b", "true", "ON", "GOVERNANCE", "aws:kms", "public-read", scene.version_id]
    seen = set()
    for condition in ({"Null": {key: "true"}}, {"Null": {key: "false"}}, {"StringEquals": {key: values}}):
        scene.set_bucket_policy("Deny", Action=ORDINARY, Condition=condition)
        ordinary, replicas = scene.denied()
        assert replicas == ordinary, condition
        seen.add("put" in ordinary)
    assert seen == {False, True}


@pytest.mark.parametrize("grant", ["own", "bucket", "NotAction", "session", "own, and the session names them"])
def test_a_wildcard_gives_replicas_only_the_rights_of_their_twins(scene, grant):
    wildcards = ["s3:*Object", "s3:Replicate*"]
    if grant == "bucket":
        scene.set_bucket_policy("Allow", Action=wildcards)
    elif grant == "NotAction":
        scene.set_bucket_policy("Allow", NotAction=["s3:PutObject?*", "s3:DeleteObject?*"])
    elif grant == "session":
        scene.user.allow(scene.account, "s3:*", *NAMED)
        scene.limit_session(*wildcards)
    else:
        scene.user.allow(scene.account, *wildcards)
        if grant != "own":
            scene.limit_session("s3:*", *NAMED)
    ordinary, replicas = scene.denied()
    assert replicas == ordinary
    assert replicas & {"put", "marker", "acl", "hold", "put with lock"} == {"acl", "hold", "put with lock"}


def test_the_named_actions_suffice_within_a_wide_limit_and_allow_nothing_else(scene):
    scene.user.allow(scene.account, *NAMED)
    scene.limit_session("s3:*")
    ordinary, replicas = scene.denied()
    assert (replicas, ordinary) == ({"delete"}, set(scene.pairs()))
    assert scene.change({}).text("ETag") == '""'
    assert scene.change({"x-amz-copy-source-if-match": "e"}).status == 403


@pytest.mark.parametrize("action", ["s3:ReplicateObject", "s3:PutObjectAcl"])
def test_a_denial_on_a_versions_tag_holds_for_its_change(scene, action):
    scene.user.allow(scene.account, *NAMED)
    scene.user.allow(scene.account, action, effect="Deny", Condition={"StringEquals": {"s3:ExistingObjectTag/a": "b"}})
    assert scene.change(PUBLIC).status == 403


def test_a_wildcard_does_not_turn_governance_into_compliance(scene):
    scene.user.allow(scene.account, "s3:*Object", "s3:PutObjectRetention")
    assert scene.change(RETAINED).status == 200
    assert scene.change(RETAINED | {"x-amz-object-lock-mode": "COMPLIANCE"}).status == 403


@pytest.mark.parametrize("action", ["s3:ReplicateDelete", "s3:DeleteObjectVersion"])
def test_replacing_a_version_needs_the_rights_to_delete_it(scene, action):
    scene.user.allow(scene.account, "s3:*", *NAMED)
    scene.root.put("null")
    replacing, upload_id = {"if-match": "*"}, scene.root.begin("null")
    assert scene.replica("PUT", "versionId=null", b"second", replacing).status == 200
    scene.set_bucket_policy("Deny", Action=action, Condition={"StringEquals": {"s3:VersionId": "null"}})
    assert scene.replica("PUT", "versionId=null", b"third", replacing).status == 403
    assert scene.replica("POST", f"uploadId={upload_id}", PARTS, replacing).status == 403
