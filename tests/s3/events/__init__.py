"""Bucket notifications and listeners."""
