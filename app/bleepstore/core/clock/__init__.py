"""The store's own clock, which protects data from wrong system clocks, and the counter that detects a database
rollback.
"""
