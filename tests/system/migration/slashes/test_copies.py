"""A copy never stores an object under another key. It refuses the key and names it (I18)."""

from __future__ import annotations

import pytest

from tests.support import replication
from tests.support.jobs import Jobs, outcome, rows
from tests.support.origins import Attached, keys_in
from tests.support.replication import Site, put_rules, rule, settings, versioned, wait_for_status
from tests.support.servers import RunningServer
from tests.system.migration.sides import migrate, refusal
from tests.system.migration.slashes.stores import REFUSED, new_bucket, read
from tests.system.migration.volume.lab import OnVolume

ODD = ("/a/b", "a//b")


@pytest.fixture(scope="module")
def literal(tmp_path_factory):
    server = RunningServer(tmp_path_factory.mktemp("literal") / "data", environ=settings())
    yield server.start()
    server.kill9()


@pytest.fixture
def literal_bucket(ours, s3, bucket):
    """A bucket with literal keys in the store that has the rule."""
    origin = Attached(ours, f"{bucket}-origin").attach("files")
    origin.run("take-over")
    origin.run("detach")
    return origin.bucket


def test_a_migration_names_the_keys_and_leaves_their_twins_alone(ours, s3, literal):
    bucket = new_bucket(literal.client(), "a/b", *ODD)
    report = migrate(ours, literal, f"--bucket={bucket}", status=1)
    assert report["counts"] == {"copied": 1, "missing": 2}
    for key in ODD:
        assert f"The key {key!r} has a leading or doubled slash" in report["errors"]
    assert (keys_in(s3, bucket), read(s3, bucket, "a/b")) == (["a/b"], b"a/b")


def test_a_migration_takes_no_further_key_that_the_source_would_read_as_another(ours, bucket, literal, tmp_path):
    (tmp_path / "keys").write_text(f"{bucket}//a/b\n")
    assert "line 1: name '/a/b' as it is stored" in refusal(literal, ours, f"--keys={tmp_path / 'keys'}")


def check_replication(site, source, s3, replica):
    site.s3.put_object(Bucket=source, Key="a/b", Body=b"a/b")
    for key in ODD:
        site.s3.put_object(Bucket=source, Key=key, Body=key.encode())
        wait_for_status(site.s3, source, key, "FAILED")
        site.s3.delete_object(Bucket=source, Key=key)
    site.resync(source)
    assert (replication.keys(s3, replica), read(s3, replica, "a/b")) == (["a/b"], b"a/b")
    for key in ODD:
        assert f"The key {key!r} has a leading or doubled slash" in site.server.log()


def test_replication_from_another_store_fails_for_these_keys(ours, s3, literal):
    site = Site(literal)
    source, replica = site.pair(Site(ours))
    check_replication(site, source, s3, replica)


def test_replication_within_the_store_fails_for_these_keys(ours, s3, literal_bucket):
    s3.delete_object(Bucket=literal_bucket, Key="a/b")
    s3.put_bucket_versioning(Bucket=literal_bucket, VersioningConfiguration={"Status": "Enabled"})
    put_rules(s3, literal_bucket, rule(f"arn:aws:s3:::{(replica := versioned(s3))}"))
    check_replication(Site(ours), literal_bucket, s3, replica)


def test_replication_out_of_the_store_sends_the_stored_key(ours, s3, literal):
    source, replica = Site(ours).pair(Site(literal))
    s3.put_object(Bucket=source, Key="/a/b", Body=b"")
    wait_for_status(s3, source, "a/b", "COMPLETED")
    assert keys_in(literal.client(), replica) == ["a/b"]


def test_a_batch_job_reports_these_keys(ours, s3, bucket, literal_bucket):
    for key in ODD:
        s3.put_object(Bucket=literal_bucket, Key=key, Body=key.encode())
    jobs = Jobs(ours)
    job = jobs.run({"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{bucket}"}}, rows(literal_bucket, ODD))
    assert outcome(job)[1:] == (0, 2)
    assert [REFUSED in line for line in jobs.report(job)] == [True, True]
    assert (keys_in(s3, bucket), read(s3, bucket, "a/b")) == (["a/b"], b"a/b")


def test_the_buckets_of_a_state_file_have_the_rule(tmp_path):
    (tmp_path / "seed/a").mkdir(parents=True)
    (tmp_path / "seed/a/b").write_text("seed")
    (tmp_path / "state.yaml").write_text("buckets: [{name: site, seed: seed}]")
    with OnVolume(tmp_path / "data", ["--server.state_file", str(tmp_path / "state.yaml")]).running() as server:
        assert read(server.client(), "site", "/a/b") == b"seed"
