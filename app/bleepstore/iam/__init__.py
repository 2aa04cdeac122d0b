"""The AWS IAM and STS APIs, served on the S3 port.

The `wire` module implements the protocol, and the `actions` module lists the actions. See specs/iam.md. This package
may import `s3`, `core` and the layers below them.
"""
