"""Makes sure that only one database writes to a cold tier, and that it knows all of that tier's history.

The cold tier's ownership marker names the current timeline, and each start of a shipper begins a new one. Any other
copy of the database then finds a timeline that is not its own, and is *fenced*: it stays readable, but ships, evicts
and deletes nothing.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from typing import Final, NoReturn

from bleepstore.core.mode import UNREAD
from bleepstore.core.ownership.check import SCANNED, first_blobs, token_of
from bleepstore.core.ownership.marker import FORMAT, OwnershipMarker, dump, load
from bleepstore.core.ownership.monitor import FIRST_CONTACT_MAX_S
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.metadata import properties
from bleepstore.metadata.sqlite.commit_log import Fenced
from bleepstore.runtime.may_hang import Job, run_all
from bleepstore.tiering.cold import READS_MAX, ColdTier
from bleepstore.tiering.history import FORK, LogFile, parse_name
from bleepstore.tiering.log import CommitLog, State
from bleepstore.tiering.timelines import followed, generation

READ_ONLY: Final = "This store was rebuilt with --read-only."  # a fence that is never lifted
_UNREADABLE: Final = OwnershipMarker("", "", "", metadata="an unknown server, whose identity.json is damaged")


class Overtaken(ServiceUnavailable):
    default = "Another shipper of this database has changed the state of the tier."


class Ownership:
    """Checks and takes a database's ownership of a cold tier. `seen_as` names the database in other servers' errors."""

    def __init__(self, log: CommitLog, cold: ColdTier, seen_as: str, now_ms: Callable[[], int]) -> None:
        self._log = log
        self._cold = cold
        self._seen_as = seen_as
        self._now_ms = now_ms

    def require(self, timeline: str) -> None:
        """Check that the cold tier is still on `timeline`. Raises: Overtaken."""
        marker = read_marker(self._cold, (timeline,))
        if marker is None or marker.timeline != timeline:
            raise Overtaken(f"{self._cold.address} is no longer on this server's timeline.")

    def check_at_start(self) -> str:
        """Set or lift the fence, and return why the store is read-only.

        If the service is slow or down, the shipper checks later.
        """
        state = self._log.state()
        seen = []

        def read() -> None:
            with suppress(S3Error):
                seen.append(self._read_cold_tier(state))

        run_all([Job(read)], FIRST_CONTACT_MAX_S)
        with suppress(S3Error):  # fenced, or the disk is full
            if seen:
                self._accept(state, *seen[0])
        return UNREAD.message if self._log.awaits_first_read() else self._log.state().fence

    def check(self) -> None:
        """Set or lift the fence, without writing to the cold tier. Raises: Fenced, S3Error."""
        state = self._log.state()
        self._accept(state, *self._read_cold_tier(state))

    def _accept(self, state: State, marker: OwnershipMarker | None, files: Sequence[LogFile]) -> None:
        self._judge(state, marker, files)
        if not (state.timeline or state.next_timeline):
            # This records that a new store has read the tier. It must not outlive a claim, which clears it.
            self._log.swap(state, approved_token=claim_token(self._cold, marker, files))
        self._log.update(fence="", token="", shipping_error="")

    def approve(self) -> None:
        """Let a database that has shipped nothing claim the cold tier as it is now."""
        token = claim_token(self._cold, *self._read_cold_tier(self._log.state()))
        self._log.update(approved_token=token, fence="", token="")

    def claim(self) -> None:
        """Begin a new timeline at the high-water mark. Can be killed and repeated. Raises: Fenced, Overtaken."""
        state = self._log.state()
        marker, files = self._read_cold_tier(state)
        self._judge(state, marker, files)
        known = [state.timeline, "" if marker is None else marker.timeline, *(file.timeline for file in files[-1:])]
        timeline = state.next_timeline or f"{max(map(generation, known)) + 1:010}_{secrets.token_hex(4)}"
        # Store the timeline's name first, so that the database recognises the marker after a crash. This freezes HWM.
        if not self._log.swap(state, next_timeline=timeline):
            raise Overtaken
        ours = marker
        if ours is None or ours.timeline != timeline:
            ours = self._new_marker(timeline, followed(marker, files))
            self._cold.storage.write_mark(dump(ours).encode())
        self._give_way_if_late(state, ours)
        if state.hwm:
            now_ms = self._now_ms()
            self._cold.put_fork(
                LogFile(
                    timeline=timeline, last=state.hwm, first=state.hwm, last_ms=now_ms, first_ms=now_ms, size_bytes=0,
                    link=state.timeline, kind=FORK,
                )
            )  # fmt: skip
        cleared = dict.fromkeys(("next_timeline", "fence", "token", "approved_token"), "")
        if not self._log.swap(state._replace(next_timeline=timeline), timeline=timeline, is_owner=True, **cleared):
            raise Overtaken

    def _give_way_if_late(self, state: State, ours: OwnershipMarker) -> None:
        """Abort the claim and return the marker to the previous owner, if that has shipped more in the meantime.

        The previous owner may already have acknowledged those writes to its clients.
        """
        history = followed(ours, self._cold.files())
        seen = parse_name(ours.newest_file)
        if not history or (seen is not None and history[-1][:2] == seen[:2]):
            return
        newest = history[-1]
        is_logged = newest.last <= state.hwm or self._log.committed_ms(newest.last) == newest.last_ms
        if newest.timeline == ours.timeline or (newest.timeline == state.timeline and is_logged):
            return
        current = self._log.state().timeline
        if current != ours.timeline:  # otherwise a second shipper has finished this claim
            store = ours.store if current else ""  # if this store is new, the other owner has a different store id
            theirs = OwnershipMarker("", store, newest.timeline, FORMAT + 1, metadata="another database")
            self._cold.storage.write_mark(dump(theirs._replace(timeline=newest.timeline)).encode())
        raise Overtaken(f"Another server has shipped to {self._cold.address} during the takeover.")

    def _read_cold_tier(self, state: State) -> tuple[OwnershipMarker | None, list[LogFile]]:
        if not (state.timeline or state.next_timeline):
            self._cold.start_if_blank()
        marker = read_marker(self._cold, (state.timeline, state.next_timeline))
        files = self._cold.files()
        if marker is not None and self._is_late(state, marker, files):
            marker = marker._replace(timeline=state.timeline)
        return marker, files

    def _is_late(self, state: State, marker: OwnershipMarker, files: Sequence[LogFile]) -> bool:
        """Return whether the marker is a delayed write by one of this cluster's nodes, from an earlier claim."""
        own = generation(state.timeline)
        is_older = 0 < generation(marker.timeline) < own
        if not (self._log.is_shared and state.is_owner and is_older):
            return False
        if marker.store != properties.STORE_ID.read(self._log.metadata):
            return False
        own_timelines = (state.timeline, state.next_timeline)
        return all(generation(each.timeline) < own or each.timeline in own_timelines for each in files)

    def _judge(self, state: State, marker: OwnershipMarker | None, files: Sequence[LogFile]) -> None:
        """Fence the store and raise Fenced, unless this database may continue the cold tier's history."""
        if state.fence == READ_ONLY:
            raise Fenced(READ_ONLY)
        token = claim_token(self._cold, marker, files)
        if token == state.approved_token:
            return
        if reason := self._objection(state, marker, files):
            self._fence(state, reason, token, is_empty=bool(state.timeline) and marker is None and not files)

    def _objection(self, state: State, marker: OwnershipMarker | None, files: Sequence[LogFile]) -> str:
        """Return why this database must not continue the cold tier's history, or "" if it may."""
        if marker is None:
            if state.timeline:
                return f"has no identity.json, so it is not this store's cold tier. {self._cold.advice}"
            found = first_blobs(self._cold.storage, SCANNED)
            return "holds data of another store" if files or len(self._log.blobs(found)) < len(found) else ""
        owned_timeline = state.timeline if state.is_owner else ""
        if not marker.timeline or marker.timeline not in (state.next_timeline, owned_timeline):
            return (
                f"was last used by the server that started on {marker.seen or 'an unknown date'} with {marker.metadata}"
            )
        # A shipper that was killed after an upload leaves files beyond HWM, but their commits are in the log.
        beyond = (file for file in files if file.timeline == marker.timeline and file.last > state.hwm)
        if any(self._log.committed_ms(file.last) != file.last_ms for file in beyond):
            return "has newer commits than this database, which must be an old copy"
        reaches_hwm = any(file.timeline == state.timeline and file.last >= state.hwm for file in files)
        if marker.timeline == state.timeline and state.hwm and not reaches_hwm:
            return "lacks commits that were shipped to it, so it must be an old or incomplete copy"
        return ""

    def _fence(self, state: State, reason: str, token: str, *, is_empty: bool) -> NoReturn:
        """`is_empty` says that this store has had a cold tier, and that this one has nothing to rebuild from."""
        if self._log.is_shared:
            who, where, start = "cluster", "on a new, empty cluster", "restart one node"
        else:
            who, where, start = "server", "with an empty data directory", "start once"
        fence = (
            f"{self._cold.address} {reason}. This {who} is read-only. If the state in that tier is the one to keep, "
            f"run `bleepstore tier rebuild` {where}. If this {who}'s state is, and that tier has "
            f"its evicted objects, stop any other server that uses it, and {start} with --storage.adopt {token}. "
            "Each write to that tier changes this token. If it is outdated, that start prints the new one."
        )
        if is_empty:
            fence = (
                f"{self._cold.address} has none of this store's history. This {who} is read-only. If that tier replaces "
                f"a lost one, {start} with --storage.adopt {token}, and run `bleepstore tier flush`. Objects that only "
                f"the lost tier had do not return. {self._cold.advice} if you expected the history there."
            )
        if fence != state.fence and not self._log.swap(state, fence=fence, token=token):
            raise Overtaken
        raise Fenced(fence)

    def _new_marker(self, timeline: str, history: Sequence[LogFile]) -> OwnershipMarker:
        store = properties.STORE_ID.read(self._log.metadata)
        seen = iso_date(self._now_ms())
        marker = OwnershipMarker("", store, timeline, FORMAT + 1, metadata=self._seen_as, seen=seen, timeline=timeline)
        return marker._replace(newest_file=history[-1].name if history else "")


def read_marker(cold: ColdTier, expected: Collection[str] = ()) -> OwnershipMarker | None:
    """Read the cold tier's marker. Read it again if it is damaged, or if its timeline is not one of the `expected`."""
    marker = _UNREADABLE
    for _ in range(READS_MAX):
        text = cold.storage.read_mark()
        if text is None:
            return None
        with suppress(ValueError, TypeError):
            marker = load(OwnershipMarker, text)
            if not expected or marker.timeline in expected:
                break
    return marker


def claim_token(cold: ColdTier, marker: OwnershipMarker | None, files: Sequence[LogFile]) -> str:
    """Return a token for the cold tier's current state. It changes whenever a server ships to that tier."""
    newest = (f"{file.timeline} {file.last}" for file in followed(marker, files)[-1:])
    return token_of(cold.address, "" if marker is None else marker.session, *newest)
