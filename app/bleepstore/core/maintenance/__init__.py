"""Maintenance that can run alongside a server: fsck, adopting orphans, and moving a bucket between backends."""
