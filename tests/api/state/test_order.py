"""I17: wherever an apply is killed, the store permits nothing that both the old and the new state prevent."""

from __future__ import annotations

import re
from contextlib import closing, suppress
from itertools import count

import pytest
import yaml

from bleepstore.admin.state_file import catalogue, plan
from bleepstore.admin.state_file.workspace import Workspace, unrecorded
from bleepstore.auth.disabled import DisabledAuthenticator
from bleepstore.bootstrap.store_factory import build_store
from bleepstore.config import load_config
from bleepstore.config.state_file.schema import conformed
from bleepstore.core.identities import sealing_key
from bleepstore.core.identities.sessions import Session
from bleepstore.domain.identities import Actor, Role
from bleepstore.domain.principals import ANONYMOUS
from bleepstore.s3.parsing.unhashed_body import ReceivedBody
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import Headers
from bleepstore.s3.routing.routed import Incoming
from bleepstore.s3.routing.router import Router
from bleepstore.s3.settings import Settings
from bleepstore.s3.views import rules_for
from tests.support.cases import ci_except
from tests.support.faulty import Countdown, Crash, faulty
from tests.support.identities import ties_to

COMMITS = ("change_identities", "put_document", "set_versioning", "create_bucket", "delete_bucket")
LISTS = "Action: 's3:ListBucket', Resource: 'arn:aws:s3:::abc'"
WORDS = {
    "ALLOW": f"{{Statement: {{Effect: Allow, {LISTS}}}}}",
    "DENY": f"{{Statement: {{Effect: Deny, {LISTS}}}}}",
    "CLOSED": f"{{Statement: {{Effect: Deny, Principal: '*', {LISTS}}}}}",
    "OTHER": "{Statement: {Effect: Allow, Action: 's3:GetObject', Resource: '*'}}",
    "TRUST": "{Statement: {Effect: Allow, Action: 'sts:AssumeRole', Principal: {AWS: '*'}}}",
}
BASE = """
policies: [{name: deny, document: DENY}]
groups: [{name: allowed, policies: [readwrite]}, {name: denied, policies: [deny]}]
buckets: [{name: abc}]
"""
# In neither state of a pair may anybody list the bucket. Each pair is applied in both directions.
ACCESS = {
    "inline": ("users: [{name: ann}]", "users: [{name: ann, inline_policies: {a: ALLOW, b: DENY}}]"),
    "groups": ("users: [{name: ann}]", "users: [{name: ann, groups: [allowed, denied]}]"),
    "group's deny": ("users: [{name: ann}]", "users: [{name: ann, policies: [readwrite], groups: [denied]}]"),
    "boundary": ("users: [{name: ann}]", "users: [{name: ann, policies: [readwrite], boundary: deny}]"),
    "enabled": ("users: [{name: ann, enabled: true}]", "users: [{name: ann, enabled: false, policies: [readwrite]}]"),
    "role": ("roles: []", "roles: [{name: job, trust: TRUST, policies: [deny], inline_policies: {a: ALLOW}}]"),
    "bucket's deny": (
        "users: [{name: ann}]",
        "{users: [{name: ann, policies: [readwrite]}], buckets: [{name: abc, policy: CLOSED}]}",
    ),
    "document": (
        "{policies: [{name: p, document: OTHER}], groups: [], users: [{name: ann, policies: [p]}]}",
        "{policies: [{name: p, document: ALLOW}], groups: [], users: [{name: ann}]}",
    ),
    "block": (
        "{}",
        "buckets: [{name: abc, policy: download, public_access_block: {BlockPublicPolicy: true, RestrictPublicBuckets: true}}]",
    ),
}


@pytest.fixture
def interrupted(monkeypatch):
    """Return a function that yields the store as a kill before each commit would leave it."""
    monkeypatch.setattr(sealing_key, "ROUNDS", 1)
    config = load_config({"metadata.engine": "memory", "storage.backend": "memory"}, {})

    def interrupted(old, new):
        for fail_at in count(1):
            store, countdown = build_store(config), Countdown(fail_at)
            space = Workspace(store, Actor("test"), unrecorded)
            with closing(store.metadata):
                store.metadata.open()
                assert not plan.apply(space, conformed(old)).problems
                for name in COMMITS:
                    setattr(store.metadata, name, getattr(faulty(store.metadata, countdown, COMMITS), name))
                with suppress(Crash):
                    assert not plan.apply(space, conformed(new), prunes=True).problems
                yield space
                if not countdown.has_failed:
                    assert fail_at > 1
                    return
                assert not plan.apply(space, conformed(new), prunes=True).problems
                assert plan.apply(space, conformed(new), prunes=True) == plan.Result()

    return interrupted


@pytest.mark.parametrize("case", ci_except(ACCESS, "inline", "bucket's deny"))
def test_nobody_gains_access_halfway(interrupted, case):
    texts = (re.sub("|".join(WORDS), lambda word: WORDS[word[0]], each) for each in (BASE, *ACCESS[case]))
    base, one, other = map(yaml.safe_load, texts)
    router = Router(rules_for)
    for old, new in ((one, other), (other, one)):
        for space in interrupted(base | old, base | new):
            ties = ties_to(space.identities.find(Role, "job"))
            session = Session(issued_s=1 << 32, until_s=1 << 33, role="job", name="run", ties=ties)
            callers = ANONYMOUS, space.identities.principal_of_user("ann"), space.identities.principal_of(session)
            for caller in filter(None, callers):
                pipeline = Pipeline(router, DisabledAuthenticator(caller), space.store, Settings(), unrecorded)
                response, _ = pipeline.handle(Incoming("GET", "/abc", Headers([]), ReceivedBody(None, b""), "", True))
                assert response.status == 403


def archiving(prefix):
    """Return a state that replicates, locks and expires a prefix. Without one, it has a spare bucket instead."""
    if not prefix:
        return {"buckets": [{"name": name} for name in ("abc", "copy", "spare")]}
    rule = {"Status": "Enabled", "Prefix": prefix}
    entry = {
        "lifecycle": {"Rules": [rule | {"Expiration": {"Days": 1}}]},
        "replication": {"Rules": [rule | {"Destination": {"Bucket": "arn:aws:s3:::copy"}}]},
        "object_lock": {"Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 9}}},
    }
    return {"buckets": [{"name": "abc", **entry}, {"name": "copy", "object_lock": True}]}


@pytest.mark.ci
@pytest.mark.parametrize(("old", "new"), [("", "a/"), ("a/", "b/"), ("a/", "")])
def test_nothing_expires_without_its_protection_and_pruning_comes_last(interrupted, old, new):
    for space in interrupted(archiving(old), archiving(new)):
        buckets = {each["name"]: each for each in catalogue.dump(space, with_secrets=False)["buckets"]}
        if lifecycle := buckets["abc"].get("lifecycle"):
            assert lifecycle["Rules"][0]["Prefix"] == buckets["abc"]["replication"]["Rules"][0]["Prefix"]
            assert "Rule" in buckets["abc"]["object_lock"]
        assert old or lifecycle or "spare" in buckets
