"""Tests for the minimum rate at which a client must read."""

from __future__ import annotations

import pytest

from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.min_rate import TooSlow

BURST_BYTES = 128 << 10  # what Linux lets a local client read before it accepts more


def read_in_bursts(bytes_per_s: int) -> None:
    pace = WireLimits().send_pace()
    for _ in range(100):
        pace.note(BURST_BYTES / bytes_per_s - 1, 0)
        pace.note(1, BURST_BYTES)


def test_a_reader_at_the_minimum_rate_finishes_although_its_kernel_accepts_bursts() -> None:
    read_in_bursts(256)


def test_a_slower_reader_is_dropped() -> None:
    with pytest.raises(TooSlow):
        read_in_bursts(240)


def test_a_fast_start_does_not_excuse_a_stall() -> None:
    pace = WireLimits().send_pace()
    pace.note(1, 1 << 40)
    with pytest.raises(TooSlow):
        pace.note(600, 0)
