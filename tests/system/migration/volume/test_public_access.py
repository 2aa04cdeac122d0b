"""What MinIO kept private stays private, and `mc anonymous set` keeps working."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest
import requests

from tests.support.commands import admin_request, administered
from tests.support.components import require_python
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S
from tests.system.migration.sides import migrate, noted
from tests.system.migration.volume.lab import OnVolume


def is_published(server, bucket):
    """Return whether `public-read` makes an upload public."""
    server.client().put_object(Bucket=bucket, Key="upload", Body=b"x", ACL="public-read")
    return OnVolume(server.data_dir, port=server.port).status(f"/{bucket}/upload") == 200


def apply(server, *buckets, **options):
    body = {"state": {"buckets": list(buckets)}, **options}
    result = admin_request(server, "POST", "state", body=body, keys=(server.access_key, server.secret_key))
    assert result["problems"] == []
    return result["changes"]


def images_mc(server, *lines):
    alias = server.endpoint.replace("//", f"//{server.access_key}:{server.secret_key}@")
    for line in lines:
        environ = server.environment() | {"HOME": str(server.data_dir.parent), "MC_HOST_m": alias}
        subprocess.run([sys.executable, "-m", "bleepstore.minio.mc", *line.split()], env=environ, check=True)


def test_new_buckets_of_the_server_command_ignore_public_acls_and_existing_ones_do_not(tmp_path):
    earlier = RunningServer(tmp_path / "data").start()
    try:
        earlier.client().create_bucket(Bucket="existing")
    finally:
        earlier.terminate()
    (tmp_path / "data" / "folder").mkdir()
    with OnVolume(earlier.data_dir, environ=administered(MINIO_DEFAULT_BUCKETS="default,existing")).running() as ours:
        s3 = ours.client()
        s3.create_bucket(Bucket="existing")
        s3.create_bucket(Bucket="created", ACL="public-read")
        apply(ours, {"name": "declared"})
        names = "existing", "created", "declared", "default", "folder"
        assert [name for name in names if is_published(ours, name)] == ["existing"]
        assert ours.status("/created") == 403
        s3.delete_public_access_block(Bucket="created")
        assert is_published(ours, "created")
        ours.mc("anonymous set download m/default")
        assert ours.status("/default/upload") == 200


def test_pruning_keeps_the_block_that_the_server_gives_a_new_bucket(tmp_path):
    with OnVolume(tmp_path / "data", environ=administered()).running() as ours:
        buckets = {"name": "plain"}, {"name": "open", "public_access_block": {"IgnorePublicAcls": False}}
        assert apply(ours, *buckets, prune=True)
        assert apply(ours, *buckets, prune=True) == []
        assert [is_published(ours, name) for name in ("plain", "open")] == [False, True]


def test_buckets_that_a_live_migration_creates_ignore_public_acls(minio, old, mc, here):
    here.client().create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    mc("anonymous set download old/plain/public")
    old.put_object(Bucket="plain", Key="public/a")
    for _ in range(2):
        assert noted(migrate(here, minio, "--delete"), "IgnorePublicAcls") == ["bucket locked"]
    assert [is_published(here, name) for name in ("plain", "locked")] == [False, True]
    assert OnVolume(here.data_dir, port=here.port).status("/plain/public/a") == 200
    here.client().delete_public_access_block(Bucket="plain")
    migrate(here, minio, compares=False)
    assert is_published(here, "plain")


def test_another_services_block_replaces_the_one_of_a_new_bucket(here, tmp_path):
    s3 = here.client()
    for name in ("plain", "blocked"):
        s3.create_bucket(Bucket=name)
    s3.put_public_access_block(Bucket="blocked", PublicAccessBlockConfiguration={"BlockPublicPolicy": True})
    with OnVolume(tmp_path / "new", environ=administered()).running() as ours:
        migrate(ours, here)
        assert [is_published(ours, name) for name in ("plain", "blocked")] == [False, True]


@pytest.mark.parametrize("mc_of", [images_mc, OnVolume.mc])
def test_anonymous_set_changes_a_policy_from_minio_together_with_its_grants_for_versions(ours, mc_of):
    def statuses():
        return [
            ours.status(f"/objects/{key}{query}") for key in ("public/a", "small") for query in ("", "?versionId=null")
        ]

    with ours.running():
        mc_of(ours, "anonymous set download m/objects/public", "anonymous set download m/objects/small")
        assert statuses() == [200, 200, 200, 403]
        mc_of(ours, "anonymous set none m/objects/public")
        assert statuses() == [403, 403, 200, 403]


def test_a_bucket_policy_that_mc_stores_refuses_what_it_refuses_in_minio(old, mc, here, tmp_path):
    policy = {"Version": "2012-10-17", "Statement": [
        {"Effect": effect, "Principal": {"AWS": ["*"]}, "Action": [action], "Resource": [f"arn:aws:s3:::plain/{keys}"]}
        for effect, action, keys in [("Allow", "s3:*", "*"), ("Deny", "s3:GetObject", "private/*")]
    ]}  # fmt: skip
    (file := tmp_path / "policy.json").write_text(json.dumps(policy))
    ours = OnVolume(here.data_dir, port=here.port)
    here.client().create_bucket(Bucket="plain")
    mc(f"anonymous set-json {file} old/plain")
    ours.mc(*[f"anonymous set-json {file} m/plain"] * 2)
    paths = [f"/plain/{folder}/a{query}" for folder in ("public", "private") for query in ("", "?versionId=null")]
    for s3 in (old, here.client()):
        for key in ("public/a", "private/a"):
            s3.put_object(Bucket="plain", Key=key)
        answers = [requests.get(s3.meta.endpoint_url + path, timeout=PATIENCE_S) for path in paths]
        assert [each.status_code for each in answers] == [200, 200, 403, 403]

    sdk = require_python("minio").Minio(f"127.0.0.1:{here.port}", here.access_key, here.secret_key, secure=False)
    assert sdk.get_bucket_policy("plain") == file.read_text()
    rewritten = here.client().get_bucket_policy(Bucket="plain")["Policy"]
    here.client().put_bucket_policy(Bucket="plain", Policy=rewritten)
    assert (sdk.get_bucket_policy("plain"), ours.status(paths[-1])) == (rewritten, 403)
    here.client().put_bucket_policy(Bucket="plain", Policy=file.read_text())  # an AWS client gets AWS's reading
    assert ours.status(paths[-1]) == 200
