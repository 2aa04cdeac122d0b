"""Tells another site whether a version has a change that this site still has to replicate.

With replication in both directions, the other site's comparison would take such a change for damage, and undo it.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.core.feed import descriptions
from bleepstore.core.store import Store
from bleepstore.domain.config.replication import DOCUMENT, consumer_name, rules_of
from bleepstore.domain.types import Bucket
from bleepstore.metadata.base import CHANGES_PAGE_MAX
from bleepstore.replication.status import is_sent

PAGES_MAX: Final = 20  # of the feed, for one question
VERSIONS_MAX: Final = 10_000  # of one backlog
BACKLOGS_MAX: Final = 4


@dataclass(slots=True)
class _Backlog:
    read_to: int
    version_ids: set[str] = field(default_factory=set)


class Backlogs(dict[tuple[object, ...], _Backlog]):
    """The backlogs that were read last, so that one which is stuck is not read again for each question."""

    @classmethod
    def from_config(cls, _config: Config) -> Backlogs:
        return cls()


def may_have_change(store: Store, bucket: Bucket, version_id: str) -> bool:
    """Return whether a destination may still have to get a version's deletion, or its new tags, ACL or lock.

    The result is True for every version if the backlog exceeds the limits above.
    """
    rules, backlogs = rules_of(bucket), store.features[Backlogs]
    head, positions = store.metadata.feed_positions()
    done = {each: positions.get(consumer_name(bucket.name, each), head) for each in rules.enabled}
    name = (bucket.id, hash(bucket.documents.get(DOCUMENT)), *done.values())
    if name not in backlogs and len(backlogs) >= BACKLOGS_MAX:
        del backlogs[next(iter(backlogs))]
    backlog = backlogs.setdefault(name, _Backlog(min(done.values(), default=head)))
    for _ in range(PAGES_MAX):
        if backlog.read_to >= head or len(backlog.version_ids) >= VERSIONS_MAX:
            break
        events = descriptions.read(store, backlog.read_to, CHANGES_PAGE_MAX)
        for event in runtime.paced(events):
            is_change = event.bucket == bucket.name and event.kind != "publish" and event.subject != "marker"
            if is_change and any(event.position > at and is_sent(event, rules, each) for each, at in done.items()):
                backlog.version_ids.add(event.version_id)
        backlog.read_to = max(backlog.read_to, events[-1].position if events else head)
    return backlog.read_to < head or version_id in backlog.version_ids
