"""Identities and bucket settings, from a real MinIO."""

from __future__ import annotations

import json

import pytest
from botocore.exceptions import ClientError

from tests.support.commands import command
from tests.support.servers import boto_client
from tests.system.migration.sides import migrate

pytestmark = pytest.mark.full

LISTS = {
    "Version": "2012-10-17",
    "Statement": [
        {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetObject"], "Resource": ["arn:aws:s3:::plain*"]}
    ],
}


def abilities(endpoint, key, secret="a-long-secret"):
    s3, found = boto_client(endpoint, key, secret), ""
    for letter, call in {
        "l": lambda: s3.list_objects_v2(Bucket="plain"),
        "w": lambda: s3.put_object(Bucket="locked", Key="k"),
    }.items():
        try:
            call()
            found += letter
        except ClientError:
            pass
    return found


def state_of(here, section):
    """Leave out the public access block that every bucket from MinIO has."""
    found = {each.pop("name"): each for each in json.loads(command(here, "admin", "dump", "--json")[0])[section]}
    for bucket in found.values() if section == "buckets" else ():
        assert bucket.pop("public_access_block")["IgnorePublicAcls"]
    return found


def test_the_same_keys_may_do_the_same_on_both_sides(minio, old, mc, here, tmp_path):
    (tmp_path / "lists.json").write_text(json.dumps(LISTS))
    account = "admin user svcacct add old {} --access-key {} --secret-key a-long-secret"
    mc(
        *(f"admin user add old {name} a-long-secret" for name in ("app", "member", "former")),
        "admin policy create old readonly lists.json",
        "admin group add old staff member former",
        "admin policy attach old readonly --group staff",
        "admin policy attach old readwrite --user app",
        "admin user disable old former",
        account.format("app", "narrow") + " --policy lists.json",
        account.format("app", "off"),
        account.format(minio.access_key, "roots"),
        "admin user svcacct disable old off",
        "admin cluster iam export old",
    )
    from_file = migrate(here, minio, "--dry-run", "--iam-export", "old-iam-info.zip")["changes"]
    assert sorted(map(str, migrate(here, minio)["changes"])) == sorted(map(str, from_file))
    expected = {"app": "lw", "member": "l", "former": "", "narrow": "l", "off": "", "roots": "lw"}
    for side in (minio, here):
        assert {key: abilities(side.endpoint, key) for key in expected} == expected
    assert list(state_of(here, "policies")) == ["minio-readonly"]
    assert migrate(here, minio)["changes"] == []

    mc("admin user add old app another-secret", "admin user enable old former", "admin user svcacct rm old narrow")
    command(here, "admin", "users", "disable", "member")
    command(here, "admin", "keys", "remove", "roots")
    migrate(here, minio, "--delete")
    assert abilities(here.endpoint, "app", "another-secret") == "lw"
    assert [key for key in expected if abilities(here.endpoint, key)] == ["former"]


def test_settings_follow_the_source_unless_they_have_changed_here(minio, old, mc, here):
    mc(
        "ilm rule add --prefix tmp/ --expire-days 3 old/plain",
        "quota set old/plain --size 1GB",
        "anonymous set download old/plain",
        "encrypt set sse-s3 old/plain",
        "tag set old/plain a=1",
    )
    migrate(here, minio)
    plain = state_of(here, "buckets")["plain"]
    assert set(plain) == {"lifecycle", "quota", "policy", "encryption", "tags"}
    assert plain["lifecycle"]["Rules"] == old.get_bucket_lifecycle_configuration(Bucket="plain")["Rules"]
    assert migrate(here, minio, "--journal=lost.db")["changes"] == []
    command(here, "admin", "buckets", "quota", "plain", "--max-size", "5GB")
    mc("anonymous set none old/plain", "quota set old/plain --size 2GB", "tag set old/plain a=2")
    assert "bucket plain: quota: it has another value here" in migrate(here, minio, status=1)["errors"]
    del plain["policy"]
    assert state_of(here, "buckets")["plain"] == plain | {"quota": {"max_bytes": 5 * 10**9}, "tags": {"a": "2"}}


def test_a_dry_run_names_what_cannot_be_copied_and_a_run_copies_the_rest(minio, old, mc, here):
    mc(
        "ilm rule add --expire-days 3 --expire-all-object-versions old/plain",
        "tag set old/plain a=1",
        "admin user add old a:b a-long-secret",
    )
    for flags in (["--dry-run"], []):
        errors = migrate(here, minio, *flags, status=1)["errors"]
        assert "bucket plain: lifecycle: ExpiredObjectAllVersions is unknown" in errors
        assert "user a:b: The name of a user" in errors
    assert state_of(here, "buckets")["plain"] == {"tags": {"a": "1"}}
    migrate(here, minio, "--skip=lifecycle,identities")
    assert "NoSuchBucket" in migrate(here, minio, "--bucket=absent", status=1)["errors"]


def test_the_report_names_minios_extensions_that_are_left_out(minio, old, mc, here):
    mc("version enable old/plain --excluded-prefixes tmp/,spark/ --exclude-folders")
    old.meta.events.register("before-sign.s3", lambda request, **_: request.headers.add_header("x-minio-meta-a", "1"))
    old.put_object(Bucket="plain", Key="tmp/k")
    notes = {each["note"].split()[0]: each["examples"] for each in migrate(here, minio)["notes"]}
    assert notes["ExcludedPrefixes"] == ["bucket plain: tmp/", "bucket plain: spark/"]
    assert notes["ExcludeFolders"] == ["bucket plain: true"]
    assert "plain/tmp/k" in notes["Lacks"][0]
    assert state_of(here, "buckets")["plain"] == {"versioning": "Enabled"}


def test_a_namesake_here_neither_lends_its_rights_nor_is_deleted(minio, old, mc, here):
    command(here, "admin", "users", "add", "app")
    command(here, "admin", "policies", "attach", "consoleAdmin", "--user", "app")
    mc("admin user add old app a-long-secret")
    assert "key app: it needs the user app" in migrate(here, minio, status=1)["errors"]
    assert abilities(here.endpoint, "app") == ""
    mc("admin user rm old app")
    migrate(here, minio, "--delete")
    assert state_of(here, "users") == {"app": {"policies": ["consoleAdmin"]}}


def test_limits_from_an_earlier_run_neither_lock_nor_refuse_new_copies(minio, old, mc, here):
    old.put_object(Bucket="locked", Key="k")
    mc("retention set --default compliance 1d old/locked", "quota set old/plain --size 1KB")
    migrate(here, minio, "--skip=objects")
    for flags in (["--dry-run"], []):
        assert "would get the bucket's default" in migrate(here, minio, *flags, status=1)["errors"]
    mc("retention clear --default old/locked", "quota clear old/plain")
    old.put_object(Bucket="plain", Key="k", Body=bytes(2_000))
    here.client().put_bucket_tagging(Bucket="plain", Tagging={"TagSet": [{"Key": "only", "Value": "here"}]})
    assert migrate(here, minio, "--dry-run")["counts"] == {"copied": 2}
    assert [each["examples"] for each in migrate(here, minio)["notes"]] == [["bucket plain: tags"]]
    assert "ObjectLockMode" not in here.client().head_object(Bucket="locked", Key="k")
