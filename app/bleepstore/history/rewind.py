"""A rewind gives each key a new version that equals the one it had at an earlier time."""

from __future__ import annotations

from collections.abc import Sequence

from bleepstore.core.feed.describe import marker_state, removal_op_id, update_op_id
from bleepstore.core.lifecycle.rules import written_here_ms
from bleepstore.domain.acl import Acl, Grant
from bleepstore.domain.annotations import COUNT_MAX
from bleepstore.domain.config.public_access import block_of
from bleepstore.domain.names import is_same_version_id
from bleepstore.domain.types import Removal, Version
from bleepstore.history.batches import Batch, Step, commit_removals
from bleepstore.history.jobs import Outcome
from bleepstore.history.likeness import is_same_object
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
        then = history.then
        if self._is_own(newest):
            newest = history.previous or newest  # an earlier attempt wrote `newest`, so repeat its decision
        if then is None:
            is_unchanged = newest.is_delete_marker
        else:
            is_unchanged = newest is then or self._is_as_before(newest, then)
        if is_unchanged:
            return Step(history, Outcome.UNCHANGED)
        if written_here_ms(newest) > self.job.began_ms:
            return Step(history, Outcome.CONCURRENT)
        if then is not None:
            outcome = Outcome.UNDELETED if newest.is_delete_marker else Outcome.RESTORED
            return self.copying(history, outcome, then.owner_id, self._acl(then, history.newest_object or then))
        if not self.job.order.deletes or history.has_late_replica:
            return Step(history, Outcome.KEPT)
        self.rights.require_deletion(history.key)
        return Step(history, Outcome.DELETED)

    def write(self, steps: Sequence[Step]) -> None:
        copies = []
        removals = []
        for history, outcome, copy, _ in paced(steps):
            if self._is_own(history.newest):
                if copy is not None:
                    self._complete_annotations(history.newest, copy)
            elif copy is not None:
                copies.append((copy, history.newest))
            elif outcome is Outcome.DELETED:
                removals.append(self._removal(history.newest))
        copies.sort(key=lambda pair: pair[1].sequence)  # in the table's order, each commit changes fewer pages
        self.publish(copies, "CopyObject")
        commit_removals(self.store, removals, self.via)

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

    def _complete_annotations(self, own: Version, source: Version) -> None:
        """Copy any annotations that `own` lacks. A key-value engine copies them after the commit, and may crash."""
        metadata = self.store.metadata
        if is_same_object(own, source) and not self.likeness.is_same(own, source):
            present = {each.name for each in metadata.annotations(own, "", "", COUNT_MAX)}
            for each in metadata.annotations(source, "", "", COUNT_MAX):
                if each.name in present:
                    continue
                if found := metadata.annotation(source, each.name):
                    metadata.put_annotation(own, *found, update_op_id(self.store, own))


def _is_granted(grant: Grant, acl: Acl | None, owner_id: str) -> bool:
    return grant.grantee == owner_id or (acl is not None and grant in acl.grants)
