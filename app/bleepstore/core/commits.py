"""The one way to a commit that can destroy a version. A test checks that no other code of a server takes another."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.core.store import Store
from bleepstore.domain.config.names import TRASH
from bleepstore.domain.types import Bucket
from bleepstore.metadata.base import MetadataStore
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.core.trash import commits
else:
    commits = LazyModule("bleepstore.core.trash.commits")


def commits_to(store: Store, bucket: Bucket, cause: str = "") -> MetadataStore | commits.Trashing:
    """Return what publishes, removes, appends and renames in a bucket. If its trash is on, that fills the trash first.

    `cause` is recorded there, instead of the current request's operation.
    """
    return commits.Trashing(store, bucket, cause) if TRASH in bucket.documents else store.metadata
