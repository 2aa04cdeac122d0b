"""Request authentication: Signature Version 4 and 2, signed POST forms and aws-chunked bodies.

The `authz` subpackage decides what the caller may do. This package may import `domain`, `config`, `runtime` and `util`.
"""
