"""Requests to a bucket on the named backend "cold", which may be unavailable."""

from __future__ import annotations

import pytest

from tests.api.s3.raw import Reply
from tests.support.waiting import attempts
from tests.system.reliability.caller import Caller

BLOB = bytes(300_000)
IN_COLD = b"<CreateBucketConfiguration><LocationConstraint>cold</LocationConstraint></CreateBucketConfiguration>"


def is_unavailable(reply: Reply) -> bool:
    return (reply.status, reply.code) == (503, "ServiceUnavailable")


def repeat_until_200(caller: Caller, target: str, body: bytes) -> None:
    for _ in attempts(pause_s=0.2):
        if (reply := caller.call("PUT", target, body)).status == 200:
            return
        assert is_unavailable(reply)
    pytest.fail("never available again")
