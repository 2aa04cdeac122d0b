"""Maintenance commands that run alongside a server: fsck, recovery of orphans, and moving a bucket to another backend."""
