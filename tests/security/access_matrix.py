"""S-09 by AWS's documentation, as a function of a server: each route × four callers × four means.

What a caller may do follows from tests/security/documented_actions.py, never from the server's own rules. Buckets are
alice's. Objects and uploads are hers or bob's, because a bucket's policy gives nothing of objects that others own.
"""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from bleepstore.s3.routing.rule import Rule
from tests.reliability.races import completion
from tests.s3.naming import fresh_name
from tests.security.acl_matrix import ALICE, ANYBODY, BOB, ROOT, UNSIGNED_PAYLOAD, World
from tests.security.auth_matrix import RULES, Scene, draft_of
from tests.security.documented_actions import (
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
from tests.security.internal_metadata import FORM, form_of
from tests.security.policies import policy, statement
from tests.server.wire import Answer
from tests.support.exchange import exchange
from tests.support.signing import Draft

# The owner is the last, because she may delete the policy.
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
    """A rule of the router, with the key that it is asked about, and whether a version is named."""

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
    """Raises: KeyError, for a rule whose operation is not documented."""
    # An aborted upload is of no use to the others.
    for rule in sorted(RULES, key=lambda rule: rule.operation == "AbortMultipartUpload"):
        about_object = rule.operation in ON_OBJECT or rule.copies
        for key in (HERS, HIS) if about_object else (ABSENT,) if rule.operation in ON_KEY else (HERS,):
            yield Route(rule, key)
            if rule.operation in ON_VERSION:
                yield Route(rule, key, names_version=True)


# -- What is documented ------------------------------------------------------------------------------------------


def expected(route: Route, caller: str, means: Means) -> str:
    if means is Means.POLICY and caller != ALICE and OF_OWNERS_ACCOUNT.issuperset(route.actions):
        return NOT_FOR_OTHERS
    if caller == ANYBODY and route.rule.operation in SIGNED_ONLY:
        return REFUSED
    if means is Means.NOTHING and caller != ALICE and route.rule.operation == "DownloadListedObjects":
        return REFUSED  # nobody is asked for a list who may neither list the bucket nor read anything by its policy
    return ALLOWED if all(_may(route, action, caller, means) for action in route.actions) else REFUSED


def _may(route: Route, action: str, caller: str, means: Means) -> bool:
    operation = route.rule.operation
    if operation in ON_ACCOUNT:
        return True  # no bucket's policy or ACL is about these
    if means is Means.DENIAL:
        return caller == ALICE and action in OF_OWNERS_ACCOUNT
    if (operation in ON_OBJECT and action != "PutObject") or action == "GetObject":
        owner = OWNERS[route.key]
        by_acl = action in BY_OBJECT_ACL
    else:
        owner = ALICE
        # An ACL gives nothing of uploads that others began.
        by_acl = action in BY_BUCKET_ACL and (operation not in ON_UPLOAD or caller == BOB)
    if caller == owner or (caller == BOB and action in ("AbortMultipartUpload", "ListMultipartUploadParts")):
        return True
    return by_acl if means is Means.ACL else means is Means.POLICY and owner == ALICE


# -- What the server does ----------------------------------------------------------------------------------------


def check_access(world: World, means: Means) -> int:
    """Ask everything on one connection, in order; return the number of cells."""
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
    """Whoever may do it can still get an error: that nothing is configured, or that the request's body is no document."""
    if answer.status == 403 or answer.code == "AccessDenied":  # DeleteObjects refuses key by key
        return REFUSED
    return ALLOWED if answer.status not in (405, 500) else str(answer.status)


class _Place:
    """alice's bucket, with an object of hers and one of bob's, and bob's uploads to both keys, one for each caller."""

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
        """PutBucketPolicy. A policy that denies some actions allows all others."""
        statements = [statement(self._bucket, *actions, effect="Deny" if self._denies else "Allow")]
        statements += [statement(self._bucket, "*")] if self._denies else []
        return Draft("PUT", f"/{self._bucket}?policy", body=policy(*statements).encode())

    def draft(self, route: Route, caller: str) -> Draft:
        upload_id = self._uploads.get((route.key, caller), "")
        return request_of(route, Scene(self._port, self._keys, self._bucket, route.key, upload_id))


def request_of(route: Route, scene: Scene) -> Draft:
    """Return a request of this route, which would do something if it were let in."""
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
            # The field does not make the upload a form once more.
            body = form_of({"key": ABSENT, "Content-Type": FORM})
            draft = draft.copy(body=body, headers=[("Content-Type", FORM)])
    if route.names_version:
        draft = draft.copy(target=f"{draft.target}{'&' if '?' in draft.target else '?'}versionId=null")
    return draft
