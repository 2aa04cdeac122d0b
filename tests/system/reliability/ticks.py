"""A logical clock for the threads of a test. It orders events, but does not measure time."""

from __future__ import annotations

import itertools

_ticks = itertools.count(1)


def tick() -> int:
    """Return a number that is greater than all earlier ones."""
    return next(_ticks)
