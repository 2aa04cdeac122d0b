"""Threads and greenlets: grouping and withdrawing work, without blocking the gevent hub.

Each gevent case runs in its own process.
"""

from __future__ import annotations

import threading

import pytest

from bleepstore import runtime
from bleepstore.domain.errors import SlowDown
from tests.support.waiting import PATIENCE_S
from tests.unit.gevent_child import in_gevent


def double(tickets: list[runtime.Ticket[int, int]]) -> None:
    for ticket in tickets:
        if ticket.item < 0:
            ticket.error = ValueError(ticket.item)
        else:
            ticket.result = ticket.item * 2


def test_every_submitter_gets_its_own_result() -> None:
    thread: runtime.SerialThread[int, int] = runtime.SerialThread("double", double)
    thread.start()
    answers: list[list[int]] = [[] for _ in range(8)]

    def ask(answer: list[int], base: int) -> None:
        answer.extend(thread.submit(base + offset) for offset in range(200))

    askers = [threading.Thread(target=ask, args=(answers[n], n * 1000)) for n in range(8)]
    for asker in askers:
        asker.start()
    for asker in askers:
        asker.join()
    thread.stop()
    assert answers == [[(n * 1000 + offset) * 2 for offset in range(200)] for n in range(8)]


def test_an_error_is_raised_only_to_its_submitter() -> None:
    thread: runtime.SerialThread[int, int] = runtime.SerialThread("double", double)
    thread.start()
    with pytest.raises(ValueError, match="-1"):
        thread.submit(-1)
    assert thread.submit(2) == 4
    thread.stop()


def test_work_not_begun_in_time_is_withdrawn_and_never_done() -> None:
    begun, go_on, done = threading.Event(), threading.Event(), []

    def block(tickets: list[runtime.Ticket[str, None]]) -> None:
        for ticket in tickets:
            done.append(ticket.item)
        begun.set()
        go_on.wait(PATIENCE_S)

    thread: runtime.SerialThread[str, None] = runtime.SerialThread("block", block, group_max=1)
    thread.start()
    first = threading.Thread(target=thread.submit, args=("first",))
    first.start()
    begun.wait(PATIENCE_S)
    with pytest.raises(SlowDown):
        thread.submit("late", wait_max_s=0.05)
    go_on.set()
    first.join()
    thread.stop()
    assert done == ["first"]


def test_a_full_pool_runs_jobs_in_order_and_skips_those_of_killed_callers() -> None:
    printed = in_gevent("""
pool, done = runtime.Threads(1), []
first = gevent.spawn(pool.offload, hold, ())
waiting = [gevent.spawn(pool.offload, done.append, n) for n in range(4)]
run_hub_until(begun.is_set)
first.kill()
waiting[1].kill()
print(done)
go_on.set()
gevent.joinall(waiting)
print(done, pool.begin(len, done)(), _thread._count())
pool.close()
run_hub_until(lambda: _thread._count() == 0)
""")
    assert printed.splitlines() == ["[]", "[0, 2, 3] 3 1"]


def test_a_transfer_that_is_under_way_outwaits_a_new_one() -> None:
    printed = in_gevent("""
from bleepstore.domain.errors import SlowDown
pool = runtime.Threads(1, 0.01)
def go_on_reading():
    runtime.IS_UNDER_WAY.set(True)
    return pool.offload(str, "served")
first, running = gevent.spawn(pool.offload, hold, ()), gevent.spawn(go_on_reading)
run_hub_until(begun.is_set)
try:
    pool.offload(str)
except SlowDown:
    go_on.set()
    print("refused", running.get())
""")
    assert printed == "refused served"


def test_a_pool_reuses_its_thread_and_keeps_nothing_of_a_failed_job() -> None:
    printed = in_gevent("""
import gc, weakref
gc.disable()
for _ in range(3):
    argument = set()
    alive = weakref.ref(argument)
    try:
        runtime.offload(lambda each: each.pop(), argument)
    except KeyError:
        del argument
    run_hub_until(lambda: alive() is None)
print(_thread._count())
""")
    assert printed == "1"


def test_the_hub_keeps_running_while_greenlets_wait_for_the_thread() -> None:
    printed = in_gevent("""
def slow(tickets):
    hold(tickets)
    for ticket in tickets:
        ticket.result = len(tickets)
thread = runtime.SerialThread("slow", slow)
thread.start()
waiting = [gevent.spawn(thread.submit, n) for n in range(20)]
run_hub_until(begun.is_set)
for _ in range(10):
    gevent.sleep(0.001)
all_wait = not any(greenlet.ready() for greenlet in waiting)
go_on.set()
gevent.joinall(waiting)
print(all_wait, sum(greenlet.value is not None for greenlet in waiting), max(g.value for g in waiting) > 1)
""")
    assert printed == "True 20 True"


def test_items_submitted_in_one_loop_iteration_form_one_group() -> None:
    printed = in_gevent("""
nap = time.sleep
groups = []
thread = runtime.SerialThread("count", lambda tickets: groups.append(len(tickets)))
import queue
idle = threading.Semaphore(0)
class Bell(queue.SimpleQueue):
    def get(self):
        idle.release()
        return super().get()
thread._bell = Bell()
thread.start()
def ask(n):
    nap(0.002)  # a system call: the thread could run meanwhile
    thread.submit(n)
for _ in range(3):
    assert idle.acquire(timeout=PATIENCE_S)  # the thread has nothing to do and waits
    gevent.joinall([gevent.spawn(ask, n) for n in range(20)])
print(groups)
""")
    assert printed == "[20, 20, 20]"


def test_a_greenlet_that_waits_too_long_gets_slow_down() -> None:
    printed = in_gevent("""
from bleepstore.domain.errors import SlowDown
thread = runtime.SerialThread("slow", hold, group_max=1)
thread.start()
first = gevent.spawn(thread.submit, 1)
run_hub_until(begun.is_set)
try:
    thread.submit(2, 0.05)
except SlowDown:
    print("withdrawn")
go_on.set()
first.get()
""")
    assert printed == "withdrawn"


def test_a_raw_greenlet_can_submit_and_is_resumed_with_its_result() -> None:
    printed = in_gevent("""
import greenlet
thread = runtime.SerialThread("double", lambda tickets: [setattr(ticket, "result", ticket.item * 2) for ticket in tickets])
thread.start()
answers = []
def ask():
    for n in range(3):
        answers.append(thread.submit(n))
hub = gevent.get_hub()
for _ in range(4):
    hub.loop.run_callback(greenlet.greenlet(ask, hub).switch)
run_hub_until(lambda: len(answers) == 12)
print(sorted(answers))
""")
    assert printed == str(sorted([0, 2, 4] * 4))


def test_a_greenlet_that_was_killed_while_it_waited_is_not_woken_again() -> None:
    printed = in_gevent("""
done, happened = [], []
def slow(tickets):
    hold(tickets)
    done.extend(ticket.item for ticket in tickets)
thread = runtime.SerialThread("slow", slow)
thread.start()
def ask():
    try:
        thread.submit(1)
    finally:
        happened.append("killed")
        gevent.get_hub().switch()  # a wake-up for the answer would end this
        happened.append("woken")
asking = gevent.spawn(ask)
run_hub_until(begun.is_set)
asking.kill(block=False)
run_hub_until(lambda: happened)
go_on.set()
thread.submit(2)  # answers come in order
print(done, happened)
""")
    assert printed == "[1, 2] ['killed']"


def test_a_greenlet_that_raises_after_resuming_does_not_block_other_results() -> None:
    printed = in_gevent("""
import greenlet
hub, answered = gevent.get_hub(), []
hub.handle_error = lambda *_: print("noted")
def one_group():
    wait_until(lambda: thread.depth() == 3, "all three")
thread = runtime.SerialThread("nothing", lambda tickets: None, prepare=one_group)
thread.start()
def ask(n):
    thread.submit(n)
    answered.append(n)
    print("answered", n)
    if n == 0:
        raise KeyError(n)
for n in range(3):
    hub.loop.run_callback(greenlet.greenlet(ask, hub).switch, n)
run_hub_until(lambda: len(answered) == 3)
""")
    assert printed.splitlines() == ["answered 0", "noted", "answered 1", "answered 2"]


def test_submit_all_returns_a_separate_outcome_for_each_item() -> None:
    """A greenlet submits the items as one group and withdraws some of them. A thread submits items too."""
    body = """
groups = []
def double(tickets):
    groups.append(len(tickets))
    for ticket in tickets:
        ticket.result = ticket.item * 2
thread = runtime.SerialThread("double", double, group_max=50)
thread.start()
print([ticket.result for ticket in thread.submit_all(range(120))] == [n * 2 for n in range(120)])
print(len(groups) <= 4, thread.submit_all([]))
class HeldUntilLate(runtime.SerialThread):
    def _give_up(self, late):
        if late:
            begun.wait(PATIENCE_S)
            super()._give_up(late)
            go_on.set()
slow = HeldUntilLate("slow", hold, group_max=2)
slow.start()
late = slow.submit_all(range(6), 0.1)
print([type(ticket.error).__name__ for ticket in late])
"""
    expected = ["True", "True []", str(["NoneType"] * 2 + ["SlowDown"] * 4)]
    assert in_gevent(body).splitlines() == expected
    assert in_gevent("runtime._gevent = None\n" + body).splitlines() == expected


def test_offloaded_work_runs_concurrently_and_its_exception_is_raised_without_logging() -> None:
    printed = in_gevent("""
together = threading.Barrier(8, timeout=PATIENCE_S)
offloaded = [gevent.spawn(runtime.offload, together.wait) for _ in range(8)]
print(sorted(each.get() for each in offloaded) == list(range(8)))
try:
    runtime.offload(int, "x")
except ValueError:
    print("raised")
print(runtime.gather([lambda n=n: n for n in range(5)], 2))
""")
    assert printed.splitlines() == ["True", "raised", "[0, 1, 2, 3, 4]"]


def test_after_a_failure_gather_waits_for_the_running_jobs_and_starts_no_more() -> None:
    printed = in_gevent("""
from gevent.event import Event
has_failed = Event()
def slow():
    has_failed.wait()
    runtime.offload(int, "1")
    print("finished")
def fail():
    has_failed.set()
    raise ValueError("raised")
try:
    runtime.gather([slow, fail, lambda: print("started")], 2)
except ValueError as error:
    print(error)
""")
    assert printed.splitlines() == ["finished", "raised"]


def test_gather_keeps_the_order_of_results_and_reuses_its_greenlets() -> None:
    printed = in_gevent("""
from gevent.event import Event
is_second_done, greenlets = Event(), set()
def job(action):
    greenlets.add(gevent.getcurrent())
    return action()
for _ in range(2):
    is_second_done.clear()
    print(runtime.gather([lambda: job(is_second_done.wait), lambda: job(is_second_done.set)], 2), len(greenlets))
""")
    assert printed.splitlines() == ["[True, None] 2"] * 2


def test_long_paced_work_lets_the_hub_poll_sockets() -> None:
    """With `sleep(0)`, the replies would arrive only after all the work.

    The event loop resumes such greenlets before it polls sockets.
    """
    printed = in_gevent("""
from gevent import socket
ours, theirs = socket.socketpair()
def answer():
    while request := theirs.recv(1):
        theirs.send(request)
gevent.spawn(answer)
turns = []
def ask():
    for _ in range(5):
        ours.send(b"?")
        ours.recv(1)
        turns.append(is_done)
is_done = False
asking = gevent.spawn(ask)
def work():
    global is_done
    for _ in runtime.paced(range(50)):
        until = time.perf_counter() + 0.002
        while time.perf_counter() < until:
            pass
    is_done = True
gevent.spawn(work).get()
asking.get()
print(turns)
""")
    assert printed == "[False, False, False, False, False]"


def test_short_work_is_not_interrupted() -> None:
    printed = in_gevent("""
runtime.STEP_MAX_S = NEVER_S
others = []
gevent.spawn(others.append, 1)
print([len(others) for _ in runtime.paced(range(100))] == [0] * 100)
""")
    assert printed == "True"


def test_paced_iteration_works_without_a_hub() -> None:
    assert list(runtime.paced(iter("abc"))) == ["a", "b", "c"]
