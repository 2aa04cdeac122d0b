"""Backups, safety copies, and restoring from them."""
