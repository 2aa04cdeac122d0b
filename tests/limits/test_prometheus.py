"""Measures how long a real Prometheus takes to scrape servers under load."""

from __future__ import annotations

from pathlib import Path

from tests.limits.conftest import Figure
from tests.support.waiting import wait_until
from tests.system.prometheus.conftest import running_scene


def test_a_scrape_is_quick(tmp_path: Path, figure: Figure) -> None:
    with running_scene(tmp_path) as scene:
        wait_until(lambda: scene.load.rounds > 200, "the load to make every kind of request")
        wait_until(lambda: len(scene.prometheus.query("up == 1")) == 3, "scrapes of all servers")
        longest_s = max(each["lastScrapeDuration"] for each in scene.prometheus.targets())
    figure("a scrape by Prometheus under load", longest_s, "s", at_most=1)
