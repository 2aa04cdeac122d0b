"""Data types, errors, and S3's rules as pure functions. This package does no I/O.

It may import only `util` and the standard library, except that `digests` also loads awscrt.
"""
