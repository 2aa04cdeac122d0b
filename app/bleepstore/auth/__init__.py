"""Request authentication: Signature Version 4 and 2, signed POST forms and aws-chunked bodies.

`authz` decides what the caller may do.

May import `domain`, `config`, `runtime` and `util`.
"""
