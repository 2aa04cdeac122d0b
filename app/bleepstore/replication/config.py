"""Reads and writes a bucket's replication rules, and resolves the destinations that they name."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from hashlib import sha256
from typing import Final

from bleepstore.core.feed import subscriptions
from bleepstore.core.store import Store
from bleepstore.domain import object_lock
from bleepstore.domain.config import replication
from bleepstore.domain.config.names import READ_ONLY
from bleepstore.domain.config.replication import CONSUMER_KIND, DOCUMENT, S3_ARN, Configuration, Rule, consumer_name
from bleepstore.domain.errors import (
    ConditionalRequestConflict,
    InvalidRequest,
    NoSuchBucket,
    ReplicationConfigurationNotFoundError,
)
from bleepstore.domain.names import broken_bucket_rule, new_op_id, shown
from bleepstore.domain.types import Bucket, Versioning
from bleepstore.metadata.base import attempts_at
from bleepstore.replication import targets
from bleepstore.runtime.back_off import give_way

CONSUMERS_MAX: Final = 200  # each has a lease to renew, and follows the whole feed


def configuration(bucket: Bucket) -> Configuration:
    """Return the bucket's rules. Raises: ReplicationConfigurationNotFoundError."""
    if DOCUMENT not in bucket.documents:
        raise ReplicationConfigurationNotFoundError(BucketName=bucket.name)
    return replication.rules_of(bucket)


def put_configuration(store: Store, bucket: Bucket, new: Configuration, permit: Callable[[Bucket, Rule], None]) -> None:
    """Replace the bucket's rules.

    `permit` is called for each rule whose destination is a bucket of this store, and raises an error to deny it.
    Raises: InvalidArgument, InvalidRequest, NoSuchBucket.
    """
    replication.check(new)
    subscribed, renew_at_s = set[str](), 0.0
    for attempt in attempts_at("the bucket's configuration"):
        if bucket.versioning is not Versioning.ENABLED:
            raise InvalidRequest("Versioning must be 'Enabled' on the bucket to apply a replication configuration.")
        resolved = replace(new, rules=tuple(_resolved(store, bucket, rule, permit) for rule in new.rules))
        names = {consumer_name(bucket.name, each) for each in resolved.enabled}
        if names != subscribed or store.monotonic() >= renew_at_s:  # subscribing takes several commits
            subscribed, renew_at_s = names, store.monotonic() + subscriptions.RENEW_EVERY_S
            _subscribe(store, names)
        with suppress(ConditionalRequestConflict):
            store.metadata.put_document(
                bucket.name, DOCUMENT, replication.dump(resolved), new_op_id(), bucket.generation
            )
            return
        give_way(attempt + 1)
        authorised, bucket = bucket, store.metadata.bucket(bucket.name)
        if bucket.id != authorised.id:
            raise NoSuchBucket(BucketName=bucket.name)


def delete_configuration(store: Store, bucket: Bucket) -> None:
    """Delete the bucket's rules, but not its remote targets. Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, DOCUMENT, None, new_op_id())


def local_id(bucket: Bucket) -> str:
    """Return the id of a destination in this store. A new bucket with the same name has another id."""
    return sha256(f"{bucket.name}/{bucket.created_ms}".encode()).hexdigest()[:8]


def _subscribe(store: Store, names: set[str]) -> None:
    running = {name for name in store.metadata.feed_positions().consumers if name.startswith(f"{CONSUMER_KIND}:")}
    if names - running and len(names | running) > CONSUMERS_MAX:
        raise InvalidRequest(f"This server replicates to at most {CONSUMERS_MAX} destinations, over all its buckets.")
    if names:
        subscriptions.subscribe(store, *names)


def _resolved(store: Store, source: Bucket, rule: Rule, permit: Callable[[Bucket, Rule], None]) -> Rule:
    """Return the rule with the id of its destination. A remote target takes precedence over a local bucket."""
    arn = rule.destination.arn
    if target := targets.named(source, arn):
        targets.check_rule(target, rule)
        if rule.is_enabled:
            targets.require_no_origin(store, target)
        return replace(rule, destination=replace(rule.destination, id=target.id))
    local = _local_bucket(store, arn)
    permit(local, rule)
    if local.id == source.id:
        raise InvalidRequest("Destination bucket cannot be the same as the source bucket.")
    if why := local.documents.get(READ_ONLY):
        raise InvalidRequest(f"The destination bucket is read-only, because {why}.")
    if local.versioning is not Versioning.ENABLED:
        raise InvalidRequest("Destination bucket must have versioning enabled.")
    if object_lock.DOCUMENT in source.documents and object_lock.DOCUMENT not in local.documents:
        raise InvalidRequest("The source bucket has Object Lock, so the destination bucket needs it too.")
    return replace(rule, destination=replace(rule.destination, id=local_id(local)))


def _local_bucket(store: Store, arn: str) -> Bucket:
    if arn.startswith(S3_ARN) and not broken_bucket_rule(arn.removeprefix(S3_ARN)):
        with suppress(NoSuchBucket):
            return store.metadata.bucket(arn.removeprefix(S3_ARN))
    raise InvalidRequest(
        f"The destination {shown(arn)} is neither a bucket of this server nor a remote target of the source bucket. "
        "An administrator registers remote targets with `bleepstore admin replication add-target`."
    )
