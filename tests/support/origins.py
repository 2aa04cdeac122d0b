"""Directories that serve as origins, and an operator's calls for an attached bucket."""

import hashlib
import itertools
import json
import os
import random
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from tests.support import comparer
from tests.support.commands import admin_request, administered
from tests.support.waiting import LONG_PATIENCE_S, wait_until

FILES = {
    "a.txt": b"first",
    "a/b.json": b"{}",
    "a0": b"after the slash",
    "empty": b"",
    "large.bin": random.Random(1).randbytes((2 << 20) + 1),
    "\uff5e +%.txt": b"before the next in UTF-8, but not in UTF-16",
    "\U0001f600": b"smile",
}

_times_s = itertools.count(1_600_000_000)


def with_origins(**origins):
    """Return the variables of an administered server. An origin is a directory, or an entry of `storage.origins`."""
    entries = {
        name: {"backend": "directory", "path": str(each)} if isinstance(each, Path) else each
        for name, each in origins.items()
    }
    return administered(BLEEPSTORE_STORAGE_ORIGINS=json.dumps(entries))


def writable(root, **more):
    """Return the entry of `storage.origins` for a writable directory."""
    root.mkdir(parents=True, exist_ok=True)
    return {"backend": "directory", "path": str(root), "writable": True, **more}


def files_in(root):
    """Return the bytes of each file below a directory by its key, including any in `.bleepstore`."""
    return {
        str(each.relative_to(root)): each.read_bytes()
        for each in root.rglob("*")
        if each.is_file(follow_symlinks=False)
    }


def write_files(root, files):
    """Write files in place. Each gets a later time than the one before, but long ago, so that no copy has to wait."""
    root.mkdir(parents=True, exist_ok=True)
    for key, content in files.items():
        (root / key).parent.mkdir(parents=True, exist_ok=True)
        (root / key).write_bytes(content)
        os.utime(root / key, (next(_times_s),) * 2)
    return root


def assert_serves(s3, bucket, files):
    """Assert with the independent comparer that a bucket's current objects are exactly these bytes."""
    found = comparer.snapshot(s3, bucket, keys=files)
    served = {key: each["Bytes"] for key, versions in found.items() for each in versions if each["IsServed"]}
    assert served == {key: hashlib.sha256(content).hexdigest() for key, content in files.items()}
    assert keys_in(s3, bucket) == sorted(files)


def keys_in(s3, bucket):
    listing = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket).build_full_result()
    return [each["Key"] for each in listing.get("Contents", ())]


class Attached:
    """A bucket with an origin, on a server with the administration API."""

    def __init__(self, server, bucket):
        self.server, self.bucket, self.s3 = server, bucket, server.client()

    def call(self, method, *path, **body):
        return admin_request(self.server, method, "buckets", self.bucket, "origin", *path, body=body or None)

    def attach(self, origin, **options):
        """Attach, by default without periodic scans, and wait for the index."""
        self.call("PUT", origin=origin, **{"scan_every_s": 0, **options})
        status = self.wait_for(lambda status: status["state"] != "indexing" or status["scan_error"])
        assert not status["scan_error"], status
        return self

    def status(self):
        return self.call("GET")

    def wait_for(self, condition):
        return wait_until(lambda: condition(status := self.status()) and status, "the origin's status", LONG_PATIENCE_S)

    def attempt(self, action, **options):
        """Run "scan", "take-over" or "detach", and return the status afterwards."""
        self.call("POST", action, **options)
        return self.wait_for(lambda status: not status["pending"])

    def run(self, action, **options):
        status = self.attempt(action, **options)
        assert not status["refusal"], status
        return status

    def refusal(self, action, **options):
        return self.attempt(action, **options)["refusal"] or ""

    def get(self, key, **options):
        return self.s3.get_object(Bucket=self.bucket, Key=key, **options)["Body"].read()

    def put(self, key, body=b"x", **options):
        return self.s3.put_object(Bucket=self.bucket, Key=key, Body=body, **options)["ETag"]

    def head(self, key, **options):
        return self.s3.head_object(Bucket=self.bucket, Key=key, **options)

    def delete(self, key, **options):
        self.s3.delete_object(Bucket=self.bucket, Key=key, **options)

    def error(self, operation, **parameters):
        """Return "CODE: MESSAGE" of an S3 call that must fail."""
        with pytest.raises(ClientError) as caught:
            getattr(self.s3, operation)(Bucket=self.bucket, **parameters)
        return "{Code}: {Message}".format(**caught.value.response["Error"])

    def keys(self):
        return keys_in(self.s3, self.bucket)

    def assert_serves(self, files):
        assert_serves(self.s3, self.bucket, files)
