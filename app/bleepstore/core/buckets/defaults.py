"""Creates the buckets listed in `server.default_buckets` at startup, unless they already exist."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Self

from bleepstore.auth.authz.resource import POLICY_DOCUMENT
from bleepstore.config.model import Config
from bleepstore.config.values.buckets import DefaultBucket
from bleepstore.core.buckets import policy as bucket_policy
from bleepstore.core.buckets.crud import BucketSpec, DefaultTrash, create_bucket, put_versioning
from bleepstore.core.hooks import GatewayRoot, NodeUpgrades
from bleepstore.core.store import Store
from bleepstore.domain.errors import (
    AccessDenied,
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    InvalidBucketState,
    NoSuchBucket,
)
from bleepstore.domain.types import Versioning
from bleepstore.metadata import properties


class StartupOrigins(dict[str, str]):
    """The names of the origins that have `attach_as`, by bucket."""

    @classmethod
    def from_config(cls, config: Config) -> Self:
        return cls({each.attach_as: each.name for each in config.storage.origins if each.attach_as})


def ensure(store: Store, specs: Sequence[DefaultBucket], owner_id: str) -> None:
    """Create the configured default buckets that do not exist yet.

    This is safe to repeat, to interrupt and to run in several processes at once.

    An existing bucket is kept, whatever its owner. If its spec asks for versioning, versioning is enabled only if it
    has never been set, so that a deliberate suspension is not undone. The bucket policy and Object Lock are set only
    when a bucket is created, so a deleted policy stays deleted. Public access ends with the option that granted it.

    Raises: any error of `create_bucket`, except the errors that report that the bucket already exists.
    """
    _follow_changed_access(store, specs)
    for spec in specs:
        name = spec.name
        if name in store.features[StartupOrigins] or store.features.get(GatewayRoot) is not None:  # origins create it
            continue
        try:
            versioning = store.metadata.bucket(name).versioning
        except NoSuchBucket:
            if waits_for_nodes(store):
                continue
            versioning = Versioning.UNVERSIONED
            policy = bucket_policy.canned(spec.access, name) if spec.access else None
            try:
                create_bucket(store, BucketSpec(name, owner_id, policy=policy, has_object_lock=spec.is_locked))
            except BucketAlreadyOwnedByYou, BucketAlreadyExists:
                pass  # another process has just created it
        if spec.is_versioned and not spec.is_locked and versioning is Versioning.UNVERSIONED:
            with suppress(InvalidBucketState):  # it follows an origin, and gets versioning at a later start
                put_versioning(store, store.metadata.bucket(name), Versioning.ENABLED)


def waits_for_nodes(store: Store) -> bool:
    """Return whether new buckets need a trash that some node may not know. `bootstrap.late_buckets` creates them later."""
    return bool(store.features[DefaultTrash].keep_s) and not store.features[NodeUpgrades].know_trash()


def _follow_changed_access(store: Store, specs: Sequence[DefaultBucket]) -> None:
    """Replace the canned policy of each bucket whose spec had another at an earlier start. Any other policy stays."""
    record = properties.DEFAULT_ACCESS.as_json()
    earlier = record.read(store.metadata)
    for spec in specs:
        if earlier.get(spec.name, spec.access) != spec.access:
            with suppress(NoSuchBucket, ValueError, AccessDenied):  # the bucket may block a new public policy
                bucket = store.metadata.bucket(spec.name)
                policy = bucket.documents.get(POLICY_DOCUMENT)
                if policy and bucket_policy.with_canned(policy, None, spec.name, "") is None:
                    bucket_policy.delete_policy(store, bucket)
                    if spec.access:
                        bucket_policy.put_policy(store, bucket, bucket_policy.canned(spec.access, spec.name).encode())
    given = {spec.name: spec.access for spec in specs}
    record.update(store.metadata, lambda now: {name: access for name, access in (now | given).items() if access})
