"""The record of recently verified blobs."""

from __future__ import annotations

from bleepstore.core.integrity.recent import TRUST_S, VerifiedBlobs
from bleepstore.domain.types import BlobRef


def test_new_entries_replace_expired_ones_and_no_others() -> None:
    now_s, refs = 0.0, [BlobRef(str(number)) for number in range(100)]
    verified = VerifiedBlobs(monotonic=lambda: now_s)
    for ref in refs:
        now_s += TRUST_S / 10
        verified.add(ref)
    now_s = 0.0  # makes every remaining entry recent
    assert list(filter(verified.is_recent, refs)) == refs[-10:]
