"""A rewind gives each key a new version that equals the one it had at an earlier time."""

from __future__ import annotations

from collections.abc import Sequence

from bleepstore.auth.authz.resource import has_policy
from bleepstore.core.feed.describe import marker_state, removal_op_id
from bleepstore.core.trash.exposure import exposure_of, would_publish
from bleepstore.domain.acl import Acl, Grant
from bleepstore.domain.config.public_access import block_of
from bleepstore.domain.names import is_same_version_id
from bleepstore.domain.types import Removal, Version
from bleepstore.history.batches import Batch, Step, commit_removals
from bleepstore.history.jobs import Outcome
from bleepstore.history.timeline import Cut, KeyHistory
from bleepstore.runtime import paced


class RewindBatch(Batch):
    via = "rewind"

    @property
    def cut(self) -> Cut:
        assert self.job.order.at_ms is not None
        return Cut(self.job.order.at_ms, self.job.order.trusts_replicas)

    def decide(self, history: KeyHistory) -> Step:
        newest = history.newest
        if appended := self.if_appended(history):
            return Step(history, Outcome.CONCURRENT) if newest and self.is_concurrent(newest) else appended
        then = history.then
        if newest is not None and self._is_own(newest):
            newest = history.previous or newest  # an earlier attempt wrote `newest`, so repeat its decision
        is_absent = newest is None or newest.is_delete_marker
        if then is None or newest is None:
            is_unchanged = is_absent and then is None
        else:
            is_unchanged = newest is then or self._is_as_before(newest, then)
        if is_unchanged:
            return Step(history, Outcome.UNCHANGED)
        if history.removed_ms > self.job.began_ms if newest is None else self.is_concurrent(newest):
            return Step(history, Outcome.CONCURRENT)
        if then is not None:
            outcome = Outcome.UNDELETED if is_absent else Outcome.RESTORED
            return self.copying(history, outcome, then.owner_id, self._acl(then, history.newest_object or then))
        if not self.job.order.deletes or history.has_late_replica:
            return Step(history, Outcome.KEPT)
        self.rights.require_deletion(history.key)
        return Step(history, Outcome.DELETED)

    def would_publish(self, history: KeyHistory, copy: Version) -> bool:
        """Nothing records whether an old version was public, so it counts only if the public can still read it."""
        if history.kept is not None or history.then is None:
            return super().would_publish(history, copy)
        return has_policy(self.target) and would_publish(exposure_of(self.target, history.then), self.target, copy)

    def write(self, steps: Sequence[Step]) -> None:
        copies = []
        removals = []
        for history, outcome, copy, _ in paced(steps):
            newest = history.newest
            if newest is not None and self._is_own(newest):
                if copy is not None:
                    self.complete_annotations(newest, copy)
            elif copy is not None:
                copies.append((copy, newest))
            elif newest is not None and outcome is Outcome.DELETED:
                removals.append(self._removal(newest))
        copies.sort(key=lambda pair: (pair[1] or pair[0]).sequence)  # in the table's order, commits change fewer pages
        self.publish(copies, "CopyObject")
        commit_removals(self.store, self.target, removals, self.via)

    def _is_own(self, row: Version) -> bool:
        return row.modified_ms > self.job.began_ms and is_same_version_id(row.version_id, self.version_id(row.key))

    def _is_as_before(self, newest: Version, then: Version) -> bool:
        """Return whether `newest` equals `then` and has no additional grants. It may have fewer."""
        if newest.owner_id != then.owner_id or not self.likeness.is_same(newest, then):
            return False
        return all(_is_granted(each, then.acl, then.owner_id) for each in (newest.acl.grants if newest.acl else ()))

    def _acl(self, then: Version, newest: Version) -> Acl | None:
        """Return an ACL with only the grants that both versions have.

        A grant of `then` may have been revoked since, and one of `newest` may come from an attacker.
        """
        if then.acl is None:
            return None
        kept = (each for each in then.acl.grants if _is_granted(each, newest.acl, then.owner_id))
        acl = Acl(then.acl.owner_id, tuple(kept))
        return acl.without_public_grants() if block_of(self.target.documents).blocks_public_acls else acl

    def _removal(self, newest: Version) -> tuple[Removal, None, str]:
        bucket = self.target
        key = newest.key
        removal = Removal(
            bucket=bucket.name, key=key, version_id=None, marker_id=self.version_id(key), owner_id=self.principal.id,
            created_ms=self.now_ms(), replication=marker_state(bucket, key), guard=self.guard(newest),
        )  # fmt: skip
        return removal, None, removal_op_id(self.store, bucket, key, None, "DeleteObject")


def _is_granted(grant: Grant, acl: Acl | None, owner_id: str) -> bool:
    return grant.grantee == owner_id or (acl is not None and grant in acl.grants)
