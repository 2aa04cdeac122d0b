"""Finds out how a bucket treats slashes."""

from __future__ import annotations

import secrets

from tests.support.origins import keys_in
from tests.support.servers import RunningServer
from tests.system.migration.volume.lab import OnVolume

DOMAIN, SITES = "s3.test", "sites.test"
REFUSED = "XMinioInvalidObjectName"


class Administered(OnVolume):
    """Also has the variables with which the tests' helpers call the administration API."""

    def environment(self):
        return super().environment() | RunningServer.environment(self)


def new_bucket(s3, *keys):
    """Return a new bucket whose objects contain their keys."""
    name = f"test-{secrets.token_hex(8)}"
    s3.create_bucket(Bucket=name)
    for key in keys:
        s3.put_object(Bucket=name, Key=key, Body=key.encode())
    return name


def read(s3, bucket, key):
    return s3.get_object(Bucket=bucket, Key=key)["Body"].read()


def trims(s3, bucket=None):
    """Return whether a bucket, by default a new one, drops a leading slash."""
    bucket, key = bucket or new_bucket(s3), secrets.token_hex(4)
    s3.put_object(Bucket=bucket, Key=f"/{key}", Body=b"")
    (stored,) = (each for each in keys_in(s3, bucket) if key in each)
    s3.delete_object(Bucket=bucket, Key=stored)
    return stored == key
