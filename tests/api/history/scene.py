"""A versioned bucket on a server of `held.py`, and jobs on it in the name of any caller."""

import json
import time
from contextlib import contextmanager

import pytest
from botocore.exceptions import ClientError

from bleepstore.domain.dates import exact_time
from tests.api.admin.callers import Caller, done, text
from tests.api.history import held
from tests.support import comparer, replication
from tests.support.bucket_jobs import BucketJobs
from tests.support.commands import administered
from tests.support.servers import RunningServer
from tests.support.signing import Keys
from tests.support.waiting import let_pass

KEYS = ("a", "b", "c", "secret")
OLD, NEW = dict.fromkeys(KEYS, b"old"), dict.fromkeys(KEYS, b"new")
CARL = {"name": "carl", "access_key": "carl-key", "secret_key": "carl-secret-0123456789"}  # another account
AS_COPIES = (comparer.HISTORY, *comparer.IDS_AND_TIMES)  # what the comparer must ignore


@contextmanager
def serving(folder, module=held.__name__, **more):
    environ = administered(BLEEPSTORE_AUTH_USERS=json.dumps([CARL]), **more) | {held.VARIABLE: str(folder)}
    server = RunningServer(folder / "data", environ=environ, module=module)
    try:
        yield server.start()
    finally:
        server.kill9()


def moment():
    """Return a time that lies after all writes so far, and before all later ones."""
    let_pass(0.003)
    now_ms = time.time_ns() // 1_000_000
    let_pass(0.003)
    return exact_time(now_ms)


def error_of(call, *arguments, **parameters):
    with pytest.raises(ClientError) as caught:
        call(*arguments, **parameters)
    return str(caught.value)


class JobsOf(BucketJobs):
    def __init__(self, caller):
        self.caller = caller

    def call(self, method, *path, **fields):
        return done(self.caller.admin(method, "/".join(path), fields or None)).json


class Scene:
    def __init__(self, server, *, locks=False):
        self.server, self.s3 = server, server.client()
        self.bucket = replication.versioned(self.s3, locks=locks)
        self.fork, self.arn, self.then = f"fork-{self.bucket}", f"arn:aws:s3:::{self.bucket}", moment()

    @property
    def root(self):
        server = self.server
        admin_port = int(server.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2])
        return Caller(server.port, admin_port, "root", Keys(server.access_key, server.secret_key))

    def put(self, key, body=b"new", **options):
        return self.s3.put_object(Bucket=self.bucket, Key=key, Body=body, **options)

    def bad_day(self, **of_secret):
        """Write OLD before `then`, and NEW after it."""
        for key, body in OLD.items():
            self.secret_id = self.put(key, body, **(of_secret if key == "secret" else {})).get("VersionId")
        self.then = moment()
        for key, body in NEW.items():
            self.put(key, body)
        return self

    def set_policy(self, *statements):
        self.s3.put_bucket_policy(Bucket=self.bucket, Policy=text(*({"Principal": "*"} | each for each in statements)))

    def set_lifecycle(self, bucket=None, **rule):
        rules = {"Rules": [{"ID": "tidy", "Status": "Enabled", "Filter": {}} | rule]}
        self.s3.put_bucket_lifecycle_configuration(Bucket=bucket or self.bucket, LifecycleConfiguration=rules)

    def contents(self, bucket=None):
        at = {"Bucket": bucket or self.bucket}
        keys = (each["Key"] for each in self.s3.list_objects_v2(**at).get("Contents", ()))
        return {key: self.s3.get_object(**at, Key=key)["Body"].read() for key in keys}

    def bucket_names(self):
        return [each["Name"] for each in self.s3.list_buckets()["Buckets"]]

    def delete_source(self):
        for each in replication.listing(self.s3, self.bucket):
            self.s3.delete_object(Bucket=self.bucket, Key=each["Key"], VersionId=each["VersionId"])
        self.s3.delete_bucket(Bucket=self.bucket)

    def run(self, kind, by=None, **fields):
        return JobsOf(by or self.root).run(kind, self.bucket, **self._fields(kind, fields))

    def refusal(self, kind, by=None, **fields):
        """Return why a job is refused or fails. No bucket and no version may have appeared or vanished."""
        before = self.bucket_names(), replication.listing(self.s3, self.bucket)
        answer = (by or self.root).admin("POST", f"buckets/{self.bucket}/{kind}", self._fields(kind, fields))
        assert answer.status < 500
        why = self.error(answer.json) if answer.status == 202 else answer.json["message"]
        assert (self.bucket_names(), replication.listing(self.s3, self.bucket)) == before
        assert why
        return why

    def error(self, job):
        return JobsOf(self.root).wait(job)["error"]

    @contextmanager
    def holding(self, kind, by=None, **fields):
        """Yield a job that has written its first batch. It continues after the block."""
        hold, jobs = self.server.data_dir.with_name(self.bucket), JobsOf(by or self.root)
        hold.touch()
        try:
            job = jobs.start(kind, self.bucket, **self._fields(kind, fields))
            job = jobs.wait(job, lambda now: now["ended"] or (now["state"] == "writing" and now["counts"]["keys"]))
            assert not job["ended"], job
            yield job
        finally:
            hold.unlink()

    def _fields(self, kind, fields):
        return {"time": self.then} | ({"target": self.fork} if kind == "fork" else {}) | fields
