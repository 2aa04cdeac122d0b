"""Batch jobs: their records, manifests and reports, and the runner that schedules them.

A job reaches objects only through a `Session`, which `s3/batch/` implements with ordinary S3 requests in the name of
the job's role. Source: specs/batch-jobs.md.
"""
