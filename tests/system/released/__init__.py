"""Stores written by released versions, and tests that the current code opens them without losing anything."""
