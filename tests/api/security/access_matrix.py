"""S-09: Checks a server against AWS's documentation, for each route × four callers × four means of access.

The expected results come from tests/api/security/documented_actions.py, never from the server's own rules. alice owns the
buckets. Objects and uploads belong to her or to bob, because a bucket policy grants no access to objects that other
accounts own.
"""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from bleepstore.s3.routing.rule import Rule
from tests.api.s3.naming import fresh_name
from tests.api.security.acl_matrix import ALICE, ANYBODY, BOB, ROOT, UNSIGNED_PAYLOAD, World
from tests.api.security.auth_matrix import RULES, Scene, draft_of
from tests.api.security.documented_actions import (
    BY_BUCKET_ACL,
    BY_OBJECT_ACL,
    OF_OWNERS_ACCOUNT,
    ON_ACCOUNT,
    ON_BUCKET,
    ON_KEY,
    ON_OBJECT,
    ON_UPLOAD,
    ON_VERSION,
    SIGNED_ONLY,
)
from tests.api.security.internal_metadata import FORM, form_of
from tests.api.security.policies import policy, statement
from tests.support.exchange import exchange
from tests.support.signing import Draft
from tests.system.reliability.concurrency.races import completion
from tests.system.server.wire import Answer

# The owner comes last, because she may delete the policy.
CALLERS = {
    BOB: "bob, whose object or upload it may be",
    ROOT: "another user",
    ANYBODY: "an anonymous caller",
    ALICE: "the bucket's owner",
}
DOCUMENTED: Mapping[str, str] = ON_ACCOUNT | ON_BUCKET | ON_KEY | ON_UPLOAD | ON_OBJECT

HERS, HIS, ABSENT = "hers", "his", "new"  # keys: alice's object, bob's, and one that requests write and delete
OWNERS = {HERS: ALICE, HIS: BOB}
EVERYBODY = 'uri="http://acs.amazonaws.com/groups/global/AllUsers"'

ALLOWED, REFUSED, NOT_FOR_OTHERS = "allowed", "refused", "405"


class Means(StrEnum):
    NOTHING = "nothing"
    ACL = "ACLs that grant everything to everybody"
    POLICY = "a policy that allows just this"
    DENIAL = "a policy that denies just this"


@dataclass(frozen=True)
class Route:
    """A route of the router, with the key to request and whether the request names a version."""

    rule: Rule
    key: str = HERS
    names_version: bool = False

    @property
    def actions(self) -> Sequence[str]:
        return (ON_VERSION if self.names_version else DOCUMENTED)[self.rule.operation].split()

    def __str__(self) -> str:
        path = self.rule.path.replace("<bucket>", "bucket").replace("<key:key>", self.key)
        parameters = [self.rule.subresource] if self.rule.subresource else []
        parameters += ["versionId"] if self.names_version else []
        return f"{self.rule.method} {path}{'?' if parameters else ''}{'&'.join(parameters)} ({self.rule.operation})"


def routes() -> Iterator[Route]:
    """Yield every route to test. Raises: KeyError, for a route whose operation is not documented."""
    # AbortMultipartUpload comes last, because the other routes need the upload.
    for rule in sorted(RULES, key=lambda rule: rule.operation == "AbortMultipartUpload"):
        about_object = rule.operation in ON_OBJECT or rule.copies
        for key in (HERS, HIS) if about_object else (ABSENT,) if rule.operation in ON_KEY else (HERS,):
            yield Route(rule, key)
            if rule.operation in ON_VERSION:
                yield Route(rule, key, names_version=True)


# -- Documented behaviour ----------------------------------------------------------------------------------------


def expected(route: Route, caller: str, means: Means) -> str:
    if means is Means.POLICY and caller != ALICE and OF_OWNERS_ACCOUNT.issuperset(route.actions):
        return NOT_FOR_OTHERS
    if caller == ANYBODY and route.rule.operation in SIGNED_ONLY:
        return REFUSED
    if means is Means.NOTHING and caller != ALICE and route.rule.operation == "DownloadListedObjects":
        return REFUSED  # the caller may neither list the bucket nor read by policy, so the list of keys is not read
    return ALLOWED if all(_may(route, action, caller, means) for action in route.actions) else REFUSED


def _may(route: Route, action: str, caller: str, means: Means) -> bool:
    operation = route.rule.operation
    if operation in ON_ACCOUNT:
        return True  # no bucket policy or ACL applies to these operations
    if means is Means.DENIAL:
        return caller == ALICE and action in OF_OWNERS_ACCOUNT
    if (operation in ON_OBJECT and action != "PutObject") or action == "GetObject":
        owner = OWNERS[route.key]
        by_acl = action in BY_OBJECT_ACL
    else:
        owner = ALICE
        # An ACL grants no access to uploads that other users started.
        by_acl = action in BY_BUCKET_ACL and (operation not in ON_UPLOAD or caller == BOB)
    if caller == owner or (caller == BOB and action in ("AbortMultipartUpload", "ListMultipartUploadParts")):
        return True
    return by_acl if means is Means.ACL else means is Means.POLICY and owner == ALICE


# -- Actual behaviour --------------------------------------------------------------------------------------------


def check_access(world: World, means: Means) -> int:
    """Send all requests in order on one connection and check the results. Return the number of matrix cells."""
    place = _Place(world, means)
    cells: list[tuple[Route, str] | None] = []  # None: a change of the policy
    requests: list[tuple[str, bytes]] = []
    for route in routes():
        if means in (Means.POLICY, Means.DENIAL) and route.rule.operation not in ON_ACCOUNT:
            cells.append(None)
            requests.append(("PUT", world.signed(place.policy(route.actions), ALICE).wire()))
        for caller in CALLERS:
            cells.append((route, caller))
            requests.append((route.rule.method, world.signed(place.draft(route, caller), caller).wire()))
    wrong = []
    for cell, answer in zip(cells, exchange(world.server.port, requests, lanes=1), strict=True):
        if cell is None:
            assert answer.status == 204, f"{answer.status} {answer.body.decode()}"
            continue
        route, caller = cell
        wanted = expected(route, caller, means)
        if outcome(answer) != wanted:
            wrong.append(f"{route}, {CALLERS[caller]}, {means}: expected {wanted}, got {answer.status} {answer.code}")
    count = sum(cell is not None for cell in cells)
    assert not wrong, f"{len(wrong)} of {count} cells are not as documented:\n" + "\n".join(wrong)
    return count


def outcome(answer: Answer) -> str:
    """Classify a response. An allowed request can still fail because nothing is configured or its body is invalid."""
    if answer.status == 403 or answer.code == "AccessDenied":  # DeleteObjects reports a denial for each key
        return REFUSED
    return ALLOWED if answer.status not in (405, 500) else str(answer.status)


class _Place:
    """alice's bucket, with one object of hers and one of bob's.

    For each caller, bob has started uploads to both keys.
    """

    def __init__(self, world: World, means: Means) -> None:
        alice, bob = world.client(ALICE), world.client(BOB)
        self._port, self._keys, self._bucket = world.server.port, world.keys(ALICE), fresh_name("matrix")
        alice.create_bucket(Bucket=self._bucket, ACL="public-read-write")
        grants = {"GrantFullControl": EVERYBODY} if means in (Means.ACL, Means.DENIAL) else {"ACL": "private"}
        for key, client in ((HERS, alice), (HIS, bob)):
            client.put_object(Bucket=self._bucket, Key=key, Body=b"as it was", **grants)
        self._uploads = {
            (key, caller): bob.create_multipart_upload(Bucket=self._bucket, Key=key)["UploadId"]
            for key in OWNERS
            for caller in CALLERS
        }
        alice.put_bucket_acl(Bucket=self._bucket, **grants)
        self._denies = means is Means.DENIAL

    def policy(self, actions: Sequence[str]) -> Draft:
        """Return a PutBucketPolicy request. A policy that denies some actions allows all others."""
        statements = [statement(self._bucket, *actions, effect="Deny" if self._denies else "Allow")]
        statements += [statement(self._bucket, "*")] if self._denies else []
        return Draft("PUT", f"/{self._bucket}?policy", body=policy(*statements).encode())

    def draft(self, route: Route, caller: str) -> Draft:
        upload_id = self._uploads.get((route.key, caller), "")
        return request_of(route, Scene(self._port, self._keys, self._bucket, route.key, upload_id))


def request_of(route: Route, scene: Scene) -> Draft:
    """Return a request for this route that would have an effect if it were authorised."""
    draft = draft_of(route.rule, scene, UNSIGNED_PAYLOAD)
    match route.rule.operation:
        case "CompleteMultipartUpload":
            draft = draft.copy(body=completion({9: "0" * 32}))  # no such part
        case "DeleteObjects":
            body = f"<Delete><Object><Key>{ABSENT}</Key></Object></Delete>".encode()
            digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
            draft = draft.copy(body=body, headers=[("Content-MD5", digest)])
        case "DownloadListedObjects":
            draft = draft.copy(body=json.dumps([route.key]).encode())
        case "PostObject":
            # The Content-Type field is the form's own media type, but the file must not be parsed as another form.
            body = form_of({"key": ABSENT, "Content-Type": FORM})
            draft = draft.copy(body=body, headers=[("Content-Type", FORM)])
    if route.names_version:
        draft = draft.copy(target=f"{draft.target}{'&' if '?' in draft.target else '?'}versionId=null")
    return draft
