"""Benchmarks of the metadata engines."""
