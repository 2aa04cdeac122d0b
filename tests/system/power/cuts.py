"""Cuts the power while clients write."""

from __future__ import annotations

from tests.system.power.gate import nth
from tests.system.power.sites import Installation

WRITES_MIN, CALLS_MAX = 10, 150


def cut_under_load(site: Installation) -> None:
    """Cut at a drawn call of any process, some time after the first writes have been acknowledged."""
    wanted = site.load.acknowledged + WRITES_MIN
    site.gate.stop_at(nth(site.dice.randrange(CALLS_MAX), lambda _: site.load.acknowledged >= wanted))
    with site.load.running(site.servers):
        try:
            site.wait(lambda: site.gate.held, "the drawn call")
        finally:
            site.kill()
    site.cut()
