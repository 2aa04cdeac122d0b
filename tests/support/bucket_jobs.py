"""Rewinds, forks and restores buckets through the administration API."""

from tests.support.commands import admin_request
from tests.support.waiting import LONG_PATIENCE_S, wait_until


class BucketJobs:
    """Calls an `administered` server as root, or with `keys`, an access key and its secret.

    `fields` are those of the API's request. Jobs are returned as the API describes them. Raises: AdminError.
    """

    def __init__(self, server, keys=None):
        self.server, self.keys = server, keys

    def call(self, method, *path, **fields):
        return admin_request(self.server, method, *path, body=fields or None, keys=self.keys)

    def start(self, kind, bucket, **fields):
        """Start a "rewind", "fork", "discard" or "trash/restore"."""
        return self.call("POST", "buckets", bucket, *kind.split("/"), **fields)

    def status(self, job):
        return self.call("GET", "bucket-jobs", job["id"])

    def wait(self, job, condition=lambda job: job["ended"]):
        return wait_until(lambda: condition(now := self.status(job)) and now, f"the {job['kind']}", LONG_PATIENCE_S)

    def cancel(self, job):
        return self.call("POST", "bucket-jobs", job["id"], "cancel")

    def attempt(self, kind, bucket, **fields):
        """Run a job that may fail."""
        return self.wait(self.start(kind, bucket, **fields))

    def run(self, kind, bucket, **fields):
        job = self.attempt(kind, bucket, **fields)
        assert job["state"] == "done", job
        return job

    def rewind(self, bucket, time, **fields):
        return self.run("rewind", bucket, time=time, **fields)

    def fork(self, bucket, target, **fields):
        return self.run("fork", bucket, target=target, **fields)

    def restore(self, bucket, **fields):
        return self.run("trash/restore", bucket, **fields)

    def thaw(self, bucket):
        return self.call("POST", "buckets", bucket, "thaw")
