"""Policies cannot trust another account, replace a built-in policy or exceed the size limit for inline policies."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from bleepstore.core.identities.attachments import INLINE_MAX_CHARS, INLINE_STORED_MAX_CHARS
from bleepstore.domain.identities import ManagedPolicy, PolicyVersion, Role
from bleepstore.metadata.features.identities import IdentityEdit
from tests.api.admin.callers import IAM_ARN, Caller, allow, document, done, text
from tests.api.admin.conftest import TOKEN, Run
from tests.conftest import StartServer
from tests.support.identities import identities_of
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.support.signing import Keys
from tests.support.waiting import wait_until

OTHER = "111122223333"


def test_a_trust_policy_for_another_account_trusts_no_local_principal(
    root: Caller, administered: RunningServer
) -> None:
    """S-26. Only an earlier release stores such a policy. Fails if the reader of policies ignores the account."""
    user, first = root.user(allow("sts:AssumeRole")), root.role(allow("sts:AssumeRole"))
    session, name = user.assume(first), first.rpartition("/")[2]
    foreign = [
        OTHER, f"arn:aws:iam::{OTHER}:root", f"arn:aws:iam::{OTHER}:user/{user.name}", f"arn:aws:iam::{OTHER}:user/unknown",
        f"arn:aws:iam::{OTHER}:role/{name}", f"arn:aws:sts::{OTHER}:assumed-role/{name}/job",
    ]  # fmt: skip

    def trusting(principals: list[str]) -> str:
        arn, statement = root.role(), {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": principals}}
        with identities_of(administered) as identities:
            old = identities.need(Role, arn.rpartition("/")[2])
            edit = IdentityEdit(Role.kind, old.name, old.dump(), replace(old, trust=text(statement)).dump())
            assert identities.metadata.change_identities([edit])
        return arn

    role = trusting(foreign)
    for caller in (root, user, session):
        assert caller.sts("AssumeRole", RoleArn=role, RoleSessionName="job").status == 403
    wait_until(lambda: f"the trust policy names the account {OTHER}" in administered.log(), "the line in the log")
    assert user.assume(trusting([*foreign, f"{IAM_ARN}root"])).is_valid


def test_no_api_replaces_a_built_in_policy(root: Caller) -> None:
    """S-26. Fails if `create_policy` does not check for built-in policies."""
    assert root.admin("PUT", "policies/readonly", document(allow("*"))).status == 409
    assert root.minio("PUT", "add-canned-policy?name=readonly", document(allow("*"))).status == 409
    assert root.iam("CreatePolicy", PolicyName="readonly", PolicyDocument=text(allow("*"))).status == 409
    assert root.admin("GET", "policies/readonly").json["source"] == "built-in"


@pytest.mark.full
def test_a_stored_override_of_a_built_in_policy_still_applies_and_is_reported(
    start_server: StartServer, run: Run
) -> None:
    """Fails if `delete_policy` relies on the policy's attachment counts, or does not check for attachments at all."""
    port = free_port()
    server = start_server("--server.admin_bind", f"127.0.0.1:{port}", "--auth.admin_token", TOKEN)
    root = Caller(server.port, port, "root", Keys(server.access_key, server.secret_key))
    earlier = root.user()  # this attachment is missing from the replacement's count
    done(root.admin("PUT", f"users/{earlier.name}/policies/readonly"))
    replacement = ManagedPolicy(name="readonly", versions=(PolicyVersion(1, 0, text(allow("iam:ListGroups"))),))
    with identities_of(server) as identities:
        assert identities.metadata.change_identities([IdentityEdit("policy", "readonly", None, replacement.dump())])
    server.restart()
    warning = "the stored policy readonly replaces the built-in one"
    assert warning in server.log()
    assert warning in run("policies", "list", "--endpoint-url", f"http://127.0.0.1:{port}").err
    user = root.user()
    done(root.admin("PUT", f"users/{user.name}/policies/readonly"))
    assert user.iam("ListGroups").status == 200
    assert root.admin("PUT", "policies/readonly", document(allow("iam:List*"))).json["replaces_built_in"]
    arn = {"PolicyArns.member.1.arn": f"{IAM_ARN}policy/readonly"}
    done(root.admin("PUT", "policies/readonly", document(allow("iam:*"))))
    session = root.session("AssumeRole", **arn)
    done(root.admin("DELETE", f"users/{user.name}/policies/readonly"))
    assert earlier.name.encode() in root.admin("DELETE", "policies/readonly").body
    assert root.minio("DELETE", "remove-canned-policy?name=readonly").status >= 400
    key = session.with_credentials(session.iam("CreateAccessKey", UserName=user.name)).keys.access_key
    done(root.admin("DELETE", f"users/{earlier.name}"))
    assert key.encode() in root.admin("DELETE", "policies/readonly").body
    done(root.admin("DELETE", f"credentials/{key}"))
    done(root.admin("DELETE", "policies/readonly"))
    assert root.admin("GET", "policies/readonly").json["source"] == "built-in"


def test_the_inline_policy_size_limit_is_cumulative_and_ignores_white_space(root: Caller) -> None:
    """Fails if white space counts towards the size."""
    user = root.user().name

    def put(name: str, size_chars: int, indent: int = 8) -> int:
        empty = len(json.dumps(document(allow("s3:*", Sid="")), separators=(",", ":")))
        policy = json.dumps(document(allow("s3:*", Sid="x" * (size_chars - empty))), indent=indent)
        return root.iam("PutUserPolicy", UserName=user, PolicyName=name, PolicyDocument=policy).status

    assert (put("a", INLINE_MAX_CHARS), put("a", INLINE_MAX_CHARS + 1)) == (200, 409)
    assert (put("a", INLINE_MAX_CHARS - 200), put("b", 201), put("b", 200)) == (200, 409, 200)
    assert put("b", 200, indent=INLINE_STORED_MAX_CHARS // 16) == 409
