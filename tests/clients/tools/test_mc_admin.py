"""Tests `mc admin` and `mc quota`: users, groups, policies, access keys, metrics and errors."""

from __future__ import annotations

import json
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import boto3
import pytest
import yaml
from botocore.exceptions import ClientError

from tests.clients.tools.mc import Mc, mc_and_server
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S

METRICS_TOKEN = "token-of-the-metrics-0123"


@pytest.fixture(scope="module")
def mc(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mc]:
    with mc_and_server(tmp_path_factory.mktemp("mc"), "--observability.metrics_token", METRICS_TOKEN) as client:
        yield client


@pytest.fixture
def policy(mc: Mc) -> Path:
    """A policy file that allows reading and writing the bucket `mine`, saved as a Windows editor would save it."""
    file = mc.home / "policy.json"
    statement = {
        "Sid": "",
        "Effect": "Allow",
        "Action": ["s3:*"],
        "Resource": ["arn:aws:s3:::mine", "arn:aws:s3:::mine/*"],
    }
    text = json.dumps({"Version": "2012-10-17", "Statement": [statement]}, indent=2)
    file.write_text(text, newline="\r\n")
    return file


def lines(mc: Mc, *arguments: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in mc("--json", *arguments).splitlines()]


def refused(mc: Mc, *arguments: str) -> str:
    """Run a command that must fail, and return the client's error message."""
    return mc("--json", *arguments, expect=1)


def refusal(mc: Mc, access_key: str, secret_key: str) -> str:
    """Return the error code of a user's ListBuckets request. A known user without policies gets AccessDenied."""
    try:
        boto_client(mc.server.endpoint, access_key, secret_key).list_buckets()
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    return ""


@pytest.mark.ci
def test_a_user_is_added_disabled_enabled_and_removed(mc: Mc) -> None:
    mc("admin", "user", "add", "b", "ann", "ann-secret-1")
    assert refusal(mc, "ann", "ann-secret-1") == "AccessDenied"
    mc("admin", "user", "add", "b", "ann", "ann-secret-2")
    assert refusal(mc, "ann", "ann-secret-1") == "SignatureDoesNotMatch"
    assert refusal(mc, "ann", "ann-secret-2") == "AccessDenied"
    mc("admin", "user", "disable", "b", "ann")
    assert refusal(mc, "ann", "ann-secret-2") == "InvalidAccessKeyId"
    assert [each["userStatus"] for each in lines(mc, "admin", "user", "list", "b")] == ["disabled"]
    mc("admin", "user", "enable", "b", "ann")
    assert refusal(mc, "ann", "ann-secret-2") == "AccessDenied"
    assert lines(mc, "admin", "user", "info", "b", "ann")[0]["userStatus"] == "enabled"
    mc("admin", "user", "remove", "b", "ann")
    assert refusal(mc, "ann", "ann-secret-2") == "InvalidAccessKeyId"
    assert mc("admin", "user", "list", "b") == ""
    assert "XMinioAdminNoSuchUser" in refused(mc, "admin", "user", "info", "b", "ann")


def test_a_removed_user_leaves_nothing_behind(mc: Mc, policy: Path) -> None:
    """This applies even to a user with more keys than a single commit can delete."""
    mc("admin", "user", "add", "b", "rich", "rich-secret-1")
    mc("admin", "policy", "create", "b", "of-rich", str(policy))
    mc("admin", "policy", "attach", "b", "of-rich", "--user", "rich")
    mc("admin", "group", "add", "b", "of-rich", "rich")
    client = iam(mc)
    made = [client.create_access_key(UserName="rich")["AccessKey"] for _ in range(30)]
    mc("admin", "user", "remove", "b", "rich")
    for key in made:
        assert refusal(mc, key["AccessKeyId"], key["SecretAccessKey"]) == "InvalidAccessKeyId"
    mc("admin", "group", "remove", "b", "of-rich")  # succeeds because the group is empty
    mc("admin", "policy", "remove", "b", "of-rich")  # succeeds because it is not attached to anybody
    mc("admin", "user", "add", "b", "rich", "rich-secret-1")
    assert "policyName" not in lines(mc, "admin", "user", "info", "b", "rich")[0]
    mc("admin", "user", "remove", "b", "rich")


def iam(mc: Mc) -> Any:
    server = mc.server
    return boto3.client(
        "iam", endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=server.access_key,
        aws_secret_access_key=server.secret_key,
    )  # fmt: skip


@pytest.mark.parametrize(
    ("name", "secret", "said"),
    [
        ("ann", "short", "8 to 128"),
        ("an", "long-enough-1", "3 to 128"),
        ("a b c", "long-enough-1", "without blanks"),
        ("root", "long-enough-1", "in the server's configuration"),
        ("test-access-key", "long-enough-1", "in the server's configuration"),
    ],
)
def test_invalid_user_names_and_secrets_are_rejected_with_the_reason(mc: Mc, name: str, secret: str, said: str) -> None:
    assert said in refused(mc, "admin", "user", "add", "b", name, secret)


@pytest.mark.ci
def test_policies_decide_what_users_and_groups_may_do(mc: Mc, policy: Path) -> None:
    mc("mb", "--ignore-existing", "b/mine", "b/others")
    mc("admin", "user", "add", "b", "bob", "bob-secret-1")
    mc("admin", "policy", "create", "b", "of-mine", str(policy))
    bob = mc.by("bob", "bob-secret-1")
    assert "Insufficient permissions" in refused(bob, "cp", str(policy), "b/mine/a")
    assert "[of-mine]" in mc("admin", "policy", "attach", "b", "of-mine", "--user", "bob")
    bob("cp", str(policy), "b/mine/a")
    assert "Insufficient permissions" in refused(bob, "cp", str(policy), "b/others/a")
    assert "mine" in bob("ls", "b")
    assert "others" not in bob("ls", "b")
    # Attach the policy again, as a script that runs at every start would.
    assert "[]" in mc("admin", "policy", "attach", "b", "of-mine", "--user", "bob")
    assert "Cannot delete a policy attached" in refused(mc, "admin", "policy", "remove", "b", "of-mine")
    mc("admin", "policy", "detach", "b", "of-mine", "--user", "bob")
    mc("admin", "policy", "detach", "b", "of-mine", "--user", "bob")
    assert "Insufficient permissions" in refused(bob, "cat", "b/mine/a")
    mc("admin", "group", "add", "b", "writers", "bob")
    mc("admin", "policy", "attach", "b", "of-mine", "readonly", "--group", "writers")
    bob("cp", str(policy), "b/mine/b")
    assert bob("cat", "b/mine/b")
    told = lines(mc, "admin", "policy", "entities", "b")[0]["result"]
    assert {"policy": "of-mine", "groups": ["writers"]}.items() <= told["policyMappings"][0].items()
    assert "bob" in mc("admin", "policy", "entities", "b", "--user", "bob")
    assert lines(mc, "admin", "group", "info", "b", "writers")[0]["groupPolicy"] == "of-mine,readonly"
    mc("admin", "group", "disable", "b", "writers")
    assert "Insufficient permissions" in refused(bob, "cat", "b/mine/b")
    mc("admin", "group", "enable", "b", "writers")
    assert bob("cat", "b/mine/b")
    assert "still has members" in refused(mc, "admin", "group", "remove", "b", "writers")
    mc("admin", "group", "remove", "b", "writers", "bob")
    mc("admin", "group", "remove", "b", "writers")
    assert mc("admin", "group", "list", "b").strip() == ""
    mc("admin", "policy", "remove", "b", "of-mine")
    mc("admin", "user", "remove", "b", "bob")


def test_policies_read_back_unchanged_and_invalid_changes_are_rejected(mc: Mc, policy: Path) -> None:
    mc("admin", "policy", "create", "b", "told", str(policy))
    info = lines(mc, "admin", "policy", "info", "b", "told")[0]["policyInfo"]
    assert info["Policy"] == json.loads(policy.read_text())
    assert {"told", "readonly", "consoleAdmin"} <= set(mc("admin", "policy", "list", "b").split())
    policy.write_text('{"Version":"2012-10-17","Statement":[{"Effect":"Maybe"}]}')
    assert "Invalid effect: Maybe" in refused(mc, "admin", "policy", "create", "b", "told", str(policy))
    assert "comes with the server" in refused(mc, "admin", "policy", "remove", "b", "readonly")
    mc("admin", "policy", "remove", "b", "told")


def test_a_wildcard_principal_in_a_user_policy_applies_only_to_attached_users(mc: Mc, policy: Path) -> None:
    """The policy still grants access only to the users to whom it is attached."""
    document = json.loads(policy.read_text())
    document["Statement"][0]["Principal"] = {"AWS": ["*"]}
    policy.write_text(json.dumps(document))
    mc("admin", "policy", "create", "b", "everybody", str(policy))
    mc("mb", "--ignore-existing", "b/mine", "b/others")
    for user in ("holder", "bystander"):
        mc("admin", "user", "add", "b", user, "any-secret-1")
    mc("admin", "policy", "attach", "b", "everybody", "--user", "holder")
    holder, bystander = (mc.by(user, "any-secret-1") for user in ("holder", "bystander"))
    holder("cp", str(policy), "b/mine/of-holder")
    assert "Insufficient permissions" in refused(holder, "cp", str(policy), "b/others/of-holder")
    assert "Insufficient permissions" in refused(bystander, "cat", "b/mine/of-holder")
    assert mc.anonymously("mine/of-holder")[0] == 403
    for user in ("holder", "bystander"):
        mc("admin", "user", "remove", "b", user)
    mc("admin", "policy", "remove", "b", "everybody")


def test_a_users_access_key_is_created_limited_edited_and_removed(mc: Mc, policy: Path) -> None:
    mc("mb", "--ignore-existing", "b/mine", "b/yours")
    mc("admin", "user", "add", "b", "eve", "eve-secret-1")
    mc("admin", "policy", "attach", "b", "readwrite", "--user", "eve")
    made = lines(
        mc, "admin", "accesskey", "create", "b", "eve", "--policy", str(policy), "--name", "backups",
        "--expiry-duration", "24h",
    )[0]  # fmt: skip
    key, secret = made["accessKey"], made["secretKey"]
    narrowed = mc.by(key, secret)
    narrowed("cp", str(policy), "b/mine/a")
    assert "Insufficient permissions" in refused(narrowed, "cp", str(policy), "b/yours/a")
    told = lines(mc, "admin", "user", "svcacct", "info", "b", key)[0]
    assert (told["parentUser"], told["name"], told["accountStatus"]) == ("eve", "backups", "on")
    assert told["policy"] == json.loads(policy.read_text())
    assert key in mc("admin", "accesskey", "list", "b")
    assert key in mc("admin", "user", "svcacct", "list", "b", "eve")
    mc("admin", "accesskey", "edit", "b", key, "--secret-key", "another-secret-1")
    assert refusal(mc, key, secret) == "SignatureDoesNotMatch"
    assert refusal(mc, key, "another-secret-1") == ""
    mc("admin", "accesskey", "disable", "b", key)
    assert refusal(mc, key, "another-secret-1") == "InvalidAccessKeyId"
    mc("admin", "accesskey", "enable", "b", key)
    assert refusal(mc, key, "another-secret-1") == ""
    mc("admin", "accesskey", "remove", "b", key)
    assert refusal(mc, key, "another-secret-1") == "InvalidAccessKeyId"
    assert "no such access key" in refused(mc, "admin", "accesskey", "remove", "b", key)
    mc("admin", "user", "remove", "b", "eve")


def test_accesskey_info(mc: Mc) -> None:
    key = lines(mc, "admin", "accesskey", "create", "b", "--name", "described")[0]["accessKey"]
    try:
        told = lines(mc, "admin", "accesskey", "info", "b", key)[0]
        assert "Expiration: NONE" in mc("admin", "accesskey", "info", "b", key)
        assert "Expiration: no-expiry" in mc("admin", "user", "svcacct", "info", "b", key)
    finally:
        mc("admin", "accesskey", "remove", "b", key)
    assert (told["parentUser"], told["name"], told["accountStatus"]) == (mc.server.access_key, "described", "on")


def test_access_keys_can_be_managed_with_the_svcacct_commands(mc: Mc, policy: Path) -> None:
    mc("admin", "user", "add", "b", "old", "old-secret-1")
    given = ("--access-key", "old-key", "--secret-key", "old-key-secret", "--description", "of a script")
    mc("admin", "user", "svcacct", "add", "b", "old", *given, "--expiry", "2099-01-01")
    assert refusal(mc, "old-key", "old-key-secret") == "AccessDenied"
    assert "2099-01-01" in mc("admin", "user", "svcacct", "list", "b", "old")
    assert "of a script" in mc("admin", "user", "svcacct", "info", "b", "old-key")
    mc("admin", "user", "svcacct", "edit", "b", "old-key", "--policy", str(policy))
    assert "arn:aws:s3:::mine" in mc("admin", "user", "svcacct", "info", "--policy", "b", "old-key")
    mc("admin", "user", "svcacct", "disable", "b", "old-key")
    assert refusal(mc, "old-key", "old-key-secret") == "InvalidAccessKeyId"
    mc("admin", "user", "svcacct", "enable", "b", "old-key")
    mc("admin", "user", "svcacct", "rm", "b", "old-key")
    assert refusal(mc, "old-key", "old-key-secret") == "InvalidAccessKeyId"
    mc("admin", "user", "remove", "b", "old")


def test_only_root_can_manage_roots_access_keys(mc: Mc, policy: Path) -> None:
    """As in MinIO, these keys are listed under root's access key. Other administrators cannot create or change them."""
    root = mc.server.access_key
    mc("admin", "accesskey", "create", "b", "--access-key", "root-2", "--secret-key", "root-secret-2")
    assert "root-2" in mc("admin", "user", "svcacct", "list", "b", root)
    assert "root-2" in mc("admin", "accesskey", "list", "b", root)
    second = mc.by("root-2", "root-secret-2")
    second("mb", "--ignore-existing", "b/mine")
    second("admin", "user", "add", "b", "boss", "boss-secret-1")
    second("admin", "policy", "attach", "b", "consoleAdmin", "--user", "boss")
    boss = mc.by("boss", "boss-secret-1")
    boss("admin", "user", "add", "b", "made-by-boss", "any-secret-1")
    boss("admin", "accesskey", "create", "b", "--access-key", "boss-2", "--secret-key", "boss-secret-2")
    for command in (
        ("create", "b", root),
        ("edit", "b", "root-2", "--secret-key", "stolen-secret"),
        ("rm", "b", "root-2"),
    ):
        assert "Only the root user" in refused(boss, "admin", "accesskey", *command)
    mc("admin", "accesskey", "rm", "b", "root-2")
    for user in ("boss", "made-by-boss"):
        mc("admin", "user", "remove", "b", user)


def test_quotas(mc: Mc) -> None:
    bucket, file = mc.bucket(), mc.home / "large"
    file.write_bytes(b"x" * 600_000)
    assert "1.0 MiB" in mc("quota", "set", f"b/{bucket}", "--size", "1MiB")
    assert "hard quota of 1.0 MiB" in mc("quota", "info", f"b/{bucket}")
    mc("cp", str(file), f"b/{bucket}/1")
    assert "quota" in refused(mc, "cp", str(file), f"b/{bucket}/2").lower()
    mc("quota", "clear", f"b/{bucket}")
    mc("cp", str(file), f"b/{bucket}/2")
    assert "quota of 0 B" in mc("quota", "info", f"b/{bucket}")
    assert "NoSuchBucket" in refused(mc, "quota", "info", f"b/{bucket}-absent")


@pytest.mark.ci
def test_admin_info_reports_usage_state_and_version(mc: Mc, policy: Path) -> None:
    bucket = mc.bucket()
    mc("cp", str(policy), f"b/{bucket}/a")
    told = lines(mc, "admin", "info", "b")[0]["info"]
    usage = mc.server.client().list_buckets()["Buckets"]
    assert told["buckets"]["count"] == len(usage)
    assert told["objects"]["count"] >= 1
    assert told["servers"][0]["state"] == "online"
    assert "Version: BleepStore" in mc("admin", "info", "b")


def test_a_generated_prometheus_token_works_only_for_authorised_users(mc: Mc) -> None:
    """mc signs the token itself, with the caller's secret key. The server accepts only an administrator's token."""
    mc("admin", "user", "add", "b", "scraper", "scraper-secret")
    scraper = mc.by("scraper", "scraper-secret")
    assert b"minio_cluster_bucket_total" in scraped(mc("admin", "prometheus", "generate", "b"))
    with pytest.raises(urllib.error.HTTPError, match="401"):
        scraped(scraper("admin", "prometheus", "generate", "b"))
    mc("admin", "policy", "attach", "b", "diagnostics", "--user", "scraper")
    assert b"minio_bucket_usage" in scraped(scraper("admin", "prometheus", "generate", "b", "bucket"))
    generated = scraper("admin", "prometheus", "generate", "b")
    mc("admin", "user", "remove", "b", "scraper")
    with pytest.raises(urllib.error.HTTPError, match="401"):
        scraped(generated)


def scraped(configuration: str) -> bytes:
    """Return the response that Prometheus would get with this configuration."""
    job = yaml.safe_load(configuration)["scrape_configs"][0]
    url = f"{job['scheme']}://{job['static_configs'][0]['targets'][0]}{job['metrics_path']}"
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {job['bearer_token']}"})
    with urllib.request.urlopen(request, timeout=PATIENCE_S) as answer:
        body: bytes = answer.read()
        return body


@pytest.mark.parametrize(
    ("command", "said"),
    [
        ("admin service unfreeze b", "does not have the service action"),
        ("admin config set b notify_mqtt:1 topic=t", "notify_mqtt"),
        ("admin accesskey ls b --temp-only", "Temporary credentials are not stored"),
        ("admin service stop b", "docker stop"),
        ("admin config get b", "help-config-kv of MinIO's admin API. Settings are in its configuration file"),
        ("admin heal b", "bleepstore fsck"),
        ("admin kms key status b", "encryption.keys"),
    ],
)
def test_unsupported_commands_are_rejected_with_advice(mc: Mc, command: str, said: str) -> None:
    assert said in refused(mc, *command.split())
