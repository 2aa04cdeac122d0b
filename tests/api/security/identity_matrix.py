"""S-09: Checks a server's permissions for users, roles and sessions, for each caller × bucket × route.

The expected results come from AWS's rules (aws_rules.py) and the documented actions, never from the server's code.
"""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from bleepstore.core.identities import attachments, groups, policies, roles, sessions, users
from bleepstore.core.identities.directory import Identities
from bleepstore.domain.identities import Group, Role, User
from bleepstore.domain.names import canonical_id
from tests.api.security.access_matrix import DOCUMENTED, HERS, HIS, Route, outcome, request_of, routes
from tests.api.security.auth_matrix import Scene
from tests.api.security.aws_rules import ABOUT_OBJECTS, Document, Place, Question, Thing, Who, may
from tests.api.security.conftest import user_keys
from tests.api.security.documented_actions import OF_OWNERS_ACCOUNT, ON_KEY, ON_UPLOAD, SIGNED_ONLY
from tests.support.exchange import exchange
from tests.support.identities import BY, ties_to
from tests.support.servers import RunningServer, boto_client
from tests.support.signing import Draft, Keys, Signed, anonymous, sign

STORE, ALICE = canonical_id("root"), canonical_id("alice")
IAM = "arn:aws:iam::000000000000"
SEEING = ("ListBucket", "GetBucketLocation")
LAST = ("DeleteBucketPolicy", "AbortMultipartUpload")  # these remove things that other operations need


def document(*actions: str, effect: str = "Allow", resource: str = "arn:aws:s3:::*") -> dict[str, Any]:
    return {
        "Version": "2012-10-17",
        "Statement": [{"Effect": effect, "Action": [f"s3:{each}" for each in actions], "Resource": resource}],
    }


READ_ONLY = document("GetBucketLocation", "GetObject")
WRITE_ONLY = document("PutObject")
ALL = document("*")
DENIAL = document("DeleteObject", "GetObjectTagging", "PutBucketCORS", "GetObjectVersion", effect="Deny")
READING = document("Get*", "List*")
OBJECTS = document("*Object", "*ObjectVersion")
SOME = document("Get*", "PutObject", "GetBucketPolicy")


@dataclass(frozen=True)
class Caller:
    who: Who
    keys: Keys | None = field(default=None, repr=False)
    token: str = field(default="", repr=False)

    def signed(self, draft: Draft) -> Signed:
        if self.keys is None:
            return anonymous(draft)
        headers = [*draft.headers, *([("x-amz-security-token", self.token)] if self.token else [])]
        return sign(draft.copy(headers=headers), self.keys)


def callers(server: RunningServer, identities: Identities) -> dict[str, Caller]:
    """Create the identities, and return all callers."""
    now_ms = int(time.time() * 1000) - 1_000

    def user(name: str, **more: Any) -> Keys:
        users.create_user(identities, BY, name, now_ms)
        key, secret = users.create_key(identities, BY, name, now_ms, **more)
        return Keys(key.name, secret)

    def stored(name: str, *managed: str, own: tuple[Document, ...]) -> Caller:
        keys = user(name)
        for policy in managed:
            attachments.attach_policy(identities, BY, User, name, policy)
        return Caller(Who(STORE, name, policies=own), keys)

    found = {
        "root": Caller(Who(STORE, "root"), Keys(server.access_key, server.secret_key)),
        "user of the configuration": Caller(Who(ALICE, "alice"), user_keys("alice")),
        "nobody": Caller(Who("")),
        "readonly": stored("reader", "readonly", own=(READ_ONLY,)),
        "writeonly": stored("writer", "writeonly", own=(WRITE_ONLY,)),
        "readwrite": stored("owner", "readwrite", own=(ALL,)),
        "no policy": stored("guest", own=()),
        "a denial": stored("denied", "readwrite", own=(ALL, DENIAL)),
    }
    attachments.put_inline_policy(identities, BY, User, "denied", "denial", json.dumps(DENIAL))

    groups.create_group(identities, BY, "staff", now_ms)
    attachments.attach_policy(identities, BY, Group, "staff", "readwrite")
    policies.create_policy(identities, BY, "objects", json.dumps(OBJECTS), now_ms)
    found["a group, with a boundary"] = stored("member", own=(ALL,))
    groups.add_member(identities, BY, "staff", "member")
    attachments.set_boundary(identities, BY, User, "member", "objects")
    bounded = found["a group, with a boundary"]
    found["a group, with a boundary"] = replace(bounded, who=replace(bounded.who, limits=((OBJECTS,),)))

    narrow = user("narrow", policy=json.dumps(READING))
    attachments.attach_policy(identities, BY, User, "narrow", "readwrite")
    found["a narrowed key"] = Caller(Who(STORE, "narrow", policies=(ALL,), limits=((READING,),)), narrow)
    key, secret = users.create_key(identities, BY, "root", now_ms, policy=json.dumps(READING))
    found["root's narrowed key"] = Caller(Who(STORE, "root", limits=((READING,),)), Keys(key.name, secret))

    trust = {"Effect": "Allow", "Principal": {"AWS": f"{IAM}:root"}, "Action": "sts:AssumeRole"}
    trusts = json.dumps({"Version": "2012-10-17", "Statement": [trust]})
    ties = ties_to(roles.create_role(identities, BY, "visitor", trusts, now_ms))
    attachments.attach_policy(identities, BY, Role, "visitor", "readwrite")
    now_s = int(time.time())
    session = sessions.Session(
        until_s=now_s + 3_600, issued_s=now_s, role="visitor", name="one", limits=((json.dumps(SOME),),), ties=ties
    )
    made = sessions.issue(identities.key, session)
    who = Who(STORE, role="visitor", session="one", policies=(ALL,), limits=((SOME,),))
    found["a role's session"] = Caller(who, Keys(made.access_key, made.secret_key), made.token)
    return found


# -- Buckets -----------------------------------------------------------------------------------------------------


def places() -> dict[str, Place]:
    """Return buckets of the store's account and of alice's account. Each contains an object of both accounts."""

    def with_policy(name: str, owner: str, *statements: Document) -> Place:
        where = [f"arn:aws:s3:::{name}", f"arn:aws:s3:::{name}/*"]
        listed = [{**each, "Resource": where} for each in statements]
        return Place(name, owner, {"Version": "2012-10-17", "Statement": listed})

    names = iter([f"identity-{secrets.token_hex(6)}" for _ in range(6)])
    guest, visitor = {"AWS": f"{IAM}:user/guest"}, {"AWS": f"{IAM}:role/visitor"}
    return {
        "the account's": Place(next(names), STORE),
        "the account's, with a policy": with_policy(
            next(names), STORE,
            {"Effect": "Allow", "Principal": guest, "Action": ["s3:GetObject", "s3:ListBucket", "s3:GetBucketPolicy"]},
            {"Effect": "Allow", "Principal": {"AWS": f"{IAM}:root"}, "Action": "s3:*"},
            {"Effect": "Deny", "Principal": {"AWS": f"{IAM}:user/owner"}, "Action": ["s3:GetBucketCORS", "s3:*BucketPolicy"]},
            {"Effect": "Deny", "NotPrincipal": {"AWS": [f"{IAM}:user/owner", f"{IAM}:root"]}, "Action": "s3:PutBucketTagging"},
        ),
        "another account's": Place(next(names), ALICE),
        "another account's, for this one": with_policy(
            next(names), ALICE,
            {"Effect": "Allow", "Principal": {"AWS": f"{IAM}:root"}, "Action": "s3:*"},
            {"Effect": "Deny", "Principal": {"AWS": f"{IAM}:root"}, "Action": "s3:DeleteObjectTagging"},
        ),
        "another account's, for some": with_policy(
            next(names), ALICE,
            {"Effect": "Allow", "Principal": guest, "Action": "s3:*"},
            {"Effect": "Allow", "Principal": visitor, "Action": ["s3:GetObject", "s3:PutObject"]},
        ),
        "another account's, open by its ACL": Place(next(names), ALICE, acl=frozenset({"*"})),
    }  # fmt: skip


def _build(server: RunningServer, place: Place, count: int) -> list[dict[str, str]]:
    """Create the bucket with an object of each account. Return the ids of its owner's uploads to both, by key."""
    root, alice = server.client(), boto_client(server.endpoint, *_pair(user_keys("alice")))
    owner, other = (root, alice) if place.owner == STORE else (alice, root)
    owner.create_bucket(Bucket=place.name, ACL="public-read-write")
    owner.put_object(Bucket=place.name, Key=HERS, Body=b"as it was")
    other.put_object(Bucket=place.name, Key=HIS, Body=b"as it was")
    everybody = 'uri="http://acs.amazonaws.com/groups/global/AllUsers"'
    owner.put_bucket_acl(Bucket=place.name, **({"GrantFullControl": everybody} if place.acl else {"ACL": "private"}))
    if place.policy is not None:
        owner.put_bucket_policy(Bucket=place.name, Policy=json.dumps(place.policy))
    return [
        {key: owner.create_multipart_upload(Bucket=place.name, Key=key)["UploadId"] for key in (HERS, HIS)}
        for _ in range(count)
    ]


def _pair(keys: Keys) -> tuple[str, str]:
    return keys.access_key, keys.secret_key


# -- Expected and actual results ---------------------------------------------------------------------------------


@dataclass(frozen=True)
class Cell:
    route: Route
    of_source_version: bool = False  # the copy names the version of its source

    @property
    def actions(self) -> list[str]:
        changed = {"GetObject": "GetObjectVersion"} if self.of_source_version else {}
        return [changed.get(action, action) for action in self.route.actions]

    def __str__(self) -> str:
        return f"{self.route}{' from a version' if self.of_source_version else ''}"


def cells() -> Iterator[Cell]:
    found = sorted(routes(), key=lambda route: LAST.index(route.rule.operation) if route.rule.operation in LAST else -1)
    for route in found:
        yield Cell(route)
        if route.rule.copies:
            yield Cell(route, of_source_version=True)


def is_allowed(caller: Caller, cell: Cell, place: Place, everywhere: Mapping[str, Place]) -> bool:
    who, operation = caller.who, cell.route.rule.operation
    if not who.account and operation in SIGNED_ONLY:
        return False
    if operation in ("ListBuckets", "CreateBucket", "ListenNotification"):
        return _is_allowed_in_account(who, operation, place, everywhere)
    if operation in ON_UPLOAD:
        place = replace(place, acl=frozenset())  # an ACL grants no access to uploads that others started
    other = ALICE if place.owner == STORE else STORE
    thing = Thing(place.owner if cell.route.key == HERS else other)
    if operation == "DownloadListedObjects" and cell.route.key == HIS and who.account == other:
        # The list of keys is not read if the caller may neither list the bucket nor read anything by policy.
        probe = Question("ListBucket", place), Question("GetObject", place, HERS, Thing(place.owner))
        if not any(may(who, each, STORE) for each in probe):
            return False
    return all(may(who, _question(action, cell, place, thing), STORE) for action in cell.actions)


def _question(action: str, cell: Cell, place: Place, thing: Thing) -> Question:
    is_of_key = action in ABOUT_OBJECTS or "/<key" in cell.route.rule.path or cell.route.rule.operation in ON_KEY
    return Question(action, place, cell.route.key if is_of_key else None, thing if action in ABOUT_OBJECTS else None)


def _is_allowed_in_account(who: Who, operation: str, place: Place, everywhere: Mapping[str, Place]) -> bool:
    """Decide an account-level operation. Users who may not list all buckets see those that they may list or locate."""
    own = Place(place.name, who.account)
    if may(who, Question(DOCUMENTED[operation], own), STORE):
        return True
    seen = [each for each in everywhere.values() if each.owner == who.account]
    return operation == "ListBuckets" and any(may(who, Question(it, each), STORE) for each in seen for it in SEEING)


def check_identities(server: RunningServer, identities: Identities, spied: Any, kinds: Iterable[str]) -> int:
    """Check every route on these `kinds` of `places`, and return the number of matrix cells.

    The denied requests are then repeated, to check that none of them reaches the storage backend. `spied` returns the
    calls that the spy has recorded.
    """
    everybody, everywhere = callers(server, identities), {kind: places()[kind] for kind in kinds}
    uploads = {name: _build(server, place, len(everybody)) for name, place in everywhere.items()}
    wrong, count, refused = [], 0, []
    for where, place in everywhere.items():
        owner = everybody["root" if place.owner == STORE else "user of the configuration"]
        for (name, caller), uploaded in zip(everybody.items(), uploads[where], strict=True):
            requests = []
            if place.policy is not None:  # the previous caller may have deleted it
                policy = Draft("PUT", f"/{place.name}?policy", body=json.dumps(place.policy).encode())
                requests.append(("PUT", owner.signed(policy).wire()))
            asked = list(cells())
            for cell in asked:
                scene = Scene(server.port, Keys("", ""), place.name, cell.route.key, uploaded.get(cell.route.key, ""))
                draft = request_of(cell.route, scene)
                if cell.of_source_version:
                    draft = draft.copy(
                        headers=[(k, f"{v}?versionId=null" if "source" in k else v) for k, v in draft.headers]
                    )
                requests.append((cell.route.rule.method, caller.signed(draft).wire()))
            answers = exchange(server.port, requests, lanes=1)
            if place.policy is not None:
                assert answers[0].status == 204, answers[0].body.decode()
            for cell, answer, request in zip(asked, answers[-len(asked) :], requests[-len(asked) :], strict=True):
                count += 1
                wanted, found = is_allowed(caller, cell, place, everywhere), outcome(answer)
                # Callers outside the owner's account get 405 if a policy allows them to access the bucket policy.
                is_told_405 = found == "405" and OF_OWNERS_ACCOUNT.issuperset(cell.actions) and not wanted
                if not is_told_405 and found != ("allowed" if wanted else "refused"):
                    wrong.append(f"{name}, {where}, {cell}: {answer.status} {answer.code}, not {wanted}")
                if not wanted:
                    refused.append(request)
    assert not wrong, f"{len(wrong)} of {count} cells are wrong:\n" + "\n".join(wrong[:80])
    before = spied()
    assert {"publish", "create", "read_at_once"} & set(before), "the spy sees nothing"
    exchange(server.port, refused)
    assert spied()[len(before) :] == [], "a refused request has reached the storage"
    return count
