"""Limits are shown as they were typed, and without rounding."""

from __future__ import annotations

import random

from bleepstore.config.kinds import Size
from bleepstore.util.sizes import exact_size

parse = Size(0, 1 << 62).parse


def test_a_limit_reads_as_it_was_typed() -> None:
    typed = ["0 B", "999 B", "1 kB", "1 MB", "1 MiB", "500 GB", "1.5 GB", "2.3 GiB", "1.25 TiB", "1000001 B"]
    assert [exact_size(parse(each)) for each in typed] == typed


def test_saving_a_limit_as_it_is_shown_never_changes_it() -> None:
    chance = random.Random(1)
    counts = [chance.getrandbits(bits) for bits in range(1, 62) for _ in range(30)]
    assert [parse(exact_size(each)) for each in counts] == counts
