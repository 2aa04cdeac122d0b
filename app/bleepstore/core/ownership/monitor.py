"""Monitors the ownership of the storage locations that hold a store's blobs.

A server deletes blobs only in locations that it has verified and that no other server uses. At startup, and then every
20 s (five minutes on a storage service), the worker that holds the lease compares each location's marker with the
record in the metadata and renews the marker. This heartbeat detects two problems:

* The metadata was rolled back, so the marker has a later session or more progress. Blobs written since then look like
  orphans.
* Another server uses the location. Each server finds the other's marker, and both stop deleting. After taking over from
  a server that may still be running, a server deletes nothing until it has found its own marker HEARTBEATS_MIN times.

In both cases the location is still served, but deletes are suspended until the operator decides. Log events and stored
fields call such a location "unsettled".

Metadata in a database server can also be rolled back while the server runs. Every worker checks for that in `tick`.
"""

from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Callable
from logging import getLogger
from typing import Final

from bleepstore import runtime
from bleepstore.core.clock.ticks import TICK_S, Ticks
from bleepstore.core.ownership.check import Claim, Place, PlaceMissing, Recognition, token_of
from bleepstore.core.ownership.marker import Mark, Record, Run, UnreadableMark
from bleepstore.core.ownership.marker_store import BEATS_MIN, Ledger
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import MAIN, ObjectStorage, PlaceUnavailable

BEAT_S: Final = 20.0
SEEN_EVERY_S: Final = 600.0  # a marker is rewritten at least this often, even if only its timestamp changes
BEAT_REMOTE_S: Final = 300.0
LOOK_S: Final = 10.0  # how long the result "deletes allowed" is cached
LOOK_REMOTE_S: Final = 60.0  # the same, for a remote backend
LOOK_AGAIN_S: Final = 1.0  # how long the result "deletes blocked" is cached
FIRST_MEETING_MAX_S: Final = 5.0
LEASE: Final = "places"
LEASE_TTL_MS: Final = 90_000
LEASE_EVERY_S: Final = 20.0
WENT_BACK: Final = "the metadata went back in time: the database was restored, emptied or replaced by a lagging replica"

_log = getLogger("bleepstore.places")


class Custodian:
    """Verifies and monitors the storage locations for one process. Implements `DeleteGate`.

    The metadata must be open before any method except `add` and `forbid_takeover` is called. `home` and `seen_as` are
    passed to `MarkerStore`. `adopt` is the operator's adoption token, or "".

    `is_outdated` becomes True if the metadata is rolled back while this process runs. The process should then be
    replaced, because its caches and connections reflect the metadata before the rollback.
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
    ) -> None:
        self.is_outdated = False
        self._metadata = metadata
        self._ticks = Ticks(metadata)
        self._sleep = sleep
        self._ledger = Ledger(metadata, home, seen_as, now_ms)
        self._adopt = adopt
        self._now_ms = now_ms
        self._monotonic = monotonic
        self._takes_places = True
        self._places: dict[str, Place] = {}
        self._answers: dict[str, tuple[float, str | None]] = {}  # by backend: expiry time and result of `refusal`
        self._due_s: dict[str, float] = {}  # when each location's next heartbeat is due
        self._written_s: dict[str, float] = {}  # when each location's marker was last written

    def add(self, name: str, storage: ObjectStorage, location: str) -> None:
        """Add a backend. `storage` takes references without the backend name, and `location` is shown to operators."""
        self._places[name] = Place(name, storage, location)

    def only_look(self) -> None:
        """Stop this monitor from claiming locations. Used by commands that run alongside the server.

        Otherwise a command with a different configuration could claim a location that the server does not use.
        """
        self._takes_places = False

    # -- startup --

    def start(self) -> dict[str, PlaceUnavailable]:
        """Begin a new session and take over the storage locations. Call this when a server starts.

        Returns the error for each unusable location, by backend name. A remote backend is contacted only if its
        location is not on record yet, and for at most FIRST_CONTACT_MAX_S. Otherwise the workers take it over once it
        responds.

        Raises: PlaceForeign if running servers share this metadata but use a different local location.
        """
        if not self._metadata.is_remote:
            return self._start()
        from bleepstore.core.peers import Peers, not_shared

        with Peers(self._metadata, self._now_ms, self._sleep) as peers:
            for place in self._places.values():
                record = self._ledger.record(place.name)
                if record is not None and self._is_another_disk(place, record) and peers.are_running():
                    raise not_shared(place, record.location)
            return self._start()

    def _is_another_disk(self, place: Place, record: Record) -> bool:
        """Return whether a local location differs from the recorded one, without the operator having accepted that.

        A missing named backend does not count, because the server starts without it.
        """
        if place.storage.threads is not runtime.DISK or self._adopt == token_of(record.place, record.session):
            return False
        try:
            claim = self._decide(place, record)
        except S3Error as refusal:  # `_start` gets the same error, and reports it
            return isinstance(refusal, PlaceMissing) and place.name == MAIN
        return claim is not None and claim.place != record.place

    def _start(self) -> dict[str, PlaceUnavailable]:
        self._ledger.begin()
        refusals: dict[str, PlaceUnavailable] = {}

        def attempt(name: str) -> None:
            try:
                self.take_over(name)
            except PlaceUnavailable as refusal:
                refusals[name] = refusal
            except S3Error as error:
                _log.warning("place.not_seen", extra={"backend": name, "error": error.message})

        for name, place in self._places.items():
            if place.storage.threads is runtime.DISK:
                attempt(name)
            elif self._ledger.record(name) is None:
                thread = threading.Thread(target=attempt, args=(name,), daemon=True)
                thread.start()
                thread.join(FIRST_MEETING_MAX_S)
        return dict(refusals)  # a copy, because a slow service's thread may still add to the original

    def foresee(self) -> dict[str, PlaceUnavailable]:
        """Return the errors that `start` would return for the local storage locations, without changing anything."""
        refusals: dict[str, PlaceUnavailable] = {}
        for name, place in self._places.items():
            if place.storage.threads is runtime.DISK:
                try:
                    self._decide(place, self._ledger.record(name))
                except PlaceUnavailable as refusal:
                    refusals[name] = refusal
        return refusals

    def take_over(self, name: str) -> None:
        """Verify a location and take it over for this session. Raises: the same errors as `recognise`."""
        self.recognise(name)
        place = self._places[name]
        record, mark = self._ledger.record(name), self._ledger.mark(place)
        if record is not None and mark is not None:
            self._renew(place, record, mark)

    # -- for requests --------------------------------------------------------------------------------------------

    def recognise(self, name: str) -> None:
        """Check that a backend's location exists and is ours. Claim it if it has no owner.

        Any process may call this at any time. Raises: PlaceUnavailable, and any error from the backend.
        """
        place, record = self._places[name], self._ledger.record(name)
        claim = self._decide(place, record)
        if claim is None or (record is not None and claim.place == record.place and not self._takes_places):
            return
        if not self._takes_places:
            raise PlaceUnavailable(
                f"The storage back end {name} is not the one that the server uses.",
                f"no server has used {place.location} as the back end {name} of these metadata. After an import or a change "
                "of the storage, start the server once. Otherwise use the server's configuration.",
            )
        self._take(place, record, claim)

    def _decide(self, place: Place, record: Record | None) -> Claim | None:
        recognition = Recognition(self._metadata, self._ledger.store_id(), self._adopt, self._ledger.known_as)
        return recognition.decide(place, record)

    def why_unsettled(self, name: str) -> str:
        """Return why deletes are suspended on a backend until the operator decides, or "" if they are not."""
        record = self._ledger.record(name)
        return "" if record is None else record.unsettled

    # -- for the sweep -------------------------------------------------------------------------------------------

    def refusal(self, backend: str) -> str | None:
        place = self._places.get(backend)
        if place is None:
            return None
        now_s = self._monotonic()
        try:
            self._ticks.read()  # a rollback of the metadata invalidates any cached result
            if self._ticks.went_back or self.is_outdated:
                return WENT_BACK
            until_s, answer = self._answers.get(backend, (0.0, None))
            if now_s < until_s:
                return answer
            answer = place.storage.threads.offload(self._look, place)
        except (S3Error, OSError, UnreadableMark) as error:
            answer = f"the place cannot be looked at: {error}"
        hold_s = LOOK_S if place.storage.threads is runtime.DISK else LOOK_REMOTE_S
        self._answers[backend] = now_s + (hold_s if answer is None else LOOK_AGAIN_S), answer
        return answer

    def _look(self, place: Place) -> str | None:
        record, mark = self._ledger.record(place.name), self._ledger.mark(place)
        if record is None:
            return "the metadata have no record of this place yet: start the server with this configuration"
        if record.unsettled:
            return f"{record.unsettled}. {advice_for(record)}"
        if mark is None:
            return "the place is not there"
        if (mark.place, mark.store) != (record.place, self._ledger.store_id()):
            return f"the place is used by other metadata: {mark.metadata}"
        if record.session != self._ledger.run().session or mark.session != record.session:
            return "the server has not recognised the place since its start"
        if mark.is_disputed:
            return "another server uses the place"
        if self._ticks.is_behind(mark):
            return "the metadata are older than the place"
        if mark.beats < BEATS_MIN:
            return "the server that used the place before may still be running elsewhere; this will be known in a few minutes"
        return None

    def in_dispute(self, name: str) -> str:
        """Return a message about another server that may be using a backend's location now, or "" if there is none."""
        place = self._places.get(name)
        record, mark = self._ledger.record(name), None if place is None else self._ledger.mark(place)
        if record is None or mark is None or (mark.session == record.session and not mark.is_disputed):
            return ""
        return _used_by_another(mark)

    def settle(self, name: str) -> None:
        """Resume deletes on a backend. The operator has decided that blobs unknown to this metadata may be deleted."""
        place, record = self._places.get(name), self._ledger.record(name)
        if place is not None and record is not None and record.unsettled:
            self._write(place, self._change(place, record, record._replace(unsettled="", token="")), beats=BEATS_MIN)

    def since_ms(self) -> int:
        """Return when the most recent server started. The writers of any older blobs are dead."""
        return self._ledger.run().since_ms

    # -- in the background ---------------------------------------------------------------------------------------

    def watch_forever(self, holder: str) -> None:
        """Call `heartbeat` regularly while this process holds the lease.

        With a remote metadata engine, also call `tick` regularly, with or without the lease.
        """
        if self._metadata.is_remote:
            runtime.spawn(self._tick_forever)
        while True:
            try:
                if self._metadata.lease(LEASE, holder, self._now_ms(), LEASE_TTL_MS):
                    self.beat()
            except Exception as error:
                # This loop must not end. If another server takes over a location meanwhile, the next heartbeat detects
                # it.
                _log.warning("places.failed", extra={"error": type(error).__name__}, exc_info=True)
            self._sleep(LEASE_EVERY_S)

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
        """Advance the progress counter. If it has decreased, suspend deletes in all locations and set `is_outdated`."""
        self._ticks.take_turn(self._ledger.run().session)
        if not self._ticks.went_back or self.is_outdated:
            return
        records = [(place, self._ledger.record(name)) for name, place in self._places.items()]
        settled = [(place, record) for place, record in records if record is not None and not record.unsettled]
        for place, record in settled:
            if not self._unsettle(place, record, WENT_BACK).unsettled:
                return  # another process has just changed the record, so retry at the next tick
        if settled:
            self._begin_again()
        _log.error("metadata.went_back", extra={"reason": WENT_BACK})
        self.is_outdated = True

    def _begin_again(self) -> None:
        """Begin a session that is in no database dump, so that a second restore is detected too, even of a newer dump.
        """
        self._ledger.begin()
        self._due_s.clear()
        self.beat()

    def beat(self) -> None:
        """For each location whose heartbeat is due, compare its marker with its record and renew the marker."""
        for place in self._places.values():
            now_s, is_local = self._monotonic(), place.storage.threads is runtime.DISK
            if now_s < self._due_s.get(place.name, now_s):
                continue
            self._due_s[place.name] = now_s + (BEAT_S if is_local else BEAT_REMOTE_S)
            try:
                place.storage.threads.offload(self._beat, place)
            except PlaceUnavailable as error:
                _log.error("place.unavailable", extra={"backend": place.name, "reason": error.advice})
            except (S3Error, OSError, UnreadableMark) as error:
                _log.warning("place.not_seen", extra={"backend": place.name, "error": str(error)})

    def _beat(self, place: Place) -> None:
        record, mark = self._ledger.record(place.name), self._ledger.mark(place)
        if record is None or mark is None or record.session != self._ledger.run().session:
            self.take_over(place.name)
            return
        is_ours = (mark.place, mark.store) == (record.place, self._ledger.store_id())
        is_last = is_ours and mark.session == record.session  # this session was the last to write the marker
        if is_last and not record.unsettled and self._ticks.is_behind(mark):
            self._unsettle(place, record, WENT_BACK)
            self._begin_again()
            return
        if (is_last and (record.unsettled or not mark.is_disputed)) or (is_ours and mark.session == record.previous):
            beats = mark.beats + 1 if is_last else 0
            is_current = not self._ticks.is_needed and mark.progress == self._metadata.progress()
            if beats > BEATS_MIN and is_current and not self._is_old(place):
                return
            self._write(place, record, beats=beats, is_disputed=mark.is_disputed and beats < BEATS_MIN)
            return
        if not record.unsettled:
            record = self._unsettle(place, record, _used_by_another(mark))
        self._write(place, record, beats=0, is_disputed=True)

    def _is_old(self, place: Place) -> bool:
        return self._monotonic() - self._written_s.get(place.name, -SEEN_EVERY_S) >= SEEN_EVERY_S

    def _write(self, place: Place, record: Record, *, beats: int, is_disputed: bool = False) -> None:
        ticks = self._ticks.count(record.session)
        self._ledger.write(place, record, beats=beats, is_disputed=is_disputed, ticks=ticks)
        self._written_s[place.name] = self._monotonic()

    # -- taking over locations --

    def _take(self, place: Place, old: Record | None, claim: Claim) -> None:
        if old is not None and claim.place == old.place and not claim.unsettled:
            _log.warning("place.mark_restored", extra={"backend": place.name, "location": place.location})
            self._write(place, old, beats=BEATS_MIN)
            return
        run, before = self._ledger.run(), self._ledger.mark(place)
        record = Record(claim.place, run.session, location=place.location)
        if claim.unsettled:
            record = record._replace(unsettled=claim.unsettled, token=secrets.token_hex(6))
            self._tell(place, record)
        is_free = before is None or _is_dead(before, run)
        # Write the marker before the record, because a record without a marker means that the disk is missing.
        self._write(place, record, beats=BEATS_MIN if is_free else 0)
        self._change(place, old, record)

    def _renew(self, place: Place, record: Record, mark: Mark) -> None:
        run, beats = self._ledger.run(), min(mark.beats, BEATS_MIN)
        if record.unsettled and record.token == self._adopt:
            _log.warning("place.settled", extra={"backend": place.name, "was": record.unsettled})
            record = self._change(place, record, record._replace(unsettled="", token=""))
            mark = mark._replace(is_disputed=False)
        elif record.session == run.session:
            return
        elif record.unsettled:
            self._tell(place, record)
        elif reason := self._gone_back(record, mark):
            record = self._unsettle(place, record, reason)
        renewed = record._replace(session=run.session, previous=mark.session, location=place.location)
        record = self._change(place, record, renewed)
        self._write(place, record, beats=beats if _is_dead(mark, run) else 0, is_disputed=mark.is_disputed)

    def _gone_back(self, record: Record, mark: Mark) -> str:
        if mark.is_disputed:
            return _used_by_another(mark)
        if mark.session not in (record.session, record.previous):
            return f"the metadata are older than the blobs: the place was last used on {mark.seen} by {mark.metadata}"
        if self._ticks.is_behind(mark):
            return f"the metadata have lost changes that they had on {mark.seen}: an older copy was restored"
        return ""

    def _change(self, place: Place, old: Record | None, new: Record) -> Record:
        self._answers.pop(place.name, None)
        return self._ledger.change(place.name, old, new)

    def _unsettle(self, place: Place, record: Record, reason: str) -> Record:
        record = self._change(place, record, record._replace(unsettled=reason, token=secrets.token_hex(6)))
        if record.unsettled:
            self._tell(place, record)
        return record

    def _tell(self, place: Place, record: Record) -> None:
        fields = {"backend": place.name, "location": place.location, "reason": record.unsettled}
        _log.error("place.unsettled", extra={**fields, "advice": advice_for(record)})


def advice_for(record: Record) -> str:
    return (
        "Nothing is deleted there until you decide: `bleepstore fsck --adopt` makes objects of the blobs that these metadata do not "
        f"know. If these blobs may be deleted, start the server once with --storage.adopt {record.token}"
    )


def _is_dead(before: Mark, run: Run) -> bool:
    """Return whether the server that wrote a marker is certainly dead, because this server now holds its lock."""
    return bool(run.home) and before.home == run.home


def _used_by_another(mark: Mark) -> str:
    return f"another server uses the place: {mark.metadata or 'its metadata are unknown'}, seen {mark.seen}"
