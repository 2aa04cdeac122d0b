"""The Flask application: a blueprint for each S3 resource, and the hooks that extensions add (docs/connect/extending.md).

No other part of `s3` uses Flask's objects. specs/decisions/0084 gives the reasons for the design.
"""
