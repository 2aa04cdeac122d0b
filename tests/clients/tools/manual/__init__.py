"""Follows the quick start and the pages on everyday tasks in a real shell. `reader.py` has the rules for such pages."""
