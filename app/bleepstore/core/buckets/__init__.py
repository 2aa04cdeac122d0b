"""Buckets and their configurations, one module for each kind of configuration."""
