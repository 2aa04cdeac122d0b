"""Folders as they were, restores and forks."""
