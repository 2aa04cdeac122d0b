"""Tests a job whose role changes between two of its tasks."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from bleepstore.core.identities import attachments, roles
from bleepstore.core.identities.directory import Identities
from bleepstore.core.identities.sealing_key import IdentityKey
from bleepstore.domain.batch import JobStatus
from bleepstore.domain.identities import Actor, Role
from bleepstore.domain.principals import Principal
from bleepstore.jobs.batch.runner import JobRunner
from bleepstore.s3.batch.requests import RoleSession, Server
from bleepstore.s3.outcome import Outcome
from tests.support.jobs import ACCOUNT, allow, policy, trust
from tests.unit.core.world import BUCKET, OWNER
from tests.unit.jobs.batch.definitions import KEYS
from tests.unit.jobs.batch.site import ROUTER, BatchWorld

BY = Actor("root")


def test_a_running_job_stops_and_counts_its_tasks_when_the_trust_is_withdrawn() -> None:
    site = BatchWorld()
    identities = Identities(site.metadata, IdentityKey(site.metadata, "text"), Principal(OWNER, "root", "key"), {}, {})
    role = roles.create_role(identities, BY, "tagger", trust(), site.now_ms())
    attachments.put_inline_policy(identities, BY, Role, role.name, "own", policy(allow("s3:*")))
    site.create(replace(site.job("j"), role_arn=f"arn:aws:iam::{ACCOUNT}:role/tagger", role_id=role.id))

    def withdraw_after_the_second_task(outcome: Outcome, seconds: float) -> None:
        if outcome.key == KEYS[1]:
            roles.update_trust(identities, BY, role.name, trust("s3.amazonaws.com"))

    server = Server(replace(site.store, identities=lambda: identities), ROUTER, withdraw_after_the_second_task)
    site.step(JobRunner(server.store, partial(RoleSession, server)))

    job = site.found("j")
    assert (job.status, [each.code for each in job.failures]) == (JobStatus.FAILED, ["AccessDenied"])
    assert (job.counts.succeeded, job.counts.failed) == (2, 4)
    assert [key for key in KEYS if site.metadata.look_up(BUCKET, key).version.tags] == KEYS[:2]
