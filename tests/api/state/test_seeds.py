"""Seed objects never hide a client's object, whichever of the two reaches a bucket first (I17)."""

import json

import pytest

from tests.support.commands import command
from tests.support.comparer import assert_alike, assert_holds, snapshot
from tests.support.replication import ON, Site, put_rules, rule, settings, status_of, versioned
from tests.support.servers import boto_client
from tests.system.migration.conftest import minio, variables  # noqa: F401 - fixtures

pytestmark = pytest.mark.full


@pytest.fixture
def seeded(start_server, tmp_path):
    """Return a function that starts a site whose bucket `data` has the seeds `settings` and `logo`."""
    (tmp_path / "seed").mkdir()
    for name in ("settings", "logo"):
        (tmp_path / "seed" / name).write_text("placeholder")
    (file := tmp_path / "state.json").write_text(
        json.dumps({"buckets": [{"name": "data", "versioning": True, "seed": "seed"}]})
    )

    def start():
        site = Site(start_server(environ=settings()))
        command(site.server, "admin", "apply", file)
        return site

    return start


def read(s3, bucket, key):
    return s3.get_object(Bucket=bucket, Key=key)["Body"].read()


def test_a_site_that_is_seeded_and_then_refilled_has_the_real_objects(start_server, seeded):
    far = Site(start_server(environ=settings()))
    copy = versioned(far.s3)
    far.s3.put_object(Bucket=copy, Key="settings", Body=b"real")
    new = seeded()
    for site, bucket, other, remote in ((new, "data", far, copy), (far, copy, new, "data")):
        put_rules(site.s3, bucket, rule(site.add_target(bucket, other, remote), ExistingObjectReplication=ON))
        site.resync(bucket)
        assert [read(other.s3, remote, key) for key in ("settings", "logo")] == [b"real", b"placeholder"]
    assert_alike(new.s3, "data", far.s3, copy)


def test_a_seed_hides_nothing_at_another_service_nor_what_is_migrated_from_it(minio, seeded):  # noqa: F811
    keys = {"endpoint": minio.endpoint, "access_key": minio.access_key, "secret_key": minio.secret_key}
    far = boto_client(*keys.values())
    far.create_bucket(Bucket="data")
    far.put_bucket_versioning(Bucket="data", VersioningConfiguration=ON)
    far.put_object(Bucket="data", Key="settings", Body=b"real")
    before = snapshot(far, "data")
    new = seeded()
    put_rules(new.s3, "data", rule(new.add_target("data", new, "data", **keys), ExistingObjectReplication=ON))
    new.settle("data")
    assert [status_of(new.s3, "data", key) for key in ("settings", "logo")] == ["FAILED", "COMPLETED"]
    assert_holds(far, "data", before, prefix="settings")

    login = {"AWS_ACCESS_KEY_ID": minio.access_key, "AWS_SECRET_ACCESS_KEY": minio.secret_key}
    for _ in range(2):
        command(new.server, "migrate", minio.endpoint, **login)
        assert_alike(far, "data", new.s3, "data", ["History"])
