"""Maintenance that can run while a server is running.

It includes checking consistency (fsck), recovering unreferenced blobs as objects, and moving a bucket to another
storage backend.
"""
