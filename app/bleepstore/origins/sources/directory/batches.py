"""Makes the small changes that wait for one disk together, so that they share syncs, and then a metadata commit.

A change is a generator that yields each sync that it needs, and gets that sync's error if there is one.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Hashable
from functools import cache
from typing import Any, Final, NamedTuple

from bleepstore import runtime
from bleepstore.runtime import Ticket

CHANGES_MAX: Final = 64  # in a batch; each holds three descriptors
WAIT_MAX_S: Final = 86_400.0  # a request that has received its body should not fail because the disk is slow


class Sync(NamedTuple):
    subject: Hashable  # one call serves all changes of a batch that have the same
    call: Callable[[], object]


type Change[T] = Generator[Sync, None, T]
type _Tickets = list[Ticket[Change[Any], Any]]


def run_together[T](device: int, change: Change[T]) -> T:
    result: T = _thread_of(device).submit(change, WAIT_MAX_S)
    return result


def run_alone[T](change: Change[T]) -> T:
    """Make a change in this thread, which blocks."""
    ticket: Ticket[Change[T], T] = Ticket(change, 0.0)
    _perform([ticket])
    if ticket.error is not None:
        raise ticket.error
    return ticket.result  # type: ignore[return-value]


@cache
def _thread_of(device: int) -> runtime.SerialThread[Change[Any], Any]:
    thread: runtime.SerialThread[Change[Any], Any] = runtime.SerialThread(
        f"origin-{device}", _perform, group_max=CHANGES_MAX
    )
    thread.start()
    return thread


def _perform(tickets: _Tickets) -> None:
    ready: list[tuple[_Tickets, OSError | None]] = [(tickets, None)]
    while ready:
        waiting: dict[Hashable, tuple[Sync, _Tickets]] = {}
        for group, failure in ready:
            for ticket in group:
                try:
                    sync = next(ticket.item) if failure is None else ticket.item.throw(failure)
                    waiting.setdefault(sync.subject, (sync, []))[1].append(ticket)
                except StopIteration as end:
                    ticket.result = end.value
                except Exception as error:
                    ticket.error = error
        ready = [(group, _failure_of(sync)) for sync, group in waiting.values()]


def _failure_of(sync: Sync) -> OSError | None:
    try:
        sync.call()
    except OSError as error:
        return error
    return None
