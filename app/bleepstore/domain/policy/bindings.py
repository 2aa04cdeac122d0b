"""The unique ids to which the names in a policy were bound when it was stored (decision 0098).

They are kept beside the policy as JSON, under a digest of its text:

    {"DIGEST": {"ann": "AIDA…", "role/backup": "AROA…", "account/NUMBER": "CANONICAL ID OF A TENANT"}}

An earlier release changes the text without changing the ids, and the digest then shows that they do not belong to it.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Final

ROLE: Final = "role/"
ACCOUNT: Final = "account/"  # followed by NUMBER, or by NUMBER/NAME for something in that account
RENAMED: Final = "renamed/"  # followed by a name: the ids, separated by spaces, of denied users who used to have it
TEXTS_MAX: Final = 4  # a bucket needs the ids of several texts while requests compete to replace its policy

Ids = Mapping[str, str]  # a name that was unknown is left out


def ids_of(text: str, bindings: str | None) -> Ids | None:
    """Return the ids that `bindings` has for a policy, or None if the policy has not been bound."""
    return json.loads(bindings).get(_digest(text)) if bindings else None


def binding(text: str, ids: Ids | None) -> str | None:
    """Return the bindings of one policy."""
    return None if ids is None else _dump({_digest(text): ids})


def adding(bindings: str | None, text: str, ids: Ids, *, in_force: str) -> str:
    """Return `bindings` with the ids of `text`. Those of the policy that is `in_force` are always kept."""
    known, kept = json.loads(bindings or "{}"), _digest(in_force)
    dropped = [each for each in known if each != kept][: -(TEXTS_MAX - 2)]
    return _dump({digest: each for digest, each in known.items() if digest not in dropped} | {_digest(text): ids})


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()


def _dump(known: Mapping[str, Ids]) -> str:
    return json.dumps(known, separators=(",", ":"))
