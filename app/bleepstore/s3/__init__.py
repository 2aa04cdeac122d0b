"""The S3 protocol. `pipeline` routes, authenticates and authorises each request, then calls one of the `views`.

This package may import `core` and the layers below it, except `metadata` and `storage`.
"""
