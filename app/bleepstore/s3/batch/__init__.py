"""The S3 Control operations on batch jobs, and the S3 requests that a job makes as its role.

`jobs/batch/` stores and schedules the jobs. Source: specs/batch-jobs.md.
"""
