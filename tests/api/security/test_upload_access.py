"""S-09: Tests who may start a multipart upload, and who may continue an upload that another user started.

Source: "Multipart upload API and permissions", AWS S3 user guide.
"""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from bleepstore.domain.names import canonical_id
from tests.api.s3.naming import fresh_name, refusal
from tests.api.security.acl_matrix import ALICE, ANYBODY, BOB, ROOT, World
from tests.api.security.policies import Statement, policy, statement
from tests.support.servers import RunningServer
from tests.support.signing import Draft
from tests.system.server.wire import ask

KEY = "big"
DENIED = (403, "AccessDenied")


@dataclass(frozen=True)
class Uploads:
    """Uploads in a private bucket of alice's, where bob has only the PutObject permission."""

    world: World
    bucket: str

    def begin(self, caller: str) -> dict[str, str]:
        """Start an upload with one part, and return the parameters that identify it."""
        client = self.world.client(caller)
        upload_id = client.create_multipart_upload(Bucket=self.bucket, Key=KEY)["UploadId"]
        named = {"Bucket": self.bucket, "Key": KEY, "UploadId": upload_id}
        client.upload_part(**named, PartNumber=1, Body=b"a part")
        return named

    def allow(self, *statements: Statement) -> None:
        put_object = statement(self.bucket, "PutObject", who=canonical_id(BOB))
        self.world.client(ALICE).put_bucket_policy(Bucket=self.bucket, Policy=policy(put_object, *statements))


@pytest.fixture
def uploads(guarded: RunningServer) -> Uploads:
    made = Uploads(World(guarded), fresh_name("uploads"))
    made.world.client(ALICE).create_bucket(Bucket=made.bucket)
    made.allow()
    return made


def test_anonymous_callers_cannot_begin_an_upload(uploads: Uploads) -> None:
    """S-09: This applies even if the bucket's policy or ACL lets anonymous callers write."""
    alice = uploads.world.client(ALICE)
    uploads.allow(statement(uploads.bucket, "*"))
    alice.put_bucket_acl(Bucket=uploads.bucket, ACL="public-read-write")
    port, target = uploads.world.server.port, f"/{uploads.bucket}/{KEY}"
    answers = [
        ask(port, uploads.world.signed(Draft(method, target + query, body=b"body"), ANYBODY).wire())
        for method, query in (("PUT", ""), ("POST", "?uploads"))
    ]
    assert [(answer.status, answer.code) for answer in answers] == [(200, ""), DENIED]
    assert "Uploads" not in alice.list_multipart_uploads(Bucket=uploads.bucket)


def test_initiator_can_list_parts_and_abort_the_upload(uploads: Uploads) -> None:
    """S-09: s3:PutObject is enough."""
    bob = uploads.world.client(BOB)
    named = uploads.begin(BOB)
    assert [part["PartNumber"] for part in bob.list_parts(**named)["Parts"]] == [1]
    bob.abort_multipart_upload(**named)
    assert "Uploads" not in uploads.world.client(ALICE).list_multipart_uploads(Bucket=uploads.bucket)


def test_explicit_deny_applies_to_the_upload_initiator(uploads: Uploads) -> None:
    """S-09."""
    bob, named = uploads.world.client(BOB), uploads.begin(BOB)
    uploads.allow(statement(uploads.bucket, "AbortMultipartUpload", "ListMultipartUploadParts", effect="Deny"))
    assert refusal(bob.list_parts, **named) == DENIED
    assert refusal(bob.abort_multipart_upload, **named) == DENIED


def test_other_users_need_a_policy_to_list_parts_or_abort_an_upload(uploads: Uploads) -> None:
    """S-09: Permission to write to the same key is not enough."""
    named = uploads.begin(ALICE)
    for caller in (BOB, ROOT):
        assert refusal(uploads.world.client(caller).list_parts, **named) == DENIED
        assert refusal(uploads.world.client(caller).abort_multipart_upload, **named) == DENIED
    actions = ("AbortMultipartUpload", "ListMultipartUploadParts")
    uploads.allow(statement(uploads.bucket, *actions, who=canonical_id(ROOT)))
    root = uploads.world.client(ROOT)
    assert [part["PartNumber"] for part in root.list_parts(**named)["Parts"]] == [1]
    root.abort_multipart_upload(**named)
    assert "Uploads" not in uploads.world.client(ALICE).list_multipart_uploads(Bucket=uploads.bucket)


def test_denial_is_the_same_whether_the_upload_exists_or_not(uploads: Uploads) -> None:
    """S-11."""
    root, named = uploads.world.client(ROOT), uploads.begin(BOB)
    for upload_id in (named["UploadId"], named["UploadId"][::-1]):
        assert refusal(root.list_parts, **{**named, "UploadId": upload_id}) == DENIED
        assert refusal(root.abort_multipart_upload, **{**named, "UploadId": upload_id}) == DENIED
