"""Uploads and downloads of many objects as one archive."""
