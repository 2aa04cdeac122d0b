"""Decides whether a caller may direct access logs to a target bucket. Source: specs/access-logs.md."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from bleepstore.auth.authz import resource as access
from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import S3_ARN, IdentityPolicies
from bleepstore.domain.acl import LOG_DELIVERY, Permission
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.names import ACCOUNT_ID
from bleepstore.domain.policy.model import SERVICE, Verdict
from bleepstore.domain.principals import Principal
from bleepstore.domain.types import Bucket, Lookup, Version
from bleepstore.s3.access import stored_headers
from bleepstore.s3.access.authorize import PolicyContext, authorise, policies_apply
from bleepstore.s3.request import Headers, S3Request

_DELIVERY: Final = "logging.s3.amazonaws.com"


def permit(request: S3Request, target: Bucket, example: Version) -> None:
    """Check that the caller may have access logs sent to the bucket `target`. Raises: AccessDenied.

    Permissions are tested on a sample log object, `example`. The check passes in either of these cases:

    * The caller is allowed to write `example` to the target bucket.
    * The target bucket allows AWS's log delivery service to write, and the logging configuration gives the log objects
      no ACL (it has no TargetGrants).
    """
    write = replace(
        request,
        rule=replace(request.rule, operation="PutObject", action="s3:PutObject"),
        target=request.target._replace(bucket=target.name, key=example.key),
        looked_up=Lookup(target, None),
        headers=Headers([("if-none-match", "*")]).added(
            item for item in request.headers if item[0] != "x-amz-expected-bucket-owner"
        ),
    )
    if not policies_apply(write):
        return  # the caller's account owns both buckets

    def check(described: S3Request) -> None:
        if example.acl is not None or not _allows_log_delivery(described, request.bucket):
            authorise(described)

    try:
        stored_headers.require(write, example, check)
    except AccessDenied:
        raise AccessDenied(
            f"To send access logs to the bucket {target.name}, you need s3:PutObject on the target prefix, and "
            "s3:PutObjectAcl for TargetGrants."
        ) from None


def _allows_log_delivery(write: S3Request, source: Bucket) -> bool:
    """Return whether AWS's log delivery service may write the access logs of the bucket `source` to the target bucket.

    `write` is a simulated PutObject request for one log object, made in the name of the user who is configuring the
    logging. The target bucket's policy or ACL must allow the service to write that object, and the user must not be
    explicitly denied s3:PutObject on it.
    """
    caller, target, key = write.principal, write.bucket, write.key
    account = Principal(target.owner_id, "account")
    service = replace(
        account, member=IamIdentity(_DELIVERY, account, IdentityPolicies(()), roles=frozenset({SERVICE + _DELIVERY}))
    )
    values = {
        "aws:sourcearn": (S3_ARN + source.name,),
        "aws:sourceaccount": (ACCOUNT_ID,),
        "aws:principalservicename": (_DELIVERY,),
        "aws:principalisawsservice": ("true",),
    }
    about = access.ContextOverride(PolicyContext(write), values)
    if access.denies(caller, "s3:PutObject", target, key, about):
        return False
    verdict = access.policy_verdict(service, "s3:PutObject", target, key, about)
    if verdict is not Verdict.SILENT or access.is_enforced(target):
        return verdict is Verdict.ALLOWED
    return any(
        grant.grantee == LOG_DELIVERY and grant.permission in (Permission.WRITE, Permission.FULL_CONTROL)
        for grant in access.bucket_acl(target).grants
    )
