"""Conflicting changes in one worker take turns."""

from __future__ import annotations

from tests.unit.gevent_child import in_gevent

COUNTER = """
from contextlib import closing
from gevent.event import Event
from bleepstore.runtime.turns import Turns
value, tries = 0, 0
def add(turns, commit=lambda: gevent.sleep(0)):
    global value, tries
    with closing(turns.attempts(20)) as attempts:
        for _ in attempts:
            seen, tries = value, tries + 1
            commit()
            if seen == value:
                value += 1
                return
def in_turn(turns):
    held = turns.attempts(2)
    next(held), next(held)
    return held
"""


def test_changes_that_have_conflicted_once_do_not_conflict_again() -> None:
    printed = in_gevent(
        COUNTER
        + """
turns = Turns(PATIENCE_S)
gevent.joinall([gevent.spawn(add, turns) for _ in range(30)], raise_error=True)
print(value, tries)
"""
    )
    assert printed == "30 59"


def test_a_new_change_waits_only_while_another_has_its_turn() -> None:
    printed = in_gevent(
        COUNTER
        + """
turns = Turns(PATIENCE_S)
held, new = in_turn(turns), gevent.spawn(add, turns)
gevent.idle()
print(tries)
held.close()
new.get()
committed = Event()
together = [gevent.spawn(add, turns, committed.wait) for _ in range(3)]
gevent.idle()
print(tries)
committed.set()
gevent.joinall(together, raise_error=True)
"""
    )
    assert printed.split() == ["0", "4"]


def test_a_change_that_keeps_its_turn_does_not_stop_the_others() -> None:
    printed = in_gevent(COUNTER + "turns = Turns(0.01)\nheld = in_turn(turns)\nadd(turns)\nprint(value, tries)")
    assert printed == "1 1"
