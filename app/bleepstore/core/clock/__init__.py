"""The store's own clock and its progress counter.

The clock protects data from being deleted early because a system clock is wrong. The counter detects that the metadata
database has been rolled back to an older state.
"""
