"""Records the progress of `bleepstore import` in the metadata store.

An import adds only metadata, which refers to blobs that are already in the storage. A blob whose metadata has not been
imported yet looks unreferenced, although it is still needed. Until the import has finished, servers therefore refuse to
start, and garbage collection deletes nothing.
"""

from __future__ import annotations

import json
from typing import Final, NamedTuple

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore

UNFINISHED: Final = (
    "an import into this metadata store is under way or was interrupted. Run the same `bleepstore import` again to "
    "finish it, or abandon it with `bleepstore import --abandon`"
)


class ImportProgress(NamedTuple):
    """The progress of `bleepstore import` through an export file.

     * `line` is the number of lines of the file that have been imported.
     * `digest` is the digest of those lines, or empty if no import is in progress.
     * `bucket` is the bucket that is being imported.
     * `kept` lists the buckets that the import skips, because the store already had buckets with those names.

    This record is stored by field name, so the fields must not be renamed.
    """

    digest: str
    line: int = 0
    bucket: str = ""
    is_new: bool = False  # the store had neither buckets nor identities when the import began
    keeps_identities: bool = False  # the store already had identities, so the file's are not added
    kept: tuple[str, ...] = ()
    replaces: bool = False
    salt: str = ""  # used to derive new ids for completed uploads, if the store may already use the file's ids
    quotas: tuple[tuple[str, int | None, int | None], ...] = ()  # (user, bytes, objects), lifted during the import


PROGRESS: Final = properties.IMPORT.as_record(ImportProgress(""))


def is_unfinished(metadata: MetadataStore) -> bool:
    text = properties.IMPORT.text(metadata)
    return text is not None and bool(json.loads(text)["digest"])


def require_finished(metadata: MetadataStore) -> None:
    """Raise ServiceUnavailable if an import is unfinished."""
    if is_unfinished(metadata):
        raise ServiceUnavailable(UNFINISHED)
