"""The checks that a job must pass before it writes, and the warnings for its caller."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from urllib.parse import unquote

from bleepstore.core import lookup
from bleepstore.core.buckets import object_lock
from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.core.lifecycle import rules as lifecycle
from bleepstore.core.store import Store
from bleepstore.core.trash.settings import Pair
from bleepstore.domain import quotas
from bleepstore.domain.config.lifecycle import Rule, due_after
from bleepstore.domain.config.names import LIFECYCLE, TRASH
from bleepstore.domain.dates import exact_time
from bleepstore.domain.object_lock import lock_for_new_object
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket, Versioning
from bleepstore.history.batches import Batch
from bleepstore.history.jobs import Kind, Order, Outcome, Progress
from bleepstore.util.sizes import binary_size


def require_suitable(order: Order, source: Bucket) -> None:
    """Check that the bucket's current settings allow the job. Raises: InvalidBucketState, BucketReadOnly."""
    name = source.name
    rules_of(source).require_history_allowed()
    if order.kind is Kind.REWIND:
        lookup.refuse_read_only(source)
    if order.at_ms is None or TRASH in source.documents:
        return
    if source.versioning is Versioning.UNVERSIONED:
        raise Refused(f"The bucket {name} has never had versioning, and its trash is off, so it has no history.")
    if source.versioning is Versioning.SUSPENDED:
        raise Refused(
            f"Versioning is suspended in the bucket {name}. Enable it first. Versions with the id null that were "
            "replaced meanwhile are lost."
        )


def gaps(store: Store, order: Order, source: Bucket) -> Iterator[str]:
    """Yield the reasons why the bucket may lack versions that existed at the requested time."""
    if order.at_ms is None or order.kind is Kind.RESTORE:
        return
    if order.at_ms < source.created_ms and not order.trusts_replicas:
        effect = f", so --delete takes every key{order.keys_text} for a new one and deletes it" if order.deletes else ""
        yield f"The bucket {source.name} was only created at {exact_time(source.created_ms)}{effect}."
    if (kept_ms := _kept_since_ms(store, source)) is not None:
        if order.at_ms >= kept_ms:
            return
        if source.versioning is not Versioning.ENABLED and order.at_ms >= source.created_ms:
            yield (
                f"The trash has all lost versions only since {exact_time(kept_ms)}. Keys that were deleted or "
                "overwritten before that look as if they had been absent."
            )
    for rule in _expiring(order, source):
        days = rule.noncurrent_days
        if days is None or due_after(order.at_ms, days, store.limits.lifecycle_day_s * 1_000) <= store.now_ms():
            yield (
                f"The lifecycle rule {rule.id!r} may have deleted versions of that time. Their keys look as if they "
                "had been absent, or had an older version."
            )


def gap_obstacles(store: Store, order: Order, source: Bucket) -> list[str]:
    found = () if order.accepts_gaps else gaps(store, order, source)
    return [f"{each} To go on regardless, add --accept-gaps." for each in found]


def refusals(order: Order, progress: Progress) -> Iterator[str]:
    """Yield the objections to the keys seen so far. They also stop a job that has begun to write."""
    if (denied := progress.examples_of(Outcome.DENIED)) and not order.skips_denied:
        yield (
            f"Access is denied to {progress.of(Outcome.DENIED):,} of the keys, such as {denied[0].key!r}: "
            f"{denied[0].reason} To leave them out, add --skip-denied."
        )
    if (appended := progress.examples_of(Outcome.APPENDED)) and not order.accepts_gaps:
        names = _named([repr(each.key) for each in appended], progress.of(Outcome.APPENDED))
        yield (
            f"Clients have appended to {names} since that time. Without versioning, the earlier state is not kept. To "
            f"leave these keys {'out' if order.kind is Kind.FORK else 'as they are'}, add --accept-gaps."
        )
    if pointers := progress.examples_of(Outcome.TABLE):
        tables = [unquote(each.key.partition("/")[2].replace("/", ".").replace("~", "%")) for each in pointers]
        yield (
            f"The Iceberg tables and views {_named(tables, progress.of(Outcome.TABLE))} would not be frozen. They refer "
            f"to the files in {order.bucket}, and break when those are purged or expire. To accept that, add "
            "--accept-tables."
        )


def obstacles(batch: Batch, checked: Progress) -> Iterator[str]:
    """Yield the reasons not to write, once all keys have been checked."""
    store = batch.store
    order = batch.job.order
    yield from gap_obstacles(store, order, batch.source)
    yield from refusals(order, checked)
    skipped = [*checked.examples_of(Outcome.PRIVATE), *checked.examples_of(Outcome.APPENDED) * order.accepts_gaps]
    if skipped and checked.of(Outcome.DELETED):
        remedy = "add --publish, " * bool(checked.of(Outcome.PRIVATE))
        yield (
            f"Keys such as {skipped[0].key!r} would not be put back, but they may need the keys that --delete would "
            f"remove, or may have been renamed to them. You can {remedy}leave out --delete, or choose fewer keys."
        )
    if order.kind is Kind.RESTORE:
        yield from _against_restore(batch, checked)
    limited = {}
    size_bytes = checked.of("size_bytes")
    added = checked.of(Outcome.UNDELETED) + checked.of(Outcome.COPIED)
    if quotas.DOCUMENT in batch.target.documents:
        limited[f"the bucket {batch.target.name}"] = store.metadata.bucket_quota(batch.target), added
    if user_id := quotas.counted(batch.principal.writer_id, batch.principal.id):
        gained = added + checked.of("from_others")  # an object counts for the writer of its current version
        limited[f"the user {batch.principal.origin.user}"] = store.metadata.user_quota(user_id), gained
    for whose, (quota, objects) in limited.items():
        needed = quota.size_bytes + quota.reserved_bytes + size_bytes
        if size_bytes and quota.max_bytes is not None and needed > quota.max_bytes:
            yield (
                f"The quota of {whose} is {binary_size(quota.max_bytes)}, but must be at least {needed:,} bytes. "
                "Versions count in full, even if they share their bytes."
            )
        needed = quota.objects + objects
        if objects and quota.max_objects is not None and needed > quota.max_objects:
            why = " Keys may come back before others are deleted." if checked.of(Outcome.DELETED) else ""
            yield f"The quota of {whose} is {quota.max_objects:,} objects, but must be at least {needed:,}.{why}"


def warnings(batch: Batch, progress: Progress) -> Iterator[str]:
    store = batch.store
    order = batch.job.order
    source = batch.source
    if order.accepts_gaps:
        yield from gaps(store, order, source)
    if order.kind is Kind.RESTORE:
        yield from _about_restore(batch, progress)
    elif not progress.of("keys"):
        yield f"The bucket has no keys{order.keys_text}."
    if count := progress.of("late_replicas"):
        yield (
            f"Replicas of {count:,} of the keys are dated before that time, but arrived after it. They are ignored, and "
            "their keys are not deleted. If you trust their sender, as after a migration, add --trust-replica-times."
        )
    if TRASH not in source.documents and (count := progress.of("later_nulls")):
        yield (
            f"Versioning was off during a later write to {count:,} of the keys. What such a write replaced is lost, so "
            "these keys may look as if they had been absent, or had an older version."
        )
    if count := progress.of("narrowed_acls"):
        yield f"The ACLs of {count:,} of the objects lose grants, which are blocked or which a later version lacks."
    if count := progress.of("reverted_encryption"):
        yield (
            f"The encryption of {count:,} of the objects has changed since that time. They get their earlier "
            "encryption back, or none, and need the keys of that time."
        )
    if order.kind is Kind.FORK and order.at_ms is None and source.versioning is not Versioning.ENABLED:
        yield f"Versioning is not enabled in {source.name}, so the fork is exact only if nobody writes there meanwhile."
    if order.kind is not Kind.FORK and any(map(progress.of, (Outcome.RESTORED, Outcome.UNDELETED, Outcome.DELETED))):
        lock = lock_for_new_object(None, object_lock.configuration(batch.target), store.now_ms())
        if lock is not None and lock.until_ms is not None:
            yield f"New versions get the default retention: {lock.mode} until about {exact_time(lock.until_ms)[:10]}."
        for rule in (each for each in _expiring(order, source) if each.is_enabled and order.kind is Kind.REWIND):
            yield f"The rewind supersedes versions, so the lifecycle rule {rule.id!r} will delete more of the history."


def _named(names: Sequence[str], count: int) -> str:
    return ", ".join(names) + (f" and {count - len(names):,} more" if count > len(names) else "")


def _kept_since_ms(store: Store, bucket: Bucket) -> int | None:
    """Return the time since which the bucket's trash has every lost version, or None if it is off."""
    pair = Pair.find(store.metadata, bucket.name) if TRASH in bucket.documents else None
    if pair is None or pair.setting is None or pair.keep_s is None:
        return None
    return max(pair.setting.since_ms, store.now_ms() - pair.keep_s * 1_000)


def _against_restore(batch: Batch, checked: Progress) -> Iterator[str]:
    order, target = batch.job.order, batch.target
    if checked.of(Outcome.RESTORED) and target.versioning is not Versioning.ENABLED and TRASH not in target.documents:
        yield (
            f"The trash of {target.name} is off, so the objects that --overwrite replaces would be lost. Turn it on "
            f"with `bleepstore admin trash set {target.name} --keep 1d`."
        )
    if not checked.of("keys"):
        since = "" if order.at_ms is None else f" since {exact_time(order.at_ms)}"
        yield f"The trash of {order.bucket} has no entries{order.keys_text}{since}."
    elif checked.of(Outcome.EARLIER) == checked.of("keys"):
        yield f"All entries are from an earlier bucket named {order.bucket}. To restore them, add --earlier."


def _about_restore(batch: Batch, progress: Progress) -> Iterator[str]:
    order, target = batch.job.order, batch.target
    if batch.job.scope is not None and batch.job.scope.creates and not order.target and progress.of("keys"):
        yield (
            f"The settings of {target.name} were deleted with it. It comes back without versioning, encryption or "
            "rules. It blocks public access, and its policy admits only root. To share it again, replace that policy."
        )
    if batch.source.name == order.bucket and batch.source.versioning is Versioning.ENABLED:
        yield (
            f"With versioning, ordinary deletes and overwrites put nothing into the trash. To undo those in "
            f"{order.bucket}, use `bleepstore admin buckets rewind`."
        )


def _expiring(order: Order, bucket: Bucket) -> Iterator[Rule]:
    """Yield the lifecycle rules that can delete noncurrent versions of the job's keys, including disabled ones."""
    if LIFECYCLE not in bucket.documents:
        return
    for rule in lifecycle.configuration(bucket).rules:
        prefix = rule.filter.prefix or ""
        overlaps = order.covers(prefix) or order.prefix.startswith(prefix)
        if overlaps and (rule.noncurrent_days is not None or rule.newer_noncurrent is not None):
            yield rule
