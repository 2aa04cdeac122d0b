"""R-35: requests that are expensive for the server to process, whether it accepts or rejects them."""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from tests.limits.cost import slowness
from tests.limits.standstill import longest_wait
from tests.support.exchange import exchange
from tests.support.servers import RunningServer
from tests.support.signing import STREAMING_UNSIGNED_TRAILER, UNSIGNED, Draft, Keys, sign

WAIT_MAX_S = 0.05
TRIES = 3  # a commit may be delayed by other users of the disk
KEYS = 1_000  # the maximum for DeleteObjects
CHUNKS = 60_000


class Heavy(NamedTuple):
    """Expensive requests and their expected status. `before` creates the buckets and policies that they need."""

    before: Sequence[Draft]
    requests: Sequence[Draft]
    status: int = 200


def delete(bucket: str, document: str | None = None) -> Draft:
    keys = "".join(f"<Object><Key>{number}/{'k' * 1_000}</Key></Object>" for number in range(KEYS))
    body = (document or f"<Delete>{keys}</Delete>").encode()
    digest = base64.b64encode(hashlib.sha256(body).digest()).decode()
    return Draft("POST", f"/{bucket}?delete", [("x-amz-checksum-sha256", digest)], body)


def governed(bucket: str, *statements: dict[str, Any]) -> list[Draft]:
    """Return requests that create a bucket with a policy. No statement of the policy matches a test request."""
    common = {"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": f"arn:aws:s3:::{bucket}/*"}
    document = {"Version": "2012-10-17", "Statement": [{**common, **each} for each in statements]}
    text = json.dumps(document, separators=(",", ":")).encode()
    return [Draft("PUT", f"/{bucket}"), Draft("PUT", f"/{bucket}?policy", body=text)]


def networks() -> Heavy:
    listed = [f"10.{number // 256}.{number % 256}.0/24" for number in range(1_000)]
    before = governed("networks", {"Condition": {"IpAddress": {"aws:SourceIp": listed}}})
    return Heavy(before, [delete("networks")])


def variables() -> Heavy:
    resources = [f"arn:aws:s3:::variables/{number}/${{aws:username}}/*" for number in range(100)]
    return Heavy(governed("variables", *({"Resource": each} for each in resources)), [delete("variables")])


def wildcards() -> Heavy:
    resources = [f"arn:aws:s3:::wildcards/*{number}*a*a?a*b" for number in range(400)]
    return Heavy(governed("wildcards", {"Resource": resources}), [delete("wildcards")])


def attributes() -> Heavy:
    written = " ".join(f"a{number}=''" for number in range(600_000))
    return Heavy([Draft("PUT", "/attributes")], [delete("attributes", f"<Delete {written}/>")], 400)


def refusals() -> Heavy:
    """Build a DeleteObjects request whose response is five times as long as its keys."""
    keys = "".join(f"<Object><Key>{n:04}{'&amp;' * 1_000}</Key><VersionId>x</VersionId></Object>" for n in range(KEYS))
    return Heavy([Draft("PUT", "/refusals")], [delete("refusals", f"<Delete>{keys}</Delete>")])


def tags() -> Heavy:
    """Build a tagged PUT and a policy in which each condition except the last tests a different tag."""
    asked = {f"s3:RequestObjectTag/{number}": "a" for number in range(550)}
    # Only the last condition fails.
    conditions = {"StringNotEqualsIfExists": asked, "Bool": {"aws:SecureTransport": "true"}}
    before = governed("tags", {"Condition": conditions, "Action": "s3:PutObject"})
    header = "&".join(f"{number}{'%41' * 100}={'%42' * 200}" for number in range(8))
    return Heavy(before, [Draft("PUT", "/tags/k", [("x-amz-tagging", header)], b"bytes")])


def chunks() -> Heavy:
    """Build PUTs with one-byte chunks, in HTTP chunked coding and in aws-chunked."""
    body = b"1\r\nx\r\n" * CHUNKS + b"0\r\n\r\n"
    http = Draft("PUT", "/chunks/k", body=body, payload_hash=UNSIGNED, is_chunked=True)
    length = ("x-amz-decoded-content-length", str(CHUNKS))
    aws = Draft("PUT", "/chunks/k", [length], body, payload_hash=STREAMING_UNSIGNED_TRAILER)
    return Heavy([Draft("PUT", "/chunks")], [http, aws])


HEAVY: tuple[Callable[[], Heavy], ...] = (networks, variables, wildcards, attributes, refusals, tags, chunks)


def prepared(server: RunningServer, heavy: Heavy) -> list[bytes]:
    """Create the buckets and policies that the requests need, and return the serialised requests."""
    keys = Keys(server.access_key, server.secret_key)
    answers = exchange(server.port, [(draft.method, sign(draft, keys).wire()) for draft in heavy.before], lanes=1)
    assert {answer.status for answer in answers} <= {200, 204}
    return [sign(draft, keys).wire() for draft in heavy.requests]


def longest_wait_s(server: RunningServer, heavy: Heavy) -> float:
    """Send the requests, and return the longest time that another client of the same worker had to wait.

    The result is in seconds, scaled to a machine of typical speed.
    """
    requests, waits_s = prepared(server, heavy), []
    for _ in range(TRIES):
        waited_s, answers = longest_wait(server, requests)
        assert {answer.status for answer in answers} == {heavy.status}
        waits_s.append(waited_s / slowness())
    return min(waits_s)
