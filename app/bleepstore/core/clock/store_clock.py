"""The store's clock, which all servers share through the metadata. It protects them against wrong wall clocks.

Any wall clock can be wrong or jump, for example because of a dead battery, the first NTP reply or an operator's
mistake. The store's clock therefore keeps two values of its own:

* *Steady time* counts elapsed time, and decides when grace periods and leases end. It is measured with the machines'
  monotonic clocks. Time during which no process reads the store's clock may be counted only in part (see `advanced`).
* The *date* is an estimate of the real date and time. It decides when object locks end and when lifecycle rules apply.
  It advances with steady time, and is also corrected towards the wall clocks. On a single machine the correction is
  slow, in case the wall clock is wrong. It is immediate if two machines agree, or if the operator confirms that a
  machine's clock is right.

docs/operate/clocks.md states what the clock guarantees, and the limits of that guarantee.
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
from bleepstore.metadata import properties
from bleepstore.metadata.features.upkeep import Proposal, Swap
from bleepstore.util import syscalls

SAVE_EVERY_MS: Final = 60_000
LAG_MAX_MS: Final = 90_000  # the most that two machines' steady times differ: one save interval, plus the next reading
ABSENT_AFTER_MS: Final = 300_000  # a machine that has not saved the clock for this long is considered gone
SLEW: Final = 100  # on a single machine, the date moves towards the wall clock by 1/SLEW of the elapsed time
DIFFERENCE_MAX_MS: Final = 300_000  # two clocks that differ by no more than this are both considered correct
WARN_EVERY_MS: Final = 3_600_000
MACHINES_MAX: Final = 200
SPANS_MAX: Final = 50
TRIES_MAX: Final = 10

_log = logging.getLogger("bleepstore.clock")


class Reading(NamedTuple):
    """One machine's monotonic and wall-clock times, read together.

    The field `boot` identifies the monotonic clock that was read. The monotonic times of two readings can be compared
    only if that field is the same in both.
    """

    boot: str
    monotonic_ms: int
    wall_ms: int

    @property
    def kernel(self) -> str:
        return self.boot.partition("/")[0]


class Machine(NamedTuple):
    """One machine's entry in the state of the store's clock.

    `reading` holds the values that the machine last read from its monotonic and wall clocks. `steady_ms` is the store's
    steady time at that moment. Steady time is a count of elapsed milliseconds that all machines share.
    """

    reading: Reading
    steady_ms: int

    def wall_at(self, steady_ms: int) -> int:
        """Return the time that this machine's wall clock would show at `steady_ms`, extrapolated from its last reading.

        `steady_ms` is in steady time: a count of elapsed milliseconds that all machines of the store share.
        """
        return self.reading.wall_ms + steady_ms - self.steady_ms


class State(NamedTuple):
    """The state of the clock that all machines of a store share, as saved in the metadata.

    The field `machines` is ordered by when each machine last read the clock, with the most recent reader last.
    """

    steady_ms: int
    date_ms: int
    machines: tuple[Machine, ...]
    spans: tuple[Span, ...]

    @property
    def earliest_ms(self) -> int:
        """The earliest time that any machine's wall clock shows."""
        return min(each.wall_at(self.steady_ms) for each in self.machines)

    @property
    def wall_ms(self) -> int:
        """The earliest timestamp that any of the store's machines could give to a row or file written now.

        This is the time on the wall clock that is furthest behind, minus a safety margin if there are several machines.
        """
        # The other machines' wall clocks are extrapolated using steady time, on which two machines can disagree by up
        # to LAG_MAX_MS.
        return self.earliest_ms - (LAG_MAX_MS if len(self.machines) > 1 else 0)

    def moment(self) -> Moment:
        """Return this state as a `Moment`, the form in which other modules use the current time.

        The result's `is_ahead` flag is true if the wall clock of the machine that took the latest reading is far ahead
        of another machine's.
        """
        is_ahead = self.machines[-1].reading.wall_ms - self.earliest_ms > DIFFERENCE_MAX_MS
        return Moment(self.steady_ms, self.wall_ms, self.spans, min(self.date_ms, self.earliest_ms), is_ahead)


class StoreClock:
    """Reads and updates the store's clock, the time that all servers share through the metadata.

    Any process may use this class. The parameter `boot` identifies the machine's current boot (see `boot_id`). Every
    reading also updates the process's `LocalClock`, which supplies an estimated time between readings.

    The clock's state is read with `MetadataStore.note()`, so every method can raise that call's errors.
    """

    def __init__(self, store: Store, *, boot: str | None = None) -> None:
        self._metadata = store.metadata
        self._local = store.local_clock or LocalClock(store.now_ms, store.monotonic)
        self._boot = boot or boot_id()

    def read(self) -> Moment:
        """Return the current time on the clock that all of the store's servers share.

        The reading is also saved in the metadata in these cases:

        * The saved state has no reading from this machine.
        * A wall clock has jumped.
        * At least SAVE_EVERY_MS has passed since this machine's last saved reading.
        """
        for _ in range(TRIES_MAX):
            text, previous, state = self._load()
            if text is not None and previous is not None and not _must_be_saved(previous, state, SAVE_EVERY_MS):
                break
            try:
                if self._save(state, text):
                    _warn(previous, state)
                    break
            except S3Error:
                break  # a full disk must not stop the sweep from freeing space; the next reading saves the state
        self._update_local_clock(state)
        return state.moment()

    def propose(self) -> Proposal | None:
        """Return a reading to save along with another commit, or None if this machine's last one is recent."""
        text, previous, state = self._load()
        if previous is not None and not _must_be_saved(previous, state, SAVE_EVERY_MS // 2):
            return None
        return Proposal(Swap(properties.CLOCK.name, dumped(state), text), lambda: _warn(previous, state))

    def peek(self) -> State:
        """Return the clock's state, advanced to the present time, without saving it in the metadata."""
        *_, state = self._load()
        self._update_local_clock(state)
        return state

    def difference_s(self) -> float:
        """Return how many seconds this machine's wall clock is ahead of the store's own estimate of the real time."""
        *_, state = self._load()
        return (state.machines[-1].reading.wall_ms - state.date_ms) / 1_000

    def accept(self) -> State:
        """Set the store's estimate of the real time to this machine's wall clock, and return the clock's new state.

        This is for an operator who has confirmed that the wall clock is right. The saved readings of other machines are
        dropped, because those machines may be gone. A machine that is still running is added again when it next reads
        the clock.
        """
        for _ in range(TRIES_MAX):
            text, _, state = self._load()
            mine = state.machines[-1]
            state = _with_spans(state, state._replace(date_ms=mine.reading.wall_ms, machines=(mine,)), 0)
            if self._save(state, text):
                self._update_local_clock(state)
                return state
        raise SlowDown("Other processes keep saving the store's clock.")

    def _load(self) -> tuple[str | None, State | None, State]:
        """Load the clock's saved state.

        Return three values: the saved text, the state parsed from that text, and that state advanced to the present
        time.
        """
        metadata = self._metadata
        text = properties.CLOCK.text(metadata)
        previous = loaded(text)
        if text is None:
            previous = _loaded_former(properties.FORMER_CLOCK.text(metadata))
        # Read the wall clock first, so that a pause before the monotonic reading cannot make anything seem older.
        wall_ms = self._local.wall_ms()
        state = advanced(previous, Reading(self._boot, int(self._local.monotonic() * 1_000), wall_ms))
        return text, previous, state._replace(date_ms=wall_ms) if self._local.is_trusted else state

    def _save(self, state: State, expected: str | None) -> bool:
        return properties.CLOCK.swap(self._metadata, dumped(state), expected)

    def _update_local_clock(self, state: State) -> None:
        floor_ms = max(state.date_ms, state.wall_ms) - JUMP_MIN_MS
        self._local.set(state.machines[-1].reading.monotonic_ms, state.moment().date_ms, floor_ms)


def advanced(state: State | None, now: Reading) -> State:
    """Return the state of the store's shared clock, advanced to the time of the reading `now`.

    `now` is a new reading of this machine's monotonic and wall clocks. `state` is the previous state, or None if the
    shared clock has never been read.
    """
    if state is None:
        return State(now.wall_ms, now.wall_ms, (Machine(now, now.wall_ms),), (Span(now.wall_ms, now.wall_ms, True),))
    # A monotonic clock can be compared only with its own earlier readings, and a reboot starts a new one. If the store
    # has only one machine, steady time therefore does not advance across a reboot.
    mine = next((each for each in state.machines if each.reading.boot == now.boot), None)
    steady_ms, unwatched_ms = state.steady_ms, 0
    if mine is not None:
        elapsed_ms = max(now.monotonic_ms - mine.reading.monotonic_ms, 0)
        # However long the gap between two readings, steady time advances by at most UNWATCHED_MAX_MS.
        steady_ms = max(steady_ms, mine.steady_ms + min(elapsed_ms, UNWATCHED_MAX_MS))
        unwatched_ms = max(mine.steady_ms + elapsed_ms - steady_ms, 0)
    # If no machine has read the clock for a long time, drop the other machines from the state. Otherwise each of them
    # would add the same gap again.
    present = [each for each in state.machines if not unwatched_ms and steady_ms - each.steady_ms <= ABSENT_AFTER_MS]
    machines = (*(each for each in present if each is not mine), Machine(now, steady_ms))[-MACHINES_MAX:]
    watched_ms = steady_ms - state.steady_ms
    new = State(steady_ms, state.date_ms + watched_ms + unwatched_ms, machines, state.spans)
    # A witness is another machine that saved the clock since this machine's previous reading. An older entry does not
    # count, because it might come from an earlier boot of this machine.
    since = () if mine is None else state.machines[state.machines.index(mine) + 1 :]
    witnesses = [each for each in since if each in present and each.reading.kernel != now.kernel]
    return _with_spans(state, new._replace(date_ms=_corrected(new, witnesses, watched_ms)), watched_ms + unwatched_ms)


def _corrected(state: State, witnesses: Sequence[Machine], watched_ms: int) -> int:
    """Return the store's estimate of the real time (`state.date_ms`), corrected towards the machines' wall clocks.

    `witnesses` are the other machines that have saved a clock reading since this machine's previous reading.
    `watched_ms` is the steady time that has passed since the previous state.

    A single wrong wall clock cannot make the estimate jump:

    * If there are witnesses, the estimate is clamped between the earliest and the latest wall clock, counting theirs
      and this machine's.
    * If the store has other machines but none is a witness, the estimate is not corrected.
    * If this is the only machine, the estimate moves towards its wall clock by at most `watched_ms // SLEW`.
    """
    now = state.machines[-1].reading
    if witnesses:  # at least one clock is right, so the true date is within their range
        low_ms = min(now.wall_ms, *(each.reading.wall_ms for each in witnesses))
        high_ms = max(now.wall_ms, *(each.wall_at(state.steady_ms) + LAG_MAX_MS for each in witnesses))
        return min(max(state.date_ms, low_ms), high_ms)
    if any(each.reading.kernel != now.kernel for each in state.machines):
        return state.date_ms  # wait until the other machine saves again or is considered gone
    step_ms = watched_ms // SLEW
    return min(max(state.earliest_ms, state.date_ms - step_ms), state.date_ms + step_ms)


def _with_spans(previous: State, now: State, elapsed_ms: int) -> State:
    """Return the state `now`, with any jump of the wall clock since the state `previous` added to its `spans`.

    The field `spans` is the history of the wall clock: a list of periods, with a new period after each jump.
    """
    last = previous.spans[-1]
    # If several machines use the store, `now.wall_ms` follows only the wall clock that is furthest behind.
    if abs(now.wall_ms - (last.wall_ms + now.steady_ms - last.start_ms)) <= JUMP_MIN_MS:
        return now
    # The wall clock jumped at an unknown time since the last reading, so a timestamp from the gap may be brand new.
    gap = Span(previous.steady_ms, min(previous.wall_ms, now.wall_ms - elapsed_ms), False)
    return now._replace(spans=_bounded((*previous.spans, gap, Span(now.steady_ms, now.wall_ms, True))))


def _bounded(spans: tuple[Span, ...]) -> tuple[Span, ...]:
    """Limit the history of the wall clock (`spans`) to SPANS_MAX periods, by merging the oldest periods."""
    while len(spans) > SPANS_MAX:
        first, second, *rest = spans
        # No row or file written during a period has a timestamp below the period's `wall_ms`. Taking the minimum keeps
        # that true for the merged period.
        spans = (Span(first.start_ms, min(first.wall_ms, second.wall_ms), False), *rest)
    return spans


def _must_be_saved(previous: State, now: State, every_ms: int) -> bool:
    mine = now.machines[-1]
    saved = next((each for each in previous.machines if each.reading.boot == mine.reading.boot), None)
    return saved is None or previous.spans != now.spans or mine.steady_ms - saved.steady_ms >= every_ms


def _warn(previous: State | None, now: State) -> None:
    """Log a warning if any machine's wall clock is far from the store's own estimate of the real time.

    The warning is logged when a wall clock has jumped or a machine has joined, and is then repeated once an hour.
    """
    differences_ms = [each.wall_at(now.steady_ms) - now.date_ms for each in now.machines]
    if previous is None or max(map(abs, differences_ms)) <= DIFFERENCE_MAX_MS:
        return
    has_changed = previous.spans != now.spans or len(previous.machines) < len(now.machines)
    if has_changed or previous.steady_ms // WARN_EVERY_MS != now.steady_ms // WARN_EVERY_MS:
        fields = {
            "this_machine_ahead_s": round(differences_ms[-1] / 1_000),
            "others_ahead_s": [round(each / 1_000) for each in differences_ms[:-1]],
            "advice": "Correct the wrong clock. If all are right, run: bleepstore clock --accept",
        }
        _log.warning("clock.differs", extra=fields)


def dumped(state: State) -> str:
    return json.dumps(state, separators=(",", ":"))


def loaded(text: str | None) -> State | None:
    """Parse the clock's saved state.

    Return None if the state is missing or unreadable. The store's clock then starts again from this machine's wall
    clock.
    """
    try:
        steady_ms, date_ms, machines, spans = json.loads(text or "null")
        known = tuple(Machine(Reading(*reading), at_ms) for reading, at_ms in machines)
        return State(steady_ms, date_ms, known, tuple(Span(*span) for span in spans)) if known and spans else None
    except ValueError, TypeError:
        return None


def _loaded_former(text: str | None) -> State | None:
    """Parse the clock state in the format of earlier releases, or return None if it is missing or unreadable.

    That format describes only one machine and has no `date_ms`. The machine's saved wall-clock time is used as the
    date.
    """
    try:
        steady_ms, reading, spans = json.loads(text or "null")
        return loaded(json.dumps([steady_ms, Reading(*reading).wall_ms, [[reading, steady_ms]], spans]))
    except ValueError, TypeError:
        return None


def boot_id() -> str:
    """Return an id for this process's monotonic clock. Processes that share that clock get the same id.

    The id has the form "BOOT/NAMESPACE": the kernel's boot id, and the process's time namespace. Two containers on one
    kernel may have different monotonic clocks, but they always share the wall clock. Comparing only the BOOT parts
    therefore shows whether two processes use the same wall clock.

    If the kernel has no time namespaces, the id is just "BOOT". If the boot id cannot be read, the id is random.
    """
    boot = syscalls.kernel_boot_id()
    if boot is None:
        return f"unknown/{secrets.token_hex(16)}"
    try:
        return f"{boot}/{os.stat('/proc/self/ns/time').st_ino}"  # a container can have its own monotonic clock
    except OSError:
        return boot  # before Linux 5.6 all containers share one clock
