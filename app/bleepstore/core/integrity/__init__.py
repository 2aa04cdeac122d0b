"""Detects damaged object data: the digests to expect, the readers that verify them, and the record of damage."""
