"""The backend for AWS S3 and S3-compatible services."""
