"""The `bleepstore admin` commands against a real server, used interactively and from scripts."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml

from tests.api.admin.api import Admin, Keys
from tests.api.admin.conftest import ROOT, TOKEN, Run, client_of
from tests.support.nowhere import ADDRESS
from tests.support.ports import free_port
from tests.support.servers import RunningServer


@pytest.mark.full
def test_a_user_is_added_given_a_key_disabled_and_removed(run: Run, administered: RunningServer, name: str) -> None:
    assert run("users", "add", name, "--policy", "readwrite").status == 0
    assert name in run("users", "list").out
    made = json.loads(run("keys", "add", name, "--expires", "90d", "--json").out)
    assert client_of(administered, Keys(made["access_key"], made["secret_key"])).list_buckets()
    listed = run("keys", "list", "--user", name).out
    assert made["access_key"] in listed
    assert made["secret_key"] not in listed
    assert "enabled      no" in run("users", "disable", name).out
    assert run("users", "enable", name).status == 0
    assert run("users", "remove", name).status == 0
    gone = run("users", "show", name)
    assert (gone.status, gone.out) == (1, "")
    assert gone.err.startswith(f"bleepstore: The user with name {name} cannot be found. (NoSuchEntity, request ")


def test_secrets_and_policies_are_read_from_stdin_and_files(run: Run, name: str, tmp_path: Path) -> None:
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]}
    (tmp_path / "policy.json").write_text(json.dumps(policy), "utf-8-sig")
    run("users", "add", name)
    options = ("--access-key", f"{name}-key", "--secret-stdin", "--policy", "policy.json")
    made = json.loads(run("keys", "add", name, *options, "--json", stdin="secret-of-the-user\n").out)
    assert (made["secret_key"], made["policy"]) == ("secret-of-the-user", policy)
    assert json.loads(run("keys", "change", f"{name}-key", "--expires", "2099-12-31", "--json").out)["expires"]
    assert json.loads(run("keys", "change", f"{name}-key", "--expires", "never", "--json").out)["expires"] is None
    assert run("policies", "put", name, "-", stdin=json.dumps(policy)).status == 0
    assert json.loads(run("policies", "show", name).out) == policy
    assert run("keys", "add", name, "--secret-stdin").status == 2
    missing = run("policies", "put", name, "no-such-file")
    assert (missing.status, missing.err) == (2, "bleepstore: cannot read no-such-file: No such file or directory\n")


def test_a_policy_with_misspelt_names_is_stored_with_warnings(run: Run, name: str, tmp_path: Path) -> None:
    statement = {"Effect": "Deny", "Action": "s3:DeleteObjcet", "Resource": "*"}
    policy = {"Version": "2012-10-17", "Statement": [statement | {"Condition": {"StringLike": {"s3:prefx": "a/*"}}}]}
    (tmp_path / "policy.json").write_text(json.dumps(policy))
    (tmp_path / "state.json").write_text(json.dumps({"policies": [{"name": name, "document": policy}]}))
    run("users", "add", name)
    for arguments in (
        ("policies", "put", name, "policy.json"),
        ("keys", "add", name, "--access-key", f"{name}-key", "--policy", "policy.json"),
        ("keys", "change", f"{name}-key", "--policy", "policy.json"),
        ("apply", "state.json", "--dry-run"),
    ):
        done = run(*arguments)
        assert (done.status, done.err.splitlines()) == (0, [
            "bleepstore: warning: no request has the action 's3:DeleteObjcet'; did you mean s3:DeleteObject?",
            "bleepstore: warning: no request has the condition key 's3:prefx'; did you mean s3:prefix?",
        ]), arguments  # fmt: skip
    assert json.loads(run("policies", "show", name).out) == policy


def test_wildcards_and_names_from_aws_minio_and_other_services_cause_no_warning(run: Run, name: str) -> None:
    actions = ["*", "s3:Get*", "s3:?etObject", "S3:getobject", "s3:ListAllMyBuckets", "s3:GetAccessPointPolicy"]
    actions += ["s3:ForceDeleteBucket", "admin:Heal", "ec2:RunInstances", "s3express:CreateSession"]
    keys = ["s3:ExistingObjectTag/a/b", "s3:locationconstraint", "aws:SourceOrgPaths", "aws:groups", "jwt:sub"]
    condition = {"StringEquals": dict.fromkeys(keys, "a")}
    statement = {"Effect": "Deny", "Action": actions, "Resource": "*", "Condition": condition}
    done = run("policies", "put", name, "-", stdin=json.dumps({"Version": "2012-10-17", "Statement": statement}))
    assert (done.status, done.err) == (0, "")


@pytest.mark.full
def test_group_members_and_policies_are_added_and_removed(run: Run, name: str) -> None:
    users = [f"{name}-{number}" for number in range(2)]
    for each in users:
        run("users", "add", each)
    assert run("groups", "add", name).status == 0
    assert run("groups", "join", name, *users).status == 0
    assert run("policies", "attach", "readonly", "--group", name).status == 0
    shown = json.loads(run("groups", "show", name, "--json").out)
    assert (shown["members"], shown["policies"]) == (users, ["readonly"])
    assert name in json.loads(run("policies", "show", "readonly", "--json").out)["attachments"]["groups"]
    assert run("groups", "remove", name).status == 1
    assert run("groups", "leave", name, *users).status == 0
    assert run("policies", "detach", "readonly", "--group", name).status == 0
    assert run("groups", "remove", name).status == 0
    assert run("policies", "attach", "readonly").status == 2


@pytest.mark.full
def test_commands_report_status_quotas_storage_config_and_metrics(
    run: Run, administered: RunningServer, name: str
) -> None:
    s3 = administered.client()
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="k", Body=bytes(10_240))
    status = run("status").out
    assert status.startswith("status   ok\n")
    assert str(administered.data_dir / "metadata.db") in status
    assert "1.5 GB" in run("buckets", "quota", name, "--max-size", "1.5GB").out
    assert "1 MiB" in run("buckets", "quota", name, "--max-size", "1MiB").out
    limits = json.loads(run("buckets", "quota", name, "--max-objects", "7", "--json").out)
    assert (limits["max_bytes"], limits["max_objects"], limits["size_bytes"]) == (1 << 20, 7, 10_240)
    assert json.loads(run("buckets", "quota", name, "--max-size", "none", "--json").out)["max_bytes"] is None
    header, line = run("buckets", "list", "--prefix", name).out.splitlines()
    assert header.split() == [
        "NAME", "OWNER", "OBJECTS", "SIZE", "MAX", "OLD", "VERSIONS", "OLD", "SIZE", "UPLOADS", "UPLOAD", "SIZE",
        "VERSIONING", "CREATED",
    ]  # fmt: skip
    assert line.split()[:5] == [name, "root", "1", "10.0", "KiB"]
    assert "free" in run("storage").out.lower()
    config = run("config").out
    assert yaml.safe_load(config)["server"]["workers"] == 2
    assert TOKEN not in config
    assert "# TYPE bleepstore_workers gauge" in run("metrics").out


def test_remote_commands_use_an_explicit_endpoint_and_signed_requests(
    run: Run, admin: Admin, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    for variable in ("ADMIN_BIND", "PORT", "HOST"):
        monkeypatch.delenv(f"BLEEPSTORE_SERVER_{variable}", raising=False)
    monkeypatch.delenv("BLEEPSTORE_AUTH_ADMIN_TOKEN")
    monkeypatch.delenv("BLEEPSTORE_DATA_DIR")
    unknown = run("status", "--port", str(free_port()))
    assert (unknown.status, "server.admin_bind" in unknown.err) == (2, True)
    monkeypatch.setenv("BLEEPSTORE_ADMIN_ENDPOINT", f"http://127.0.0.1:{admin.port}")
    made = json.loads(run("groups", "add", name, "--json").out)
    assert made["name"] == name
    monkeypatch.delenv("BLEEPSTORE_ADMIN_ENDPOINT")
    assert run("groups", "show", name, "--endpoint-url", f"127.0.0.1:{admin.port}").status == 0
    refused = run(
        "status", "--endpoint-url", f"http://127.0.0.1:{admin.port}", "--auth.secret_key", f"x{ROOT.secret_key}"
    )
    assert (refused.status, "SignatureDoesNotMatch" in refused.err) == (1, True)


@pytest.mark.parametrize(
    ("form", "status"), [("http://{nobody}", 1), ("http://{s3}", 1), ("ftp://{s3}", 2), ("http://{s3}/path", 2)]
)
def test_a_wrong_endpoint_is_reported_in_one_line(
    run: Run, administered: RunningServer, form: str, status: int
) -> None:
    endpoint = form.format(nobody=ADDRESS, s3=f"127.0.0.1:{administered.port}")
    done = run("status", "--endpoint-url", endpoint)
    assert (done.status, done.out) == (status, "")
    assert len(done.err.splitlines()) == 1
    assert endpoint in done.err


def test_escape_sequences_in_labels_do_not_reach_the_terminal(run: Run, name: str) -> None:
    run("users", "add", name)
    assert run("keys", "add", name, "--label", "\x1b[2J\x1b]0;title\x07").status == 0
    assert "\x1b" not in run("keys", "list", "--user", name).out
