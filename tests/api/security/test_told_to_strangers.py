"""S-11: Tests that a caller with limited permissions cannot use them to infer information that the policy withholds."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable
from dataclasses import dataclass
from email.utils import formatdate

import pytest

from bleepstore.domain.names import canonical_id
from tests.api.s3.naming import fresh_name
from tests.api.security.acl_matrix import ALICE, BOB, World
from tests.api.security.policies import Statement, policy, statement
from tests.support.exchange import exchange
from tests.support.servers import RunningServer
from tests.support.signing import Draft
from tests.system.server.wire import Answer


class Shop:
    """alice's bucket, as bob sees it through a policy."""

    def __init__(self, server: RunningServer) -> None:
        self.world, self.bucket = World(server), fresh_name("told")
        self.alice = self.world.client(ALICE)
        self.alice.create_bucket(Bucket=self.bucket)

    def allow(self, *statements: Statement) -> None:
        self.alice.put_bucket_policy(Bucket=self.bucket, Policy=policy(*statements))

    def ask(self, *drafts: Draft) -> list[Answer]:
        """Send requests as bob."""
        requests = [(draft.method, self.world.signed(draft, BOB).wire()) for draft in drafts]
        return exchange(self.world.server.port, requests, lanes=1)


@pytest.fixture
def shop(guarded: RunningServer) -> Shop:
    return Shop(guarded)


@dataclass(frozen=True)
class State:
    """The properties that a conditional request claims the object `k` has."""

    etag: str
    size_bytes: int
    modified: str


WRONG = State(hashlib.md5(b"anything else", usedforsecurity=False).hexdigest(), 1, formatdate(0, usegmt=True))


def delete_objects(bucket: str, condition: str) -> Draft:
    body = f"<Delete><Object><Key>k</Key>{condition}</Object></Delete>".encode()
    digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
    return Draft("POST", f"/{bucket}?delete", [("Content-MD5", digest)], body)


CONDITIONAL: dict[str, Callable[[str, State], Draft]] = {
    "PUT by ETag": lambda bucket, state: Draft("PUT", f"/{bucket}/k", [("If-Match", state.etag)], b"new"),
    "copy by ETag": lambda bucket, state: Draft(
        "PUT", f"/{bucket}/k", [("If-Match", state.etag), ("x-amz-copy-source", f"/{bucket}/open")]
    ),
    "DELETE by ETag": lambda bucket, state: Draft("DELETE", f"/{bucket}/k", [("If-Match", state.etag)]),
    "DELETE by size": lambda bucket, state: Draft(
        "DELETE", f"/{bucket}/k", [("x-amz-if-match-size", str(state.size_bytes))]
    ),
    "DELETE by date": lambda bucket, state: Draft(
        "DELETE", f"/{bucket}/k", [("x-amz-if-match-last-modified-time", state.modified)]
    ),
    "DeleteObjects by ETag": lambda bucket, state: delete_objects(bucket, f"<ETag>{state.etag}</ETag>"),
    "DeleteObjects by size": lambda bucket, state: delete_objects(bucket, f"<Size>{state.size_bytes}</Size>"),
}


@pytest.mark.parametrize("way", CONDITIONAL)
def test_conditional_write_reveals_nothing_about_an_unreadable_object(shop: Shop, way: str) -> None:
    """S-11: s3:GetObject is also required. Source: "How to perform conditional deletes", AWS S3 user guide."""
    for key in ("k", "open"):
        shop.alice.put_object(Bucket=shop.bucket, Key=key, Body=b"what bob cannot read")
    headers = shop.alice.head_object(Bucket=shop.bucket, Key="k")["ResponseMetadata"]["HTTPHeaders"]
    right = State(headers["etag"], int(headers["content-length"]), headers["last-modified"])
    drafts = [CONDITIONAL[way](shop.bucket, state) for state in (WRONG, right)]
    writes = statement(shop.bucket, "PutObject", "DeleteObject", who=canonical_id(BOB))
    shop.allow(writes, statement(shop.bucket, "GetObject", who=canonical_id(BOB), where=["/open"]))
    assert [answer.code for answer in shop.ask(*drafts)] == ["AccessDenied", "AccessDenied"]
    shop.allow(writes, statement(shop.bucket, "GetObject", who=canonical_id(BOB)))
    assert [answer.code for answer in shop.ask(*drafts)] == ["PreconditionFailed", ""]


def test_wildcard_preconditions_do_not_require_read_permission(shop: Shop) -> None:
    """S-11: The condition "*" does not require s3:GetObject, so that every writer can avoid accidental overwrites."""
    shop.allow(statement(shop.bucket, "PutObject", "DeleteObject", who=canonical_id(BOB)))
    create = Draft("PUT", f"/{shop.bucket}/k", [("If-None-Match", "*")], b"new")
    delete = Draft("DELETE", f"/{shop.bucket}/k", [("If-Match", "*")])
    assert [answer.status for answer in shop.ask(create, create, delete)] == [200, 412, 204]


def test_permission_to_list_a_prefix_reveals_nothing_about_other_keys(shop: Shop) -> None:
    """S-11: A read has no `prefix` parameter, so it cannot satisfy a policy's condition on the prefix of a listing."""
    shop.alice.put_object(Bucket=shop.bucket, Key="secret/there", Body=b"x")
    lists_home = {"StringLike": {"s3:prefix": "home/*"}}
    shop.allow(statement(shop.bucket, "ListBucket", who=canonical_id(BOB), condition=lists_home))
    keys = ("secret/there", "secret/absent")
    queries = ("", "?prefix=home/", "?tagging&prefix=home/", "?acl&prefix=home/", "?versionId=null&prefix=home/")
    drafts = [Draft("GET", f"/{shop.bucket}/{key}{query}") for query in queries for key in keys]
    drafts += [Draft("HEAD", f"/{shop.bucket}/{key}?prefix=home/") for key in keys]
    assert {answer.status for answer in shop.ask(*drafts)} == {403}
    home, listing, other = shop.ask(
        Draft("GET", f"/{shop.bucket}/home/absent"),
        Draft("GET", f"/{shop.bucket}?list-type=2&prefix=home/"),
        Draft("GET", f"/{shop.bucket}?list-type=2&prefix=secret/"),
    )
    assert (home.code, listing.status, other.code) == ("NoSuchKey", 200, "AccessDenied")


@pytest.mark.parametrize("query", ["", "?annotation", "?attributes", "?tagging", "?acl", "?retention", "?legal-hold"])
def test_missing_key_returns_access_denied_without_list_permission(shop: Shop, query: str) -> None:
    """S-11."""
    shop.allow(statement(shop.bucket, "GetObject*", who=canonical_id(BOB)))
    assert shop.ask(Draft("GET", f"/{shop.bucket}/absent{query}"))[0].code == "AccessDenied"
