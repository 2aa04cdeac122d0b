"""The records of rewinds, forks, discards and restores. Each is a system property. Another lists them, oldest first:

{JOB ID: the name of its bucket, or null once it has ended, …}
"""

from __future__ import annotations

import enum
import logging
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from bleepstore.core import tasks
from bleepstore.core.store import Store
from bleepstore.domain.errors import OperationAborted
from bleepstore.history.callers import Caller
from bleepstore.metadata import properties
from bleepstore.metadata.system_property import Property

RUNNING_MAX: Final = 16
ENDED_MAX: Final = 100
EXAMPLES_MAX: Final = 5  # keys for each outcome
EXAMPLE_MAX_CHARS: Final = 200
REASON_MAX_CHARS: Final = 500
MESSAGES_MAX: Final = 20  # the limit for warnings, and for obstacles; each of up to 1,000 lifecycle rules can add some
UNLISTED_KEEP_MS: Final = 3_600_000  # keep a record that the index lacks this long, as `add` may still be running

_INDEX: Final = properties.HISTORY_JOBS.as_json()

log: Final = logging.getLogger("bleepstore.history")


class Kind(enum.StrEnum):
    REWIND = "rewind"
    FORK = "fork"
    DISCARD = "discard"
    RESTORE = "restore"


class State(enum.StrEnum):
    CHECKING = "checking"
    WRITING = "writing"
    DONE = "done"
    FAILED = "failed"


class Outcome(enum.StrEnum):
    """What a job does with a key."""

    UNCHANGED = "unchanged"
    RESTORED = "restored"
    UNDELETED = "undeleted"
    COPIED = "copied"
    DELETED = "deleted"
    KEPT = "kept"  # it did not exist at the requested time, but is not deleted
    CONCURRENT = "concurrent"  # a client has written it since the job began
    DENIED = "denied"
    EXISTS = "exists"  # a restore would have to overwrite another object
    WAS_DELETED = "was_deleted"  # it had a delete marker before it lost versions
    IN_HISTORY = "in_history"  # the bucket still has the wanted version, but as a noncurrent one
    EARLIER = "earlier"  # its entries are from an earlier bucket of the same name
    PRIVATE = "private"  # its entry would become public, and may not have been
    APPENDED = "appended"  # its state at the requested time is lost, because a client has appended to it
    TABLE = "table"  # it is the pointer of an Iceberg table or view, which the caller has not accepted in a frozen fork


COUNTS: Final = ("keys", *Outcome, "late_replicas", "narrowed_acls", "size_bytes", "inline_bytes")


class Order(NamedTuple):
    """What the caller has asked for."""

    kind: Kind
    bucket: str
    target: str = ""  # the fork that is made or discarded, or the other bucket that a restore fills
    at_ms: int | None = None  # None for a fork of the present; a restore undoes the removals from this time on
    prefix: str = ""
    deletes: bool = False
    is_read_only: bool = False
    is_dry_run: bool = False
    accepts_gaps: bool = False
    skips_denied: bool = False
    trusts_replicas: bool = False
    overwrites: bool = False
    takes_earlier: bool = False
    is_key: bool = False  # `prefix` is a whole key, so longer keys are left out
    publishes: bool = False
    accepts_tables: bool = False

    @property
    def keys_text(self) -> str:
        """The words that follow "keys" or "entries" in a message. They are empty for a whole bucket."""
        if not self.prefix:
            return ""
        return f" named {self.prefix!r}" if self.is_key else f" under {self.prefix!r}"

    def covers(self, name: str) -> bool:
        return name == self.prefix if self.is_key else name.startswith(self.prefix)

    def conflicts_with(self, other: Order) -> bool:
        if self.is_dry_run or other.is_dry_run or (self.target or self.bucket) != (other.target or other.bucket):
            return False
        return bool(self.target) or self.covers(other.prefix) or other.covers(self.prefix)


class Scope(NamedTuple):
    """The buckets of a restore. They are known by their creation times, because names can pass to other buckets."""

    trash_id: int
    source_ms: int
    target_ms: int
    owner_id: str  # of the target
    creates: bool = False  # whether the job creates the target


class Example(NamedTuple):
    outcome: Outcome
    key: str
    reason: str = ""


class Progress(NamedTuple):
    """How far one pass over the keys has come."""

    after: str = ""
    counts: Mapping[str, int] = {}  # the API shows those in COUNTS
    examples: tuple[Example, ...] = ()

    def of(self, name: str) -> int:
        return self.counts.get(name, 0)

    def examples_of(self, outcome: Outcome) -> list[Example]:
        return [each for each in self.examples if each.outcome is outcome]

    def advanced(self, after: str, counts: Counter[str], seen: Sequence[Example] = ()) -> Progress:
        examples = list(self.examples)
        shown = Counter(each.outcome for each in self.examples)
        for each in seen:
            shown[each.outcome] += 1
            if shown[each.outcome] <= EXAMPLES_MAX:
                key = f"{each.key[:EXAMPLE_MAX_CHARS]}…" if len(each.key) > EXAMPLE_MAX_CHARS else each.key
                examples.append(Example(each.outcome, key, each.reason[:REASON_MAX_CHARS]))
        return Progress(after, dict(counts + Counter(self.counts)), tuple(examples))


class Job(NamedTuple):
    id: str
    order: Order
    caller: Caller = Caller()
    bucket_id: int = 0
    began_ms: int = 0
    state: State = State.CHECKING
    round: int = 0  # raising it stops the process that has run the job so far
    progress: Progress = Progress()
    total: int | None = None  # the number of keys that the check has found; None until writing begins
    warnings: tuple[str, ...] = ()
    obstacles: tuple[str, ...] = ()  # why the job has not begun to write, or would not
    error: str = ""  # why it has failed or, while it runs, why it waits
    is_cancelled: bool = False
    ended_ms: int = 0
    scope: Scope | None = None  # only a restore has one

    @property
    def has_ended(self) -> bool:
        return self.state in (State.DONE, State.FAILED)


def abridged(messages: Iterable[str]) -> tuple[str, ...]:
    """Return at most MESSAGES_MAX messages. If there are more, the last one says how many were left out."""
    found = tuple(messages)
    if len(found) <= MESSAGES_MAX:
        return found
    return *found[: MESSAGES_MAX - 1], f"{len(found) - MESSAGES_MAX + 1:,} more messages are not shown."


def read(store: Store, job_id: str) -> Job | None:
    found = _property(job_id).read(store.metadata)
    return found if found.id else None


def change(store: Store, job_id: str, edit: Callable[[Job], Job]) -> Job:
    """Edit a job, unless it has ended. One that no longer exists is returned as failed."""
    return _property(job_id).update(store.metadata, lambda old: old if old.has_ended else edit(old))


def newest_first(store: Store) -> Iterator[Job]:
    return filter(None, (read(store, each) for each in reversed(_INDEX.read(store.metadata))))


def running_ids(store: Store) -> list[str]:
    return [job_id for job_id, bucket in _INDEX.read(store.metadata).items() if bucket]


def running_like(store: Store, job: Job) -> Job | None:
    """Return the running job that the same caller has started with the same options, if there is one."""
    same = (each for each in _running(store, running_ids(store)) if each.order == job.order and not each.is_cancelled)
    return next((each for each in same if each.caller.access_key == job.caller.access_key), None)


def add(store: Store, job: Job) -> None:
    """Store a new job, and wake the runner. Raises: OperationAborted if a job conflicts, or too many are running."""

    def including(index: dict[str, str | None]) -> dict[str, str | None]:
        others = _running(store, [job_id for job_id, bucket in index.items() if bucket and job_id != job.id])
        if len(others) >= RUNNING_MAX:
            raise OperationAborted(f"{RUNNING_MAX} rewinds, forks and restores are running. Wait until one has ended.")
        for other in others:
            if job.order.conflicts_with(other.order):
                raise OperationAborted(
                    f"A {other.order.kind} is still changing the bucket. Run `bleepstore admin buckets wait {other.id}`"
                    f" or `bleepstore admin buckets cancel {other.id}`."
                )
        return index | {job.id: job.order.bucket}

    tasks.record(store.metadata, tasks.HISTORY)
    _property(job.id).swap(store.metadata, job, None)
    try:
        _INDEX.update(store.metadata, including)
    except OperationAborted:
        tasks.delete_history_job(store.metadata, job.id)
        raise
    tasks.announce(store, tasks.HISTORY)


def retire(store: Store, job_id: str) -> None:
    """List a job as ended, which resumes its bucket's lifecycle rules. Forget the oldest of the ended jobs."""
    listed = _INDEX.read(store.metadata)
    old = [each for each, bucket in listed.items() if not bucket and each != job_id][: 1 - ENDED_MAX]
    for each in (*old, *_abandoned(store, listed)):
        tasks.delete_history_job(store.metadata, each)
    _INDEX.update(
        store.metadata,
        lambda index: {each: index[each] for each in index if each not in (*old, job_id)} | {job_id: None},
    )


def _running(store: Store, ids: Sequence[str]) -> list[Job]:
    found = (read(store, each) for each in ids)
    return [job for job in found if job and not job.has_ended]


def _abandoned(store: Store, listed: Mapping[str, object]) -> Iterator[str]:
    """Yield the ids of the records that an interrupted `add` has left."""
    prefix = properties.HISTORY_JOB.of("").name
    for name, text in store.metadata.list_notes(prefix, 2 * (RUNNING_MAX + ENDED_MAX)):
        job_id = name.removeprefix(prefix)
        if job_id not in listed and _property(job_id).load(text).began_ms < store.now_ms() - UNLISTED_KEEP_MS:
            yield job_id


def _property(job_id: str) -> Property[Job]:
    return properties.HISTORY_JOB.of(job_id).as_record(Job("", Order(Kind.REWIND, ""), state=State.FAILED))
