"""The store's operations and background work, written as functions that take a `Store`.

This package neither parses S3 requests nor builds responses. See DESIGN.md in this directory.

It may import `auth`, `keys`, `observe` and the layers below them. From `metadata` and `storage` it may import only the
interfaces.
"""
