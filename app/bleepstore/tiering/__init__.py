"""The `tiered` backend: a small local disk in front of a storage service that follows the log of commits.

DESIGN.md lists the modules and the invariants.
"""
