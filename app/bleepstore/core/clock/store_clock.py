"""The store's own clock, kept in the metadata. It decides when a grace, a lock or an object's life has ended.

Any wall clock may be wrong or may jump: because of a dead battery, the first answer of NTP, or an operator's mistake.
So time is counted by monotonic clocks, each compared only with its own earlier reading. The clock has two hands:

* Steady time measures graces and leases. It counts time during which a process watched the store. A pause counts as
  UNWATCHED_MAX_MS at most, and a restart of the only machine counts as nothing.
* The date ends locks and drives lifecycle rules. It advances with steady time, and follows the wall clocks only as far
  as that is safe: slowly on one machine, and at once where two machines agree or the operator says so.

docs/clocks.md states the guarantee and its limits.
"""

from __future__ import annotations

import json
import logging
import os
import secrets
from collections.abc import Sequence
from typing import Final, NamedTuple

from bleepstore.core.clock.local_clock import LocalClock
from bleepstore.core.clock.moment import JUMP_MIN_MS, UNWATCHED_MAX_MS, Moment, Span
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error, SlowDown

NOTE: Final = "time"
FORMER_NOTE: Final = "clock"  # of earlier releases, which go on writing it during a rolling upgrade
SAVE_EVERY_MS: Final = 60_000
LAG_MAX_MS: Final = 90_000  # between the steady times of two machines: until the next save, and the look after it
ABSENT_AFTER_MS: Final = 300_000  # a machine that has not saved for so long has left
SLEW: Final = 100  # on one machine, the date follows the wall clock by one part in so many
DIFFERENCE_MAX_MS: Final = 300_000  # between two clocks that are both taken for right
WARN_EVERY_MS: Final = 3_600_000
MACHINES_MAX: Final = 200
SPANS_MAX: Final = 50
TRIES_MAX: Final = 10

_log = logging.getLogger("bleepstore.clock")


class Reading(NamedTuple):
    """The clocks of a machine at one moment. Monotonic times can be compared only within the same boot."""

    boot: str
    monotonic_ms: int
    wall_ms: int

    @property
    def kernel(self) -> str:
        return self.boot.partition("/")[0]


class Machine(NamedTuple):
    """A machine's last reading, and the steady time at it."""

    reading: Reading
    steady_ms: int

    def wall_at(self, steady_ms: int) -> int:
        """Return what its wall clock shows at another steady time."""
        return self.reading.wall_ms + steady_ms - self.steady_ms


class State(NamedTuple):
    """The state of the clock that is kept in the metadata. `machines` are in the order of their last readings."""

    steady_ms: int
    date_ms: int
    machines: tuple[Machine, ...]
    spans: tuple[Span, ...]

    @property
    def earliest_ms(self) -> int:
        """The time that the earliest wall clock shows."""
        return min(each.wall_at(self.steady_ms) for each in self.machines)

    @property
    def wall_ms(self) -> int:
        """The earliest time that any machine may stamp now."""
        return self.earliest_ms - (LAG_MAX_MS if len(self.machines) > 1 else 0)

    def moment(self) -> Moment:
        """Return the moment for the machine of the last reading."""
        is_ahead = self.machines[-1].reading.wall_ms - self.earliest_ms > DIFFERENCE_MAX_MS
        return Moment(self.steady_ms, self.wall_ms, self.spans, min(self.date_ms, self.earliest_ms), is_ahead)


class StoreClock:
    """The clock of one store, for any process. `boot` identifies the current boot of the machine.

    Every reading also sets the process's own clock (local_clock.py). All methods raise what `MetadataStore.note` raises.
    """

    def __init__(self, store: Store, *, boot: str | None = None) -> None:
        self._metadata = store.metadata
        self._local = store.local_clock or LocalClock(store.now_ms, store.monotonic)
        self._boot = boot or boot_id()
        self._text: str | None = None  # the state, for engines that keep no notes

    def look(self) -> Moment:
        """Return the present moment, and save the state if other processes need it."""
        for _ in range(TRIES_MAX):
            text, was, state = self._read()
            if text is not None and was is not None and not _must_be_saved(was, state):
                break
            try:
                if self._save(state, text):
                    _warn(was, state)
                    break
            except S3Error:
                break  # a full disk must not keep the sweep from making room; the next look saves the state
        self._tell(state)
        return state.moment()

    def peek(self) -> State:
        """Return the present state, and save nothing."""
        *_, state = self._read()
        self._tell(state)
        return state

    def difference_s(self) -> float:
        """Return by how much this machine's wall clock is ahead of the store's date."""
        *_, state = self._read()
        return (state.machines[-1].reading.wall_ms - state.date_ms) / 1_000

    def accept(self) -> State:
        """Set the store's date to this machine's wall clock, which the operator vouches for. Return the new state.

        The other machines are forgotten, because they may be gone. Those that run are back with their next look.
        """
        for _ in range(TRIES_MAX):
            text, _, state = self._read()
            mine = state.machines[-1]
            state = _with_spans(state, state._replace(date_ms=mine.reading.wall_ms, machines=(mine,)), 0)
            if self._save(state, text):
                self._tell(state)
                return state
        raise SlowDown("Other processes keep saving the store's clock.")

    def _read(self) -> tuple[str | None, State | None, State]:
        """Return the note, the state that was saved, and the present one."""
        metadata = self._metadata
        text = metadata.note(NOTE) if metadata.keeps_notes else self._text
        was = loaded(text)
        if text is None and metadata.keeps_notes:
            was = _loaded_former(metadata.note(FORMER_NOTE))
        # The wall clock is read first, so that a pause between the two makes nothing older.
        wall_ms = self._local.wall_ms()
        state = advanced(was, Reading(self._boot, int(self._local.monotonic() * 1_000), wall_ms))
        return text, was, state._replace(date_ms=wall_ms) if self._local.is_trusted else state

    def _save(self, state: State, expected: str | None) -> bool:
        self._text = dumped(state)
        return not self._metadata.keeps_notes or self._metadata.put_note(NOTE, self._text, expected)

    def _tell(self, state: State) -> None:
        floor_ms = max(state.date_ms, state.wall_ms) - JUMP_MIN_MS
        self._local.set(state.machines[-1].reading.monotonic_ms, state.moment().date_ms, floor_ms)


def advanced(state: State | None, now: Reading) -> State:
    """Return the state after a new reading. `state` is None for the first one."""
    if state is None:
        return State(now.wall_ms, now.wall_ms, (Machine(now, now.wall_ms),), (Span(now.wall_ms, now.wall_ms, True),))
    mine = next((each for each in state.machines if each.reading.boot == now.boot), None)
    steady_ms, unwatched_ms = state.steady_ms, 0
    if mine is not None:
        elapsed_ms = max(now.monotonic_ms - mine.reading.monotonic_ms, 0)
        steady_ms = max(steady_ms, mine.steady_ms + min(elapsed_ms, UNWATCHED_MAX_MS))
        unwatched_ms = max(mine.steady_ms + elapsed_ms - steady_ms, 0)
    # After a pause of all machines the others are dropped, so that none of them counts the same pause again.
    present = [each for each in state.machines if not unwatched_ms and steady_ms - each.steady_ms <= ABSENT_AFTER_MS]
    machines = (*(each for each in present if each is not mine), Machine(now, steady_ms))[-MACHINES_MAX:]
    watched_ms = steady_ms - state.steady_ms
    new = State(steady_ms, state.date_ms + watched_ms + unwatched_ms, machines, state.spans)
    # Only a machine that saved between two readings of this one is surely another one, and not this one's last boot.
    since = () if mine is None else state.machines[state.machines.index(mine) + 1 :]
    witnesses = [each for each in since if each in present and each.reading.kernel != now.kernel]
    return _with_spans(state, new._replace(date_ms=_corrected(new, witnesses, watched_ms)), watched_ms + unwatched_ms)


def _corrected(state: State, witnesses: Sequence[Machine], watched_ms: int) -> int:
    """Return the date, moved towards the wall clocks as far as no single wrong one can mislead it."""
    now = state.machines[-1].reading
    if witnesses:  # one of the clocks is right, so the true date lies between them
        low_ms = min(now.wall_ms, *(each.reading.wall_ms for each in witnesses))
        high_ms = max(now.wall_ms, *(each.wall_at(state.steady_ms) + LAG_MAX_MS for each in witnesses))
        return min(max(state.date_ms, low_ms), high_ms)
    if any(each.reading.kernel != now.kernel for each in state.machines):
        return state.date_ms  # until the other machine saves again, or has left
    step_ms = watched_ms // SLEW
    return min(max(state.earliest_ms, state.date_ms - step_ms), state.date_ms + step_ms)


def _with_spans(was: State, now: State, elapsed_ms: int) -> State:
    """Return the new state, with a new span if the earliest wall clock has jumped."""
    last = was.spans[-1]
    if abs(now.wall_ms - (last.wall_ms + now.steady_ms - last.start_ms)) <= JUMP_MIN_MS:
        return now
    # The wall clock was set at some time since the last reading, so a stamp from the gap may be as young as now.
    gap = Span(was.steady_ms, min(was.wall_ms, now.wall_ms - elapsed_ms), False)
    return now._replace(spans=_bounded((*was.spans, gap, Span(now.steady_ms, now.wall_ms, True))))


def _bounded(spans: tuple[Span, ...]) -> tuple[Span, ...]:
    """Merge the oldest spans if there are too many. The lower of two wall-clock times is true for the merged span."""
    while len(spans) > SPANS_MAX:
        first, second, *rest = spans
        spans = (Span(first.start_ms, min(first.wall_ms, second.wall_ms), False), *rest)
    return spans


def _must_be_saved(was: State, now: State) -> bool:
    mine = now.machines[-1]
    saved = next((each for each in was.machines if each.reading.boot == mine.reading.boot), None)
    return saved is None or was.spans != now.spans or mine.steady_ms - saved.steady_ms >= SAVE_EVERY_MS


def _warn(was: State | None, now: State) -> None:
    """Log wall clocks that are far from the store's date: after a jump, and then once an hour."""
    differences_ms = [each.wall_at(now.steady_ms) - now.date_ms for each in now.machines]
    if was is None or max(map(abs, differences_ms)) <= DIFFERENCE_MAX_MS:
        return
    is_news = was.spans != now.spans or len(was.machines) < len(now.machines)
    if is_news or was.steady_ms // WARN_EVERY_MS != now.steady_ms // WARN_EVERY_MS:
        fields = {
            "this_machine_ahead_s": round(differences_ms[-1] / 1_000),
            "others_ahead_s": [round(each / 1_000) for each in differences_ms[:-1]],
            "advice": "Correct the wrong clock. If all are right, run: bleepstore clock --accept",
        }
        _log.warning("clock.differs", extra=fields)


def dumped(state: State) -> str:
    return json.dumps(state, separators=(",", ":"))


def loaded(text: str | None) -> State | None:
    """Return the saved state, or None if there is none that can be read. The clock then starts again."""
    try:
        steady_ms, date_ms, machines, spans = json.loads(text or "null")
        known = tuple(Machine(Reading(*reading), at_ms) for reading, at_ms in machines)
        return State(steady_ms, date_ms, known, tuple(Span(*span) for span in spans)) if known and spans else None
    except (ValueError, TypeError):
        return None


def _loaded_former(text: str | None) -> State | None:
    """Return the state that an earlier release saved. It has one reading, whose wall clock becomes the date."""
    try:
        steady_ms, reading, spans = json.loads(text or "null")
        return loaded(json.dumps([steady_ms, Reading(*reading).wall_ms, [[reading, steady_ms]], spans]))
    except (ValueError, TypeError):
        return None


def boot_id() -> str:
    """Return an id that all processes with the same monotonic clock share, or a random one if it cannot be read.

    The part before the slash identifies the kernel, whose containers all have the same wall clock.
    """
    try:
        with open("/proc/sys/kernel/random/boot_id") as file:
            boot = file.read().strip()
    except OSError:
        return f"unknown/{secrets.token_hex(16)}"
    try:
        return f"{boot}/{os.stat('/proc/self/ns/time').st_ino}"  # a container may have a monotonic clock of its own
    except OSError:
        return boot  # before Linux 5.6 all containers share one clock


__all__ = ["Moment", "Reading", "Span", "State", "StoreClock", "advanced", "boot_id", "dumped", "loaded"]
