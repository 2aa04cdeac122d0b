"""Requests to a real server: S3, IAM, the administration APIs and the console."""
