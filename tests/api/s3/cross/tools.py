"""The tools of the cross test. A feature that scans, copies, moves or frees objects must add a function to TOOLS."""

from __future__ import annotations

import json
from itertools import cycle
from urllib.parse import unquote_plus

from bleepstore.domain.config.reports import OPTIONAL_FIELDS
from tests.api.s3 import kinds, notified, report_files
from tests.api.s3.cross import trash
from tests.api.s3.cross.site import MixedStore, Tool
from tests.api.s3.kinds import BUCKETS, COLD, CURRENT, FOLDER
from tests.support import replication
from tests.support.bucket_jobs import BucketJobs
from tests.support.comparer import assert_alike
from tests.support.data_files import blob_files
from tests.support.jobs import Jobs, generated
from tests.support.origins import Attached
from tests.support.waiting import let_pass
from tests.support.webhooks import Receiver
from tests.system.reliability.aftermath import NO_GRACE, sweep


def export_and_import(site: MixedStore) -> None:
    site.server.kill9()
    site.run("export", str(site.folder / "export"))
    site.use_empty_metadata()
    site.run("import", str(site.folder / "export"))
    site.start_on_other_metadata()


def import_over_itself(site: MixedStore) -> None:
    """Export the metadata and import it over the same store. Unfinished uploads cannot be continued afterwards.

    A bucket with object locks cannot be replaced, so it is removed from the export.
    """
    site.server.kill9()
    records = [json.loads(line) for line in site.run("export", "-").splitlines()[:-1]]
    kept = [each for each in records if "versioned" not in (each.get("bucket"), each.get("name"))]
    lines = [f"{json.dumps(each)}\n" for each in (*kept, {"kind": "end", "lines": len(kept)})]
    (site.folder / "export").write_text("".join(lines))
    site.run("import", "--replace", str(site.folder / "export"))
    site.server.start()
    site.expected = {at: each for at, each in site.expected.items() if "parts" not in each or at[0] == "versioned"}


def backup_and_restore(site: MixedStore) -> None:
    """Back up the store and restore it.

    `bleepstore backup` supports only SQLite. Other engines are copied with their own tools, and the blobs stay in
    place.
    """
    if site.database is None:
        site.run("backup", str(site.folder / "backups"))
        site.server.kill9()
        site.use_empty_storage("restored")
        site.use_empty_metadata()
        site.run("restore", str(site.folder / "backups"))
    else:
        site.server.kill9()
        dump = site.database.dump()
        site.use_empty_metadata()
        site.database.load(dump)
    site.start_on_other_metadata()


def move_bucket(site: MixedStore) -> None:
    for bucket in (*BUCKETS, trash.STORED_IN):
        site.run("move-bucket", bucket, "other")
    sweep(site.server)
    assert blob_files(site.server.data_dir) == set()
    assert not list(site.folder.glob("data-disk*/fragments/*/*/*/*"))


def mv(site: MixedStore) -> None:
    for bucket in BUCKETS:
        site.run("mv", f"{bucket}/{FOLDER}", f"{bucket}/out/")
    site.expected = {
        (bucket, key.replace(FOLDER, "out/", 1) if name == CURRENT else key, name): each
        for (bucket, key, name), each in site.expected.items()
    }
    for each in kinds.versions(site.s3, "versioned"):  # in this bucket, a rename adds a version
        if each["Key"].startswith("out/"):
            site.expected["versioned", each["Key"], each["VersionId"]] = site.expected[
                "versioned", each["Key"], CURRENT
            ]


def lifecycle_transition(site: MixedStore) -> None:
    kinds.transition(site.s3, FOLDER)
    site.expected = {
        at: each if "parts" in each else each | {"StorageClass": COLD} for at, each in site.expected.items()
    }


def lifecycle_expiry(site: MixedStore) -> None:
    """Expire the noncurrent versions that are not locked. Many of them share blobs with versions that remain."""

    def is_due(listed: dict[str, str]) -> bool:
        return not listed["IsLatest"] and "/locked/" not in listed["Key"]

    doomed = {
        (name, each["Key"], each["VersionId"])
        for name in BUCKETS
        for each in kinds.versions(site.s3, name)
        if is_due(each)
    }
    kinds.apply_rule(site.s3, {"Filter": {}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}, is_due)
    site.expected = {at: each for at, each in site.expected.items() if at not in doomed}


def inventory(site: MixedStore) -> None:
    """Take an inventory in each format. It must show every version as the S3 API does."""
    site.s3.create_bucket(Bucket="reports")
    for bucket, format_ in zip(BUCKETS, cycle(("CSV", "Parquet"))):
        report_files.put_inventory(site.s3, bucket, "reports", format_, all_versions=True, fields=OPTIONAL_FIELDS)
        rows = report_files.rows_of(site.s3, report_files.wait_for_manifest(site.s3, "reports", f"{bucket}/"))
        site.s3.delete_bucket_inventory_configuration(Bucket=bucket, Id="all")
        assert [
            (row["key"], row["versionid"] or "null", int(row["size"]), f'"{row["etag"]}"', row["storageclass"])
            for row in rows
            if row["isdeletemarker"] == "false"
        ] == [
            (each["Key"], each["VersionId"], each["Size"], each["ETag"], each["StorageClass"])
            for each in kinds.versions(site.s3, bucket)
        ]


def mv_and_notify(site: MixedStore) -> None:
    """Rename everything, and kill the server before it delivers. Each new object must be announced as it is listed."""
    with Receiver() as receiver:
        site.server.environ = {**site.server.environ, **notified.webhooks(primary=receiver)}
        site.server.restart()
        for bucket in BUCKETS:
            notified.configure(site.s3, bucket, notified.rule())
        with receiver.hanging():
            mv(site)
            site.server.kill9()
        site.server.start()
        for bucket in BUCKETS:
            listed = site.s3.list_objects_v2(Bucket=bucket, Prefix="out/")["Contents"]
            sent = [each["Records"][0]["s3"]["object"] for each in notified.messages(receiver, bucket, len(listed))]
            assert sorted((unquote_plus(each["key"]), each["size"], f'"{each["eTag"]}"') for each in sent) == [
                (each["Key"], each["Size"], each["ETag"]) for each in listed
            ]


def replicate(site: MixedStore) -> None:
    """Replicate the versioned bucket through a remote target, and read every kind of object from the replica."""
    here, s3, on = replication.Site(site.server), site.s3, replication.ON
    site.server.environ = {**replication.settings(), **site.server.environ}
    site.server.restart()
    replica = replication.versioned(s3, locks=True)
    everything = {"ExistingObjectReplication": on, "SourceSelectionCriteria": {"SseKmsEncryptedObjects": on}}
    replication.put_rules(s3, "versioned", replication.rule(here.add_target("versioned", here, replica), **everything))
    here.settle("versioned")
    sweep(site.server)
    assert_alike(s3, "versioned", s3, replica)


def batch_copy(site: MixedStore) -> None:
    """Copy every current object with a batch job. A job cannot read the objects that have a customer's key."""
    jobs = Jobs(site.server)
    for bucket in BUCKETS:
        copy = {"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{jobs.bucket}", "TargetKeyPrefix": bucket}}
        report = jobs.report(jobs.run(copy, ManifestGenerator=generated(bucket)))
        assert {row[1] for row in report} == {key for name, key, at in site.expected if (name, at) == (bucket, CURRENT)}
        assert [row[1] for row in report if row[3] == "failed"] == [f"{FOLDER}encrypted/customer"]
        for key in (row[1] for row in report if row[3] == "succeeded"):
            copied = site.s3.get_object(Bucket=jobs.bucket, Key=f"{bucket}/{key}")["Body"].read()
            assert copied == site.s3.get_object(Bucket=bucket, Key=key)["Body"].read()
            site.s3.delete_object(Bucket=jobs.bucket, Key=f"{bucket}/{key}")  # the source must keep the shared blobs


def rewind(site: MixedStore, bucket: str) -> None:
    """Delete every key and undo that. Then delete the old versions that are not locked, whose bytes the new ones need."""
    s3, jobs, old = site.s3, BucketJobs(site.server), kinds.versions(site.s3, bucket)
    time = jobs.fork(bucket, "unused", dry_run=True)["began"]
    let_pass(0.002)
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": each["Key"]} for each in old if each["IsLatest"]]})
    jobs.rewind(bucket, time)
    for each in old:
        key = each["Key"]
        if each["IsLatest"]:
            new_id = s3.list_object_versions(Bucket=bucket, Prefix=key)["Versions"][0]["VersionId"]
            found = site.expected[bucket, key, CURRENT]
            unlocked = {name: None if name.startswith("ObjectLock") else value for name, value in found.items()}
            site.expected[bucket, key, CURRENT] = site.expected[bucket, key, new_id] = unlocked
        if "/locked/" not in key:
            s3.delete_object(Bucket=bucket, Key=key, VersionId=each["VersionId"])
            del site.expected[bucket, key, each["VersionId"]]


def replace_by_fork(site: MixedStore, bucket: str, target: str) -> None:
    BucketJobs(site.server).fork(bucket, target)
    listed = site.s3.list_object_versions(Bucket=bucket)
    for each in (*listed["Versions"], *listed.get("DeleteMarkers", ())):
        site.s3.delete_object(Bucket=bucket, Key=each["Key"], VersionId=each["VersionId"])
    site.s3.delete_bucket(Bucket=bucket)


def rewind_and_fork(site: MixedStore) -> None:
    """Rewind the bucket with locks. Replace each of the others by a fork of its fork, and delete both sources."""
    rewind(site, "versioned")
    forked = [bucket for bucket in BUCKETS if bucket != "versioned"]
    for bucket in forked:
        Attached(site.server, bucket).run("detach")
        replace_by_fork(site, bucket, f"{bucket}-fork")
    sweep(site.server)
    for bucket in forked:
        replace_by_fork(site, f"{bucket}-fork", bucket)
    site.expected = {at: each for at, each in site.expected.items() if at[0] not in forked or at[2] == CURRENT}


def fsck(site: MixedStore) -> None:
    """Run fsck, which must not move any blob to lost and found."""
    assert "salvaged 0" in site.run("fsck", "--adopt", *NO_GRACE)


def scrub(site: MixedStore) -> None:
    """Run the scrub, which must verify every version and report none."""
    if site.is_erasure:  # the command succeeds only with full redundancy
        (site.folder / "unplugged").rename(site.folder / "data-disk1")
    report = json.loads(site.run("scrub", "--json"))["objects"]
    assert report["findings"] == []
    assert report["uncopied"] == 2
    assert report["versions_verified"] + 2 == sum(
        len(kinds.versions(site.s3, bucket)) for bucket in (*BUCKETS, trash.STORED_IN)
    )


def inspect(site: MixedStore) -> None:
    """Run the tools that only report on objects. They can share a store, because none of them may change it."""
    fsck(site)
    scrub(site)
    inventory(site)


def copy_elsewhere(site: MixedStore) -> None:
    """Run the tools that copy objects to other buckets and must leave the originals unchanged."""
    replicate(site)
    batch_copy(site)


TOOLS: tuple[Tool, ...] = (
    export_and_import, import_over_itself, backup_and_restore, move_bucket, mv_and_notify, lifecycle_transition,
    lifecycle_expiry, inspect, copy_elsewhere, rewind_and_fork,
)  # fmt: skip
