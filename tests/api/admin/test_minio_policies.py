"""Policies that MinIO accepts: with an "ID" element, 20 KiB long, or named after an identity provider's groups."""

from __future__ import annotations

import json
from contextlib import closing
from pathlib import Path
from urllib.parse import quote

import pytest

from tests.api.admin.callers import IAM_ARN, Caller, allow, deny, document, done, element, text
from tests.api.admin.conftest import Run
from tests.api.iam.openid_provider import CLIENT, CONFIGURATION, OpenIdProvider
from tests.conftest import StartServer
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer
from tests.support.signing import Keys
from tests.system.reliability.aftermath import run as run_command

pytestmark = pytest.mark.ci

LISTING = allow("iam:ListGroups")


def put(root: Caller, name: str, policy: object) -> int:
    return root.minio("PUT", f"add-canned-policy?name={quote(name, safe='')}", policy).status


def lists(caller: Caller) -> bool:
    return caller.iam("ListGroups").status == 200


@pytest.mark.parametrize("value", ["", "app"])
def test_minios_upper_case_id_element_is_stored_with_the_aws_spelling(root: Caller, name: str, value: str) -> None:
    statement = LISTING | {"Sid": ', "ID": stays'}
    assert put(root, name, {"ID": value, **document(statement)}) == 200
    assert root.admin("GET", f"policies/{name}").json["document"] == {"Id": value, **document(statement)}
    assert put(root, name, {"ID": "a", "Id": "b", **document(LISTING)}) == 400


def test_a_bucket_policy_may_have_minios_upper_case_id_element(root: Caller, name: str) -> None:
    policy = document(allow("s3:GetObject", f"arn:aws:s3:::{name}/*", Principal="*"))
    done(root.s3("PUT", f"/{name}"))
    done(root.s3("PUT", f"/{name}?policy", json.dumps({"ID": "site", **policy}).encode()))
    assert root.s3("GET", f"/{name}?policy").json == {"Id": "site", **policy}


def test_the_admin_apis_accept_20_kib_policies_while_iam_keeps_its_limit(root: Caller, name: str) -> None:
    def of_size(chars: int) -> dict[str, object]:
        rest = chars - len(text(LISTING | {"Sid": ""}).replace(" ", ""))
        return document(LISTING | {"Sid": "x" * rest})

    assert [put(root, name, of_size(chars)) for chars in (20_481, 20_480, 20_480, 20_481)] == [400, 200, 200, 400]
    done(root.admin("PUT", f"policies/{name}", of_size(20_480)))
    user = root.user()
    done(root.admin("PUT", f"users/{user.name}/policies/{name}"))
    assert lists(user)
    refused = root.iam("CreatePolicy", PolicyName=f"{name}-iam", PolicyDocument=json.dumps(of_size(6_145)))
    assert refused.code == "MalformedPolicyDocument"


@pytest.mark.parametrize("form", ["{}:admins", "{}/admins", "/{}/admins", "{}/attachments", "{}//../a:policy/b"])
def test_a_policy_name_with_colons_and_slashes_works_in_every_api(root: Caller, name: str, form: str) -> None:
    name, user = form.format(name), root.user()
    arn, part = f"{IAM_ARN}policy/{name}", quote(name, safe="")
    assert put(root, name, document(LISTING)) == 200
    assert element(root.iam("GetPolicy", PolicyArn=arn), "PolicyName") == name
    done(root.iam("AttachUserPolicy", UserName=user.name, PolicyArn=arn))
    assert lists(user)
    assert root.admin("GET", f"policies/{part}").json["arn"] == arn
    assert root.admin("GET", f"policies/{part}/attachments").json["users"] == [user.name]
    done(root.admin("DELETE", f"users/{user.name}/policies/{part}"))
    assert not lists(user)

    session = root.assume(root.role(allow("iam:*")), **{"PolicyArns.member.1.arn": arn})
    assert lists(session)
    assert session.iam("ListUsers").status == 403
    done(root.iam("DeletePolicy", PolicyArn=arn))
    assert root.minio("GET", f"info-canned-policy?name={part}").status == 404


def test_the_cli_accepts_policy_names_with_colons_and_slashes(
    root: Caller, run: Run, name: str, tmp_path: Path
) -> None:
    name, user = f"/{name}:staff/admins", root.user()
    (tmp_path / "policy.json").write_text(text(LISTING))
    assert run("policies", "put", name, "policy.json").status == 0
    assert run("policies", "attach", name, "--user", user.name).status == 0
    assert lists(user)
    assert json.loads(run("policies", "show", name).out) == document(LISTING)
    assert run("policies", "detach", name, "--user", user.name).status == 0
    assert run("policies", "remove", name).status == 0


@pytest.mark.full
def test_an_openid_claim_can_name_an_imported_policy_with_colons_and_slashes(
    start_server: StartServer, tmp_path: Path
) -> None:
    old, name = start_server(), "/staff:eu/admins"
    assert put(Caller(old.port, 0, "root", Keys(ACCESS_KEY, SECRET_KEY)), name, document(LISTING)) == 200
    run_command(old, "export", str(tmp_path / "metadata.jsonl"))
    with closing(OpenIdProvider()) as provider:
        flags = ("--auth.openid_config_url", provider.url + CONFIGURATION, "--auth.openid_client_id", CLIENT)
        new = RunningServer(tmp_path / "new", flags)
        run_command(new, "import", str(tmp_path / "metadata.jsonl"))
        try:
            root = Caller(new.start().port, 0, "root", Keys(ACCESS_KEY, SECRET_KEY))
            assert lists(root.session("AssumeRoleWithWebIdentity", WebIdentityToken=provider.token(policy=[name])))
        finally:
            new.kill9()


def test_two_policies_cannot_share_an_arn(root: Caller, name: str) -> None:
    """S-26. Otherwise a user who may create policies under one path could shadow another policy."""

    def create(last: str) -> int:
        return root.iam("CreatePolicy", Path=f"/{name}/", PolicyName=last, PolicyDocument=text(LISTING)).status

    assert (put(root, f"{name}/{name}-a", document(LISTING)), create(f"{name}-a")) == (200, 409)
    assert (create(f"{name}-b"), put(root, f"{name}/{name}-b", document(LISTING))) == (200, 409)
    assert put(root, f"{name}-a", document(LISTING)) == 200
    for arn in (f"{IAM_ARN}policy/{each}" for each in (f"{name}/{name}-a", f"{name}/{name}-b", f"{name}-a")):
        assert element(root.iam("GetPolicy", PolicyArn=arn), "Arn") == arn


def test_a_denial_matches_a_policy_name_with_a_slash_by_its_arn(root: Caller, name: str) -> None:
    administrator = root.user(allow("admin:*"), deny("iam:CreatePolicy", f"{IAM_ARN}policy/{name}/*"))
    assert [put(administrator, f"{name}{sign}a", document(LISTING)) for sign in "/:"] == [403, 200]


def test_reserved_and_malformed_policy_names_are_rejected(root: Caller, name: str) -> None:
    """S-26. A session would mistake a policy named key/1/NAME for a reference to the limits of access key NAME."""
    for each in (f"key/1/{name}", f"{name}/", f"{name} a", "a/" + "b" * 127):
        assert put(root, each, document(LISTING)) == 400
    assert root.iam("CreatePolicy", PolicyName=f"{name}/a", PolicyDocument=text(LISTING)).code == "ValidationError"
