"""Makes a policy from MinIO's API refuse whatever it refuses in MinIO, and shows it to that API as it was sent.

The rewritten document is the policy: it decides requests, and every other API shows it. A dump, an export or an edit in
the console therefore keeps the restrictions. See specs/decisions/0101.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.core.identities.attachments import checked
from bleepstore.core.identities.directory import Identities
from bleepstore.domain.identities import AccessKey, ManagedPolicy
from bleepstore.domain.policy.identity import IDENTITY_POLICY_MAX_CHARS
from bleepstore.migration.minio.policies import is_translation, restricted, tidied

SHORT_MAX_CHARS: Final = 1_024


class Texts(NamedTuple):
    document: str
    sent: str = ""  # empty if `document` says it all


def to_store(text: str, old: ManagedPolicy | AccessKey | None, max_chars: int = IDENTITY_POLICY_MAX_CHARS) -> Texts:
    """Return what replaces the policy of `old`. Raises: MalformedPolicyDocument."""
    text = checked(text, max_chars)
    return _run(partial(_to_store, text, old), text, _document(old) if old else "")


def as_sent(record: ManagedPolicy | AccessKey) -> str:
    """Return a policy as MinIO's API received it, or its document if that has been replaced since."""
    document = _document(record)
    if (
        record.sent not in ("", document)
        and document
        and _run(partial(_comes_from, document, record.sent), document, record.sent)
    ):
        return record.sent
    return document


def unrestricted(identities: Identities) -> Iterator[ManagedPolicy | AccessKey]:
    """Yield the policies and keys that would allow less if their text were sent to MinIO's API."""
    kinds: tuple[type[ManagedPolicy | AccessKey], ...] = ManagedPolicy, AccessKey
    for record in (each for kind in kinds for each in identities.all(kind, containing="Statement")):
        text = _document(record)
        if ("Deny" in text or "Not" in text) and restricted(policy := json.loads(text)) != policy:
            yield record


def _run[R](work: Callable[[], R], *texts: str) -> R:
    """Do work on these policies in a thread, unless they are so short that the switch would cost more."""
    return work() if max(map(len, texts)) <= SHORT_MAX_CHARS else runtime.offload_scan(work)


def _to_store(text: str, old: ManagedPolicy | AccessKey | None) -> Texts:
    sent = json.loads(text)
    if old is not None and _is_copied(old) and is_translation(json.loads(_document(old)), sent):
        return Texts(_document(old), text)
    if (new := restricted(sent)) != sent:
        return Texts(json.dumps(new, ensure_ascii=False, separators=(",", ":")), text)
    return Texts(text, text if _has_form_of_copy(text) else "")


def _is_copied(record: ManagedPolicy | AccessKey) -> bool:
    """Return whether a copy from MinIO may have stored the policy.

    A policy that a client has written must not count. Its next text may lack `s3:GetObjectVersion` on purpose.
    """
    document = _document(record)
    return _has_form_of_copy(document) and record.sent != document


def _has_form_of_copy(text: str) -> bool:
    """Every release has stored its copies with sorted lists, on one line."""
    return bool(text) and text == json.dumps(tidied(json.loads(text)), ensure_ascii=False)


def _comes_from(document: str, sent: str) -> bool:
    """Compare the two, because an earlier release replaces a document without knowing of `sent`."""
    try:
        stored, given = json.loads(document), json.loads(sent)
        return stored == restricted(given) or is_translation(stored, given)
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        return False  # a client's description has imitated the stored form


def _document(record: ManagedPolicy | AccessKey) -> str:
    return record.document if isinstance(record, ManagedPolicy) else record.policy
