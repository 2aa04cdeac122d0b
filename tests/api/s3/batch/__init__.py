"""Batch jobs, through the S3 Control API."""
