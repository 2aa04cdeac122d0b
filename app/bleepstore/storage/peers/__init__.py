"""Authenticated calls between the nodes of a cluster. specs/peers.md describes the protocol."""
