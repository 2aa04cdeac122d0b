"""Unit tests of the readers of MinIO's files."""
