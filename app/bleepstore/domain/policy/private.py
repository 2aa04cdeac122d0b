"""The bucket policies that keep forks and recovered objects private, whatever the users' own policies allow."""

from __future__ import annotations

import json
from collections.abc import Iterable

from bleepstore.domain.policy.condition_keys import CALLER
from bleepstore.domain.policy.conditions import as_list
from bleepstore.domain.policy.parser import ARN_PREFIX
from bleepstore.domain.principals import ROOT


def root_only(bucket: str, policy: str | None = None) -> str:
    """Return a policy that admits only unrestricted root. It keeps the statements of an existing `policy`."""
    return admitting(bucket, "OnlyRoot", [ROOT], policy)


def admitting(bucket: str, sid: str, callers: Iterable[str], policy: str | None = None) -> str:
    """Return `policy`, or a new one, with a Deny for everybody but these values of bleepstore:Caller."""
    deny = {
        "Sid": sid,
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:*",
        "Resource": [f"{ARN_PREFIX}{bucket}", f"{ARN_PREFIX}{bucket}/*"],
        "Condition": {"StringNotEquals": {CALLER: sorted(each.replace("$", "${$}") for each in callers)}},
    }
    document = json.loads(policy) if policy else {"Version": "2012-10-17"}
    found = document.get("Statement", [])
    kept = [each for each in as_list(found) if each != deny]
    return json.dumps(document | {"Statement": [*kept, deny]})
