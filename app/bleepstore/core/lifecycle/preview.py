"""Predicts what lifecycle rules will do to a bucket, without changing anything."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf
from typing import NamedTuple

from bleepstore.core import iterate
from bleepstore.core.lifecycle.rules import evaluate_bucket
from bleepstore.core.lifecycle.spared import Spared
from bleepstore.core.store import Store
from bleepstore.domain.config.lifecycle import Action, Configuration, Verdict, due_verdict, upload_abort
from bleepstore.domain.object_lock import Lock


class NextAction(NamedTuple):
    verdict: Verdict
    name: str  # the key, followed by the id of a noncurrent version or of an upload
    size_bytes: int = 0
    is_held: bool = False  # a legal hold delays the action

    def is_due(self, date_ms: int) -> bool:
        return self.verdict.due_ms <= date_ms and not self.is_held


def next_actions(store: Store, bucket: str, rules: Configuration, prefix: str = "") -> Iterator[NextAction | None]:
    """Yield the next action for each version and incomplete upload below `prefix`, or None if no rule applies to it."""
    day_ms, spared = store.limits.lifecycle_day_s * 1_000, Spared(store, bucket, rules)
    for version, verdicts, _ in evaluate_bucket(store.metadata, bucket, rules, day_ms, prefix):
        allowed, _ = spared.without_expiry(version.key, verdicts, inf)
        verdict = _next_verdict(allowed, version.storage_class, store.date_ms())
        if verdict is None:
            yield None
            continue
        lock = (version.lock if verdict.action is Action.DELETE_VERSION else None) or Lock()
        if lock.until_ms is not None and lock.retains(verdict.due_ms):
            verdict = verdict._replace(due_ms=lock.until_ms + 1)
        is_named = verdict.action in (Action.DELETE_VERSION, Action.DELETE_MARKER)
        name = f"{version.key} {version.version_id}" if is_named else version.key
        yield NextAction(verdict, name, version.size_bytes, bool(lock.legal_hold))
    for upload in iterate.uploads_of(store.metadata, bucket):
        aborted = upload_abort(rules, upload, day_ms) if upload.key.startswith(prefix) else None
        yield None if aborted is None else NextAction(aborted, f"{upload.key} {upload.upload_id}")


def _next_verdict(verdicts: list[Verdict], storage_class: str, now_ms: int) -> Verdict | None:
    """Return the action that is due now for a version in `storage_class`. If none is, return the next to become due."""
    later = (each for each in verdicts if each.due_ms > now_ms and each.storage_class != storage_class)
    return due_verdict(verdicts, storage_class, now_ms) or min(later, default=None)
