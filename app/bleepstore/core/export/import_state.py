"""The note that says how far an import has come.

While an import is unfinished, the blobs of its remaining lines look like orphans, and the store that was exported still
needs them. So no server starts, and nothing is swept.
"""

from __future__ import annotations

import json
from typing import Final, NamedTuple

from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.base import MetadataStore

NOTE: Final = "import"
UNFINISHED: Final = (
    "an import into these metadata is under way or was interrupted. Run the same `bleepstore import` again to finish it, "
    "or give it up with `bleepstore import --abandon`"
)


class Mark(NamedTuple):
    """How far an import has come: `digest` is that of the lines that are done, and empty if there is no import.

    `bucket` is the one that it fills; `kept` names buckets that the store had already.
    """

    digest: str
    line: int = 0
    bucket: str = ""
    is_new: bool = False  # the store had neither buckets nor identities when the import began
    keeps_identities: bool = False  # the store had some, and no others are added
    kept: tuple[str, ...] = ()
    replaces: bool = False
    salt: str = ""  # for new ids of completed uploads, if the store may know the file's ids with other parts
    quotas: tuple[tuple[str, int | None, int | None], ...] = ()  # user, bytes, objects: lifted until the end


def is_unfinished(metadata: MetadataStore) -> bool:
    text = metadata.note(NOTE)
    return text is not None and bool(json.loads(text)["digest"])


def require_finished(metadata: MetadataStore) -> None:
    """Raises: ServiceUnavailable if an import is unfinished."""
    if is_unfinished(metadata):
        raise ServiceUnavailable(UNFINISHED)


__all__ = ["NOTE", "UNFINISHED", "Mark", "is_unfinished", "require_finished"]
