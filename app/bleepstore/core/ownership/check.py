"""Decides whether a storage location holds this store's blobs, before anything is written or deleted there.

A storage location, such as a directory, contains an ownership marker that names the store that uses it. The store keeps
a matching ownership record in its metadata, and the check compares the two. A blob is "known" if a metadata row refers
to it.

If the metadata has a record of the location:

* A location whose marker matches the record belongs to this store.
* A location without a marker belongs to this store if it has known blobs (the marker was deleted). Otherwise it counts
  as missing (the disk is not mounted).
* A location with another store's marker is rejected if all of its blobs are unknown. If it has a mix of known and
  unknown blobs, it is accepted with deletes suspended.

If the metadata has no record of the location:

* A location with known blobs belongs to this store (older releases wrote no markers).
* An empty location is accepted, unless the metadata refers to blobs that should be there.
* A location with only unknown blobs is rejected until the operator approves it with `--storage.adopt`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from itertools import islice
from typing import Final, NamedTuple

from bleepstore.core import bodies
from bleepstore.core.clock.ticks import Ticks
from bleepstore.core.ownership.marker import (
    OwnershipMarker,
    OwnershipRecord,
    ServerRun,
    UnreadableMark,
    load,
    parse_marker,
)
from bleepstore.domain.errors import BlobMissing
from bleepstore.domain.types import BlobRef
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import MAIN, ObjectStorage, PlaceGone, PlaceUnavailable

SAMPLE: Final = 20  # how many of the metadata's blobs are looked up in a location
SCANNED: Final = 1_000  # how many of a location's blobs are looked up in the metadata
FAR_FUTURE_MS: Final = 1 << 62


class PlaceMissing(PlaceUnavailable):
    """The storage location does not exist, or is empty although it should have blobs. This may be temporary."""


class PlaceForeign(PlaceUnavailable):
    """The storage location holds blobs that belong to another store's metadata."""


class StorageLocation(NamedTuple):
    """The directory or service in which one storage backend keeps its blobs.

    The fields are:

    * `name`: the backend's name in the configuration.
    * `storage`: the backend itself. The metadata may refer to a blob as "NAME:BLOB", but the backend expects only
      "BLOB".
    * `address`: the description of the location that operators see.
    * `why_read_only`: returns why nothing may be written there, not even an ownership marker, or "".

    Log events and stored fields call a storage location a "place".
    """

    name: str
    storage: ObjectStorage
    address: str
    why_read_only: Callable[[], str] = str

    def __str__(self) -> str:
        return self.address if self.name == MAIN else f"{self.address} (backend {self.name})"


class Claim(NamedTuple):
    """Permission for this store to use a storage location, as the result of a successful ownership check.

    The fields are:

    * `location_id`: the id under which to record the location in the metadata. A location that already belongs to this
      store keeps its id, even if the marker that identified it was deleted.
    * `suspension`: the reason why no blobs may be deleted from the location for now, or "" if deletes are allowed.
    """

    location_id: str
    suspension: str = ""


class OwnershipCheck:
    """Decides whether a storage location belongs to this store.

    The check compares the metadata with the location's blobs and with its ownership marker, which names the store that
    uses the location.

    `store` is this store's id. `adopt` is the value of `--storage.adopt`, a token with which the operator approves a
    location that would otherwise be rejected.
    """

    def __init__(self, metadata: MetadataStore, store: str, adopt: str, known_as: Callable[[str], str | None]) -> None:
        """Prepare to check which storage locations belong to the store whose id is `store`.

        The callback `known_as` looks up a storage location's id in the metadata. It returns the name of the backend
        that uses the location, or None if there is no record.
        """
        self._metadata = metadata
        self._store = store
        self._adopt = adopt
        self._known_as = known_as

    def decide(self, location: StorageLocation, record: OwnershipRecord | None) -> Claim | None:
        """Decide whether this store may use a storage location. `record` is the metadata's entry for it, if any.

        Return None if the location is already registered as this store's. Return a `Claim` if the store may use the
        location but the caller must first register it.

        Raises: PlaceMissing (the location is absent or unexpectedly empty), PlaceForeign (it belongs to another store),
        and any error from the backend.
        """
        try:
            marker = parse_marker(location.storage.read_mark())
        except UnreadableMark as error:
            raise PlaceForeign("The storage cannot be recognised.", f"{location}: {error}.") from None
        if record is None:
            return self._unmarked(location) if marker is None else self._marked(location, marker)
        if marker is None:
            return self._without_marker(location, record)
        if (marker.place, marker.store) == (record.place, self._store) or marker.is_disputed:
            return None  # in a dispute, two servers overwrite each other's markers, and both may use the location
        return self._mismatched(location, record, marker)

    # -- locations without an ownership record ---------------------------------------------------------------------

    def _unmarked(self, location: StorageLocation) -> Claim:
        found = first_blobs(location.storage, SCANNED)
        expected = self._expected_blobs(location)
        if not found:
            if expected and self._adopt != (token := token_of(location.address, self._store, "missing")):
                raise missing_error(location, token)
            return Claim(self._new_id(location, None))
        if self._has_any_known_blob(location):
            return Claim(self._new_id(location, None))
        if not expected and self._metadata.scan_versions(0, 1):
            return Claim(
                self._new_id(location, None),
                "the metadata has objects, but refers to none of the blobs in this location",
            )
        return self._adopted(location, token_of(location.address, "unmarked"), self._new_id(location, None), "")

    def _marked(self, location: StorageLocation, marker: OwnershipMarker) -> Claim:
        if marker.store == self._store:
            self._require_its_name(location, marker)
            # The marker is ours, but there is no record. Either a server was killed between writing the two, or the
            # metadata is older than both. In the first case, only the marker knows that deletes were suspended.
            is_behind = marker.progress > self._metadata.progress() or self._may_lack_blobs(location, marker)
            doubt = "the metadata may be older than the storage location, because it was restored or imported"
            return Claim(marker.place, doubt if is_behind or marker.is_unsettled else "")
        if self._has_only_known_blobs(location):
            return Claim(self._new_id(location, None))
        if marker.is_volatile:
            # These blobs belonged to another process's in-memory metadata. If that process is still running, both
            # servers detect the conflict (see monitor.py).
            return Claim(
                marker.place,
                "the location's blobs previously belonged to unknown metadata" if marker.is_unsettled else "",
            )
        return self._shared(location, marker)

    # -- locations with an ownership record ------------------------------------------------------------------------

    def _without_marker(self, location: StorageLocation, record: OwnershipRecord) -> Claim:
        expected, is_filled = self._expected_blobs(location), bool(first_blobs(location.storage, 1))
        if is_filled and any(blob_exists(location.storage, blob) for blob in expected):
            return Claim(record.place)
        if not expected and not is_filled and record.location != location.address:
            return Claim(self._new_id(location, record))  # the configured location changed before any blob was stored
        token = token_of(record.place, record.session)
        if self._adopt == token:
            return Claim(self._new_id(location, record))
        raise missing_error(location, token)

    def _mismatched(self, location: StorageLocation, record: OwnershipRecord, marker: OwnershipMarker) -> Claim:
        """Decide whether to use a storage location whose ownership marker does not match the record in the metadata.

        This happens if the backend points to a different location than before, or if another store has overwritten the
        marker.
        """
        if marker.store == self._store:
            self._require_its_name(location, marker)
        if self._has_only_known_blobs(location):
            has_ours = bool(first_blobs(location.storage, 1))
            if has_ours or not self._expected_blobs(location):
                return Claim(record.place if has_ours else self._new_id(location, record))
        return self._shared(location, marker)

    # -- helpers -------------------------------------------------------------------------------------------------

    def _require_its_name(self, location: StorageLocation, marker: OwnershipMarker) -> None:
        name = self._known_as(marker.place)
        if name is not None and name != location.name:
            raise PlaceForeign(
                f"The storage backend {location.name} has the blobs of another backend.",
                f"{location.address} has the blobs of the backend {name}, but is configured as {location.name}. A "
                "backend's name must not change, because blob references contain it. Give it its old name in "
                "storage.backends.",
            )

    def _may_lack_blobs(self, location: StorageLocation, marker: OwnershipMarker) -> bool:
        """Return whether the metadata is out of date and may lack rows for some of the location's blobs.

        This can happen after an import, for example.
        """
        # Ticks are counted for each session, so they always reveal another database. SQLite's counter does not: an
        # import counts from 0 again, and may pass the marker's copy. Then only a marker of this session is current.
        run = properties.SESSION.text(self._metadata)
        is_comparable = marker.ticks or (run is not None and load(ServerRun, run).session == marker.session)
        if is_comparable and not Ticks(self._metadata).is_behind(marker):
            return False
        return len(first_blobs(location.storage, SCANNED)) == SCANNED or not self._has_only_known_blobs(location)

    def _shared(self, location: StorageLocation, marker: OwnershipMarker) -> Claim:
        """Decide whether to use a storage location that holds blobs unknown to this store's metadata.

        * A mix of known and unknown blobs means that another copy of the metadata has been using the location. This
          store may use the location too, but with deletes suspended.
        * If all the blobs are unknown, the operator must approve the location with `--storage.adopt`.
        """
        if self._has_any_known_blob(location):
            return Claim(
                marker.place,
                f"other metadata has used the location in the meantime: {marker.metadata}, seen {marker.seen}",
            )
        return self._adopted(location, token_of(marker.place, marker.store), marker.place, _last_seen(marker))

    def _adopted(self, location: StorageLocation, token: str, location_id: str, last_seen: str) -> Claim:
        """Allow this store to claim a storage location that holds unknown blobs, if the operator has approved.

        The operator approves by starting the server with `--storage.adopt` set to the value of `token`.

        Raises: PlaceForeign if that approval is missing.
        """
        if self._adopt != token:
            raise foreign_error(location, token, last_seen)
        return Claim(location_id, "the location was taken over with blobs that this metadata does not know")

    def _expected_blobs(self, location: StorageLocation) -> Sequence[BlobRef]:
        """Return a sample of the blobs that, according to the metadata, are stored in the location.

        The references are in the form that the backend expects, without the "BACKEND:" prefix.
        """
        if location.name == MAIN:
            return self._metadata.some_blobs(None, SAMPLE)
        return [BlobRef(blob.rpartition(":")[2]) for blob in self._metadata.some_blobs(location.name, SAMPLE)]

    def _has_only_known_blobs(self, location: StorageLocation) -> bool:
        """Return whether the metadata refers to every blob in the location.

        Only the start of the location's listing is checked (at most `SCANNED` blobs). An empty or freshly restored
        location, for example, passes the check.
        """
        found = self._named(location, first_blobs(location.storage, SCANNED))
        return not found or not self._metadata.unreferenced(found)

    def _has_any_known_blob(self, location: StorageLocation) -> bool:
        """Return whether the metadata refers to at least one blob in the location.

        The answer is based on samples. Do not call this for an empty location.
        """
        # Take some blob references from the metadata, and look for those blobs in the location.
        if any(blob_exists(location.storage, blob) for blob in self._expected_blobs(location)):
            return True
        # Try the other direction: list some blobs in the location, and look them up in the metadata.
        found = first_blobs(location.storage, SCANNED)
        return len(self._metadata.unreferenced(self._named(location, found))) < len(found)

    def _named(self, location: StorageLocation, blobs: Sequence[BlobRef]) -> Sequence[BlobRef]:
        return blobs if location.name == MAIN else [BlobRef(f"{location.name}:{blob}") for blob in blobs]

    def _new_id(self, location: StorageLocation, record: OwnershipRecord | None) -> str:
        """Return the id for a storage location that this store is starting to use.

        The id is deterministic, so processes that register the location concurrently agree on it.
        """
        before = "" if record is None else record.place
        return hashlib.sha256(f"{self._store}\0{location.name}\0{before}".encode()).hexdigest()[:32]


def first_blobs(storage: ObjectStorage, count: int) -> list[BlobRef]:
    """List up to `count` of a backend's blobs. Return [] if its storage has disappeared since it was opened."""
    try:
        return [blob.ref for blob in islice(storage.scan(FAR_FUTURE_MS), count)]
    except PlaceGone:
        return []


def blob_exists(storage: ObjectStorage, blob: BlobRef) -> bool:
    """Return whether a blob exists, by opening it.

    An error that leaves the answer unknown, such as ServiceUnavailable, is raised to the caller.
    """
    try:
        body = storage.read(blob)
    except BlobMissing, PlaceGone:
        return False
    bodies.close(body)
    return True


def token_of(*texts: str) -> str:
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()[:12]


def missing_error(location: StorageLocation, token: str) -> PlaceMissing:
    return PlaceMissing(
        f"The storage{_named(location)} is not there: its disk may not be mounted.",
        f"{location} has none of the blobs that the metadata refers to: is the disk mounted, the volume attached and "
        "the path right? Servers that share their metadata need the same storage, not a local disk each. Nothing is "
        "written there until the storage is back, and the server then recovers without a restart. If the blobs are "
        f"lost, or the location is meant to start empty, start the server once with --storage.adopt {token}.",
    )


def foreign_error(location: StorageLocation, token: str, last_seen: str) -> PlaceForeign:
    found = "holds blobs that this metadata does not know"
    if not first_blobs(location.storage, 1):
        found = "belongs to other metadata, and has none of the blobs that this metadata refers to"
    return PlaceForeign(
        f"The storage{_named(location)} belongs to other metadata.",
        f"{location} {found}{last_seen}. Nothing was changed. What to do:\n"
        "  * If the directory or configuration is wrong, start with the metadata and the storage that belong "
        "together.\n"
        "  * If the metadata is lost, restore it from a backup. If you have none, start the server once with "
        f"--storage.adopt {token}; `bleepstore fsck --adopt` then turns the blobs into objects.\n"
        f"  * If this metadata should claim the location, start the server once with --storage.adopt {token}.",
    )


def advice_for(record: OwnershipRecord) -> str:
    return (
        "Nothing is deleted there until you decide. `bleepstore fsck --adopt` turns the blobs that this metadata does "
        "not know into objects. If these blobs may be deleted, start the server once with "
        f"--storage.adopt {record.token}"
    )


def _named(location: StorageLocation) -> str:
    return "" if location.name == MAIN else f" backend {location.name}"


def _last_seen(marker: OwnershipMarker) -> str:
    return f"; they belong to {marker.metadata or 'other metadata'}, last seen {marker.seen}"
