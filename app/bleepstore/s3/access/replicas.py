"""Authorises a replica request a second time, as its *twin*: the ordinary request with the same effect.

The pipeline has checked the Replicate action. Wildcards such as "s3:*Object" match that action too, so it must not
give more rights than the twin has, unless a policy names it (domain/policy/replicas.py).

Every function raises AccessDenied. Source: specs/replicas.md.
"""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from typing import Final

from bleepstore.auth.authz import resource as access
from bleepstore.domain import conditions
from bleepstore.domain.acl import Acl
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.object_lock import COMPLIANCE, GOVERNANCE, Lock
from bleepstore.domain.policy.replicas import ReplicaSender
from bleepstore.domain.replicas import is_replacement
from bleepstore.domain.types import Condition, Tags, Version
from bleepstore.s3.access.authorize import PolicyContext, authorise, denied, may, policies_apply
from bleepstore.s3.access.conditional import delete_condition, require_comparable
from bleepstore.s3.parsing.encryption import CUSTOMER, PREFIX
from bleepstore.s3.parsing.replica_headers import WRAPPED_KEY
from bleepstore.s3.request import OBJECT_PROPERTY_PREFIXES, Headers, Query, S3Request
from bleepstore.s3.routing.rule import Rule

REPLICATE_OBJECT: Final = "s3:ReplicateObject"
REPLICATE_DELETE: Final = "s3:ReplicateDelete"
REPLICATE_TAGS: Final = "s3:ReplicateTags"


def twin(request: S3Request, action: str, on_version: str = "") -> S3Request:
    """Return the ordinary request that needs `action`. `on_version` is its operation, if it names an existing version."""
    rule = _twin_rule(request.rule, action, on_version)
    return replace(request, principal=ReplicaSender.of(request.principal), rule=rule)


def require(request: S3Request, action: str) -> None:
    if not may(request, action, request.key, request.version):
        error = denied(request, action, request.key, request.version)
        raise error.saying(f"The request also needs the permission {action}.")


def require_new_object(request: S3Request) -> None:
    if not policies_apply(request):
        return  # only the bucket's owner gets this far
    if WRAPPED_KEY in request.headers:  # the object has a customer's key, whatever the other headers say
        others = [each for each in request.headers if not each[0].startswith(PREFIX)]
        request.described = Headers([*others, (f"{CUSTOMER}algorithm", "AES256")])
        authorise(request)
    if "x-amz-tagging" in request.headers:
        require(request, REPLICATE_TAGS)
    try:
        authorise(twin(request, "s3:PutObject"))
    except AccessDenied as error:
        raise error.saying("The request also needs the permissions of a PutObject with the same headers.") from None


def require_marker(request: S3Request) -> None:
    require(twin(request, "s3:DeleteObject"), "s3:DeleteObject")


def require_change(request: S3Request, version: Version, tags: Tags | None, acl: Acl | None, lock: Lock) -> None:
    """Authorise each property that a request sets, even if unchanged, so that success confirms no guessed value."""
    if tags is not None and (tags or version.tags):
        tagging = twin(replace(request, late_tags=tags), "s3:PutObjectVersionTagging", "PutObjectTagging")
        require(tagging, REPLICATE_TAGS)
        removes = not dict(version.tags).keys() <= dict(tags).keys()
        removal = ("s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging") if removes else ()
        _require_on(version, tagging, "s3:PutObjectTagging", *removal)
    if acl is not None:
        _require_on(version, twin(request, "s3:PutObjectVersionAcl", "PutObjectAcl"), "s3:PutObjectAcl")
    if lock.mode is not None:
        retained, old = replace(request, late_lock=lock._replace(legal_hold=None)), version.lock or Lock()
        _require_on(version, twin(retained, "s3:PutObjectRetention", "PutObjectRetention"))
        if (old.mode, lock.mode) == (GOVERNANCE, COMPLIANCE) and old.retains(request.store.date_ms()):
            _require_on(version, twin(retained, "s3:BypassGovernanceRetention", "PutObjectRetention"))
    if lock.legal_hold is not None:
        held = replace(request, late_lock=Lock(legal_hold=lock.legal_hold))
        _require_on(version, twin(held, "s3:PutObjectLegalHold", "PutObjectLegalHold"))


def commit_condition(request: S3Request, version_id: str) -> Condition | None:
    """Parse and authorise the preconditions of a request that commits a replica. Also raises InvalidArgument."""
    condition = conditions.delete_condition(request.headers.get)
    if not is_replacement(version_id, condition):
        require_comparable(request, condition)
        return condition
    deletion = replace(
        twin(request, "s3:DeleteObjectVersion", "DeleteObject"),
        query=Query([("versionId", version_id), *((name, request.query.get(name, "")) for name in request.query)]),
        described=Headers(each for each in request.headers if not each[0].startswith(OBJECT_PROPERTY_PREFIXES)),
    )
    require(deletion, REPLICATE_DELETE)
    require(deletion, "s3:DeleteObjectVersion")
    return delete_condition(deletion)


@cache
def _twin_rule(rule: Rule, action: str, on_version: str) -> Rule:
    parameters = frozenset({"versionId"} if on_version else ())
    return replace(rule, operation=on_version or rule.operation, action=action, parameters=parameters, copies=False)


def _require_on(version: Version, ordinary: S3Request, *similar: str) -> None:
    """Require a twin's action, and that no policy denies one of the `similar` actions, which have the same effect."""
    require(ordinary, ordinary.rule.action)
    for action in similar if policies_apply(ordinary) else ():
        if access.denies(ordinary.principal, action, ordinary.bucket, version.key, PolicyContext(ordinary), version):
            error = denied(ordinary, action, version.key, version)
            raise error.saying(f"A policy denies {action}, which also applies to replicas.")
