"""Prometheus metrics. Each worker counts in its own memory-mapped file, and a scrape adds the files up."""
