"""Benchmarks that measure the speed of one feature, or its cost to ordinary requests."""
