"""Data types, errors and S3's rules as pure functions. Nothing here does I/O.

May import `util` and the standard library (`digests` also loads awscrt).
"""
