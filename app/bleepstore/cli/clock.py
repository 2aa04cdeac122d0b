"""`bleepstore clock`: compares the store's clock with the wall clocks of the machines that use the store.

The store keeps its own clock in the metadata, to decide when locks end and objects expire.
"""

from __future__ import annotations

from bleepstore.bootstrap.command_store import opened
from bleepstore.cli.invocation import OK, Commands, Invocation
from bleepstore.cli.tables import short_date
from bleepstore.core.clock.store_clock import DIFFERENCE_MAX_MS, StoreClock
from bleepstore.core.mode import Effect


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("clock", run, text)
    parser.add_argument(
        "--accept",
        action="store_true",
        help="first set the store's date to this machine's clock; make sure that it is correct, because objects "
        "that have expired by then are deleted",
    )


def run(invocation: Invocation) -> int:
    """Print the time on the store's clock, which is kept in the metadata, and on each machine's wall clock.

    With --accept, first set the store's clock to this machine's time. Return the exit status: 1 if any wall
    clock differs from the store's clock by more than DIFFERENCE_MAX_MS, otherwise 0.
    """
    with opened(invocation.config, Effect.NONE) as store:
        clock = StoreClock(store)
        state = clock.accept() if invocation.options.accept else clock.peek()
    print(f"{short_date(state.date_ms)}  the store")
    walls_ms = [each.wall_at(state.steady_ms) for each in reversed(state.machines)]
    for number, wall_ms in enumerate(walls_ms):
        name = "another machine" if number else "this machine"
        print(f"{short_date(wall_ms)}  {name} ({round((wall_ms - state.date_ms) / 1_000):+} s)")
    if all(abs(wall_ms - state.date_ms) <= DIFFERENCE_MAX_MS for wall_ms in walls_ms):
        return OK
    print("Correct the wrong clock. If all are right, run: bleepstore clock --accept")
    return 1
