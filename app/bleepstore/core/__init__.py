"""The store's operations and background work, as functions over a `Store`.

Nothing here knows HTTP. See DESIGN.md in this directory.

May import `auth`, `keys`, `observe` and everything below them; from `metadata` and `storage`, only the interfaces.
"""
