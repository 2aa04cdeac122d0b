"""`bleepstore clock`: compares the store's own clock with the wall clocks of the machines that use the store."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore.cli.failures import print_error
from bleepstore.cli.invocation import OK
from bleepstore.cli.store import opened
from bleepstore.cli.tables import short_date
from bleepstore.core.clock.store_clock import DIFFERENCE_MAX_MS, StoreClock
from bleepstore.domain.errors import S3Error

if TYPE_CHECKING:
    from bleepstore.config import Config


def show(config: Config, *, accepts: bool) -> int:
    """Print the time on the store's own clock and on the wall clock of each machine that uses the store.

    Return 1 if any wall clock is far from the store's clock, otherwise 0. If `accepts` is true, first set the store's
    clock to this machine's time.
    """
    with opened(config) as store:
        clock = StoreClock(store)
        try:
            state = clock.accept() if accepts else clock.peek()
        except S3Error as error:
            return print_error(error)
    print(f"{short_date(state.date_ms)}  the store")
    walls_ms = [each.wall_at(state.steady_ms) for each in reversed(state.machines)]
    for number, wall_ms in enumerate(walls_ms):
        name = "another machine" if number else "this machine"
        print(f"{short_date(wall_ms)}  {name} ({round((wall_ms - state.date_ms) / 1_000):+} s)")
    if all(abs(wall_ms - state.date_ms) <= DIFFERENCE_MAX_MS for wall_ms in walls_ms):
        return OK
    print("Correct the wrong clock. If all are right, run: bleepstore clock --accept")
    return 1
