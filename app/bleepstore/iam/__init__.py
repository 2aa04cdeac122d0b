"""The AWS IAM and STS APIs, served on the S3 port.

`wire` implements the protocol and `actions` lists the actions. See specs/iam.md. This package may import `s3`, `core`
and the layers below them.
"""
