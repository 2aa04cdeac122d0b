"""Rate counters and request limits, with a simulated clock."""

from __future__ import annotations

import os

import pytest

from bleepstore.s3.access import rate_counter
from bleepstore.s3.access.rate_counter import RateCounter
from bleepstore.s3.access.rate_limits import network_of


def taken(rate: RateCounter, name: str, now_s: float, tries: int) -> int:
    return sum(rate.take(name, now_s) for _ in range(tries))


@pytest.mark.parametrize("count", [1, 3, 10, 997, 1_000_000])
def test_a_burst_is_capped_at_the_limit_and_refills_after_a_second(count: int) -> None:
    rate, tries = RateCounter(count, 1.0), min(count + 5, 2_000)
    assert taken(rate, "ann", 1_000_000.0, tries) == min(count, tries)
    assert taken(rate, "ann", 1_000_001.0, tries) == min(count, tries)


def test_the_sustained_rate_matches_the_limit() -> None:
    rate = RateCounter(10, 1.0)
    allowed = sum(rate.take("ann", 100 + tick / 100) for tick in range(6_000))  # 100 a second for a minute
    assert 600 <= allowed <= 610


def test_a_rejected_request_does_not_count_towards_the_limit() -> None:
    rate = RateCounter(2, 1.0)
    assert taken(rate, "ann", 5.0, 1_000) == 2
    assert rate.wait_s("ann", 5.0) == pytest.approx(0.25, abs=0.26)
    assert rate.take("ann", 5.0 + rate.wait_s("ann", 5.0) + 0.001)


def test_each_name_has_its_own_limit() -> None:
    rate = RateCounter(1, 60.0)
    assert all(rate.take(f"10.0.{number // 256}.{number % 256}", 7.0) for number in range(1_000))
    assert not any(rate.take(f"10.0.{number // 256}.{number % 256}", 8.0) for number in range(1_000))


def test_forked_processes_share_the_counters() -> None:
    rate = RateCounter(100, 60.0)
    for _ in range(2):  # sequentially, because two simultaneous increments may count as one
        pid = os.fork()
        if pid == 0:
            os._exit(taken(rate, "ann", 9.0, 30))
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 30
    assert taken(rate, "ann", 9.0, 100) == 40


def test_the_longest_idle_name_is_evicted_when_the_table_is_full(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rate_counter, "_MASK", 0x7)  # all names compete for the same slots
    rate = RateCounter(1, 60.0)
    assert all(rate.take(f"name {number}", 10.0 + number) for number in range(8))
    assert not rate.take("name 7", 18.0)
    assert rate.take("name 8", 18.0)  # evicts name 0
    assert not rate.take("name 7", 18.0)
    assert rate.take("name 0", 18.0)


@pytest.mark.parametrize(
    ("address", "network"),
    [
        ("203.0.113.9", "203.0.113.9"),
        ("::ffff:203.0.113.9", "203.0.113.9"),
        ("2001:db8:1:2:3:4:5:6", "2001:db8:1:2::/64"),
        ("2001:db8:1:2::1", "2001:db8:1:2::/64"),
        ("fe80::1%eth0", "fe80::/64"),
        ("::1", "::/64"),
        ("no:address", "no:address"),
    ],
)
def test_ipv6_addresses_are_grouped_by_their_64_bit_prefix(address: str, network: str) -> None:
    assert network_of(address) == network
