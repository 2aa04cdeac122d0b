"""Creates the buckets listed in `server.default_buckets` at startup, unless they already exist."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Self

from bleepstore.config.model import Config
from bleepstore.config.values.buckets import DefaultBucket
from bleepstore.core.buckets import policy as bucket_policy
from bleepstore.core.buckets.crud import BucketSpec, create_bucket, put_versioning
from bleepstore.core.store import Store
from bleepstore.domain.errors import BucketAlreadyExists, BucketAlreadyOwnedByYou, InvalidBucketState, NoSuchBucket
from bleepstore.domain.types import Versioning


class StartupOrigins(dict[str, str]):
    """The names of the origins that have `attach_as`, by bucket."""

    @classmethod
    def from_config(cls, config: Config) -> Self:
        return cls({each.attach_as: each.name for each in config.storage.origins if each.attach_as})


def ensure(store: Store, specs: Iterable[DefaultBucket], owner_id: str) -> None:
    """Create the configured default buckets that do not exist yet.

    This is safe to repeat, to interrupt and to run in several processes at once.

    An existing bucket is kept, whatever its owner. If its spec asks for versioning, versioning is enabled only if it
    has never been set, so that a deliberate suspension is not undone. The bucket policy and Object Lock are set only
    when a bucket is created, so a deleted policy stays deleted.

    Raises: any error of `create_bucket`, except the errors that report that the bucket already exists.
    """
    for spec in specs:
        name = spec.name
        if name in store.features[StartupOrigins]:  # attaching creates it
            continue
        try:
            versioning = store.metadata.bucket(name).versioning
        except NoSuchBucket:
            versioning = Versioning.UNVERSIONED
            policy = bucket_policy.canned(spec.access, name) if spec.access else None
            try:
                create_bucket(store, BucketSpec(name, owner_id, policy=policy, has_object_lock=spec.is_locked))
            except BucketAlreadyOwnedByYou, BucketAlreadyExists:
                pass  # another process has just created it
        if spec.is_versioned and not spec.is_locked and versioning is Versioning.UNVERSIONED:
            with suppress(InvalidBucketState):  # it follows an origin, and gets versioning at a later start
                put_versioning(store, store.metadata.bucket(name), Versioning.ENABLED)
