"""Tests of `bleepstore.healing`, on real disks and without a server."""
