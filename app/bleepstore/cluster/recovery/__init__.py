"""Continues a cluster from one node's metadata, after a lost quorum or a move."""
