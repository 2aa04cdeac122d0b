"""Access checks for S3 requests: authorisation, the context for policy conditions, and rate limits."""
