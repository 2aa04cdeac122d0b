"""I14: a changed field is applied or refused. Other APIs than that of the state read the result back."""

from __future__ import annotations

import json
import re
from pathlib import Path

import boto3
import pytest
import yaml

from bleepstore.config.state_file import schema
from tests.api.admin.api import Admin, Keys
from tests.support.replication import TOKEN, settings
from tests.support.servers import RunningServer, boto_client

# Each row has a field, a part of its JSON in everything.yaml, the replacement, and the reader that must show it.
# Without a part, the replacement is the whole value. Without a reader, the change must be refused.
CHANGES = [
    ("policies.0.path", "", "/new/", None),
    ("policies.0.description", "", "Reworded", "get_policy"),
    ("policies.0.document", "s3:*", "s3:PutObject", "/policies/home"),
    ("groups.0.path", "", "/", None),
    ("groups.0.enabled", "", False, "/groups/staff"),
    ("groups.0.policies", "home", "writeonly", "/groups/staff"),
    ("groups.1.inline_policies", "s3:*", "s3:GetObjectAcl", "get_group_policy"),
    ("users.0.path", "", "/new/", None),
    ("users.0.policies", "", ["readonly"], "/users/app"),
    ("users.0.inline_policies", "s3:*", "s3:PutObjectAcl", "get_user_policy"),
    ("users.0.groups", "staff", "former", "/users/app"),
    ("users.0.boundary", "", "consoleAdmin", "get_user"),
    ("users.0.tags", "cost", "price", "get_user"),
    ("users.0.quota", "1MiB", "7654321", "/users/app/quota"),
    ("roles.0.path", "", "/new/", None),
    ("roles.0.trust", "Allow", "Deny", "get_role"),
    ("roles.0.description", "", "Reworded", "get_role"),
    ("roles.0.session_max_s", "", 12345, "get_role"),
    ("roles.0.policies", "readonly", "writeonly", "list_attached_role_policies"),
    ("roles.0.inline_policies", "s3:*", "s3:DeleteObjectTagging", "get_role_policy"),
    ("roles.0.boundary", "", "readwrite", "get_role"),
    ("roles.0.tags", "", {"team": "builders"}, "get_role"),
    ("keys.0.user", "", "root", None),
    ("keys.0.label", "", "mobile", "/credentials/app-key"),
    ("keys.0.description", "", "Reworded", "/credentials/app-key"),
    ("keys.0.expires", "2099", "2098", "/credentials/app-key"),
    ("keys.0.enabled", "", False, "/credentials/app-key"),
    ("keys.1.policy", "s3:*", "s3:PutObject", "/credentials/old-key"),
    ("keys.1.inherited_policies", "readonly", "writeonly", "/credentials/old-key"),
    ("keys.0.secret_key_file", "", "file", None),
    ("users.0.enabled", "", False, "/users/app"),
    ("buckets.0.owner", "", "carl", None),
    ("buckets.0.location", "", "eu-west-1", None),
    ("buckets.0.origin", "", {"name": "nas"}, None),
    ("buckets.0.seed", "", "folder", None),
    ("buckets.0.abac", "Enabled", "Disabled", "get_bucket_abac"),
    ("buckets.0.tags", "2024", "2025", "get_bucket_tagging"),
    ("buckets.0.quota", "100", "321", "/buckets/site/quota"),
    ("buckets.0.trash", "7d", "89d", "/buckets/site/trash"),
    ("buckets.0.public_access_block", "true", "false", "get_public_access_block"),
    ("buckets.0.policy", "s3:GetObject", "s3:PutObject", "get_bucket_policy"),
    ("buckets.0.acl", "READ", "WRITE", "get_bucket_acl"),
    ("buckets.0.ownership", "BucketOwnerPreferred", "ObjectWriter", "get_bucket_ownership_controls"),
    ("buckets.0.encryption", "AES256", "aws:kms", "get_bucket_encryption"),
    ("buckets.0.cors", "PUT", "POST", "get_bucket_cors"),
    ("buckets.0.website", "index", "home", "get_bucket_website"),
    ("buckets.0.lifecycle", "tmp/", "old/", "get_bucket_lifecycle_configuration"),
    ("buckets.0.logging", "logs/", "access/", "get_bucket_logging"),
    ("buckets.0.notifications", "Created", "Removed", "get_bucket_notification_configuration"),
    ("buckets.0.accelerate", "Enabled", "Suspended", "get_bucket_accelerate_configuration"),
    ("buckets.0.inventory", "Daily", "Weekly", "list_bucket_inventory_configurations"),
    ("buckets.0.analytics", "ages", "sizes", "list_bucket_analytics_configurations"),
    ("buckets.0.metrics", "images/", "films/", "list_bucket_metrics_configurations"),
    ("buckets.0.metrics", "", [{"Id": "twice"}, {"Id": "twice", "Filter": {"Prefix": "a"}}], None),
    ("buckets.0.replication", "copied/", "sent/", "get_bucket_replication"),
    ("buckets.1.versioning", "", "Suspended", "get_bucket_versioning"),
    ("buckets.2.object_lock", "GOVERNANCE", "COMPLIANCE", "get_object_lock_configuration"),
    ("buckets.2.request_payment", "Requester", "BucketOwner", "get_bucket_request_payment"),
]
# A new name is a new entry. test_apply_and_dump.py changes both kinds of target, and a test below changes a secret.
ELSEWHERE = {"name", "access_key", "type", "remote_targets", "secret_key"}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    users = json.dumps([{"name": "carl", "access_key": "carl-key", "secret_key": "carl-secret-0123456789"}])
    server = RunningServer(tmp_path_factory.mktemp("changes") / "data", environ=settings(BLEEPSTORE_AUTH_USERS=users))
    try:
        yield server.start()
    finally:
        server.kill9()


@pytest.fixture(scope="module")
def admin(server):
    return Admin(int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)


def post(admin, state, **flags):
    """Return the changes and the problems."""
    found = admin.ask("POST", "/admin/state", {"state": state, **flags}).body
    return [each["change"] for each in found["changes"]], [each["message"] for each in found["problems"]]


def test_the_table_has_every_field():
    sections = {key: each["anyOf"][0]["items"] for key, each in schema.root()["properties"].items() if "anyOf" in each}
    fields = {(key, name) for key, each in sections.items() for name in schema.resolved(each)["properties"]}
    assert {each for each in fields if each[1] not in ELSEWHERE} == {tuple(row[0].split(".")[::2]) for row in CHANGES}


@pytest.mark.ci
def test_every_changed_field_is_applied_or_refused(server, admin):
    s3, keys = server.client(), {"aws_access_key_id": server.access_key, "aws_secret_access_key": server.secret_key}
    iam = boto3.client("iam", "us-east-1", endpoint_url=server.endpoint, **keys)
    text = Path(__file__).with_name("everything.yaml").read_text().replace("${HOOK}", server.endpoint)
    state = schema.conformed(yaml.safe_load(text))
    for section in ("users", "roles"):
        state[section][0]["inline_policies"] = state["groups"][1]["inline_policies"]
    assert post(admin, state)[1] == []
    state["buckets"][0]["policy"] = json.loads(s3.get_bucket_policy(Bucket="site")["Policy"])

    def read(reader, section, name):
        if reader.startswith("/"):
            return admin.ask("GET", f"/admin{reader}").body
        if section == "buckets":
            return getattr(s3, reader)(Bucket=name) | {"ResponseMetadata": None}
        if section == "policies":
            return iam.get_policy(PolicyArn=iam.list_policies(Scope="Local")["Policies"][0]["Arn"])
        arguments = {f"{section[:-1].title()}Name": name} | ({"PolicyName": "own"} if reader.endswith("policy") else {})
        return getattr(iam, reader)(**arguments) | {"ResponseMetadata": None}

    ignored = []
    for at, part, new, reader in CHANGES:
        section, index, field = at.split(".")
        entry = state[section][int(index)]
        changed = entry | {field: json.loads(json.dumps(entry[field]).replace(part, new)) if part else new}
        if reader is None:
            changes, problems = post(admin, {section: [changed]})
            ignored += [at] if changes or not problems else []
            continue
        before = read(reader, section, entry.get("name"))
        changes, problems = post(admin, {section: [changed]})
        assert (problems, post(admin, {section: [changed]}, dry_run=True)) == ([], ([], [])), at
        word, after = re.findall(r"\w+", str(new))[-1].lower(), read(reader, section, entry.get("name"))
        ignored += [] if changes and str(after).lower().count(word) > str(before).lower().count(word) else [at]
        entry.update(changed)
    assert ignored == []


def test_fixed_fields_accept_the_value_that_they_have(admin):
    buckets = [{"name": f"of-{owner}", "owner": owner, "location": "us-east-1"} for owner in ("root", "carl")]
    state = {"users": [{"name": "plain", "path": "/"}], "buckets": buckets}
    assert [post(admin, state), post(admin, state)] == [(["created"] * 3, []), ([], [])]


def test_the_report_names_an_overridden_entry_and_a_lost_restriction(server, admin):
    key = {"access_key": "tool", "user": "root", "secret_key": "the-first-secret", "inherited_policies": [["readonly"]]}
    post(admin, {"keys": [key]})
    changes, _ = post(admin, {"keys": [key, {"access_key": "tool", "user": "root", "secret_key": "the-next-secret"}]})
    assert changes == ["given twice; only the last entry counts", "set; does not have inherited_policies any more"]
    boto_client(server.endpoint, "tool", "the-next-secret").list_buckets()


DENY = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::short/*"}


@pytest.mark.parametrize(
    ("short", "pruned"),
    [
        ({"object_lock": True}, []),
        ({"object_lock": {}}, []),
        ({"quota": {"max_bytes": 9}}, ["quota changed; does not have max_objects any more"]),
        ({"policy": "download"}, ["policy changed"]),
    ],
)
def test_a_short_form_removes_nothing(server, admin, short, pruned):
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
    quota, policy, s3 = {"max_bytes": 9, "max_objects": 5}, {"Statement": [DENY]}, server.client()
    entry = {"name": "short", "object_lock": lock, "quota": quota, "policy": policy}
    post(admin, {"buckets": [entry]})
    changes, problems = post(admin, {"buckets": [entry | short]})
    assert (changes, bool(problems)) == ([], "policy" in short)
    assert s3.get_object_lock_configuration(Bucket="short")["ObjectLockConfiguration"] == lock
    assert json.loads(s3.get_bucket_policy(Bucket="short")["Policy"]) == policy
    assert admin.ask("GET", "/admin/buckets/short/quota").body["max_objects"] == 5
    changes, _ = post(admin, {"buckets": [entry | short]}, prune=True, dry_run=True)
    assert [each for each in changes if "changed" in each] == pruned


@pytest.mark.full
@pytest.mark.parametrize(
    ("entry", "reason"),
    [
        (lambda: {"policies": ["a"] * 10_001}, "at most 10000 entries"),
        (lambda: {"policies": ["a" * 200] * 10_000}, "the entry has more than 1048576 characters"),
        (lambda: {"policies": [0] * 1_000_000}, "at most 1000000 keys and values"),
        (lambda: {"policies": [0] * 200_000}, "the entry has more than 200000 keys and values"),
        (lambda: {"path": "a" * (32 << 20)}, "at most 33554432 bytes"),
        (lambda: {"a" * 1_025: 0}, "a key has more than"),
        (lambda: {"inline_policies": {"a": {"a": json.loads("[" * 100 + "]" * 100)}}}, "over 100 levels"),
        (lambda: {"tags": {"a": "\ud800"}}, "surrogates"),
    ],
)
def test_a_state_beyond_a_limit_is_refused(admin, entry, reason):
    assert reason in admin.ask("POST", "/admin/state", {"state": {"users": [{"name": "a", **entry()}]}}).body["message"]


def test_rights_are_checked_before_the_entries(admin):
    keys, looks = Keys("viewer", "viewers-secret"), {"Effect": "Allow", "Action": "admin:GetUser", "Resource": "*"}
    user = {"name": "viewer", "inline_policies": {"looks": {"Statement": looks}}}
    post(admin, {"users": [user], "keys": [{"user": "viewer", **keys._asdict()}]})
    for section, prune, status in (("users", False, 400), ("users", True, 403), ("keys", False, 403), ("roles", False, 403)):  # fmt: skip
        body = {"state": {section: ["invalid"]}, "prune": prune}
        assert admin.ask("POST", "/admin/state", body, keys=keys).status == status
