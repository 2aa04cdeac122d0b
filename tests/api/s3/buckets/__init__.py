"""Buckets, their listings and their simple settings."""
