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

from bleepstore.core.ownership.check import SCANNED, first_blobs, token_of
from bleepstore.core.ownership.marker import FORMAT, OwnershipMarker, dump, load
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.metadata.base import STORE_NOTE
from bleepstore.metadata.sqlite.commit_log import Fenced
from bleepstore.tiering.cold import READS_MAX, ColdTier
from bleepstore.tiering.history import FORK, TIMELINE, LogFile
from bleepstore.tiering.log import CommitLog, State

_UNREADABLE: Final = OwnershipMarker("", "", "", metadata="an unknown server, whose identity.json is damaged")


class Overtaken(ServiceUnavailable):
    default = "Another shipper of this database has changed the state of the tier."


class Ownership:
    """`seen_as` describes this database to the operator of any other."""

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

    def take_over(self) -> None:
        """Begin a new timeline at the high-water mark. Can be killed and repeated. Raises: Fenced, Overtaken."""
        state = self._log.state()
        marker, files = read_marker(self._cold, (state.timeline, state.next_timeline)), self._cold.files()
        token = takeover_token(marker, files)
        if token != state.approved_token and (reason := self._objection(state, marker, files)):
            self._fence(state, reason, token)
        known = [state.timeline, "" if marker is None else marker.timeline, *(file.timeline for file in files[-1:])]
        timeline = state.next_timeline or _timeline_after(max(filter(TIMELINE.fullmatch, known), default="0"))
        # The database learns the name first, so that it recognises the marker after a crash. It also freezes HWM.
        if not self._log.swap(state, next_timeline=timeline):
            raise Overtaken
        self._write_marker(timeline)
        if state.hwm:
            now_ms = self._now_ms()
            self._cold.put_fork(LogFile(timeline, state.hwm, state.hwm, now_ms, now_ms, 0, state.timeline, FORK))
        cleared = dict.fromkeys(("next_timeline", "fence", "token", "approved_token"), "")
        if not self._log.swap(state._replace(next_timeline=timeline), timeline=timeline, is_owner=True, **cleared):
            raise Overtaken

    def _objection(self, state: State, marker: OwnershipMarker | None, files: Sequence[LogFile]) -> str:
        """Return why this database must not continue the cold tier's history, or "" if it may."""
        if marker is None:
            if state.timeline:
                return "has no identity.json, so it is not this store's cold tier. Check the bucket and the prefix"
            found = first_blobs(self._cold.storage, SCANNED)
            return "holds data of another store" if files or len(self._log.blobs(found)) < len(found) else ""
        if marker.timeline not in {state.next_timeline, state.timeline if state.is_owner else ""} - {""}:
            return f"belongs to the server that started on {marker.seen or 'an unknown date'} with {marker.metadata}"
        # A shipper that was killed after an upload leaves files beyond the mark, but their commits are in the log.
        beyond = (file for file in files if file.timeline == marker.timeline and file.last > state.hwm)
        if any(self._log.committed_ms(file.last) != file.last_ms for file in beyond):
            return "has newer commits than this database, which must be an old copy"
        return ""

    def _fence(self, state: State, reason: str, token: str) -> NoReturn:
        fence = (
            f"{self._cold.address} {reason}. This server is read-only. To get the data that is there, run "
            "`bleepstore tier rebuild` with an empty data directory. To replace that data with this store's, stop any "
            f"other server that uses it, and start once with --storage.adopt {token}."
        )
        if fence != state.fence and not self._log.swap(state, fence=fence, token=token):
            raise Overtaken
        raise Fenced(fence)

    def _write_marker(self, timeline: str) -> None:
        store, seen = self._log.metadata.note(STORE_NOTE) or "", iso_date(self._now_ms())
        marker = OwnershipMarker("", store, timeline, FORMAT + 1, metadata=self._seen_as, seen=seen, timeline=timeline)
        self._cold.storage.write_mark(dump(marker).encode())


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


def takeover_token(marker: OwnershipMarker | None, files: Sequence[LogFile]) -> str:
    """Identify the state of a cold tier. The token changes as long as a server ships to that tier."""
    return token_of("" if marker is None else marker.session, *(f"{file.timeline} {file.last}" for file in files[-1:]))


def _timeline_after(timeline: str) -> str:
    return f"{int(timeline.partition('_')[0]) + 1:010}_{secrets.token_hex(4)}"
