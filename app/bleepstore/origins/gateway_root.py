"""What the store knows about a gateway's root, and the check of its mark."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from bleepstore.config.paths.description import origin_location
from bleepstore.core.store import Store
from bleepstore.domain.config.origins import Conditions
from bleepstore.metadata import properties
from bleepstore.origins.sources.base import OriginUnavailable, Source
from bleepstore.origins.sources.writing import OWN_FOLDER, Writer
from bleepstore.origins.status import Problem


class RootAway(OriginUnavailable):
    """The root can be read, and lacks its mark."""


class RootState(NamedTuple):
    mark: str = ""  # stored before the root gets it
    location: str = ""  # where it was marked
    conditions: Conditions = Conditions()
    error: str = ""
    skipped: int = 0  # folders that are no buckets
    skipped_examples: tuple[Problem, ...] = ()
    # Folders that only the operator may attach, because their names or their objects have been other buckets'.
    withheld: tuple[str, ...] = ()


STATE: Final = properties.GATEWAY.as_record(RootState())


def why_vanished(name: str) -> str:
    return f"The bucket's folder has vanished. Bring it back, or run `bleepstore admin origin discard {name}`."


def withhold(store: Store, folders: Iterable[str]) -> None:
    STATE.update(store.metadata, lambda old: old._replace(withheld=tuple(sorted({*old.withheld, *folders}))))


def require_root(store: Store, source: Source) -> Writer:
    """Return the root's writer. Raises: OriginUnavailable if it has not been marked, or is away."""
    known = STATE.read(store.metadata)
    root = source.writer(known.mark)
    if not known.location:
        raise OriginUnavailable(known.error or "the gateway's root has not been marked yet", "not ready")
    if not root.is_marked():
        raise RootAway(
            "the gateway's root lacks its mark. Is it unmounted, or was it replaced? To serve what is there now, "
            f"create {'the folder' if source.settings.path else 'the empty object'} {OWN_FOLDER}/{known.mark} in "
            f"{origin_location(source.settings)}",
            "away",
        )
    return root
