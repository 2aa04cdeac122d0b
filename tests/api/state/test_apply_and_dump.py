"""`admin apply` and `admin dump` with every kind of entry. tests/api/admin/test_apply.py has the mistakes in a file."""

from __future__ import annotations

import json
from pathlib import Path

import jsonschema
import pytest
import yaml
from botocore.exceptions import ClientError

from bleepstore.config.state_file import schema
from tests.support.commands import administered, command
from tests.support.comparer import assert_alike, assert_holds, differences, snapshot
from tests.support.ports import free_port
from tests.support.replication import ON, rule, wait_for_status
from tests.support.servers import boto_client
from tests.support.waiting import wait_until
from tests.support.webhooks import Receiver

pytestmark = pytest.mark.full

EVERYTHING = Path(__file__).with_name("everything.yaml")


@pytest.fixture
def hook():
    with Receiver() as receiver:
        yield receiver


@pytest.fixture
def server(start_server, hook):
    return start_server(environ=administered(HOOK=hook.url))


def apply(server, text, *flags, **options):
    """Return the changes, or the error message if a `status` is expected."""
    file = server.data_dir.parent / "state.yaml"
    file.write_text(text)
    out, err = command(server, "admin", "apply", file, "--json", *flags, **options)
    return err if options.get("status") else ["{kind} {name}: {change}".format(**each) for each in json.loads(out)]


def dump(server, *flags):
    return command(server, "admin", "dump", *flags)[0]


def test_clients_see_what_the_file_declares(server, hook):
    apply(server, EVERYTHING.read_text())
    s3, site = server.client(), yaml.safe_load(EVERYTHING.read_text())["buckets"][0]
    for key, call, member in [
        ("cors", s3.get_bucket_cors, ""),
        ("website", s3.get_bucket_website, ""),
        ("lifecycle", s3.get_bucket_lifecycle_configuration, ""),
        ("logging", s3.get_bucket_logging, ""),
        ("accelerate", s3.get_bucket_accelerate_configuration, ""),
        ("abac", s3.get_bucket_abac, "AbacStatus"),
        ("ownership", s3.get_bucket_ownership_controls, "OwnershipControls"),
        ("public_access_block", s3.get_public_access_block, "PublicAccessBlockConfiguration"),
        ("encryption", s3.get_bucket_encryption, "ServerSideEncryptionConfiguration"),
        ("inventory", s3.list_bucket_inventory_configurations, "InventoryConfigurationList"),
        ("analytics", s3.list_bucket_analytics_configurations, "AnalyticsConfigurationList"),
        ("metrics", s3.list_bucket_metrics_configurations, "MetricsConfigurationList"),
    ]:
        found = call(Bucket="site")
        del found["ResponseMetadata"]
        assert found.get(member, found) == site[key], key
    app = boto_client(server.endpoint, "app-key", "01234567012")
    app.put_object(Bucket="site", Key="app/a")
    assert hook.wait_for(1)[0]["Key"] == "site/app/a"
    for code, arguments in {"AccessDenied": {"Key": "b"}, "Quota": {"Key": "app/b", "Body": bytes(2 << 20)}}.items():
        with pytest.raises(ClientError, match=code):
            app.put_object(Bucket="site", **arguments)


def test_dump_apply_dump_gives_the_same_file_and_a_second_apply_changes_nothing(server, start_server):
    empty = dump(server)
    planned = apply(server, EVERYTHING.read_text(), "--dry-run")
    assert dump(server) == empty
    assert apply(server, EVERYTHING.read_text()) == planned != []
    public, secret = dump(server), dump(server, "--with-secrets")
    for each in ("01234567012", "a-secret-token"):
        assert (each in public, each in secret) == (False, True)
    assert [apply(server, each, "--prune") for each in (EVERYTHING.read_text(), public, secret)] == [[], [], []]
    jsonschema.validate(yaml.safe_load(secret), schema.root())
    other = start_server("--metadata.engine", "rocksdb", environ=administered())
    assert "keys[0]: the key is new" in apply(other, public, status=2)
    apply(other, secret)
    assert dump(other, "--with-secrets") == secret


def test_only_prune_removes_and_never_a_bucket_with_objects(server):
    apply(server, EVERYTHING.read_text())
    kept = apply(server, "buckets: [{name: site}]", "--prune", "--dry-run")
    assert any(each.startswith("bucket vault: kept") for each in kept)
    server.client().delete_object(Bucket="vault", Key="leaves-a-marker")
    little = "{policies: [], groups: [], users: [], keys: [], targets: [], buckets: [{name: site}]}"
    assert apply(server, little) == apply(server, "", "--prune") == []
    assert "cannot remove the target hook:webhook" in apply(server, "targets: []", "--prune", status=1)
    assert "bucket vault: kept, because it has objects" in apply(server, little, "--prune")
    left = {section: entries for section, entries in yaml.safe_load(dump(server)).items() if entries}
    assert [each["name"] for each in left.pop("roles")] == ["reader"]
    assert left["buckets"][0].pop("trash") == {"keep": "7d", "max_bytes": 1 << 30}
    assert left == {"buckets": [{"name": name, "versioning": "Enabled"} for name in ("site", "vault")]}


def test_diff_shows_values_but_no_secrets(server, tmp_path):
    text = "{keys: [{access_key: tool, user: root, secret_key: secret-of-%s}], buckets: [{name: abc, tags: {a: %s}}]}"
    apply(server, text % ("one", "old"))
    (tmp_path / "new.yaml").write_text(text % ("two", "new"))
    assert command(server, "admin", "apply", "new.yaml", "--dry-run")[0].splitlines() == [
        "key tool: set", "    (a secret differs)", "bucket abc: tags changed", "    tags:", "  -   a: old", "  +   a: new",
    ]  # fmt: skip


def test_seeds_never_replace_an_object_or_a_delete_marker(server, tmp_path):
    files = {"a b+é.html": b"<p>", "deep/large": bytes(range(256)) * 9_000, "gone": b"", "..data/copy": b""}
    for name, content in files.items():
        (path := tmp_path / "seed" / name).parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
    text, s3 = "buckets: [{name: abc, versioning: true, seed: seed}]", server.client()
    assert len(apply(server, text)) == 4
    assert s3.head_object(Bucket="abc", Key="a b+é.html")["ContentType"] == "text/html"
    assert s3.get_object(Bucket="abc", Key="deep/large")["Body"].read() == files["deep/large"]
    s3.put_object(Bucket="abc", Key="deep/large", Body=b"own")
    s3.delete_object(Bucket="abc", Key="gone")
    assert apply(server, text) == []


def test_a_declared_target_follows_changes_and_survives_export_and_import(server, hook, tmp_path):
    apply(server, EVERYTHING.read_text())
    server.client().put_object(Bucket="site", Key="first")
    hook.wait_for(1)
    with Receiver() as second:
        assert apply(server, EVERYTHING.read_text(), HOOK=second.url) == ["target hook:webhook: options changed"]
        server.client().put_object(Bucket="site", Key="second")
        assert second.wait_for(1)[0]["Key"] == "site/second"
    before = dump(server, "--with-secrets")
    server.terminate()
    assert "omits the stored notification targets" in command(server, "export", "public.jsonl")[1]
    assert "notification targets" not in command(server, "export", "--with-secrets", "all.jsonl")[1]
    assert "a-secret-token" not in (tmp_path / "all.jsonl").read_text()
    server.data_dir = tmp_path / "imported"
    command(server, "import", "all.jsonl")
    assert dump(server.start(), "--with-secrets") == before


def test_a_remote_target_is_registered_once_and_receives_replicas(server, start_server):
    remote = start_server("--server.default_buckets", "copy:versioned,next:versioned")
    target = {
        "endpoint": remote.endpoint,
        "bucket": "copy",
        "access_key": remote.access_key,
        "secret_key": remote.secret_key,
    }
    rules = {"Rules": [{"Status": "Enabled", "Prefix": "", "Destination": {"Bucket": "arn:aws:s3:::copy"}}]}
    text = json.dumps(
        {"buckets": [{"name": "abc", "versioning": True, "remote_targets": [target], "replication": rules}]}
    )
    apply(server, text)
    server.client().put_object(Bucket="abc", Key="k")
    wait_for_status(server.client(), "abc", "k", "COMPLETED")
    assert_alike(server.client(), "abc", remote.client(), "copy")
    apply(server, text := text.replace("copy", "next"))
    assert "copy" not in dump(server)
    remote.kill9()
    assert remote.secret_key not in dump(server)
    assert apply(server, text) == apply(server, dump(server)) == []


def test_replicas_go_where_the_file_says_or_it_is_refused(server, start_server):
    old, new = (start_server("--server.default_buckets", "copy:versioned,other:versioned") for _ in range(2))
    s3, rules = server.client(), {"Rules": [rule("arn:aws:s3:::copy", ExistingObjectReplication=ON)]}

    def state(*changes, **more):
        target = {
            "endpoint": old.endpoint,
            "bucket": "copy",
            "access_key": old.access_key,
            "secret_key": old.secret_key,
        }
        entry = {"name": "abc", "versioning": True, "remote_targets": [target | each for each in changes], **more}
        return json.dumps({"buckets": [entry | {"replication": rules}, {"name": "copy", "versioning": True}]})

    apply(server, state())
    assert "another destination now" in str(apply(server, state({"id": "0123abcd"})))
    s3.put_object(Bucket="abc", Key="first")
    wait_for_status(s3, "abc", "first", "COMPLETED")
    assert_alike(s3, "abc", old.client(), "copy")
    before, left = dump(server, "--with-secrets"), snapshot(old.client(), "copy")
    expiry = {"Rules": [{**ON, "Filter": {}, "Expiration": {"Days": 1}}]}
    for status, reason, text in [
        (1, "cannot receive", state({"endpoint": f"http://127.0.0.1:{free_port()}"}, lifecycle=expiry)),
        (1, "cannot receive", state({"endpoint": server.endpoint, "bucket": "abc"}, {})),
        (1, "cannot receive", state({"access_key": "another"})),
        (1, "cannot receive", state({"secret_key": "another"})),
        (2, "has moved, so give", state({"endpoint": new.endpoint, "secret_key": None})),
        (1, "For another bucket", state({"id": "0123abcd", "bucket": "other"})),
        (1, "already has this address", state({"id": "ffffffff"})),
        (2, "given twice", state({}, {"region": "eu-west-1"})),
        (1, "uses this target", state()),
    ]:
        assert reason in apply(server, text, status=status)
    assert dump(server, "--with-secrets") == before
    moved = state({"endpoint": new.endpoint})
    assert [apply(server, moved, "--prune") for _ in range(2)] == [["bucket abc: remote_targets changed"], []]
    s3.put_object(Bucket="abc", Key="second")
    wait_until(lambda: not differences(s3, "abc", new.client(), "copy"), "all replicas at the new address")
    assert_holds(old.client(), "copy", left)


def test_any_stored_text_survives_dump_and_apply(server, start_server):
    texts = ["[" * 101, "${HOME} $${A} ${B:-c}", "{${HOME}", "a\x85b", "a\u2028 b\x7f\ufeff😀\U000e0001", "a\r\n\tb", " *a ", "<<", "=", "1:30"]  # fmt: skip
    s3 = server.client()
    s3.create_bucket(Bucket="abc")
    cors = [{"ID": each, "AllowedMethods": ["GET"], "AllowedOrigins": ["*"]} for each in texts]
    s3.put_bucket_cors(Bucket="abc", CORSConfiguration={"CORSRules": cors})
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::abc"}
    policy = {"Statement": [statement | {"Condition": {"StringEquals": {"s3:prefix": [*texts, "\0\uffff"]}}}]}
    s3.put_bucket_policy(Bucket="abc", Policy=json.dumps(policy))
    other = start_server(environ=administered())
    for text in (dump(server), dump(server, "--json")):
        assert (apply(server, text), apply(other, text)) == ([], ["bucket abc: created"])
        assert (
            other.client().get_bucket_cors(Bucket="abc")["CORSRules"] == s3.get_bucket_cors(Bucket="abc")["CORSRules"]
        )
        assert json.loads(other.client().get_bucket_policy(Bucket="abc")["Policy"]) == policy
        other.client().delete_bucket(Bucket="abc")


def test_other_administrators_may_apply_only_what_they_could_do_one_by_one(server):
    apply(
        server,
        """
        policies: [{name: limit, document: {Statement: [{Effect: Deny, Action: "iam:AttachUserPolicy", Resource: "*"}]}}]
        users: [{name: admin, policies: [consoleAdmin, limit]}]
        keys: [{access_key: admin, user: admin, secret_key: admins-secret}]
        """,
    )
    keys = {"BLEEPSTORE_AUTH_ACCESS_KEY": "admin", "BLEEPSTORE_AUTH_SECRET_KEY": "admins-secret"}
    assert apply(server, "users: [{name: app}]", **keys) == ["user app: created"]
    for arguments in (
        ["users: [{name: app, policies: [readwrite]}]"],
        ["users: [{name: app, groups: []}]"],
        ["keys: [{access_key: new, user: root, secret_key: roots-secret}]"],
        ["buckets: [{name: abc}]"],
        ["users: []", "--prune"],
    ):
        assert "AccessDenied" in apply(server, *arguments, status=1, **keys)
    assert "AccessDenied" in command(server, "admin", "dump", "--with-secrets", status=1, **keys)[1]
