"""Folders as they were, rewinds and forks."""
