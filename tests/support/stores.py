"""A `Store` made from parts, without a configuration."""

from bleepstore.core.mode import READ_ONLY, RESTORED, Mode
from bleepstore.core.ownership.monitor import OwnershipMonitor
from bleepstore.core.restore_hold import is_on
from bleepstore.core.store import Store


def store_of(metadata, storage, now_ms, limits=None, **fields) -> Store:
    """Return a store that owns no storage location, and so may delete every blob."""
    mode = Mode()
    mode.watch(RESTORED, lambda: is_on(metadata))
    defaults = {"ownership": OwnershipMonitor(metadata), "mode": mode} | ({"limits": limits} if limits else {})
    return Store(metadata=metadata, storage=storage, now_ms=now_ms, **defaults | fields)


def mode_in(state=READ_ONLY, test=lambda: True) -> Mode:
    mode = Mode()
    mode.watch(state, test)
    return mode
