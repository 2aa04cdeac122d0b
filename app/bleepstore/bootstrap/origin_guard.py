"""Keeps commands from writing into an origin, where their files would become objects (I19).

The server may have its origins from flags that a command lacks, so those of the store's buckets count too.
"""

from __future__ import annotations

import os

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.paths.description import origin_location
from bleepstore.core.buckets import origin_rules
from bleepstore.core.store import Store
from bleepstore.replication.origin_check import prefix_at
from bleepstore.util.mounts import contains


def require_outside(config: Config, store: Store | None, target: str, endpoint_url: str = "") -> None:
    """`target` is a path, or s3://BUCKET/PREFIX. Raises: ConfigError."""
    if name := origin_around(config, store, target, endpoint_url):
        raise ConfigError(
            f"{target} is inside the origin {name}, so whatever is written there could be served to clients. Choose a "
            "place outside it"
        )


def origin_around(config: Config, store: Store | None, target: str, endpoint_url: str = "") -> str | None:
    locations = {origin_location(each): each.name for each in config.storage.origins}
    if store is not None:
        for _bucket, each in origin_rules.attached_buckets(store):
            name, _, folder = each.origin.partition("/")
            # A new folder in a gateway's root would become a bucket.
            locations[each.location.removesuffix(f"/{folder}") if folder else each.location] = name
    return next((name for location, name in locations.items() if _is_inside(location, target, endpoint_url)), None)


def _is_inside(location: str, target: str, endpoint_url: str) -> bool:
    if not target.startswith("s3://"):
        return os.path.isabs(location) and contains(location, target)
    bucket, _, folder = target.removeprefix("s3://").partition("/")
    endpoints = (endpoint_url, os.environ.get("AWS_ENDPOINT_URL_S3"), os.environ.get("AWS_ENDPOINT_URL"))
    prefix = prefix_at(location, next(filter(None, endpoints), "https://s3.amazonaws.com"), bucket)
    return prefix is not None and f"{folder.strip('/')}/".startswith(prefix)
