"""Seed objects, which are stored only under keys that do not exist, and never hide a version that arrives later."""

from __future__ import annotations

import mimetypes
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from hashlib import md5

from bleepstore.admin.state_file.workspace import Workspace
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.names import SEED_MD5_HEADER, new_seed_id
from bleepstore.domain.types import Versioning
from bleepstore.runtime import paced
from bleepstore.s3.internal_client import Refused


def missing(space: Workspace, bucket: str, keys: Collection[str]) -> list[str]:
    """Return the keys that have neither an object nor a delete marker."""
    try:
        return [key for key in paced(keys) if space.store.metadata.look_up(bucket, key).version is None]
    except NoSuchBucket:
        return list(keys)


def marking(space: Workspace) -> Workspace:
    """Return a workspace whose new objects are marked as seeds."""
    return replace(space, store=replace(space.store, new_object_id=new_seed_id))


def put(space: Workspace, bucket: str, key: str, content: bytes) -> bool:
    """Store an object unless its key exists, and return whether it was stored. `space` comes from `marking`.

    Raises: Refused.
    """
    kind, compression = mimetypes.guess_type(f"/{key}")
    headers = [
        ("if-none-match", "*"),
        ("content-type", kind if kind and not compression else "application/octet-stream"),
    ]
    with suppress(NoSuchBucket):
        if space.store.metadata.bucket(bucket).versioning is not Versioning.ENABLED:
            headers.append((SEED_MD5_HEADER, md5(content, usedforsecurity=False).hexdigest()))
    try:
        space.s3("PUT", bucket, (), content, headers, key)
    except Refused as error:
        if error.status != 412:
            raise
        return False
    return True
