"""Lets `bleepstore server DIR` take over the drive of a stopped MinIO. See specs/minio-volume.md.

`start` decides what a start has to do, `attempt` copies with the help of `processes`, and `log` reports.
"""
