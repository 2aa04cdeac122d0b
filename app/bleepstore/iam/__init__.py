"""AWS's IAM and STS APIs, served on the S3 port.

`wire` implements the protocol and `actions` lists the actions. See specs/iam.md.

May import `s3`, `core` and everything below them.
"""
