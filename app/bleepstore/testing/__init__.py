"""A real server for the tests of other projects (docs/connect/testing.md). `plugin` has the fixtures for pytest.

pytest imports this package in every run, so it loads nothing until `Server` is used. No other package imports it, which
keeps faults and the movable clock out of ordinary servers.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bleepstore.testing.server import Fault, Server

__all__ = ["Fault", "Server"]


def __getattr__(name: str) -> object:
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from bleepstore.testing import server

    return getattr(server, name)
