"""Decides who may create, see and change jobs. Only identity policies apply, because a job belongs to no bucket."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from bleepstore.auth.authz import reasons
from bleepstore.domain.batch import SERVICE_NAME, BadJobRequest, Job
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.names import shown
from bleepstore.domain.types import Tags
from bleepstore.jobs.batch import roles
from bleepstore.s3.access import policy_context
from bleepstore.s3.request import S3Request

Keys = Mapping[str, tuple[str, ...]]  # values of condition keys, by lower-case name

EVERYTHING: Final = "*"


def require(request: S3Request, action: str, arn: str, keys: Keys) -> None:
    """Authorise an action, or raise AccessDenied. As in IAM, configured users other than root have no permissions."""
    caller = request.principal

    def values(name: str) -> tuple[str, ...] | None:
        return keys.get(name.lower()) or policy_context.value(request, name, None)

    if not request.enforces_access:
        return
    if not (caller.is_root if caller.member is None else caller.member.may(caller, action, arn, values)):
        message = f"You are not authorized to perform: {action} on resource: {shown(arn, 200)}"
        raise reasons.error_for(message, reasons.of_other(caller, action, arn, values), shown(arn, 200))


def require_on_job(request: S3Request, job_id: str, job: Job | None, keys: Keys) -> None:
    """Check the request's own action on a job, which may not exist. Raises: AccessDenied."""
    known = dict(keys)
    if job is not None:
        known |= resource_keys(job.tags)
        known |= {"s3:existingjoboperation": (job.operation,), "s3:existingjobpriority": (str(job.priority),)}
        if job.suspended_cause:
            known["s3:jobsuspendedcause"] = (job.suspended_cause,)
    require(request, request.rule.action, roles.job_arn(request.store, job_id), known)


def pass_role(request: S3Request, role_arn: str, job_id: str) -> str:
    """Check that the caller may hand the role to a job, and return the role's unique id.

    Raises: AccessDenied; BadJobRequest if the role does not exist or does not trust the batch service.
    """
    if not request.enforces_access:
        return ""
    role = roles.find_role(request.store.identities(), role_arn)
    # Policies see the role's real path, whatever the request says.
    keys = {"iam:passedtoservice": (SERVICE_NAME,)}
    try:
        require(request, "iam:PassRole", role_arn if role is None else role.arn, keys)
    except AccessDenied as error:
        raise error.saying(f"You are not authorized to perform: iam:PassRole on resource: {role_arn}") from None
    if role is None:
        raise BadJobRequest(f"The role {role_arn} does not exist.")
    if not roles.trusts_jobs(request.store, role, job_id):
        raise BadJobRequest(
            f"The trust policy of the role {role.name} must allow sts:AssumeRole to the service {SERVICE_NAME}."
        )
    return role.id


def resource_keys(tags: Tags) -> Keys:
    """Return the condition keys that describe the tags of a job."""
    return {f"aws:resourcetag/{name.lower()}": (value,) for name, value in tags}


def tag_keys(tags: Tags) -> Keys:
    """Return the condition keys that describe the tags of a request."""
    keys: dict[str, tuple[str, ...]] = {f"aws:requesttag/{name.lower()}": (value,) for name, value in tags}
    return keys | {"aws:tagkeys": tuple(name for name, _ in tags)}
