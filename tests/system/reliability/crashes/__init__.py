"""Servers that are killed at any moment, and the order in which their writes reach the disk."""
