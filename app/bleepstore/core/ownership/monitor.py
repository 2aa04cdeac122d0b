"""Checks that a server owns its storage locations (the directories or remote buckets that hold its blobs).

A server deletes blobs only in locations that it has verified and that no other server uses. Each location contains an
*ownership marker*, a small document that says which store the location belongs to. The marker also names the
*session* (one run of a server) that last wrote it. The metadata has a matching *ownership record*.

A *heartbeat* compares each marker with its record, and renews the marker. One worker, chosen by a lease, runs a
heartbeat at startup and then every 20 s (every five minutes on a storage service). The heartbeat detects two problems:

* The metadata was rolled back to an older state, so newer blobs look unreferenced. The sign of a rollback is a marker
  that is ahead of the metadata: it names a later session, or has a higher progress counter.
* Another server uses the location. Each server finds the other's marker, and both stop deleting.

In both cases the location is still served, but deletes are suspended until the operator resumes them. Log events and
stored fields call such a location "unsettled".

When a server claims a location, the previous server may still be running and would then overwrite the marker. The
new server therefore deletes nothing until HEARTBEATS_MIN heartbeats have shown that its marker was not overwritten.

Metadata in a database server can also be rolled back while BleepStore runs. Every worker checks for that in `tick()`.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable
from functools import partial
from logging import getLogger
from typing import Final

from bleepstore import runtime
from bleepstore.core import import_state
from bleepstore.core.clock.ticks import TICK_S, Ticks
from bleepstore.core.ownership.check import Claim, OwnershipCheck, PlaceMissing, StorageLocation, advice_for, token_of
from bleepstore.core.ownership.marker import OwnershipMarker, OwnershipRecord, ServerRun, UnreadableMark
from bleepstore.core.ownership.marker_store import HEARTBEATS_MIN, MarkerStore
from bleepstore.core.ownership.renewals import Renewals
from bleepstore.core.peers import Peers, unshared_storage_error
from bleepstore.core.upkeep import Upkeep
from bleepstore.domain.errors import S3Error, SlowDown
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.features.upkeep import Renewal
from bleepstore.runtime.may_hang import Job, run_all
from bleepstore.storage.base import MAIN, ObjectStorage, PlaceUnavailable

HEARTBEAT_S: Final = 20.0
HEARTBEAT_REMOTE_S: Final = 300.0
ALLOWED_TTL_S: Final = 10.0  # how long the result "deletes allowed" is cached
ALLOWED_REMOTE_TTL_S: Final = 60.0  # how long that result is cached for a remote backend
BLOCKED_TTL_S: Final = 1.0  # how long the result "deletes blocked" is cached
FIRST_CONTACT_MAX_S: Final = 5.0
EARLIER_MAX: Final = 100  # sessions in `OwnershipRecord.earlier`
LEASE: Final = "places"
LEASE_TTL_MS: Final = 90_000
LEASE_EVERY_S: Final = 20.0
WENT_BACK: Final = "the metadata went back in time: the database was restored, emptied or replaced by a lagging replica"

_log = getLogger("bleepstore.places")


class OwnershipMonitor:
    """Checks that this store owns the locations that hold its blobs, and suspends deletes if ownership is in doubt.

    Each process has its own monitor. Only `add()` and `forbid_claims()` may be called
    before the metadata is open.

    The constructor's parameters include:

    * `home`: a callback that returns the id of the server's lock file (see `ServerRun.home`).
    * `seen_as`: a description of where this store's metadata is. If another server finds that this store uses one of
      its locations, it shows this text to its operator.
    * `adopt`: the token that the operator passed to `--storage.adopt` to accept a location, or "".
    * `why_read_only`: returns why the store may change nothing, or "". A read-only store runs no heartbeats, and deletes nothing (I13).

    The attribute `is_outdated` becomes True if the metadata is rolled back while this process runs. The process should
    then be replaced, because its caches and connections reflect the metadata before the rollback.
    """

    def __init__(
        self,
        metadata: MetadataStore,
        home: Callable[[], str] = str,
        *,
        seen_as: str = "",
        adopt: str = "",
        now_ms: Callable[[], int] = runtime.now_ms,
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], object] = runtime.sleep,
        why_read_only: Callable[[], str] = str,
    ) -> None:
        self.is_outdated = False
        self.why_read_only = why_read_only
        self._metadata = metadata
        self._ticks = Ticks(metadata)
        self._sleep = sleep
        self._markers = MarkerStore(metadata, home, seen_as, now_ms)
        self._adopt = adopt
        self._now_ms = now_ms
        self._monotonic = monotonic
        self._may_claim = True
        self._locations: dict[str, StorageLocation] = {}
        self._results: dict[str, tuple[float, str | None]] = {}  # by backend: expiry time and result of `rejection`
        self._due_s: dict[str, float] = {}  # when each location's next heartbeat is due
        self._renewals = Renewals(metadata, self._ticks, monotonic)
        self.upkeep = Upkeep(metadata, monotonic, self._ticks, self._session)

    def add(self, name: str, storage: ObjectStorage, location: str, why_read_only: Callable[[], str] = str) -> None:
        """Add a storage backend to the set of backends whose ownership is monitored.

        `location` describes where the backend keeps its blobs, for use in messages to operators. `storage` must accept
        plain blob references, without the `name:` prefix that identifies a backend.
        """
        self._locations[name] = StorageLocation(name, storage, location, why_read_only)

    def forbid_claims(self) -> None:
        """Prevent this process from taking ownership of any storage location.

        Commands that run alongside the server call this method. Their configuration may differ from the server's, so
        they could otherwise claim a location that the server does not use.
        """
        self._may_claim = False

    # -- startup ---------------------------------------------------------------------------------------------------

    def start(self) -> dict[str, PlaceUnavailable]:
        """Record that a server has started, and make it the owner of the storage locations that hold the blobs.

        Return the error for each unusable location, by backend name.

        Local locations are claimed immediately. Remote ones are usually claimed later, by `heartbeat()`.

        Raises: PlaceForeign if another running server uses the same metadata but not this server's blob directories.
        """
        if not self._metadata.is_remote:
            return self._start()
        with Peers(self._metadata, self._now_ms, self._sleep) as peers:
            for location in self._locations.values():
                record = self._markers.record(location.name)
                if record is not None and self._is_another_disk(location, record) and peers.are_running():
                    raise unshared_storage_error(location, record.location)
            return self._start()

    def _is_another_disk(self, location: StorageLocation, record: OwnershipRecord) -> bool:
        """Return whether this server lacks the local blob storage that the metadata has on record.

        The server may have different storage, or its storage may be missing. The result is still False in two cases:

        * The operator has accepted the different storage with `--storage.adopt`.
        * The missing storage belongs to an additional backend. Only the main backend is required at startup.
        """
        if location.storage.threads is not runtime.DISK or self._adopt == token_of(record.place, record.session):
            return False
        try:
            claim = self._decide(location, record)
        except S3Error as error:  # `_start` gets the same error, and reports it
            return isinstance(error, PlaceMissing) and location.name == MAIN
        return claim is not None and claim.location_id != record.place

    def _start(self) -> dict[str, PlaceUnavailable]:
        self._markers.begin()
        errors: dict[str, PlaceUnavailable] = {}

        def attempt(name: str) -> None:
            try:
                self.claim(name)
            except PlaceUnavailable as error:
                errors[name] = error
            except S3Error as error:
                _log.warning("place.not_seen", extra={"backend": name, "error": error.message})

        for name, location in self._locations.items():
            if location.storage.threads is runtime.DISK:
                attempt(name)
            elif self._markers.record(name) is None:
                # Contact a remote backend now only if the metadata has no record of it yet. `heartbeat()` claims
                # the other remote backends once they respond.
                run_all([Job(partial(attempt, name))], FIRST_CONTACT_MAX_S)
        return dict(errors)  # a copy, because a slow service's thread may still add to the original

    def dry_run_start(self) -> dict[str, PlaceUnavailable]:
        """Return the errors that `start` would return for the local storage locations, without changing anything."""
        errors: dict[str, PlaceUnavailable] = {}
        for name, location in self._locations.items():
            if location.storage.threads is runtime.DISK:
                try:
                    self._decide(location, self._markers.record(name))
                except PlaceUnavailable as error:
                    errors[name] = error
        return errors

    def claim(self, name: str) -> None:
        """Check that a backend's storage belongs to this store, and record that this server is now using it.

        The server's session id is written to the ownership marker, a small document that is kept with the blobs.

        Raises: the same errors as `recognise()`.
        """
        self.recognise(name)
        location = self._locations[name]
        record, marker = self._markers.record(name), self._markers.read_marker(location)
        if record is not None and marker is not None and not location.why_read_only():
            self._renew(location, record, marker)

    # -- for requests --------------------------------------------------------------------------------------------

    def recognise(self, name: str) -> None:
        """Check that a backend's storage location exists and belongs to this store.

        If the location has no owner, this store is recorded as its owner. Any process may call this method at any time.

        Raises: PlaceUnavailable, and any error from the backend.
        """
        location, record = self._locations[name], self._markers.record(name)
        claim = self._decide(location, record)
        if claim is None or location.why_read_only():
            return
        if record is not None and claim.location_id == record.place and not self._may_claim:
            return
        if not self._may_claim:
            raise PlaceUnavailable(
                f"The storage backend {name} is not the one that the server uses.",
                f"no server has used {location.address} as the backend {name} with this metadata. After an import or a "
                "change of storage, start the server once. Otherwise use the server's configuration."
                + (f" But first: {import_state.UNFINISHED}." if import_state.is_unfinished(self._metadata) else ""),
            )
        self._claim(location, record, claim)

    def _decide(self, location: StorageLocation, record: OwnershipRecord | None) -> Claim | None:
        check = OwnershipCheck(self._metadata, self._markers.store_id(), self._adopt, self._markers.known_as)
        return check.decide(location, record)

    def why_suspended(self, name: str) -> str:
        """Return why deletes are suspended on a backend until the operator decides, or "" if they are not."""
        record = self._markers.record(name)
        return "" if record is None else record.unsettled

    # -- for the sweep -------------------------------------------------------------------------------------------

    def rejection(self, backend: str) -> str | None:
        if read_only := self.why_read_only():
            return read_only
        location = self._locations.get(backend)
        if location is None:
            return None
        now_s = self._monotonic()
        try:
            self._ticks.read()  # a rollback of the metadata invalidates any cached result
            if self._ticks.went_back or self.is_outdated:
                return WENT_BACK
            until_s, reason = self._results.get(backend, (0.0, None))
            if now_s < until_s:
                return reason
            reason = location.storage.threads.offload(self._check_deletes, location)
        except (S3Error, OSError, UnreadableMark) as error:
            reason = f"the storage location cannot be checked: {error}"
        ttl_s = ALLOWED_TTL_S if location.storage.threads is runtime.DISK else ALLOWED_REMOTE_TTL_S
        self._results[backend] = now_s + (ttl_s if reason is None else BLOCKED_TTL_S), reason
        return reason

    def _check_deletes(self, location: StorageLocation) -> str | None:
        record, marker = self._markers.record(location.name), self._markers.read_marker(location)
        if record is None:
            return "the metadata has no record of this storage location yet: start the server with this configuration"
        if record.unsettled:
            return f"{record.unsettled}. {advice_for(record)}"
        if marker is None:
            return "the storage location is missing"
        if (marker.place, marker.store) != (record.place, self._markers.store_id()):
            return f"the storage location is used by other metadata: {marker.metadata}"
        if record.session != self._markers.run().session or marker.session != record.session:
            return "the server has not verified the storage location since it started"
        if marker.is_disputed:
            return "another server uses the storage location"
        if self._ticks.is_behind(marker):
            return "the metadata is older than the storage location"
        if marker.beats < HEARTBEATS_MIN:
            return (
                "the server that previously used the storage location may still be running elsewhere; this will be "
                "known once this store's server has run for a few minutes"
            )
        return None

    def in_dispute(self, name: str) -> str:
        """Return a warning message if another server may currently be using the backend's storage, or "" otherwise."""
        location = self._locations.get(name)
        record, marker = self._markers.record(name), None if location is None else self._markers.read_marker(location)
        if record is None or marker is None or (marker.session == record.session and not marker.is_disputed):
            return ""
        return _used_by_another(marker)

    def resume_deletes(self, name: str) -> None:
        """End a backend's suspension. The operator must have agreed that blobs without rows may then be deleted."""
        location, record = self._locations.get(name), self._markers.record(name)
        if location is not None and record is not None and record.unsettled and not location.why_read_only():
            resumed = record._replace(unsettled="", token="")
            self._write(location, resumed, beats=HEARTBEATS_MIN)  # this fails if most disks are away, so it comes first
            self._change(location, record, resumed)

    def suspend_everywhere(self, reason: str) -> None:
        """Suspend deletes on all recorded backends, because the metadata may have lost commits. Raises: S3Error."""
        for name, location in self._locations.items():
            if (record := self._markers.record(name)) and not self._suspend_deletes(location, record, reason).unsettled:
                raise SlowDown("Another server has just changed the record of a storage location.")

    def since_ms(self) -> int:
        """Return the time of the most recent server start.

        Callers use it to rule out uploads in progress: if an upload started before that time, the process that was
        writing its blob is no longer running.
        """
        return self._markers.run().since_ms

    # -- in the background ---------------------------------------------------------------------------------------

    def watch_forever(self, holder: str) -> None:
        """Check in an endless loop that this server still owns its storage locations.

        Only one worker at a time runs that check (`heartbeat()`): the worker that holds a lease in the metadata.
        `holder` identifies this process when it requests the lease.

        If the metadata engine is remote, every process also calls `tick()` regularly to detect a rollback of the
        metadata.
        """
        if self._metadata.is_remote:
            runtime.spawn(self._tick_forever)
        while True:
            try:
                lease = Renewal(LEASE, holder, self._now_ms(), LEASE_TTL_MS)
                if not self.why_read_only() and self.upkeep.keep(lease, 1.5 * LEASE_EVERY_S).is_held:
                    self.heartbeat()
            except Exception as error:
                # This loop must not end. If another server claims a location meanwhile, the next heartbeat detects
                # it.
                _log.warning("places.failed", extra={"error": type(error).__name__}, exc_info=True)
            self._sleep(LEASE_EVERY_S)

    def _session(self) -> str:
        return self._markers.run().session

    def _tick_forever(self) -> None:
        while True:
            try:
                self.tick()
            except Exception as error:
                # This loop must not end. An unavailable database is normal during a restore, and is logged elsewhere.
                if not isinstance(error, S3Error):
                    _log.warning("places.failed", extra={"error": type(error).__name__}, exc_info=True)
            self._sleep(TICK_S)

    def tick(self) -> None:
        """Check whether the metadata has been rolled back, for example by a restore from a backup.

        Each call advances a counter that is stored in the metadata. A value lower than one that this process saw
        earlier reveals a rollback. The method then suspends deletes in all storage locations, and sets the attribute
        `is_outdated`.
        """
        self.upkeep.tick()
        if not self._ticks.went_back or self.is_outdated:
            return
        records = [(location, self._markers.record(name)) for name, location in self._locations.items()]
        active = [(location, record) for location, record in records if record is not None and not record.unsettled]
        for location, record in active:
            if not self._suspend_deletes(location, record, WENT_BACK).unsettled:
                return  # another process has just changed the record, so retry at the next tick
        if active:
            self._begin_again()
        _log.error("metadata.went_back", extra={"reason": WENT_BACK})
        self.is_outdated = True

    def _begin_again(self) -> None:
        """After a rollback of the metadata, give the server a new session id and recheck the storage locations at once.

        The new id makes a second rollback detectable. If the operator restores an old database dump again, the restored
        metadata will lack the id, and that reveals the rollback.
        """
        self._markers.begin()
        self._due_s.clear()
        self.heartbeat()

    def heartbeat(self) -> None:
        """Check that this server still owns each storage location. Locations that are not yet due are skipped.

        Each location contains an ownership marker, a small document that names its owner. This method compares the
        marker with the owner that the metadata records, and then renews the marker.
        """
        for location in self._locations.values():
            now_s, is_local = self._monotonic(), location.storage.threads is runtime.DISK
            if now_s < self._due_s.get(location.name, now_s) or location.why_read_only():
                continue
            self._due_s[location.name] = now_s + (HEARTBEAT_S if is_local else HEARTBEAT_REMOTE_S)
            try:
                location.storage.threads.offload(self._heartbeat, location)
            except PlaceUnavailable as error:
                _log.error("place.unavailable", extra={"backend": location.name, "reason": error.advice})
            except (S3Error, OSError, UnreadableMark) as error:
                _log.warning("place.not_seen", extra={"backend": location.name, "error": str(error)})

    def _heartbeat(self, location: StorageLocation) -> None:
        record, marker = self._markers.record(location.name), self._markers.read_marker(location)
        if record is None or marker is None or record.session != self._markers.run().session:
            self.claim(location.name)
            return
        is_ours = (marker.place, marker.store) == (record.place, self._markers.store_id())
        is_last = is_ours and marker.session == record.session  # this session was the last to write the marker
        if is_last and not record.unsettled and self._ticks.is_behind(marker):
            self._suspend_deletes(location, record, WENT_BACK)
            self._begin_again()
            return
        if (is_last and (record.unsettled or not marker.is_disputed)) or (is_ours and record.is_late(marker)):
            beats = marker.beats + 1 if is_last else 0
            if beats > HEARTBEATS_MIN and not self._renewals.is_due(location.name, marker):
                return
            self._write(location, record, beats=beats, is_disputed=marker.is_disputed and beats < HEARTBEATS_MIN)
            return
        if not record.unsettled:
            record = self._suspend_deletes(location, record, _used_by_another(marker))
        self._write(location, record, beats=0, is_disputed=True)

    def _write(
        self, location: StorageLocation, record: OwnershipRecord, *, beats: int, is_disputed: bool = False
    ) -> None:
        with self._renewals.writing(location.name, record.session) as ticks:
            self._markers.write(location, record, beats=beats, is_disputed=is_disputed, ticks=ticks)

    # -- claiming locations ----------------------------------------------------------------------------------------

    def _claim(self, location: StorageLocation, old: OwnershipRecord | None, claim: Claim) -> None:
        if old is not None and claim.location_id == old.place and not claim.suspension:
            _log.warning("place.mark_restored", extra={"backend": location.name, "location": location.address})
            self._write(location, old, beats=HEARTBEATS_MIN)
            return
        run, before = self._markers.run(), self._markers.read_marker(location)
        record = OwnershipRecord(claim.location_id, run.session, location=location.address)
        if claim.suspension:
            record = record._replace(unsettled=claim.suspension, token=secrets.token_hex(6))
            self._log_suspension(location, record)
        is_free = before is None or _is_dead(before, run)
        # Write the marker before the record, because a record without a marker means that the disk is missing.
        self._write(location, record, beats=HEARTBEATS_MIN if is_free else 0)
        self._change(location, old, record)

    def _renew(self, location: StorageLocation, record: OwnershipRecord, marker: OwnershipMarker) -> None:
        run, beats = self._markers.run(), min(marker.beats, HEARTBEATS_MIN)
        if record.unsettled and record.token == self._adopt:
            _log.warning("place.settled", extra={"backend": location.name, "was": record.unsettled})
            record = self._change(location, record, record._replace(unsettled="", token=""))
            marker = marker._replace(is_disputed=False)
        elif record.session == run.session:
            return
        elif record.unsettled:
            self._log_suspension(location, record)
        elif reason := self._suspension_reason(record, marker):
            record = self._suspend_deletes(location, record, reason)
        renewed = record._replace(session=run.session, previous=marker.session, location=location.address)
        if location.storage.replicates_mark:
            renewed = renewed._replace(earlier=" ".join([*record.earlier.split(), record.session][-EARLIER_MAX:]))
        record = self._change(location, record, renewed)
        self._write(location, record, beats=beats if _is_dead(marker, run) else 0, is_disputed=marker.is_disputed)

    def _suspension_reason(self, record: OwnershipRecord, marker: OwnershipMarker) -> str:
        if marker.is_disputed:
            return _used_by_another(marker)
        if marker.session != record.session and not record.is_late(marker):
            return (
                f"the metadata is older than the blobs: the location was last used on {marker.seen} by "
                f"{marker.metadata}"
            )
        if self._ticks.is_behind(marker):
            return f"the metadata has lost changes that it had on {marker.seen}: an older copy was restored"
        return ""

    def _change(self, location: StorageLocation, old: OwnershipRecord | None, new: OwnershipRecord) -> OwnershipRecord:
        self._results.pop(location.name, None)
        return self._markers.change(location.name, old, new)

    def _suspend_deletes(self, location: StorageLocation, record: OwnershipRecord, reason: str) -> OwnershipRecord:
        record = self._change(location, record, record._replace(unsettled=reason, token=secrets.token_hex(6)))
        if record.unsettled:
            self._log_suspension(location, record)
        return record

    def _log_suspension(self, location: StorageLocation, record: OwnershipRecord) -> None:
        fields = {"backend": location.name, "location": location.address, "reason": record.unsettled}
        mismatch = ". The token that was given is for something else" if self._adopt not in ("", record.token) else ""
        _log.error("place.unsettled", extra={**fields, "advice": advice_for(record) + mismatch})


def _is_dead(before: OwnershipMarker, run: ServerRun) -> bool:
    """Return whether the server that wrote an earlier ownership marker (`before`) has certainly stopped.

    That is certain if the current server (`run`) holds the same lock file that the earlier server held, because two
    servers cannot hold it at once.
    """
    return bool(run.home) and before.home == run.home


def _used_by_another(marker: OwnershipMarker) -> str:
    return (
        f"another server uses the storage location: {marker.metadata or 'its metadata is unknown'}, seen {marker.seen}"
    )
