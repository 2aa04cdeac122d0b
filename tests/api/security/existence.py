"""S-11: Checks that a denied caller learns nothing about which keys exist."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from statistics import median
from typing import Any

from bleepstore.s3.routing.rule import Level
from tests.api.security.auth_matrix import MODES, RULES, Scene, draft_of
from tests.api.security.conftest import user_keys
from tests.support.exchange import exchange
from tests.support.signing import Draft, Keys, Signed, anonymous, sign
from tests.system.server.wire import Answer

THERE, HIDDEN, ABSENT = "key-that-exists", "key-with-marker", "key-that-is-not"  # all of equal length
CALLERS: dict[str, Callable[[Draft], Signed]] = {
    "anonymous": anonymous,
    "alice": lambda draft: sign(draft, user_keys("alice")),
    "a forger": lambda draft: sign(draft, Keys("alice-access-key", "no secret of anybody")),
}
OF_ONE_ANSWER = re.compile(
    rb"<(RequestId|HostId|CanonicalRequest\w*|StringToSign\w*|SignatureProvided)>.*?</\1>", re.DOTALL
)

DIFFERENCE_MAX = 0.05  # between the median response times
PAIRS = 500
# The request for the existing key should be the slower one in half of all pairs. This tolerance is five standard
# deviations. A busy machine slows both requests of a pair equally.
ADVANTAGE_MAX = 0.12


def prepare(client: Any, scene: Scene) -> None:
    """Create one object, and another that a delete marker hides."""
    client.put_bucket_versioning(Bucket=scene.bucket, VersioningConfiguration={"Status": "Enabled"})
    for key in (THERE, HIDDEN):
        client.put_object(Bucket=scene.bucket, Key=key, Body=b"body")
    client.delete_object(Bucket=scene.bucket, Key=HIDDEN)


def check_answers_are_alike(scene: Scene, own_bucket: str) -> None:
    """Check that denials do not depend on the key, for every object operation and for copies to `own_bucket`.

    `own_bucket` belongs to alice.
    """
    unsigned = next(mode for mode in MODES if mode.name == "unsigned")
    rules = [rule for rule in RULES if rule.level is Level.OBJECT]
    for caller, signed in CALLERS.items():
        told = []
        for key in (THERE, HIDDEN, ABSENT):
            drafts = [draft_of(rule, replace(scene, key=key), unsigned) for rule in rules]
            drafts += [Draft("GET", f"/{scene.bucket}/{key}", [(name, "*")]) for name in ("If-Match", "If-None-Match")]
            drafts += [Draft("GET", f"/{scene.bucket}/{key}?versionId=null")]
            drafts += [Draft("PUT", f"/{own_bucket}/copy", [("x-amz-copy-source", f"/{scene.bucket}/{key}")])]
            answers = exchange(scene.port, [(draft.method, signed(draft).wire()) for draft in drafts])
            told.append([_without_key(answer, key) for answer in answers])
        for draft, *alike in zip(drafts, *told, strict=True):
            assert alike[0][0] == 403, f"{caller}, {draft.method} {draft.target}: {alike[0]}"
            assert alike[0] == alike[1] == alike[2], f"{caller}, {draft.method} {draft.target}: {alike}"


def compare(there: Sequence[float], absent: Sequence[float]) -> tuple[float, float]:
    """Return the difference of the medians, and the fraction of pairs in which `there` is slower, minus one half."""
    longer = sum(one > other for one, other in zip(there, absent, strict=True))
    return median(there) / median(absent) - 1, longer / len(there) - 0.5


def _without_key(answer: Answer, key: str) -> tuple[int, list[tuple[str, str]], bytes]:
    """Return a response without the parts that always vary: the key, ids, the time and the signed string."""
    headers = [
        (name, value) for name, value in answer.headers if name not in ("date", "x-amz-request-id", "x-amz-id-2")
    ]
    return answer.status, headers, OF_ONE_ANSWER.sub(b"", answer.body).replace(key.encode(), b"KEY")
