"""Lifecycle rules: their evaluation, and the background worker that expires and transitions objects."""
