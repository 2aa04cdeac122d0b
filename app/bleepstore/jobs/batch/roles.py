"""Lets a job assume its role."""

from __future__ import annotations

from dataclasses import replace

from bleepstore.auth.authz.identity import IamIdentity
from bleepstore.auth.authz.identity_policies import IdentityPolicies
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.sessions import Session, Ties
from bleepstore.core.store import Store
from bleepstore.domain.batch import SERVICE_NAME, Job, JobFailed
from bleepstore.domain.identities import Role
from bleepstore.domain.names import ACCOUNT_ID
from bleepstore.domain.policy import identity as identity_policies
from bleepstore.domain.policy.model import SERVICE, Verdict
from bleepstore.domain.principals import Origin, Principal


def job_arn(store: Store, job_id: str) -> str:
    return f"arn:aws:s3:{store.region or 'us-east-1'}:{ACCOUNT_ID}:job/{job_id}"


def find_role(identities: Identities, role_arn: str) -> Role | None:
    """Return the role with the name at the end of the ARN. As in STS, the path is not compared."""
    return identities.find(Role, role_arn.rpartition("/")[2])


def trusts_jobs(store: Store, role: Role, job_id: str) -> bool:
    """Return whether the role's trust policy lets the batch service assume it for this job.

    An Allow must name the service. "Principal": "*" is meant for callers, who need a permission of their own.
    """
    account, name = store.identities().root, SERVICE + SERVICE_NAME
    service = Principal(
        account.id, member=IamIdentity(SERVICE_NAME, account, IdentityPolicies(()), roles=frozenset({name}))
    )
    values = {
        "aws:sourcearn": (job_arn(store, job_id),),
        "aws:sourceaccount": (ACCOUNT_ID,),
        "aws:principalservicename": (SERVICE_NAME,),
        "aws:principalisawsservice": ("true",),
    }
    trust = identity_policies.load_trust(role.trust)
    if not any(name in each.principals.roles for each in trust.statements if not each.denies):
        return False
    return trust.verdict(service, "sts:AssumeRole", "", lambda key: values.get(key.lower())) is Verdict.ALLOWED


def assume(store: Store, job: Job) -> Principal:
    """Return a session of the job's role, with the role's present policies. Raises: JobFailed."""
    identities = store.identities()
    role = find_role(identities, job.role_arn)
    if role is not None and not trusts_jobs(store, role, job.id):
        raise JobFailed("AccessDenied", f"The role {role.name} no longer trusts {SERVICE_NAME}.")
    ties = Ties(
        "", "", identities.origin_without_user().revocation, None, may_call_iam=False, role_id=job.role_id, inherited=0
    )
    name = job.role_arn.rpartition("/")[2]
    session = Session(until_s=0, issued_s=store.now_ms() // 1000, role=name, name=f"job-{job.id}", ties=ties)
    principal = None if role is None else identities.principal_of(session)
    if principal is None:
        raise JobFailed("AccessDenied", f"The role {name} has been deleted since the job was created.")
    return replace(principal, origin=Origin(user_id=job.writer_id))
