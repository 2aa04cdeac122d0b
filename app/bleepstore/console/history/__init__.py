"""Folders as they were, rewinds, forks and the trash."""
