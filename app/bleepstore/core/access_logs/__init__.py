"""Bucket access logs: their configuration, the spool on disk, and the delivery to the target bucket."""
