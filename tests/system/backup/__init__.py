"""Backups, safety copies, exports, and restoring from them."""
