"""Decides whether a storage location holds this store's blobs, before anything is written or deleted there.

    The metadata has a record of the location, and
      the marker matches          it is ours
      there is no marker          it is ours if it has known blobs (marker deleted), otherwise missing (not mounted)
      the marker is foreign       rejected

    The metadata has no record of the location, and
      it has known blobs          it is ours (older releases wrote no markers)
      it is empty                 claimed, unless the metadata refers to blobs that should be there
      it has only unknown blobs   rejected until the operator supplies the adoption token
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from itertools import islice
from typing import Final, NamedTuple

from bleepstore.core import bodies
from bleepstore.core.clock.ticks import Ticks
from bleepstore.core.ownership.marker import Mark, Record, UnreadableMark, read_mark
from bleepstore.domain.errors import BlobMissing
from bleepstore.domain.types import BlobRef
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import MAIN, ObjectStorage, PlaceGone, PlaceUnavailable

SAMPLE: Final = 20  # how many of the metadata's blobs are looked up in a location
SCANNED: Final = 1_000  # how many of a location's blobs are looked up in the metadata
FAR_FUTURE_MS: Final = 1 << 62


class PlaceMissing(PlaceUnavailable):
    """The storage location does not exist, or is empty although it should have blobs. This may be temporary."""


class PlaceForeign(PlaceUnavailable):
    """The storage location holds blobs that belong to another store's metadata."""


class Place(NamedTuple):
    """Where a backend keeps its blobs. Log events and stored fields call this a "place".

    `storage` takes references without the backend name. `address` describes the location to operators.
    """

    name: str
    storage: ObjectStorage
    location: str

    def __str__(self) -> str:
        return self.location if self.name == MAIN else f"{self.location} (back end {self.name})"


class Claim(NamedTuple):
    """A decision to use a storage location under `location_id`.

    If only the marker needs restoring, `location_id` is the id already on record. `suspension` is the reason why
    deletes must be suspended there, or "".
    """

    place: str
    unsettled: str = ""


class Recognition:
    """Compares storage locations with the metadata. `store` is the store's id, `adopt` the operator's adoption token.
    """

    def __init__(self, metadata: MetadataStore, store: str, adopt: str, known_as: Callable[[str], str | None]) -> None:
        """`known_as` maps a location id to the name of its backend, or to None if the id is unknown."""
        self._metadata = metadata
        self._store = store
        self._adopt = adopt
        self._known_as = known_as

    def decide(self, place: Place, record: Record | None) -> Claim | None:
        """Return a claim for the location, or None if it is already on record as ours.

        Raises: PlaceMissing, PlaceForeign, and any error from the backend.
        """
        try:
            mark = read_mark(place.storage.read_mark())
        except UnreadableMark as error:
            raise PlaceForeign("The storage cannot be recognised.", f"{place}: {error}.") from None
        if record is None:
            return self._unmarked(place) if mark is None else self._marked(place, mark)
        if mark is None:
            return self._without_its_mark(place, record)
        if (mark.place, mark.store) == (record.place, self._store) or mark.is_disputed:
            return None  # in a dispute, two servers overwrite each other's markers, and both may use the location
        return self._exchanged(place, record, mark)

    # -- locations without an ownership record --

    def _unmarked(self, place: Place) -> Claim:
        found = first_blobs(place.storage, SCANNED)
        wanted = self._wanted(place)
        if not found:
            if wanted:
                raise missing(place, token_of(place.location, "missing"))
            return Claim(self._new_id(place, None))
        if self._has_some_of_ours(place):
            return Claim(self._new_id(place, None))
        if not wanted and self._metadata.scan_versions(0, 1):
            return Claim(self._new_id(place, None), "the metadata have objects, and none of the blobs there is theirs")
        return self._adopted(place, token_of(place.location, "unmarked"), self._new_id(place, None), "")

    def _marked(self, place: Place, mark: Mark) -> Claim:
        if mark.store == self._store:
            self._require_its_name(place, mark)
            # Either a server was killed between writing the marker and the record, or the metadata predates both.
            behind = mark.progress > self._metadata.progress() or self._may_lack_blobs(place, mark)
            return Claim(mark.place, "the metadata are older than the place: were they restored?" if behind else "")
        if self._has_none_of_others(place):
            return Claim(self._new_id(place, None))
        if mark.is_volatile:
            # These blobs belonged to another process's in-memory metadata. If that process is still running, both
            # servers detect the conflict (see monitor.py).
            return Claim(mark.place, "its blobs belonged to unknown metadata before" if mark.is_unsettled else "")
        return self._shared(place, mark)

    # -- locations with an ownership record --

    def _without_its_mark(self, place: Place, record: Record) -> Claim:
        wanted, is_filled = self._wanted(place), bool(first_blobs(place.storage, 1))
        if is_filled and any(is_there(place.storage, blob) for blob in wanted):
            return Claim(record.place)
        if not wanted and not is_filled and record.location != place.location:
            return Claim(self._new_id(place, record))  # the configured location changed before any blob was stored
        token = token_of(record.place, record.session)
        if self._adopt == token:
            return Claim(self._new_id(place, record))
        raise missing(place, token)

    def _exchanged(self, place: Place, record: Record, mark: Mark) -> Claim:
        """Decide on a location whose marker does not match the record.

        Either it is a different location, or another store has overwritten the marker.
        """
        if mark.store == self._store:
            self._require_its_name(place, mark)
        if self._has_none_of_others(place):
            has_ours = bool(first_blobs(place.storage, 1))
            if has_ours or not self._wanted(place):
                return Claim(record.place if has_ours else self._new_id(place, record))
        return self._shared(place, mark)

    # -- helpers -------------------------------------------------------------------------------------------------

    def _require_its_name(self, place: Place, mark: Mark) -> None:
        name = self._known_as(mark.place)
        if name is not None and name != place.name:
            raise PlaceForeign(
                f"The storage back end {place.name} has the blobs of another one.",
                f"{place.location} has the blobs of the back end {name}, and is configured as {place.name}. A back end's name "
                "must not change, because blobs are found by it. Give it its old name in storage.backends.",
            )

    def _may_lack_blobs(self, place: Place, mark: Mark) -> bool:
        """Return whether the metadata may not know all the location's blobs.

        This can happen if its progress counter is lower than the marker's, for example after an import.
        """
        if not Ticks(self._metadata).is_behind(mark):
            return False
        return len(first_blobs(place.storage, SCANNED)) == SCANNED or not self._has_none_of_others(place)

    def _shared(self, place: Place, mark: Mark) -> Claim:
        """Decide on a location that has blobs unknown to this metadata.

        If the metadata knows some of the blobs, it and the other metadata are copies of the same store.
        """
        if self._has_some_of_ours(place):
            return Claim(mark.place, f"other metadata have used the place since: {mark.metadata}, seen {mark.seen}")
        return self._adopted(place, token_of(mark.place, mark.store), mark.place, _last_seen(mark))

    def _adopted(self, place: Place, token: str, place_id: str, last_seen: str) -> Claim:
        """Return a claim if the operator has supplied `token`. Raises: PlaceForeign otherwise."""
        if self._adopt != token:
            raise foreign(place, token, last_seen)
        return Claim(place_id, "it was taken over with blobs that these metadata do not know")

    def _wanted(self, place: Place) -> Sequence[BlobRef]:
        """Return a sample of the blobs that should be in the location, as references without the backend name."""
        if place.name == MAIN:
            return self._metadata.some_blobs(None, SAMPLE)
        return [BlobRef(blob.rpartition(":")[2]) for blob in self._metadata.some_blobs(place.name, SAMPLE)]

    def _has_none_of_others(self, place: Place) -> bool:
        """Return whether the metadata knows every sampled blob, as in an empty location or one restored from a backup.
        """
        found = self._named(place, first_blobs(place.storage, SCANNED))
        return not found or not self._metadata.unreferenced(found)

    def _has_some_of_ours(self, place: Place) -> bool:
        """Return whether a non-empty location has any blob that the metadata knows, based on a sample of each."""
        if any(is_there(place.storage, blob) for blob in self._wanted(place)):
            return True
        found = first_blobs(place.storage, SCANNED)
        return len(self._metadata.unreferenced(self._named(place, found))) < len(found)

    def _named(self, place: Place, blobs: Sequence[BlobRef]) -> Sequence[BlobRef]:
        return blobs if place.name == MAIN else [BlobRef(f"{place.name}:{blob}") for blob in blobs]

    def _new_id(self, place: Place, record: Record | None) -> str:
        """Return the id for a newly claimed location. Processes that claim it concurrently compute the same id."""
        before = "" if record is None else record.place
        return hashlib.sha256(f"{self._store}\0{place.name}\0{before}".encode()).hexdigest()[:32]


def first_blobs(storage: ObjectStorage, count: int) -> list[BlobRef]:
    """Return up to `count` blobs, or none if the location has disappeared since the backend was opened."""
    try:
        return [blob.ref for blob in islice(storage.scan(FAR_FUTURE_MS), count)]
    except PlaceGone:
        return []


def is_there(storage: ObjectStorage, blob: BlobRef) -> bool:
    """Return whether a blob can be opened. Errors that leave this unknown, such as ServiceUnavailable, propagate."""
    try:
        body = storage.read(blob)
    except (BlobMissing, PlaceGone):
        return False
    bodies.close(body)
    return True


def token_of(*texts: str) -> str:
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()[:12]


def missing(place: Place, token: str) -> PlaceMissing:
    return PlaceMissing(
        f"The storage{_named(place)} is not there: its disk may not be mounted.",
        f"{place} has none of the blobs that the metadata know: is the disk mounted, the volume attached, the path right? "
        "Servers that share their metadata need the same storage, not a local disk each. "
        "Nothing is written there until it is back; the server needs no restart then. If the blobs are lost, or the place is meant to start "
        f"empty, start the server once with --storage.adopt {token}.",
    )


def foreign(place: Place, token: str, last_seen: str) -> PlaceForeign:
    return PlaceForeign(
        f"The storage{_named(place)} belongs to other metadata.",
        f"{place} holds blobs that these metadata do not know{last_seen}. Nothing was changed. What to do:\n"
        "  * Wrong folder or configuration: start with the metadata and the storage that belong together.\n"
        "  * The metadata are lost: restore them from a backup. Without one, start the server once with "
        f"--storage.adopt {token}; `bleepstore fsck --adopt` then makes objects of the blobs.\n"
        f"  * These metadata should take over the place: start the server once with --storage.adopt {token}.",
    )


def _named(place: Place) -> str:
    return "" if place.name == MAIN else f" back end {place.name}"


def _last_seen(mark: Mark) -> str:
    return f"; they belong to {mark.metadata or 'other metadata'}, last seen {mark.seen}"


__all__ = [
    "Claim", "Place", "PlaceForeign", "PlaceMissing", "Recognition", "first_blobs", "token_of",
]  # fmt: skip
