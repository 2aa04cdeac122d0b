"""Reads a directory as an origin."""
