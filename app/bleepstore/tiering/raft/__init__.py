"""Tiering in a cluster: the log is in rqlite, the hot tier is the pool of disks, and a lease picks the shipper."""
