"""The requests to the cold tier at which tests kill a server, and the writes that cause them."""

from __future__ import annotations

import random

import pytest
from botocore.exceptions import ClientError

from tests.support.waiting import attempts

MIB = 1 << 20
# The server is killed when the service has executed such a request, in the order in which a new store sends them.
KILL_POINTS = (
    ("PUT", "identity.json"), ("PUT", ".checkpoint"), ("GET", ".checkpoint"), ("PUT", ".fork"), ("PUT", "/blobs/"),
    ("GET", "/blobs/"), ("PUT", ".segment"), ("GET", ".segment"), ("GET", "identity.json"),
)  # fmt: skip
FIRST_RUN = 3  # this many come before anything is shipped, and the next one at a restart


def body(key, size_bytes=100_000):
    return random.Random(key).randbytes(size_bytes)


def put_unless_stuck(site, key, fault):
    """Return whether the write succeeded. A shipper that hangs in `fault` may never make room in the hot tier."""
    for _ in attempts():
        try:
            site.put(key, body(key))
        except ClientError as error:
            if "hot tier is full" not in str(error):
                raise
            if fault.met:
                return False
        else:
            return True
    pytest.fail("the shipper makes no room")
