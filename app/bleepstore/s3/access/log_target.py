"""Decides whether a caller may direct access logs or reports to a bucket. Source: specs/access-logs.md."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from bleepstore.auth.authz import resource as access
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.auth.authz.requirements import S3_ARN
from bleepstore.domain.acl import LOG_DELIVERY, Permission
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.names import ACCOUNT_ID
from bleepstore.domain.policy.model import SERVICE, Verdict
from bleepstore.domain.principals import Principal
from bleepstore.domain.types import Bucket, Lookup, Version
from bleepstore.s3.access import stored_headers
from bleepstore.s3.access.authorize import PolicyContext, authorise, policies_apply
from bleepstore.s3.access.kms import require_kms_for_new
from bleepstore.s3.request import Headers, S3Request

_LOG_DELIVERY: Final = "logging.s3.amazonaws.com"


def permit(request: S3Request, target: Bucket, example: Version) -> None:
    """Check that the caller may have access logs sent to the bucket `target`. Raises: AccessDenied."""
    if not may_deliver(request, target, example, _LOG_DELIVERY, overwrites=False):
        raise AccessDenied(
            f"To send access logs to the bucket {target.name}, you need s3:PutObject on the target prefix, and "
            "s3:PutObjectAcl for TargetGrants."
        )


def may_deliver(request: S3Request, target: Bucket, example: Version, service: str, *, overwrites: bool) -> bool:
    """Return whether the caller may have the server write objects like `example` to the bucket `target`.

    That is so in either of these cases:

    * The caller is allowed to write `example` to the target bucket.
    * The target bucket allows `service`, the principal that writes such objects at AWS, to write `example`, and the
      example has no ACL.

    `overwrites` says whether the server may replace existing objects.
    Raises: AccessDenied if a policy denies the caller the example's master key.
    """
    write = replace(
        request,
        rule=replace(request.rule, operation="PutObject", action="s3:PutObject"),
        target=request.target._replace(bucket=target.name, key=example.key),
        looked_up=Lookup(target, None),
        headers=Headers([] if overwrites else [("if-none-match", "*")]).added(
            item for item in request.headers if item[0] not in ("x-amz-expected-bucket-owner", "if-none-match")
        ),
    )
    if not request.enforces_access or (access.owns(request.principal, target) and not policies_apply(write)):
        return True

    def check(described: S3Request) -> None:
        if example.acl is not None or not _allows_service(described, request.bucket, service):
            authorise(described)

    try:
        stored_headers.require(write, example, check)
    except AccessDenied:
        return False
    require_kms_for_new(write, example.encryption, example.key)
    return True


def _allows_service(write: S3Request, source: Bucket, name: str) -> bool:
    """Return whether the AWS service `name` may write an object about the bucket `source` to the target bucket.

    `write` is a simulated PutObject request for one object, made in the name of the user who is changing the
    configuration. The target bucket's policy must allow the service to write that object, and the user must not be
    explicitly denied s3:PutObject on it. For access logs, a grant to the log delivery group also counts.
    """
    caller, target, key = write.principal, write.bucket, write.key
    account = Principal(target.owner_id, "account")
    service = replace(
        account, member=IamIdentity(name, account, IdentityPolicies(()), roles=frozenset({SERVICE + name}))
    )
    values = {
        "aws:sourcearn": (S3_ARN + source.name,),
        "aws:sourceaccount": (ACCOUNT_ID,),
        "aws:principalservicename": (name,),
        "aws:principalisawsservice": ("true",),
    }
    about = access.ContextOverride(PolicyContext(write), values)
    if access.denies(caller, "s3:PutObject", target, key, about):
        return False
    verdict = access.policy_verdict(service, "s3:PutObject", target, key, about)
    if verdict is not Verdict.SILENT or access.is_enforced(target) or name != _LOG_DELIVERY:
        return verdict is Verdict.ALLOWED
    return any(
        grant.grantee == LOG_DELIVERY and grant.permission in (Permission.WRITE, Permission.FULL_CONTROL)
        for grant in access.bucket_acl(target).grants
    )
