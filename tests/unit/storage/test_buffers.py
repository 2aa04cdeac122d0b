"""A pool keeps the buffers that its load needs, and releases those of a past burst."""

from __future__ import annotations

from bleepstore.storage.buffers import KEEP_S, Buffers


def test_the_buffers_of_a_burst_are_reused_at_first_and_released_later() -> None:
    now_s = 0.0
    pool = Buffers(lambda: now_s)
    burst = [pool.take() for _ in range(4)]
    for buffer in burst:
        pool.give_back(buffer)
    again = [pool.take() for _ in burst]
    assert {*map(id, again)} == {*map(id, burst)}
    for buffer in again:
        pool.give_back(buffer)
    now_s += KEEP_S + 1
    pool.give_back(pool.take())
    assert len({id(each) for each in [pool.take() for _ in burst]} & {*map(id, burst)}) == 1
