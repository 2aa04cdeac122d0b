"""The `tiered` backend: a small local disk in front of a storage service, to which all commits are shipped.

DESIGN.md lists the modules and the invariants.
"""
