"""Accepts MinIO's variables and command line, and recognises its data directory."""
