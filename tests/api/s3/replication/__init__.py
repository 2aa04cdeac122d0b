"""Tests of the sending side of replication, with real servers as destinations."""
