"""CheckUserAccess agrees with S3, and names the statement that decides."""

from __future__ import annotations

from bleepstore.console.access.policy_checks import CHECKED_ACTIONS
from tests.api.admin.conftest import user_with
from tests.support.jobs import allow, client, policy


def test_check_names_the_deciding_policy(admin, administered, name):
    s3, arn = administered.client(), f"arn:aws:s3:::{name}"
    s3.create_bucket(Bucket=name)
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": f"{arn}/secret/*"}
    s3.put_bucket_policy(Bucket=name, Policy=policy(denial))
    admin.ask("PUT", f"/admin/policies/{name}", policy(allow("admin:GetUser")).encode())
    keys = user_with(admin, name, "readonly", name)

    def check(query, user=name, **options):
        return admin.ask("GET", f"/admin/users/{user}/access?bucket={name}&{query}", **options).body

    assert (check("key=a")["allowed"], check("key=a")["reason"]) == (True, "It is allowed by the policy readonly.")
    assert check("key=a", "root")["reason"] == "The user owns the bucket."
    assert not check("key=a&action=s3:PutObject")["allowed"]
    denied = check("key=secret/a")
    assert (denied["allowed"], denied["statements"][-1]["statement"]) == (False, denial)
    assert [each["statement"] for each in check("key=secret/a", keys=keys)["statements"]] == [None, None]
    client(administered, "iam").put_user_permissions_boundary(
        UserName=name, PermissionsBoundary="arn:aws:iam::aws:policy/writeonly"
    )
    assert check("key=a")["reason"] == "The user's permissions boundary, writeonly, does not allow it."


def test_check_and_simulator_agree_with_the_policy_on_every_action(admin, administered, name):
    administered.client().create_bucket(Bucket=name)
    chosen = sorted(CHECKED_ACTIONS)[::2]
    chosen = [
        each for each in {*chosen, "s3:GetObject", "s3:GetObjectVersion"} if not each.startswith(("kms:", "sts:"))
    ]
    admin.ask("PUT", f"/admin/policies/{name}", policy(allow(chosen)).encode())
    user_with(admin, name, name)
    iam, actions = client(administered, "iam"), [each for each in CHECKED_ACTIONS if each != "sts:AssumeRole"]
    pages = iam.get_paginator("simulate_principal_policy").paginate(
        PolicySourceArn=iam.get_user(UserName=name)["User"]["Arn"], ActionNames=actions
    )
    simulated = {each["EvalActionName"]: each for each in pages.search("EvaluationResults")}
    for action in actions:
        is_allowed = action in chosen or action.startswith("kms:")
        answer = admin.ask("GET", f"/admin/users/{name}/access?bucket={name}&key=k&action={action}").body
        assert (answer["allowed"], simulated[action]["EvalDecision"] == "allowed") == (is_allowed, is_allowed), action
        if action in chosen:
            assert answer["reason"] == f"It is allowed by the policy {name}."
            assert [each["SourcePolicyId"] for each in simulated[action]["MatchedStatements"]] == [name]
    wrong = admin.ask("GET", f"/admin/users/{name}/access?bucket={name}&action=s3:GetObjekt")
    assert (wrong.status, "did you mean s3:GetObject?" in wrong.body["message"]) == (400, True)


def test_actions_with_rules_of_their_own(admin, administered, name):
    """NotAction grants no admin action, GetObjectAttributes also needs GetObject, and a role decides whom it trusts."""
    administered.client().create_bucket(Bucket=name)
    statement = {"Effect": "Allow", "NotAction": "s3:GetObject", "Resource": "*"}
    admin.ask("PUT", f"/admin/policies/{name}", policy(statement).encode())
    keys, iam = user_with(admin, name, name), client(administered, "iam")
    user = iam.get_user(UserName=name)["User"]["Arn"]
    assert admin.ask("GET", "/admin/users", keys=keys).status == 403
    for action in ("admin:ListUsers", "s3:GetObjectAttributes"):
        assert not admin.ask("GET", f"/admin/users/{name}/access?bucket={name}&key=k&action={action}").body["allowed"]
        (result,) = iam.simulate_principal_policy(PolicySourceArn=user, ActionNames=[action])["EvaluationResults"]
        assert result["EvalDecision"] == "implicitDeny"
    for role, trusted in (("yes", {"AWS": user}), ("no", {"Service": "s3.amazonaws.com"})):
        trust = policy({"Effect": "Allow", "Principal": trusted, "Action": "sts:AssumeRole"})
        arn = iam.create_role(RoleName=name + role, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
        answer = admin.ask("GET", f"/admin/users/{name}/access?action=sts:AssumeRole&resource={arn}").body
        assert answer["allowed"] == (role == "yes")
